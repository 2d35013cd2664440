//! Tests that an extract has whole connections, and the same problem as its source.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::ops::ControlFlow;
use std::path::PathBuf;

use kraft_capture::{ExtractTarget, Reader};
use kraft_report::Report;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::{captures, in_parallel, name, regression_captures, sample};
use kraft_testing::extracts::{extract, extract_with, of_client};
use kraft_testing::files::{empty_folder, in_repository};
use kraft_testing::produce;
use kraft_testing::recordings::report_of_recording;
use kraft_testing::scenes::producers::three_producers;

const SHOP: &str = "captures/records/shop.pcap";

fn clients(report: &Report) -> BTreeSet<String> {
    report.tables["clients"]
        .iter()
        .map(|row| row["client"].to_string())
        .collect()
}

fn write_capture(test: &str, capture: &[u8]) -> PathBuf {
    let path = empty_folder(test).join("input.pcap");
    fs::write(&path, capture).expect("the folder is writable");
    path
}

#[test]
fn the_extract_of_each_problem_has_that_problem_and_nothing_new() {
    let all = [captures(), regression_captures()].concat();
    let counts = in_parallel(&sample(all, 0), |capture| {
        let problems = kraft_capture::report(capture).expect("it is a capture").problems;
        for number in problems.iter().filter_map(|problem| problem.number) {
            let target = ExtractTarget::Problem(number);
            let (mut extract, _, mut written) = extract(capture, &target);
            // The command says that malformed messages have changed. Their connections still have to be the right ones.
            if extract.distorted_messages > 0 {
                (extract, _, written) = extract_with(Reader::new().keep_payloads(), capture, &target);
            }
            assert_eq!(
                extract.differences(&written),
                [""; 0],
                "{}, problem {number}",
                name(capture)
            );
        }
        problems.len()
    });
    assert!(counts.iter().sum::<usize>() > 20);
}

#[test]
fn a_problem_keeps_only_its_own_client_of_those_that_share_an_id() {
    let path = write_capture("extract-shared-id", &three_producers());
    let (extract, _, written) = extract(&path, &ExtractTarget::Problem(2));
    assert_eq!(
        (extract.connections, 3 * extract.frames),
        (1, extract.source.capture.frames)
    );
    assert_eq!(written.problems.len(), 1, "{written}");
    assert_eq!(written.problems[0].rule, extract.source.problems[1].rule);
    let address = written.tables["clients"][0]["address"].to_string();
    assert_eq!(extract.name_map[&address], "10.20.0.11");
}

#[test]
fn the_extract_of_a_client_has_all_its_records_with_their_times_and_topics() {
    let records_of = |reader: Reader| {
        let records = reader.records().expect("it is a capture");
        let own = records.filter(|record| record.client_id.as_deref() == Some("billing-java"));
        // An extract sorts the partitions of a message.
        let mut own = Vec::from_iter(own);
        own.sort_by_key(|record| (record.time, record.topic.clone(), record.partition));
        Vec::from_iter(
            own.into_iter()
                .map(|record| (record.topic, record.offset, record.timestamp)),
        )
    };
    let (extract, bytes, written) = extract_with(Reader::new().keep_names(), SHOP, &of_client("billing-java"));
    assert_eq!(clients(&written), BTreeSet::from(["billing-java".to_owned()]));
    assert_eq!(written.capture.frames, extract.frames);
    assert!(written.not_read.is_empty(), "{written}");
    let expected = records_of(Reader::new().file(in_repository(SHOP)));
    assert!(!expected.is_empty());
    assert_eq!(records_of(Reader::new().stream("The extract", &bytes[..])), expected);

    let first_time = |reader: Reader| {
        let mut messages = reader.messages().expect("it is a capture");
        messages
            .find(|message| message.is_request_of("Fetch"))
            .map(|message| message.time())
    };
    let time = first_time(Reader::new().stream("The extract", &bytes[..]));
    assert!(
        kraft_capture::messages(in_repository(SHOP))
            .expect("it is a capture")
            .any(|message| Some(message.time()) == time)
    );
}

#[test]
fn the_extract_of_a_client_has_the_original_records_if_payloads_are_kept() {
    let records_of = |reader: Reader| {
        let records = reader.records().expect("it is a capture");
        let own = records.filter(|record| record.client_id.as_deref() == Some("billing-java"));
        Vec::from_iter(own.map(|record| (record.topic, record.offset, record.payload)))
    };
    let original = records_of(Reader::new().file(in_repository(SHOP)));
    assert!(!original.is_empty());

    let (_, bytes, _) = extract_with(Reader::new().keep_payloads(), SHOP, &of_client("billing-java"));
    assert_eq!(records_of(Reader::new().stream("The extract", &bytes[..])), original);
}

#[test]
fn a_selection_is_widened_until_it_shows_its_problem_unless_payloads_are_kept() {
    const CAPTURE: &str = "captures/faults/tls-advertised-localhost.pcap";

    let (extract, _, written) = extract(CAPTURE, &ExtractTarget::Problem(1));
    assert_eq!(extract.differences(&written), [""; 0]);
    assert!(extract.added_connections > 0);

    let mut out = Vec::new();
    let reader = Reader::new().file(in_repository(CAPTURE)).keep_payloads();
    let error = reader
        .extract(&ExtractTarget::Problem(1), &mut out)
        .expect_err("it needs more");
    assert!(
        error.to_string().contains("Leave out --keep-payloads") && out.is_empty(),
        "{error}"
    );
}

#[test]
fn a_difference_from_the_source_is_reported() {
    let (extract, ..) = extract(SHOP, &ExtractTarget::Problem(1));
    let differences = extract.differences(&report_of_recording("limit-lowered"));
    assert!(
        differences[0].starts_with("The extract does not show this problem"),
        "{differences:?}"
    );
    assert!(
        differences[1].starts_with("Only the extract has this problem"),
        "{differences:?}"
    );
}

/// A capture in which a client sends this many requests.
fn capture_of(client: &'static str, requests: i32) -> Vec<u8> {
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    for id in 0..requests {
        writer.send(&mut connection, End::Client, &produce::request(9, id, client, 10));
    }
    writer.finish()
}

#[test]
fn no_packet_is_written_from_a_capture_that_has_replaced_the_input() {
    for (keeps_payloads, is_in_place) in [(true, false), (false, false), (false, true)] {
        let path = write_capture("extract-replaced", &capture_of("first", 1));
        let next = path.with_file_name("next.pcap");
        fs::write(&next, capture_of("other", 2)).expect("the folder is writable");
        let mut reader = Reader::new().file(&path).keep_names().on_progress(|_| {
            if next.exists() && is_in_place {
                fs::copy(&next, &path).expect("the folder is writable");
            } else if next.exists() {
                fs::rename(&next, &path).expect("the folder is writable");
            }
            ControlFlow::Continue(())
        });
        if keeps_payloads {
            reader = reader.keep_payloads();
        }

        let mut out = Vec::new();
        let error = reader
            .extract(&ExtractTarget::All, &mut out)
            .expect_err("the input has changed");
        assert!(error.to_string().contains("has changed"), "{error}");
        assert!(!String::from_utf8_lossy(&out).contains("other"));
    }
}

#[test]
fn the_extract_of_a_file_that_grows_ends_where_that_ended_at_the_start() {
    let path = write_capture("extract-growing", &capture_of("first", 1));
    let mut requests = 1;
    let reader = Reader::new().file(&path).on_progress(|_| {
        requests += 1;
        fs::write(&path, capture_of("first", requests)).expect("the folder is writable");
        ControlFlow::Continue(())
    });
    let extract = reader.extract(&ExtractTarget::All, Vec::new());
    assert_eq!(extract.expect("it has only grown").source.capture.messages, 1);
}

#[test]
fn an_interrupted_extract_fails() {
    let reader = Reader::new().file(in_repository(SHOP)).on_progress(|progress| {
        if Some(progress.position * 4 / 3) > progress.size {
            return ControlFlow::Break(());
        }
        ControlFlow::Continue(())
    });
    let error = reader
        .extract(&ExtractTarget::Problem(1), Vec::new())
        .expect_err("it was stopped");
    assert_eq!(error.kind(), ErrorKind::Interrupted);
}

#[test]
fn the_extract_of_a_warning_has_that_warning() {
    let (extract, _, mut written) = extract(SHOP, &ExtractTarget::Warning(1));
    assert_eq!(extract.problems, extract.source.warnings);
    assert_eq!(extract.differences(&written), [""; 0]);
    written.warnings.clear();
    assert!(extract.differences(&written)[0].starts_with("The extract does not show this warning"));
}

#[test]
fn a_packet_may_claim_fewer_bytes_on_the_wire_than_it_has() {
    // In pcap, this is the length on the wire of the first packet.
    const LENGTH: std::ops::Range<usize> = 36..40;
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(50_000, 9092);
    writer.send(&mut connection, End::Client, &produce::request(9, 1, "shop", 10));
    let mut capture = writer.finish();
    capture[LENGTH].copy_from_slice(&1_u32.to_le_bytes());

    let path = write_capture("short-length", &capture);
    let (_, _, written) = extract_with(Reader::new(), &path, &ExtractTarget::All);
    assert_eq!(written.capture.messages, 1);
}
