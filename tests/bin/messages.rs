//! Tests `kraftshark messages`.

use std::io::Write;

use kraft_testing::scenes::producers::producers;
use kraft_testing::secret_places;
use kraft_testing::secret_places::find_leak;
use kraft_testing::sessions::{lines_of, parse_lines};

use crate::harness::command::{read_line, run, run_with_input, start, wait_for};

const SHOP: &str = "captures/records/shop.pcap";

#[test]
fn a_line_has_the_documented_keys() {
    let outcome = run_with_input(&["messages", "-"], &producers(&[("web", 29)]));
    assert_eq!((outcome.status, &*outcome.stderr), (0, ""));
    expect_test::expect![[r#"{"frame":5,"time":"2023-11-14T22:13:20.005Z","source":"10.20.0.1:9092","destination":"10.20.0.10:40000","direction":"response","request_frame":4,"response_time":0.001,"api":"Produce","api_key":0,"api_version":9,"client_id":"web","size":57,"topics":["orders"],"info":"Produce v9 Response, TOPIC_AUTHORIZATION_FAILED (29), orders-0: client web is not authorized for WRITE on topic orders","header":{"correlation_id":0},"body":{"Responses":[{"Name":"orders","PartitionResponses":[{"Index":0,"ErrorCode":29,"BaseOffset":0,"LogAppendTimeMs":-1,"LogStartOffset":-1,"RecordErrors":[],"ErrorMessage":null}]}],"ThrottleTimeMs":0},"errors":["TOPIC_AUTHORIZATION_FAILED"],"faults":[]}"#]].assert_eq(outcome.stdout.lines().nth(1).expect("there is a response"));
}

#[test]
fn apis_are_selected_by_name_or_key() {
    let mut expected = lines_of(SHOP, &[]);
    expected.retain(|line| line["api"] == "Fetch" || line["api"] == "JoinGroup");
    let outcome = run(&["messages", "--api", "fetch", "--api", "11", SHOP]);
    assert_eq!(parse_lines(&outcome.stdout), expected);

    let unknown = run(&["messages", "--api", "Fetsh", SHOP]);
    assert!(
        unknown.status == 2 && unknown.stderr.contains("Did you mean Fetch?"),
        "{unknown:?}"
    );
    let unused = run(&["messages", "--api", "Vote", SHOP]);
    assert!(
        unused.status == 0 && unused.stderr.contains("No message matches"),
        "{unused:?}"
    );
}

#[test]
fn a_malformed_message_has_its_fault_and_gives_status_3() {
    let outcome = run(&["messages", "captures/malformed/malformed-array-count.pcap"]);
    assert!(
        outcome.status == 3 && outcome.stderr.contains("fields may be missing"),
        "{outcome:?}"
    );
    let lines = parse_lines(&outcome.stdout);
    let line = lines.iter().find(|line| line["faults"][0]["rule"] == "count_too_large");
    assert!(line.expect("a line has the fault")["body"]["BrokerId"].is_number());
}

#[test]
fn an_unknown_version_and_unreadable_records_give_status_3() {
    for capture in [
        "malformed/malformed-version",
        "protocol/lz4-block",
        "protocol/cut-batch",
    ] {
        let outcome = run(&["messages", &format!("captures/{capture}.pcap")]);
        assert!(
            outcome.status == 3 && outcome.stderr.contains("fields may be missing"),
            "{capture}"
        );
    }
    for capture in [
        SHOP,
        "captures/healthy/sasl-kafka-4.4.pcap",
        "captures/versions/codecs-kafka-4.4.pcap",
    ] {
        assert_eq!(run(&["messages", capture]).stderr, "", "{capture}");
    }
}

#[test]
fn no_secret_is_printed() {
    let outcome = run_with_input(&["messages", "-"], &secret_places::capture());
    assert!(
        outcome.stdout.matches("_hidden\":true").count() > 1000,
        "little is decoded"
    );
    assert_eq!(find_leak(&outcome.stdout), None);
}

#[test]
fn a_message_of_a_live_capture_is_printed_before_the_input_ends() {
    let mut child = start(&["messages", "-"]);
    let mut stdin = child.stdin.take().expect("the stream is piped");
    stdin
        .write_all(&producers(&[("web", 0)]))
        .expect("the command reads its input");
    assert_eq!(parse_lines(&read_line(&mut child))[0]["api"], "Produce");
    drop(stdin);
    assert_eq!(wait_for(child).status, 0);
}
