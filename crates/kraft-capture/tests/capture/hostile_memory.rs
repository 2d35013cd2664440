//! Tests that the memory for a hostile capture stays proportional to its size, whatever it contains.

use std::{fs, io};

use kraft_capture::{ReadStep, Reader};
use kraft_testing::batches::{batch, keyed_record, varint};
use kraft_testing::capture_writer::CaptureWriter;
use kraft_testing::crowds;
use kraft_testing::files::empty_folder;
use kraft_testing::recordings::report_of_written;
use kraft_testing::worst_cases::{ALL, RECORDS, TrafficWriter, payload_of};

/// The memory that the library may need for a capture of `worst_cases::SIZE`, in bytes.
const MAX_MEMORY: u64 = 64 << 20;
/// The same for an export of records, which only knows after decompression whether a batch is wanted.
const MAX_MEMORY_OF_EXPORT: u64 = 600 << 20;
/// The same where all records of a message are decoded at once. The allocator counts a growing list with both its sizes.
const MAX_MEMORY_WITH_RECORDS: u64 = 1_700 << 20;

#[test]
#[ignore = "slow"]
fn no_hostile_capture_exceeds_the_memory_bound() {
    for worst in ALL.iter().chain(RECORDS) {
        let capture = TrafficWriter::capture(worst.write);
        assert_within_memory_bound(worst.description, || {
            let report = Reader::new().stream("", &capture[..]).verify().report();
            assert!(report.expect("it is a capture").capture.frames > 0);
        });
    }
}

/// The limits for a large broker let all of these partitions into the state.
#[test]
fn as_many_partitions_as_fit_do_not_exceed_the_memory_bound() {
    for step in [crowds::offset_fetch("g", "t", 62_000), crowds::fetch("t", 21_000)] {
        let mut capture = CaptureWriter::new();
        crowds::run_job(&mut capture, 0, "k", &[step]);
        assert_within_memory_bound("partitions", || assert!(report_of_written(capture).not_read.is_empty()));
    }
}

#[test]
#[ignore = "slow"]
fn no_hostile_records_exceed_the_memory_bound_of_the_export_or_of_decode() {
    for worst in RECORDS {
        let capture = TrafficWriter::capture(worst.write);
        assert_within(MAX_MEMORY_OF_EXPORT, worst.description, || {
            assert_eq!(export(Reader::new().stream("", &capture[..])), 0);
        });
        let payload = payload_of(&capture);
        assert_within(MAX_MEMORY_WITH_RECORDS, worst.description, || {
            assert_eq!(kraft_capture::decode(&payload).messages[0].api, Some("Fetch"));
        });
    }
}

#[test]
fn avro_with_many_values_is_printed_within_the_memory_bound() {
    const SCHEMA: &str =
        r#"{"type":"array","items":{"type":"record","name":"P","fields":[{"name":"x","type":"int"}]}}"#;
    const ELEMENTS: usize = 120_000;
    let folder = empty_folder("avro-schemas");
    fs::write(folder.join("2.avsc"), SCHEMA).expect("the folder is writable");
    let datum = [&[0, 0, 0, 0, 2][..], &varint(ELEMENTS as i32), &[0; ELEMENTS + 1]].concat();
    let records = batch(1_000_000, 0, &[keyed_record(&datum, &datum)]);
    let capture = TrafficWriter::capture(|traffic| traffic.consume("t", 1, &records));
    assert_within_memory_bound("Avro", || {
        let mut reader = Reader::new().stream("", &capture[..]).schemas(&folder).start_records();
        let reader = reader.as_mut().expect("it is a capture");
        while reader.step() != ReadStep::End {}
        let mut line = Vec::new();
        reader.write_records(&mut line).expect("memory can be written");
        assert_eq!(
            String::from_utf8_lossy(&line).matches(r#"{"x":0}"#).count(),
            2 * ELEMENTS
        );
    });
}

/// Exports the records as the command does, and returns their number.
fn export(reader: Reader) -> u64 {
    let mut reader = reader.start_records().expect("it is a capture");
    let mut count = 0;
    loop {
        let step = reader.step();
        count += reader.write_records(&mut io::sink()).expect("a sink takes everything");
        if step == ReadStep::End {
            return count;
        }
    }
}

fn assert_within_memory_bound(what: &str, work: impl FnOnce()) {
    assert_within(MAX_MEMORY, what, work);
}

fn assert_within(max_memory: u64, what: &str, work: impl FnOnce()) {
    let peak = allocation_counter::measure(work).bytes_max;
    println!("{peak:9} bytes: {what}");
    assert!(peak < max_memory, "{what}: {peak} bytes");
}
