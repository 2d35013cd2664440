//! Tests that an extract has whole connections, and the same problem as its source.

use std::collections::BTreeSet;
use std::fs;
use std::io::ErrorKind;
use std::ops::ControlFlow;
use std::path::PathBuf;

use kraft_capture::{ExtractTarget, Reader};
use kraft_report::Report;
use kraft_testing::corpus::{captures, in_parallel, name, regression_captures, sample};
use kraft_testing::extracts::{extract, extract_with, of_client};
use kraft_testing::files::{empty_folder, in_repository};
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
    assert_eq!(written.tables["clients"][0]["address"], "10.20.0.11");
}

#[test]
fn the_extract_of_a_client_has_all_its_records_with_their_times_and_topics() {
    let records_of = |reader: Reader| {
        let records = reader.records().expect("it is a capture");
        let own = records.filter(|record| record.client_id.as_deref() == Some("billing-java"));
        Vec::from_iter(own.map(|record| (record.topic, record.offset, record.timestamp)))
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
