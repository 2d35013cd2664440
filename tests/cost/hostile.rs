//! Tests the bounds on hostile captures in `kraftshark` and in the library: instructions and memory must stay
//! proportional to the size of the capture, whatever it contains. An algorithm that is quadratic in the number of
//! elements exceeds the instruction bound many times over.

use std::process::{Command, Output};
use std::{fs, io};

use kraft::{ReadStep, Reader};

use crate::support::batches::{batch, keyed_record, varint};
use crate::support::capture_writer::CaptureWriter;
use crate::support::corpus::sample;
use crate::support::crowds;
use crate::support::floods::{self, FLOODS};
use crate::support::frames::frames_in;
use crate::support::instructions::{
    INSTRUCTION_COUNTER, MAX_INSTRUCTIONS_PER_BYTE, NO_VALGRIND, TempFolder, instructions_in,
};
use crate::support::recordings::report_of_written;
use crate::support::worst_cases::{
    ALL, EMPTY_DEFLATE_BLOCKS, GROWING, OVERLONG_ZSTD_BLOCKS, RECORDS, SIZE, TrafficWriter,
};

/// The memory that the library may need for a capture of [`SIZE`], in bytes.
const MAX_MEMORY: u64 = 64 << 20;

#[test]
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
fn no_hostile_records_exceed_the_memory_bound_of_the_export_or_of_decode() {
    for worst in RECORDS {
        let capture = TrafficWriter::capture(worst.write);
        assert_within_memory_bound(worst.description, || {
            assert_eq!(export(Reader::new().stream("", &capture[..])), 0);
        });
        let payload = payload_of(&capture);
        assert_within_memory_bound(worst.description, || {
            assert_eq!(kraft::decode(&payload).messages[0].api, Some("Fetch"));
        });
    }
}

#[test]
fn avro_with_many_values_is_printed_within_the_memory_bound() {
    const SCHEMA: &str =
        r#"{"type":"array","items":{"type":"record","name":"P","fields":[{"name":"x","type":"int"}]}}"#;
    const ELEMENTS: usize = 120_000;
    let folder = TempFolder::new();
    fs::write(folder.0.join("2.avsc"), SCHEMA).expect("the folder is writable");
    let datum = [&[0, 0, 0, 0, 2][..], &varint(ELEMENTS as i32), &[0; ELEMENTS + 1]].concat();
    let records = batch(1_000_000, 0, &[keyed_record(&datum, &datum)]);
    let capture = TrafficWriter::capture(|traffic| traffic.consume("t", 1, &records));
    assert_within_memory_bound("Avro", || {
        let mut reader = Reader::new()
            .stream("", &capture[..])
            .schemas(&folder.0)
            .start_records();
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

/// The TCP payload of all frames of a [`TrafficWriter`].
fn payload_of(capture: &[u8]) -> Vec<u8> {
    const HEADERS: usize = 14 + 20 + 20;
    let frames = frames_in(capture);
    let payloads = frames.iter().map(|(_, frame)| &frame[HEADERS..]);
    payloads.collect::<Vec<_>>().concat()
}

fn assert_within_memory_bound(what: &str, work: impl FnOnce()) {
    let peak = allocation_counter::measure(work).bytes_max;
    println!("{peak:9} bytes: {what}");
    assert!(peak < MAX_MEMORY, "{what}: {peak} bytes");
}

/// Each message has a budget in proportion to its size, so a tenth of the capture shows the cost of a byte.
#[test]
fn no_hostile_records_exceed_the_instruction_bound() {
    for worst in RECORDS {
        let capture = TrafficWriter::capture_of_size(SIZE / 10, worst.write);
        let payload = payload_of(&capture);
        for (command, input) in [("--verify", &capture), ("records", &capture), ("decode", &payload)] {
            let per_byte = instructions_of(command, input).0 / input.len() as u64;
            println!("{per_byte:6} instructions per byte: {command}, {}", worst.description);
            // `decode` prints up to 100,000 fields, however small its input is.
            let bound = MAX_INSTRUCTIONS_PER_BYTE * if command == "decode" { 2 } else { 1 };
            assert!(per_byte <= bound, "{command}, {}: {per_byte}", worst.description);
        }
    }
}

#[test]
fn no_hostile_capture_exceeds_the_instruction_bound() {
    for worst in sample(ALL.iter().collect(), 1) {
        let capture = TrafficWriter::capture(worst.write);
        assert_within_instruction_bound(worst.description, &capture, MAX_INSTRUCTIONS_PER_BYTE);
    }
}

/// The floods need their full size: in a shorter message, the decoder rejects their counts at once.
#[test]
#[ignore = "reads messages of 100 MiB under valgrind; .ci/run all runs it"]
fn no_flood_exceeds_the_instruction_bound() {
    /// The decoder stops at its limit of events, long before the end of such a message.
    const MAX_PER_BYTE: u64 = 200;
    for flood in sample(FLOODS.iter().collect(), 0) {
        assert_within_instruction_bound(flood.description, &flood.capture(floods::SIZE), MAX_PER_BYTE);
    }
}

#[test]
fn the_codecs_do_little_work_for_blocks_without_output() {
    const MAX_PER_BYTE: u64 = 1000;
    for worst in [OVERLONG_ZSTD_BLOCKS, EMPTY_DEFLATE_BLOCKS] {
        assert_within_instruction_bound(worst.description, &TrafficWriter::capture(worst.write), MAX_PER_BYTE);
    }
}

#[test]
fn four_times_the_traffic_takes_at_most_four_times_the_instructions() {
    /// Sorting and search trees add a little.
    const MAX_FACTOR: f64 = 4.4;
    for case in GROWING {
        let [small, large] = [750, 3000].map(|count| {
            let capture = TrafficWriter::capture(|traffic| (case.write)(traffic, count));
            count_instructions(case.description, &capture)
        });
        let factor = large as f64 / small as f64;
        println!("{factor:4.1} times the instructions: {}", case.description);
        assert!(factor <= MAX_FACTOR, "{}: {small} and {large}", case.description);
    }
}

/// Compares the instructions for a capture with the bound. A capture that is smaller than [`SIZE`] has the same budget
/// as one of that size.
fn assert_within_instruction_bound(what: &str, capture: &[u8], max_per_byte: u64) {
    let per_byte = count_instructions(what, capture) / capture.len().max(SIZE) as u64;
    println!("{per_byte:6} instructions per byte: {what}");
    assert!(per_byte <= max_per_byte, "{what}: {per_byte} instructions per byte");
}

/// Runs `kraftshark --json` on a capture under valgrind.
fn count_instructions(what: &str, capture: &[u8]) -> u64 {
    let (instructions, output) = instructions_of("--json", capture);
    assert!(
        output.status.success(),
        "{what}: {}",
        String::from_utf8_lossy(&output.stderr)
    );
    instructions
}

/// Runs `kraftshark` with an option or a subcommand on an input, under valgrind.
fn instructions_of(argument: &str, input: &[u8]) -> (u64, Output) {
    let folder = TempFolder::new();
    let path = folder.0.join("hostile");
    fs::write(&path, input).expect("the folder is writable");

    let [valgrind, options @ ..] = INSTRUCTION_COUNTER;
    let output = Command::new(valgrind)
        .args(options)
        .args([env!("CARGO_BIN_EXE_kraftshark"), argument])
        .arg(&path)
        .output()
        .expect(NO_VALGRIND);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(matches!(output.status.code(), Some(0 | 1 | 3)), "{stderr}");
    (instructions_in(&stderr), output)
}
