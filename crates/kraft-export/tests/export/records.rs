//! Tests the export of records. `tests/bin/records.rs` in the root package tests the command.

use std::fs;
use std::io::ErrorKind;
use std::panic::catch_unwind;
use std::time::Duration;

use kafka_protocol::messages::FetchRequest;
use kraft_capture::Reader;
use kraft_export::{RecordDirection, RecordStatus, TimestampType};
use kraft_protocol::object_tree::Value;
use kraft_testing::batches::{METADATA_TOPIC, batch, batch_with_payload, keyed_record, record};
use kraft_testing::bombs::{self, zstd_zeros};
use kraft_testing::capture_writer::{Connection, End};
use kraft_testing::files::in_repository;
use kraft_testing::frames::{frames, pcap};
use kraft_testing::produce::{self, framed};
use kraft_testing::sessions::{Export, FETCH_VERSION, PRODUCE_VERSION, Session, TOPIC_ID, batch_of, parse_lines};
use serde_json::json;
use uuid::Uuid;

const SHOP: &str = "captures/records/shop.pcap";
/// [`TOPIC_ID`] in Kafka's form.
const TOPIC_ID_TEXT: &str = "MzMzMzMzMzMzMzMzMzMzMw";

#[test]
fn each_pipelined_fetch_has_its_own_offset() {
    let mut session = Session::new();
    for offset in [1, 501, 21] {
        session.request_fetch(TOPIC_ID, offset);
    }
    for (correlation_id, base_offset) in [(1, 0), (2, 500), (3, 20)] {
        session.correlation_id = correlation_id;
        session.send(End::Server, &session.fetched(TOPIC_ID, batch_of(base_offset, "ab")));
    }
    let capture = session.capture.finish();
    let export = Export::of(Reader::new().stream("", &capture[..]));
    assert_eq!(export.lines(), ["1 b ok", "501 b ok", "21 b ok"]);
    let report = kraft_capture::report_from(&capture[..]).expect("the capture should be valid");
    assert!(report.warnings.is_empty(), "no reader has skipped offsets: {report}");
}

#[test]
fn a_reset_outside_of_the_window_closes_nothing() {
    let after_reset = |distance: i32| {
        let mut session = Session::new();
        session.produce(batch_of(0, "a"));
        session.connection.lose(End::Server, distance as usize);
        session.capture.reset(&session.connection, End::Server);
        session.connection.lose(End::Server, -distance as usize);
        session.acknowledge(7);
        session.export().lines()
    };
    assert_eq!(after_reset(-1000), ["7 a ok"]);
    assert_eq!(after_reset(100_000), ["7 a ok"]);
    assert_eq!(after_reset(0), ["null a unacknowledged"]);
}

#[test]
fn text_headers_stay_text_beside_a_binary_one() {
    let mut record = kraft_capture::records(in_repository(SHOP))
        .expect("readable")
        .find(|record| record.key == "java-none-1")
        .expect("it is produced");
    record.headers.truncate(2);
    record.headers[0].value = Value::Bytes(vec![0xff]);
    record.headers[1].value = Value::Null;
    let line = json!(record);
    assert_eq!(line["headers_base64"], json!(["trace", "/w==", "trace", null]));
    assert_eq!(line["headers"], json!(["trace", null]));
    record.headers[1].value = Value::Bytes("é".into());
    assert_eq!(json!(record)["headers"], json!(["trace", "é"]));
    record.headers.truncate(1);
    assert_eq!(json!(record).get("headers"), None);
}

#[test]
fn a_line_has_the_time_of_its_frame_and_the_sizes_of_key_and_value() {
    let mut session = Session::new();
    session.produce(batch(0, 0, &[keyed_record(b"", b"\xff\xfe")]));
    session.capture.pause(Duration::from_secs(3));
    session.acknowledge(0);
    session.fetch(0, batch_of(0, "a"));
    let capture = session.capture.finish();
    let messages = Reader::new().stream("", &capture[..]).messages();
    let times = Vec::from_iter(messages.expect("it is a capture").map(|message| message.time()));
    let records = Export::of(Reader::new().stream("", &capture[..])).records;
    let keys = |index: usize| ["time", "key_size", "payload_size"].map(|key| json!(records[index])[key].clone());
    assert_eq!(keys(0), [json!(times[0]), json!(0), json!(2)]);
    assert_eq!(keys(1), [json!(times[3]), json!(null), json!(1)]);
}

#[test]
fn a_produced_record_is_unacknowledged_after_a_close_and_at_the_end() {
    let mut session = Session::new();
    session.produce(batch_of(0, "ab"));
    session.acknowledge(7);
    session.produce(batch_of(0, "c"));
    session.capture.close(&session.connection, End::Client);
    // The client does not read this any more.
    session.acknowledge(9);
    session.connection = session.capture.open(40_001, 9092);
    session.produce(batch_of(0, "d"));
    session.acknowledge(10);
    session.produce(batch_of(0, "e"));
    let export = session.export();
    let expected = [
        "7 a ok",
        "8 b ok",
        "null c unacknowledged",
        "10 d ok",
        "null e unacknowledged",
    ];
    assert_eq!(export.lines(), expected);
    assert_eq!(export.not_read, [""; 0]);
}

#[test]
fn large_requests_wait_for_their_responses() {
    let mut session = Session::new();
    let large = batch(0, 0, &[record(0, &vec![b'x'; 33_000_000])]);
    session.produce(large.clone());
    session.produce(large);
    session.send(End::Server, &produce::result(PRODUCE_VERSION, 1, 0, 5));
    session.acknowledge(6);
    let offsets = Vec::from_iter(session.export().records.iter().map(|record| record.offset));
    assert_eq!(offsets, [Some(5), Some(6)]);
}

/// A batch with this many records of 100 kB, which compresses more than 1,000 to 1.
fn load_test_batch(count: i32) -> Vec<u8> {
    let records = Vec::from_iter((0..count).flat_map(|delta| record(delta, &[b'x'; 100_000])));
    batch_with_payload(
        0,
        4,
        count,
        &zstd::encode_all(&records[..], 1).expect("memory can be written"),
    )
}

#[test]
#[ignore = "slow"]
fn any_batch_up_to_the_limit_is_exported_whatever_its_ratio() {
    let count_and_unread = |session: Session| {
        let capture = session.capture.finish();
        let reader = Reader::new().stream("", &capture[..]).allow_incomplete();
        let mut records = reader.records().expect("it is a capture");
        (records.by_ref().count(), records.not_read().len())
    };
    let [small, largest, too_large] = [10, 2680, 2690].map(load_test_batch);

    let mut session = Session::new();
    for batch in [&largest, &small, &largest] {
        session.produce(batch.clone());
        session.acknowledge(0);
    }
    // Each response starts with records that the consumer has not asked for.
    for _ in 0..1000 {
        session.fetch(5, small.clone());
    }
    assert_eq!(count_and_unread(session), (2680 + 10 + 2680 + 5000, 0));

    let mut session = Session::new();
    for batch in [too_large, small] {
        session.produce(batch);
        session.acknowledge(0);
    }
    assert_eq!(count_and_unread(session), (10, 1));
}

#[test]
fn a_consumer_gets_neither_records_before_its_offset_nor_a_cut_batch() {
    let mut session = Session::new();
    let cut = batch_of(13, "de");
    session.fetch(11, [batch_of(10, "abc"), cut[..cut.len() - 3].to_vec()].concat());
    let export = session.export();
    assert_eq!(export.lines(), ["11 b ok", "12 c ok"]);
    assert_eq!(export.not_read, [""; 0]);
}

#[test]
fn a_batch_with_a_wrong_checksum_is_corrupt() {
    let mut damaged = batch_of(0, "a");
    let value_at = damaged.len() - 2;
    damaged[value_at] = b'z';
    let mut session = Session::new();
    // A message of magic 0 at offset 2, with the checksum 0, no key, and the value `y`.
    let legacy = b"\0\0\0\0\0\0\0\x02\0\0\0\x0f\0\0\0\0\0\0\xff\xff\xff\xff\0\0\0\x01y";
    session.fetch(0, [&damaged[..], &batch_of(1, "b"), legacy].concat());
    session.produce(damaged);
    session.acknowledge(3);
    assert_eq!(
        session.export().lines(),
        ["0 z corrupt", "1 b ok", "2 y corrupt", "3 z corrupt"]
    );
}

#[test]
fn unreadable_batches_are_reported_and_the_next_one_is_right() {
    const GZIP: i16 = 1;
    const ZSTD: i16 = 4;
    let too_few_records = batch_with_payload(0, 0, 2, &record(0, b"a"));
    let not_gzip = batch_with_payload(2, GZIP, 1, b"no gzip");
    let bomb = batch_with_payload(3, ZSTD, 1, &zstd_zeros(300 << 20));
    let mut session = Session::new();
    session.fetch(0, [too_few_records, not_gzip, bomb, batch_of(4, "b")].concat());
    let export = session.export();
    assert_eq!(export.lines(), ["0 a ok", "4 b ok"]);
    let expected = [
        "2 record batches, the first one in frame 5, could not be decoded, so records are missing",
        "A message in frame 5 exceeded the limits of decompression or decoding, so some records or fields were not read",
    ];
    assert_eq!(export.not_read, expected);
}

#[test]
fn a_compression_bomb_costs_the_next_message_nothing() {
    let mut session = Session::new();
    session.fetch(0, batch_with_payload(0, 4, 1, &zstd_zeros(1 << 20)).repeat(1000));
    session.fetch(0, bombs::log_batch(0, 5000, 5000));
    let export = session.export();
    assert_eq!(export.lines().len(), 5000);
    assert_eq!(export.not_read.len(), 2, "{:?}", export.not_read);
}

#[test]
fn characters_that_control_a_terminal_are_escaped() {
    const VALUE: &str = "é\u{9b}2J\u{202e}\u{1b}\u{e0041}ü";
    let mut session = Session::new();
    session.fetch(0, batch(0, 0, &[record(0, VALUE.as_bytes())]));
    let capture = session.capture.finish();
    let mut records = Reader::new()
        .stream("", &capture[..])
        .records()
        .expect("it is a capture");
    let mut line = Vec::new();
    let record = records.next().expect("there is a record");
    record.write_json(&mut line).expect("memory can be written");

    let line = String::from_utf8(line).expect("JSON is text");
    assert!(line.contains(r#""é\u009b2J\u202e\u001b\udb40\udc41ü""#), "{line}");
    assert_eq!(parse_lines(&line)[0]["payload"], VALUE);
}

#[test]
fn produced_records_after_an_unreadable_batch_have_no_offset() {
    let mut session = Session::new();
    session.produce([batch_with_payload(0, 1, 5, b"no gzip"), batch_of(0, "a")].concat());
    session.acknowledge(7);
    assert_eq!(session.export().lines(), ["null a ok"]);
}

#[test]
fn a_capture_that_begins_inside_a_response_loses_no_later_exchange() {
    // The first looks like the start of a Produce request of 32 MB, and the second like another protocol.
    let acquired_records = b"\x02\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0\x0b\0\x01\0\0\0\0\0";
    for tail in [&acquired_records[..], &[0xff; 35]] {
        let mut session = Session::new();
        session.connection = Connection::midstream(40_001, 9092);
        session.send(End::Server, tail);
        session.fetch(1, batch_of(1, "b"));
        assert_eq!(session.export().lines(), ["1 b ok"]);
    }
}

#[test]
fn the_answer_to_a_duplicate_batch_has_no_append_time() {
    let mut records = kraft_capture::records(in_repository("captures/records/duplicate-batch.pcap")).expect("readable");
    let retry = records.find(|record| record.key == "k2" && record.status == "ok" && record.frame > 100);
    let retry = retry.expect("it is sent again");
    assert_eq!(retry.direction, RecordDirection::Produce);
    assert_eq!(retry.timestamp, Some((TimestampType::CreateTime, 1_798_367_420_858)));
}

#[test]
fn a_follower_is_known_by_its_client_id_unless_a_whole_request_has_no_replica_id() {
    let exported = |missing_bytes: usize| {
        let mut session = Session::new();
        let header = session
            .next_header(1, FETCH_VERSION)
            .with_client_id(Some("broker-2-fetcher-0".into()));
        let mut request = framed(&header, &FetchRequest::default(), FETCH_VERSION);
        request.truncate(request.len() - missing_bytes);
        let size = request.len() as u32 - 4;
        request[..4].copy_from_slice(&size.to_be_bytes());
        session.send(End::Client, &request);
        session.send(End::Server, &session.fetched(TOPIC_ID, batch_of(0, "a")));
        session.export().lines()
    };
    assert_eq!(exported(2), [""; 0]);
    assert_eq!(exported(0), ["0 a ok"]);
}

#[test]
fn whoever_fetches_the_metadata_log_is_a_node() {
    let mut session = Session::new();
    session.fetch_topic(Uuid::from_u128(1), 0, batch_of(0, "a"));
    assert_eq!(session.export().lines(), [""; 0]);
}

#[test]
fn a_topic_that_is_only_known_by_its_id_is_not_skipped_silently() {
    let capture = |later_name| {
        let mut session = Session::new();
        session.fetch(0, batch_of(0, "a"));
        session.name_topic(later_name);
        session.fetch(1, batch_of(1, "b"));
        session.capture.finish()
    };
    let orders = capture("orders");
    let all = Export::of(Reader::new().stream("", &orders[..]));
    let topics: Vec<_> = all
        .records
        .iter()
        .map(|record| (record.topic.as_deref(), record.topic_id.as_deref()))
        .collect();
    assert_eq!(topics, [(None, Some(TOPIC_ID_TEXT)), (Some("orders"), None)]);

    let by_name = Export::of(Reader::new().stream("", &orders[..]).topic("orders"));
    assert_eq!(by_name.lines(), ["1 b ok"]);
    assert!(
        by_name.not_read[0].ends_with(&format!("{TOPIC_ID_TEXT} (later named orders)")),
        "{by_name:?}"
    );
    let by_id = Export::of(Reader::new().stream("", &orders[..]).topic(TOPIC_ID_TEXT));
    assert_eq!((by_id.records, by_id.not_read), (all.records, Vec::new()));
    // Here, the id has turned out to be that of another topic, so nothing was skipped.
    let payments = capture("payments");
    let error = Reader::new().stream("", &payments[..]).topic("orders").records().err();
    assert_eq!(
        error.expect("it fails").to_string(),
        "The capture has no topic orders. The topics table lists them"
    );
}

#[test]
fn secrets_stay_hidden_and_do_not_look_like_tombstones() {
    let config = br#"{"properties":{"connection.password":"hunter2"}}"#;
    let mut session = Session::new();
    session.produce(batch(0, 0, &[keyed_record(b"connector-db", config)]));
    session.acknowledge(0);
    // A request for the metadata log would make the client a node, whose records are not exported at all.
    session.request_fetch(TOPIC_ID, 0);
    let of_metadata_log = session.fetched(Uuid::from_u128(1), batch(0, 0, &[record(0, b"hunter2")]));
    session.send(End::Server, &of_metadata_log);
    let lines = json!(session.export().records);
    assert_eq!(
        (&lines[0]["key"], &lines[1]["topic"]),
        (&json!("connector-db"), &json!(METADATA_TOPIC))
    );
    for line in lines.as_array().expect("an array") {
        assert_eq!((&line["payload_hidden"], line.get("payload")), (&json!(true), None));
        assert!(!line.to_string().contains("hunter2"));
    }
}

#[test]
fn the_records_of_a_proxied_client_are_exported_once() {
    let capture = &in_repository("captures/transport/haproxy-both-legs.pcap");
    let counts = kraft_capture::report(capture).expect("readable").capture;
    let count = |direction| {
        let export = Export::of(Reader::new().file(capture).direction(direction));
        export.records.iter().filter(|record| record.status == "ok").count() as u64
    };
    assert!(counts.records_produced > Some(10));
    assert_eq!(Some(count(RecordDirection::Produce)), counts.records_produced);
    assert_eq!(count(RecordDirection::Fetch), counts.records_consumed);
}

#[test]
fn a_test_cannot_miss_records_by_mistake() {
    let error = kraft_capture::records(in_repository("captures/healthy/tls-healthy.pcap"))
        .err()
        .expect("nothing is readable");
    assert_eq!(error.kind(), ErrorKind::InvalidData);
    assert!(error.to_string().contains("are encrypted"), "{error}");
    assert!(error.to_string().contains("docs/tls.md"), "{error}");

    let capture = fs::read(in_repository(SHOP)).expect("readable");
    let truncated = || Reader::new().stream("The file", &capture[..capture.len() / 2]);
    let count_all = || truncated().records().expect("the first records are readable").count();
    assert!(catch_unwind(count_all).is_err());
    assert!(Export::of(truncated()).records.len() > 10);

    assert!(RecordStatus::Error(6) == "NOT_LEADER_OR_FOLLOWER" && RecordStatus::Error(6) != "ok");
    assert!(catch_unwind(|| RecordStatus::Ok == "NOT_LEADER").is_err());
}

#[test]
fn a_step_of_the_clock_loses_no_record() {
    let mut frames = frames(SHOP);
    let half = frames.len() / 2;
    for frame in &mut frames[half..] {
        frame.0 -= Duration::from_secs(3600);
    }
    let capture = pcap(&frames);
    assert!(
        !kraft_capture::report_from(&capture[..])
            .expect("readable")
            .not_read
            .is_empty()
    );
    assert_eq!(Export::of(Reader::new().stream("", &capture[..])).not_read, [""; 0]);
}

#[test]
fn a_schema_folder_does_not_affect_the_records_of_an_unnamed_internal_topic() {
    // Group g commits an offset of t-7. With version 0, the value starts like the prefix of a Schema Registry.
    let key = b"\0\x01\0\x01g\0\x01t\0\0\0\x07";
    let value = [
        &[0, 0][..],
        &(1_i64 << 40).to_be_bytes(),
        &[0, 0],
        &1_798_248_806_000_i64.to_be_bytes(),
    ]
    .concat();
    let mut session = Session::new();
    session.fetch(0, batch(0, 0, &[keyed_record(key, &value)]));
    let capture = session.capture.finish();

    let export = Export::of(
        Reader::new()
            .stream("", &capture[..])
            .schemas(in_repository("captures/records/avro.schemas")),
    );
    assert!(export.records[0].payload_decoded.is_some(), "{export:?}");
    assert!(export.not_read.is_empty(), "{export:?}");
}

#[test]
fn an_unknown_topic_is_an_error() {
    let reader = || {
        Reader::new()
            .file(in_repository("captures/records/shop.pcap"))
            .topic("ordres")
    };
    let error = reader().records().err().expect("there is no such topic");
    assert_eq!(error.kind(), std::io::ErrorKind::InvalidInput);
    let beside_known = std::panic::catch_unwind(|| reader().topic("orders").records().map(Iterator::count));
    let panic = beside_known.expect_err("it panics after the last record");
    assert_eq!(panic.downcast_ref(), Some(&error.to_string()));
}
