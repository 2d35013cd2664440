//! Tests that a saved response brings its request along, unless that has records or a secret.

use std::fs;
use std::path::Path;

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{MetadataRequest, MetadataResponse, RequestHeader, ResponseHeader, TopicName};
use kraft::{NotReadReason, Verdict};
use kraft_testing::batches::{batch, record};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::produce;
use kraft_testing::secret_configs::{PASSWORD, alter_configs, with_unknown_version};

use super::report::of_both_hosts;
use crate::harness::tshark::tshark;

/// A Metadata request for a topic whose name has this many bytes.
fn metadata(id: i32, bytes: usize) -> Vec<u8> {
    let header = RequestHeader::default()
        .with_request_api_key(3)
        .with_request_api_version(9);
    let topic = MetadataRequestTopic::default().with_name(Some(TopicName("t".repeat(bytes).into())));
    let body = MetadataRequest::default().with_topics(Some(vec![topic]));
    produce::framed(&header.with_correlation_id(id), &body, 9)
}

/// A Metadata response with TOPIC_AUTHORIZATION_FAILED.
fn denial(id: i32) -> Vec<u8> {
    let topic = MetadataResponseTopic::default().with_error_code(29);
    let body = MetadataResponse::default().with_topics(vec![topic]);
    produce::framed(&ResponseHeader::default().with_correlation_id(id), &body, 9)
}

/// Saves the packets that the options select, and returns the path of the result.
fn save(file: &str, name: &str, options: &[&str]) -> String {
    let path = tshark().folder("saved").join(name).to_string_lossy().into_owned();
    tshark().run(&[&["-2", "-r", file, "-w", &path], options].concat());
    path
}

/// The time and the error codes of each frame that matches a filter.
fn list(file: &str, filter: &str) -> String {
    tshark().run(&[
        "-r",
        file,
        "-Y",
        filter,
        "-Tfields",
        "-eframe.time_epoch",
        "-ekraft.error",
    ])
}

/// Sends the segments, and a Metadata response with the correlation id 1. Returns the file in which that response is saved.
fn save_response_to(name: &str, segments: &[&[u8]]) -> String {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    for segment in segments {
        writer.send(&mut connection, End::Client, segment);
    }
    let response = writer.send(&mut connection, End::Server, &denial(1));
    let file = tshark().write(&format!("saved-{name}.pcap"), &writer.finish());
    save(&file, name, &["-Y", &format!("frame.number == {response}")])
}

#[test]
fn saved_errors_can_be_read_again_unless_their_request_has_records() {
    let file = tshark().readable_copy(Path::new("captures/records/shop.pcap"));
    assert_eq!(list(&file, "kraft.error").lines().count(), 7);
    let errors = list(&file, "kraft.error and kraft.api_key != 0");
    assert_eq!(errors.lines().count(), 4, "{errors}");
    assert_eq!(list(&save(&file, "errors", &["-Ykraft.error"]), "kraft.error"), errors);
    // A read filter renumbers the frames.
    assert_eq!(
        list(
            &save(&file, "renumbered", &["-Rtcp.len > 0", "-Ykraft.error"]),
            "kraft.error"
        ),
        errors
    );
}

#[test]
fn all_segments_of_the_request_are_saved_and_no_others() {
    let [earlier, request] = [0, 1].map(|id| metadata(id, 3000));
    let saved = save_response_to(
        "segments",
        &[
            &earlier[..100],
            &earlier[100..],
            &request[..100],
            &request[100..200],
            &request[200..],
        ],
    );
    assert_eq!(list(&saved, "frame").lines().count(), 4);
    assert_eq!(list(&saved, "kraft.error == 29").lines().count(), 1);

    // The request starts inside a segment, behind the end of the earlier one.
    let pipelined = [earlier, request].concat();
    let saved = save_response_to("pipelined", &Vec::from_iter(pipelined.chunks(1448)));
    assert_eq!(list(&saved, "kraft.error == 29").lines().count(), 1);
}

#[test]
fn a_frame_with_a_secret_or_a_record_is_not_saved() {
    let request = metadata(1, 100);
    let mut other = alter_configs(1);
    // Its correlation id.
    other[11] = 2;
    let records = batch(0, 0, &[record(0, PASSWORD.as_bytes())]);
    // The size of a request is too large, so that it swallows the next one.
    let mut swallowing = [&request[..], &other].concat();
    let size = swallowing.len() as u32 - 4;
    swallowing[..4].copy_from_slice(&size.to_be_bytes());
    let cases: [(&str, &[&[u8]]); 7] = [
        ("swallowed", &[&swallowing]),
        ("config", &[&alter_configs(1)]),
        ("unknown", &[&with_unknown_version()]),
        ("record", &[&produce::request_with_batches(9, 1, "web", records)]),
        ("before", &[&[&other, &request[..50]].concat(), &request[50..]]),
        ("after", &[&[&request[..], &other].concat()]),
        ("unfinished", &[&[&request, &other[..other.len() - 1]].concat()]),
    ];
    for (name, segments) in cases {
        assert!(String::from_utf8_lossy(&segments.concat()).contains(PASSWORD));
        let saved = fs::read(save_response_to(name, segments)).expect("tshark has written it");
        assert!(!String::from_utf8_lossy(&saved).contains(PASSWORD), "{name}");
    }
}

/// A request with a password in its second segment, and then a Metadata request that fails. `is_reordered` swaps the segments.
fn password_before_error(is_reordered: bool) -> Vec<u8> {
    let secret = alter_configs(1);
    let (first, second) = secret.split_at(60);
    assert!(String::from_utf8_lossy(second).contains(PASSWORD));
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    writer.send(&mut connection, End::Client, &metadata(0, 10));
    if is_reordered {
        connection.lose(End::Client, first.len());
        writer.send(&mut connection, End::Client, second);
        writer.retransmit(&mut connection, End::Client, secret.len() as u32, first);
        connection.lose(End::Client, second.len());
    } else {
        writer.send(&mut connection, End::Client, first);
        writer.send(&mut connection, End::Client, second);
    }
    for id in 2..5 {
        writer.send(&mut connection, End::Client, &metadata(id, 10));
        writer.send(&mut connection, End::Server, &denial(id));
    }
    writer.finish()
}

#[test]
fn a_segment_that_tcp_does_not_pass_on_is_not_taken_for_a_part_of_the_next_request() {
    for (name, is_reordered, preference) in [
        ("reordered", true, "tcp.reassemble_out_of_order:FALSE"),
        ("sorted", true, "tcp.reassemble_out_of_order:TRUE"),
        ("unreassembled", false, "tcp.desegment_tcp_streams:FALSE"),
    ] {
        let file = tshark().write(&format!("saved-{name}.pcap"), &password_before_error(is_reordered));
        let saved = save(&file, name, &["-o", preference, "-Ykraft.error"]);
        let bytes = fs::read(&saved).expect("tshark has written it");
        assert!(!String::from_utf8_lossy(&bytes).contains(PASSWORD), "{name}");
        // At most the first request after the disturbance is withheld.
        let readable = list(&saved, "kraft.error == 29").lines().count();
        assert!(readable >= 2, "{name}: {readable}");
    }
}

#[test]
fn many_responses_do_not_each_depend_on_many_frames() {
    let saved_frames = |segments: usize, requests: i32| {
        let large = metadata(0, 1000);
        let (start, end) = large.split_at(10 * (segments - 1));
        let mut writer = CaptureWriter::new();
        let mut connection = writer.open(40_000, 9092);
        writer.send(&mut connection, End::Client, &metadata(99, 10));
        for segment in start.chunks(10) {
            writer.send(&mut connection, End::Client, segment);
        }
        let small = (1..requests).flat_map(|id| metadata(id, 10));
        writer.send(&mut connection, End::Client, &[end.to_vec(), small.collect()].concat());
        let response = writer.send(&mut connection, End::Server, &denial(1));
        let file = tshark().write("saved-many.pcap", &writer.finish());
        let saved = save(&file, "many", &["-Y", &format!("frame.number == {response}")]);
        list(&saved, "frame").lines().count()
    };
    assert_eq!(saved_frames(90, 32), 91);
    assert_eq!(saved_frames(32, 90), 33);
    assert_eq!(saved_frames(33, 33), 1);
}

#[test]
fn a_failed_authentication_is_saved_without_its_token() {
    let file = tshark().readable_copy(Path::new("captures/faults/problem-wrong-password.pcap"));
    let filter = r#"kraft.error == "SASL_AUTHENTICATION_FAILED""#;
    let failures = list(&file, filter).lines().count();
    assert!(failures > 0);
    assert_eq!(
        list(&save(&file, "sasl", &["-Y", filter]), "frame").lines().count(),
        failures
    );
}

#[test]
fn a_file_with_only_the_displayed_packets_does_not_pass() {
    let file = tshark().readable_copy(Path::new("captures/faults/client-without-sasl.pcap"));
    let saved = fs::read(save(&file, "displayed", &["-Ykraft"])).expect("tshark has written it");
    let report = of_both_hosts("displayed", &saved);
    assert_eq!(
        (report.verdict, report.not_read[0].reason),
        (Verdict::Incomplete, NotReadReason::Filtered)
    );
}
