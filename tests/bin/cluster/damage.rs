//! Tests Kafka's files when they are cut, damaged or preallocated.

use std::fs;
use std::path::Path;

use kraft_testing::batches::{batch, record};
use kraft_testing::files::write_file;

use super::{FIRST_SEGMENT, SECOND_SEGMENT, SNAPSHOT, copy_of_log, offsets_in, output};
use crate::harness::command::run;

/// The position of the batch with offset 157 in the second segment, according to `kafka-dump-log.sh`, and its end.
const BATCH: std::ops::Range<usize> = 178..250;

/// A copy of the metadata log in which one file is edited.
fn edited_log(test: &str, file: &str, edit: impl FnOnce(&mut Vec<u8>)) -> String {
    let folder = copy_of_log(test);
    let mut bytes = fs::read(folder.join(file)).expect("it was copied");
    edit(&mut bytes);
    fs::write(folder.join(file), bytes).expect("the folder is writable");
    folder.display().to_string()
}

#[test]
fn trailing_zeros_are_the_end() {
    let folder = edited_log("zeros", SECOND_SEGMENT, |bytes| bytes.resize(1 << 20, 0));
    assert_eq!(offsets_in(&output(&["records", &folder])).len(), 172);
    assert!(output(&["--table", "brokers", &folder]).contains("at offset 171"));
}

#[test]
fn damage_gives_the_records_before_it_with_its_position() {
    type Edit = fn(&mut Vec<u8>);
    let cases: [(Edit, &str); 6] = [
        (|bytes| bytes.truncate(BATCH.start + 10), "is cut off"),
        (|bytes| bytes.truncate(BATCH.end - 1), "is cut off"),
        (|bytes| bytes[BATCH.end - 2] ^= 1, "has a wrong checksum"),
        (|bytes| bytes[BATCH.start + 8] = 0xff, "has an invalid header"),
        (|bytes| bytes[BATCH].fill(0), "is overwritten with zeros"),
        (
            |bytes| drop(bytes.drain(BATCH)),
            "has offset 158 instead of 157, so the log has a gap",
        ),
    ];
    for (edit, predicate) in cases {
        let folder = edited_log("damage", SECOND_SEGMENT, edit);
        let message = format!(
            "The batch at byte 178 of {} {predicate}",
            Path::new(&folder).join(SECOND_SEGMENT).display()
        );

        let records = run(&["records", &folder]);
        assert_eq!(
            (records.status, offsets_in(&records.stdout)),
            (3, Vec::from_iter(0..157)),
            "{predicate}"
        );
        assert!(records.stderr.contains(&message), "{}", records.stderr);

        let tables = run(&["--table", "brokers", &folder]);
        assert_eq!(tables.status, 3, "{predicate}");
        assert!(
            tables.stdout.contains("at offset 156") && tables.stderr.contains(&message),
            "{tables:?}"
        );
    }
}

#[test]
fn a_missing_segment_after_a_snapshot_is_a_gap() {
    let folder = copy_of_log("missing-segment");
    fs::remove_file(folder.join(FIRST_SEGMENT)).expect("the folder is writable");
    let outcome = run(&["--table", "brokers", &folder.display().to_string()]);
    assert_eq!(outcome.status, 3);
    assert!(outcome.stderr.contains("has offset 155 instead of 131"), "{outcome:?}");
}

#[test]
fn a_snapshot_without_its_footer_is_incomplete() {
    const FOOTER_SIZE: usize = 75;
    let folder = edited_log("cut-snapshot", SNAPSHOT, |bytes| {
        bytes.truncate(bytes.len() - FOOTER_SIZE);
    });
    let outcome = run(&["--table", "partitions", &folder]);
    assert_eq!(outcome.status, 3);
    assert!(outcome.stderr.contains("the snapshot is cut off"), "{outcome:?}");
}

/// Compaction leaves gaps.
#[test]
fn a_gap_in_another_topic_is_no_damage() {
    let batches = [0, 70].map(|offset| batch(offset, 0, &[record(0, b"paid")]));
    assert_eq!(
        offsets_in(&output(&["records", &write_file("compacted.log", batches.concat())])),
        [0, 70]
    );
}
