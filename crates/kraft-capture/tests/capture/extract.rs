//! Tests that an extract has whole connections, and the same problem as its source.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::ops::ControlFlow;
use std::path::PathBuf;
use std::time::Duration;

use kraft_capture::{ExtractTarget, Reader};
use kraft_report::Report;
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::{captures, in_parallel, name, regression_captures, sample};
use kraft_testing::extracts::{extract, of_client};
use kraft_testing::files::{empty_folder, in_repository};
use kraft_testing::produce;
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
    let mut all = [captures(), regression_captures()].concat();
    all.retain(|capture| !name(capture).contains("tls"));
    let counts = in_parallel(&sample(all, 0), |capture| {
        let problems = kraft_capture::report(capture).expect("it is a capture").problems;
        for number in problems.iter().filter_map(|problem| problem.number) {
            let (extract, _, written) = extract(capture, &ExtractTarget::Problem(number));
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
    assert_eq!(written.tables["clients"][0]["address"], "10.20.0.11");
}

#[test]
fn the_extract_of_a_client_has_all_its_records_with_their_times_and_topics() {
    let records_of = |reader: Reader| {
        let records = reader.records().expect("it is a capture");
        let own = records.filter(|record| record.client_id.as_deref() == Some("billing-java"));
        Vec::from_iter(own.map(|record| (record.topic, record.offset, record.payload)))
    };
    let (extract, bytes, written) = extract(SHOP, &of_client("billing-java"));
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
fn a_difference_from_the_source_is_reported() {
    let (extract, _, written) = extract(
        "captures/faults/tls-advertised-localhost.pcap",
        &ExtractTarget::Problem(1),
    );
    let differences = extract.differences(&written);
    assert!(
        differences[0].starts_with("The extract does not show this problem"),
        "{differences:?}"
    );
    assert!(
        differences[1].starts_with("Only the extract has this problem"),
        "{differences:?}"
    );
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
fn a_connection_with_the_records_of_another_client_does_not_serve_to_name_topics() {
    let follower = "broker-1-fetcher-0";
    let (_, bytes, _) = extract(SHOP, &of_client(follower));
    let records = Reader::new()
        .stream("The extract", &bytes[..])
        .allow_incomplete()
        .records();
    for record in records.expect("it is a capture") {
        assert_eq!(record.client_id.as_deref(), Some(follower));
    }
}

#[test]
fn a_refused_connection_only_stands_for_a_client_that_is_alone_on_its_host() {
    let extracted_clients = |ids: &[&'static str]| {
        let mut writer = CaptureWriter::new();
        for (port, id) in (40_000..).zip(ids) {
            let mut connection = writer.open(port, 9092);
            writer.send(&mut connection, End::Client, &produce::request(9, 0, id, 10));
            writer.send(&mut connection, End::Server, &produce::result(9, 0, 0, 0));
            writer.close(&connection, End::Client);
        }
        for port in 41_000..41_030 {
            writer.pause(Duration::from_secs(1));
            writer.refuse(port, 9092);
        }
        let path = write_capture("extract-refused", &writer.finish());
        let (_, _, written) = extract(&path, &ExtractTarget::Problem(1));
        Vec::from_iter(clients(&written))
    };
    assert_eq!(extracted_clients(&["web"]), ["web"]);
    assert_eq!(extracted_clients(&["web", "shop"]), [""; 0]);
}
