//! Tests messages whose version is newer than the schema. The tests of secrets also send each of their messages like that.

use kraft::{Reader, Record};
use kraft_protocol::schema::messages::{FETCH_REQUEST, METADATA_REQUEST, PRODUCE_REQUEST};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::bundled;
use kraft_testing::frames::{frames, pcap};
use kraft_testing::newer::VersionedCapture;
use kraft_testing::recordings::rules;
use kraft_testing::secret_places;
use kraft_testing::sessions::parse_lines;
use kraft_testing::wire::with_size_prefix;
use serde_json::Value;

use super::report::of_both_hosts;
use crate::harness::tshark::tshark;

#[test]
fn only_an_exact_fit_of_one_of_the_next_three_versions_is_decoded() {
    // Heartbeat v4 for the group `g`, in generation 7 and from the member `m`.
    let fields = b"\x02g\0\0\0\x07\x02m\0";
    let cases: [(u8, &[u8]); 7] = [
        (5, b"\0"),
        (7, b"\0"),
        // A new tagged field.
        (5, b"\x01\x05\x01x"),
        (8, b"\0"),
        // A field more, a field less, and a padded varint.
        (5, b"\0\0"),
        (5, b""),
        (5, b"\x80\0"),
    ];
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    for (id, (version, end)) in (1..).zip(cases) {
        let header = [0, 12, 0, version, 0, 0, 0, id, 0, 1, b'c', 0];
        writer.send(
            &mut connection,
            End::Client,
            &with_size_prefix([&header[..], fields, end].concat()),
        );
    }
    let file = tshark().write("newer-heartbeats.pcap", &writer.finish());

    let frames_with = |filter| tshark().run(&["-r", &file, "-Y", filter, "-Tfields", "-eframe.number"]);
    assert_eq!(frames_with("kraft.generation_id == 7"), "4\n5\n6\n");
    assert_eq!(frames_with("kraft.expert.older_layout"), "4\n5\n6\n");
    assert_eq!(frames_with("kraft.expert.unknown_version"), "7\n8\n9\n10\n");
    assert!(
        tshark()
            .run(&["-r", &file])
            .contains("Heartbeat v7 Request (read as v4), group g")
    );
    let (lines, _) = tshark().output(&["-q", "-r", &file, "-z", "kraft,messages"]);
    assert_eq!(lines.matches(r#""layout_version":4"#).count(), 3);
}

fn records_in(capture: &[u8]) -> Vec<Record> {
    let reader = Reader::new().stream("capture", capture).allow_incomplete();
    reader.records().expect("the capture should be valid").collect()
}

#[test]
fn the_next_versions_give_the_same_report_and_the_same_records() {
    let frames = frames(bundled("codecs-kafka-4.4.pcap"));
    let original = of_both_hosts("original", &pcap(&frames));
    let expected = records_in(&pcap(&frames));
    let capture = VersionedCapture::new(frames);
    for request in [&PRODUCE_REQUEST, &FETCH_REQUEST, &METADATA_REQUEST] {
        let raised = capture.raised(request.key, 1);
        let report = of_both_hosts("newer", &raised);
        assert_eq!(report.not_read, []);
        assert_eq!(report.capture, original.capture);
        assert_eq!((report.verdict, rules(&report)), (original.verdict, rules(&original)));
        for table in ["topics", "ledger", "groups"] {
            assert_eq!(report.tables[table], original.tables[table], "{table}");
        }
        let (api, layout) = (request.name().trim_end_matches("Request"), request.versions.last);
        let line = format!(
            "\nNewer versions were read with the last known layout: {api} v{}.\n",
            layout + 1
        );
        assert!(report.to_string().contains(&line), "{report}");

        let mut records = records_in(&raised);
        let of_records = records
            .iter_mut()
            .filter_map(|record| record.layout_version.take())
            .max();
        assert_eq!(of_records, (request.key != METADATA_REQUEST.key).then_some(layout));
        assert_eq!(records, expected, "{api}");
    }
}

#[test]
fn a_request_with_a_null_client_id_keeps_that_of_its_connection() {
    let frames = frames(bundled("rebalance-classic.pcap"));
    let original = tshark().write("client-ids.pcap", &pcap(&frames));
    let nulls = VersionedCapture::new(frames).with_null_client_ids();
    let file = tshark().write("null-client-ids.pcap", &nulls);
    let frames_with = |file, filter| tshark().run(&["-r", file, "-Y", filter, "-Tfields", "-eframe.number"]);
    let of_client = frames_with(&file, r#"kraft.client_id == "cyd""#);
    assert_eq!(of_client.lines().count(), 118);
    assert_eq!(of_client, frames_with(&original, r#"kraft.client_id == "cyd""#));

    let (lines, _) = tshark().output(&["-q", "-r", &file, "-z", "kraft,messages"]);
    let is_inferred =
        |line: &&Value| line["client_id"] == "cyd" && line["header"].get("client_id") == Some(&Value::Null);
    assert!(parse_lines(&lines).iter().filter(is_inferred).count() > 50);
}

#[test]
#[ignore = "slow"]
fn of_the_messages_with_secrets_only_those_with_metadata_records_show_strings() {
    let file = tshark().write("newer-secrets.pcap", &secret_places::capture());
    let details = tshark().run(&["-r", &file, "-Ykraft.expert.older_layout", "-Okraft"]);
    assert_eq!(secret_places::find_leak(&details), None);
    for (filter, is_expected) in [
        ("kraft.api_key == 1 and kraft.record.value", true),
        ("kraft.api_key == 59 and kraft.response", true),
        ("kraft.api_key in {19, 32, 36, 44}", true),
        (
            "not kraft.api_key in {1, 58, 59} and (kraft.config.name or kraft.topic or kraft.sasl.user)",
            false,
        ),
    ] {
        let frames = tshark().run(&["-r", &file, "-Y", &format!("kraft.expert.older_layout and {filter}")]);
        assert_eq!(!frames.is_empty(), is_expected, "{filter}");
    }
}
