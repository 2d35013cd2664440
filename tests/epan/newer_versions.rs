//! Tests messages whose version is newer than the schema. The tests of secrets also send each of their messages like that.

use expect_test::expect;
use kraft::{NotReadReason, Reader, Record, Verdict};
use kraft_protocol::schema::messages::{FETCH_REQUEST, METADATA_REQUEST, PRODUCE_REQUEST};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::bundled;
use kraft_testing::frames::{frames, pcap};
use kraft_testing::newer::VersionedCapture;
use kraft_testing::recordings::alarms;
use kraft_testing::secret_places;
use kraft_testing::wire::with_size_prefix;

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
fn records_keep_their_topics_and_offsets() {
    let frames = frames(bundled("codecs-kafka-4.4.pcap"));
    let expected = records_in(&pcap(&frames));
    let capture = VersionedCapture::new(frames);
    for (request, verdict) in [
        (&PRODUCE_REQUEST, Verdict::Warnings),
        (&FETCH_REQUEST, Verdict::Incomplete),
        (&METADATA_REQUEST, Verdict::Warnings),
    ] {
        let raised = capture.raised(request.key, 1);
        let report = of_both_hosts("newer", &raised);
        assert_eq!(
            Vec::from_iter(report.not_read.iter().map(|part| part.reason)),
            [NotReadReason::Undecoded]
        );
        // The original capture has this warning.
        assert!(
            alarms(&report).all(|entry| entry.rule == "reads_uncommitted"),
            "{report}"
        );
        assert_eq!(report.verdict, verdict, "{report}");

        let mut records = records_in(&raised);
        let layout = records
            .iter_mut()
            .filter_map(|record| record.layout_version.take())
            .max();
        assert_eq!(
            layout,
            (request.key != METADATA_REQUEST.key).then_some(request.versions.last)
        );
        // Nothing but the names of topics is learned from such Metadata, so the id of a broker may be unknown.
        if request.key == METADATA_REQUEST.key {
            let mut without_broker = 0;
            for (record, original) in records.iter_mut().zip(&expected) {
                if record.broker.is_none() {
                    without_broker += 1;
                    record.broker = original.broker;
                }
            }
            expect!["15 of 195"].assert_eq(&format!("{without_broker} of {}", records.len()));
        }
        assert_eq!(records.len(), expected.len(), "{}", request.name());
        for (record, original) in records.iter().zip(&expected) {
            assert_eq!(record, original, "{}", request.name());
        }
    }
}

#[test]
#[ignore = "slow"]
fn of_the_messages_with_secrets_only_fetched_metadata_records_are_decoded() {
    let file = tshark().write("newer-secrets.pcap", &secret_places::capture());
    let details = tshark().run(&["-r", &file, "-Ykraft.expert.older_layout", "-Okraft"]);
    assert_eq!(secret_places::find_leak(&details), None);
    for (filter, is_expected) in [
        ("kraft.api_key == 1 and kraft.record.value", true),
        ("kraft.api_key == 59 and kraft.response", true),
        ("not kraft.api_key in {1, 59}", false),
    ] {
        let frames = tshark().run(&["-r", &file, "-Y", &format!("kraft.expert.older_layout and {filter}")]);
        assert_eq!(!frames.is_empty(), is_expected, "{filter}");
    }
}
