//! Tests `kraftshark records`.

use std::fs;
use std::io::{BufRead, BufReader, Write};

use kraft::Reader;
use kraft_testing::batches::{batch, record};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::sessions::{Export, Session, TOPIC_ID, batch_of, parse_lines};
use serde_json::{Value as Json, json};
use uuid::Uuid;

use crate::harness::command::{read_line, run_with_input, start, wait_for, with_timeout};

const SHOP: &str = "captures/records/shop.pcap";

#[test]
fn the_lines_are_those_that_the_clients_have_logged() {
    let truth = fs::read_to_string("captures/records/shop.records.jsonl").expect("the file is bundled");
    let outcome = wait_for(start(&["records", SHOP]));
    assert_eq!((outcome.status, &*outcome.stderr), (0, ""));
    let mut printed = parse_lines(&outcome.stdout);
    for mut expected in parse_lines(&truth) {
        let unchecked = expected.as_object_mut().and_then(|object| object.remove("unchecked"));
        // The clients have not logged these.
        let mut ignored = vec![
            "frame",
            "time",
            "client_address",
            "transactional_id",
            "transaction",
            "outcome",
            "key_size",
            "payload_size",
        ];
        match unchecked.as_ref().and_then(|keys| keys[0].as_str()) {
            Some("headers") => ignored.extend(["headers", "headers_base64"]),
            key => ignored.extend(key),
        }
        let comparable = |line: &Json| {
            let mut object = line.as_object().expect("a line is an object").clone();
            object.retain(|key, _| !ignored.contains(&key.as_str()));
            object
        };
        let is_same = |line: &Json| line["ts"] == expected["ts"] && comparable(line) == comparable(&expected);
        let index = printed.iter().position(is_same);
        printed.remove(index.unwrap_or_else(|| panic!("missing: {expected}")));
    }
    assert_eq!(printed, [] as [Json; 0]);
}

#[test]
fn a_record_has_the_address_of_its_client_and_the_id_of_its_transaction() {
    let lines = parse_lines(&wait_for(start(&["records", SHOP])).stdout);
    let first = lines
        .iter()
        .find(|line| line["frame"] == 74)
        .expect("it is a Produce request");
    assert_eq!(first["client_address"], "10.73.0.100:44550");
    for line in &lines {
        let is_transactional = line["topic"] == "ledger" && line["direction"] == "produce";
        assert_eq!(line["transactional_id"].is_string(), is_transactional, "{line}");
        assert!(
            line["client_address"]
                .as_str()
                .is_some_and(|address| address.starts_with("10.73.0.100:"))
        );
    }
}

#[test]
fn json_behind_a_schema_id_is_decoded_without_a_schema() {
    let values: [&[u8]; 4] = [
        b"\0\0\0\0\x08{\"id\": 42}",
        b"\0\0\0\0\x08{\"id\":",
        b"{\"id\":42}",
        b"\0\0\0\0\x0842",
    ];
    let records: Vec<_> = (0..).zip(values).map(|(delta, value)| record(delta, value)).collect();
    let mut session = Session::new();
    session.produce(batch(0, 0, &records));
    let outcome = run_with_input(&["records", "-"], &session.capture.finish());
    let lines = parse_lines(&outcome.stdout);
    let decoded: Vec<_> = lines.iter().map(|line| line.get("payload_decoded")).collect();
    assert_eq!(decoded, [Some(&json!({"id": 42})), None, None, None]);
}

#[test]
fn topic_and_direction_select_records() {
    let all = parse_lines(&wait_for(start(&["records", SHOP])).stdout);
    let arguments = ["records", "--topic", "clicks,stock", "--direction", "produce", SHOP];
    let selected = parse_lines(&wait_for(start(&arguments)).stdout);
    let is_wanted =
        |line: &Json| line["direction"] == "produce" && ["clicks", "stock"].iter().any(|name| line["topic"] == *name);
    assert_eq!(selected.len(), 14);
    assert_eq!(selected, all.into_iter().filter(is_wanted).collect::<Vec<_>>());
}

#[test]
fn a_report_on_a_topic_has_the_same_warning_about_ids_as_its_records() {
    let capture = |id| {
        let mut session = Session::new();
        session.fetch_topic(id, 0, batch_of(0, "a"));
        session.name_topic("orders");
        session.capture.finish()
    };
    let table =
        |topic, capture: &[u8]| run_with_input(&["--check", "--topic", topic, "--table", "consumers", "-"], capture);
    let unnamed = capture(Uuid::from_u128(77));
    let warning = &Export::of(Reader::new().stream("", &unnamed[..]).topic("orders")).not_read[0];
    let incomplete = table("orders", &unnamed);
    assert_eq!(incomplete.status, 3);
    for text in [incomplete.stdout, incomplete.stderr, table("payments", &unnamed).stderr] {
        assert!(text.contains(warning), "{text}");
    }
    assert_eq!(table("AAAAAAAAAAAAAAAAAAAATQ", &unnamed).status, 0);
    assert_eq!(table("orders", &capture(TOPIC_ID)).status, 0);
}

#[test]
fn unread_traffic_is_explained_on_standard_error_with_status_3() {
    let outcome = wait_for(start(&["records", "captures/healthy/tls-healthy.pcap"]));
    assert_eq!((outcome.status, &*outcome.stdout), (3, ""));
    assert!(
        outcome.stderr.contains("are encrypted") && outcome.stderr.contains("TLS key logging"),
        "{outcome:?}"
    );

    let mut child = start(&["records", "-"]);
    let mut input = child.stdin.take().expect("piped");
    input
        .write_all(&CaptureWriter::new().finish())
        .expect("the command reads");
    drop(input);
    let outcome = wait_for(child);
    assert_eq!(outcome.status, 3);
    assert!(outcome.stderr.contains("no Kafka requests"), "{outcome:?}");
}

#[test]
fn a_misspelled_topic_or_schema_folder_gets_a_message() {
    let outcome = wait_for(start(&["records", "--topic", "order", SHOP]));
    assert_eq!((outcome.status, &*outcome.stdout), (2, ""));
    assert!(outcome.stderr.contains("Similar: orders"), "{outcome:?}");

    let outcome = wait_for(start(&["records", "--schemas", "no-such-folder", SHOP]));
    assert_eq!((outcome.status, &*outcome.stdout), (2, ""));
    assert!(outcome.stderr.contains("no-such-folder does not exist"), "{outcome:?}");
}

#[test]
fn a_closed_pipe_is_no_error() {
    // The lines of this capture do not fit into a pipe.
    let mut child = start(&["records", SHOP]);
    drop(child.stdout.take());
    let outcome = wait_for(child);
    assert_eq!((outcome.status, &*outcome.stderr), (0, ""));
}

#[test]
fn a_record_from_a_live_capture_is_printed_before_the_input_ends() {
    let mut session = Session::new();
    session.produce(batch_of(0, "a"));
    session.capture.reset(&session.connection, End::Server);
    let mut child = start(&["records", "-"]);
    let mut input = child.stdin.take().expect("piped");
    input.write_all(&session.capture.finish()).expect("the command reads");
    let line = read_line(&mut child);
    assert_eq!(parse_lines(&line)[0]["status"], "unacknowledged");
    drop(input);
    assert_eq!(wait_for(child).status, 0);
}

#[test]
fn the_list_of_a_live_capture_does_not_wait_for_a_request_that_hangs() {
    let mut session = Session::new();
    session.produce(batch_of(0, "a"));
    session.connection = session.capture.open(40_001, 9092);
    session.fetch(0, batch_of(0, "b"));
    let mut child = start(&["records", "--list", "-"]);
    let mut input = child.stdin.take().expect("piped");
    input.write_all(&session.capture.finish()).expect("the command reads");
    let line = read_line(&mut child);
    assert!(line.trim_end().ends_with("value b"), "{line}");
    drop(input);
    assert_eq!(wait_for(child).status, 0);
}

#[test]
fn a_live_selection_by_name_warns_at_the_first_id_without_one() {
    let mut session = Session::new();
    session.fetch(0, batch_of(0, "a"));
    session.fetch_topic(Uuid::from_u128(77), 0, batch_of(0, "b"));
    let mut names = tempfile::NamedTempFile::new().expect("a file can be created");
    writeln!(
        names,
        "Topic: other\tTopicId: MzMzMzMzMzMzMzMzMzMzMw\tPartitionCount: 1"
    )
    .expect("it can be written");
    let names = names.path().to_string_lossy();

    let mut child = start(&["records", "--topic", "orders", "--topic-names", &names, "-"]);
    let mut input = child.stdin.take().expect("piped");
    input.write_all(&session.capture.finish()).expect("the command reads");
    let mut errors = BufReader::new(child.stderr.take().expect("piped"));
    let (warning, errors) = with_timeout(child.id(), move || {
        let mut line = String::new();
        errors.read_line(&mut line).expect("it is text");
        (line, errors)
    });
    assert!(
        warning.contains("AAAAAAAAAAAAAAAAAAAATQ") && warning.contains("--topic-names FILE"),
        "{warning}"
    );
    drop(input);
    child.stderr = Some(errors.into_inner());
    assert_eq!(wait_for(child).status, 3);
}

#[test]
fn a_search_without_a_result_gets_advice() {
    for (arguments, status, advice) in [
        (&["--key", "42"][..], 0, "add --key-type or --schemas"),
        (&["--key", "README.md"], 0, "write --keys"),
        (&["--header", "trace=none"], 0, "No record matches"),
        (&["--header", "trace"], 2, "equals sign"),
        (&["--key-type", "long", "--key", "job-0"], 2, "is not a long"),
        (&["--until", "1ms"], 0, "No record in the selected time"),
        (&["--since", "30"], 2, "such as 90s"),
        (
            &["--since", "-1s", "--until", "-2s"],
            2,
            "The capture runs from 2026-12-26 13:05:",
        ),
    ] {
        let outcome = wait_for(start(&[&["records", SHOP], arguments].concat()));
        assert_eq!((outcome.status, &*outcome.stdout), (status, ""), "{arguments:?}");
        assert!(outcome.stderr.contains(advice), "{}", outcome.stderr);
    }
}
