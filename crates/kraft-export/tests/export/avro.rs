//! Tests the export of Avro keys and values with `Reader::schemas`.

use kraft_capture::Reader;
use kraft_export::Record;
use kraft_testing::avro::prefixed;
use kraft_testing::batches::{batch, record};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::files::in_repository;
use kraft_testing::produce;

const CAPTURE: &str = "captures/records/avro.pcap";
const SCHEMAS: &str = "captures/records/avro.schemas";

#[test]
fn the_library_fails_at_once_for_a_missing_schema_folder() {
    let reader = Reader::new().file(in_repository(CAPTURE)).schemas("no-such-folder");
    let error = reader.allow_incomplete().records().err().map(|error| error.to_string());
    let expected = "no-such-folder does not exist. Check the path, or download the schemas as in docs/schemas.md";
    assert_eq!(error.as_deref(), Some(expected));
}

#[test]
fn the_causes_of_undecoded_avro_are_bounded() {
    let unknown: Vec<Vec<u8>> = (0..100).map(|n| record(n, &prefixed(100 + n as u32, &[1]))).collect();
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    let request = produce::request_with_batches(9, 1, "app", batch(0, 0, &unknown));
    writer.send(&mut connection, End::Client, &request);
    let capture = writer.finish();

    let reader = Reader::new()
        .stream("capture", &capture[..])
        .schemas(in_repository(SCHEMAS));
    let mut records = reader.allow_incomplete().records().expect("the capture is readable");
    let all: Vec<Record> = records.by_ref().collect();
    assert_eq!(all.len(), 100);
    let not_read = records.not_read();
    assert_eq!(not_read.len(), 21, "{not_read:?}");
    assert_eq!(not_read[20].count, 80);
}
