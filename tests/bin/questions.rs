//! Tests that one command answers a plain question, with the recordings in `captures/questions`.

use std::io::{BufRead, BufReader, Write};

use expect_test::expect;
use kraft_testing::files::write_file;
use kraft_testing::recordings::read_capture;
use serde_json::Value;

use crate::harness::command::{run, run_with_input, start, with_timeout};

const LATE_NAME: &str = "captures/questions/late-name.pcap";
const NO_NAME: &str = "captures/questions/live.pcap";
/// It calls the topic of these captures `listed`, although its name is `live`.
const TOPIC_NAMES: &str = "--topic-names=captures/questions/live.topics.txt";

#[test]
fn the_name_of_a_topic_counts_before_it_appears() {
    for (command, name, count) in [
        (&["records"][..], r#""topic":"live""#, 22),
        (&["messages", "--api", "Produce"], r#""topic_name":"live""#, 32),
    ] {
        let outcome = run(&[command, &["--topic", "live", LATE_NAME]].concat());
        assert_eq!((outcome.status, &*outcome.stderr), (0, ""));
        assert_eq!(outcome.stdout.lines().count(), count);
        assert_eq!(outcome.stdout.matches(name).count(), count);
    }
    let mut messages = kraft::messages(LATE_NAME).expect("it is a capture");
    assert_eq!(messages.next().expect("it has messages")["kraft.topic"], "live");
}

#[test]
fn messages_without_the_topic_are_left_out() {
    let lines = run(&["messages", "--topic", "live", LATE_NAME]).stdout;
    let all = run(&["messages", LATE_NAME]).stdout;
    assert!(all.contains("ApiVersions"));
    assert!(lines.lines().eq(all.lines().filter(|line| line.contains(r#":"live""#))));
}

#[test]
fn a_pipe_warns_of_an_unnamed_topic_before_it_ends() {
    for command in ["records", "messages"] {
        let mut child = start(&[command, "--topic", "live", "-"]);
        let mut input = child.stdin.take().expect("the input is piped");
        input.write_all(&read_capture(NO_NAME)).expect("the command reads it");
        let errors = child.stderr.take().expect("the errors are piped");
        let warning = with_timeout(child.id(), || BufReader::new(errors).lines().next());
        let warning = warning.expect("there is a line").expect("it is UTF-8");
        assert!(warning.contains("run kafka-topics.sh --describe now"), "{warning}");
        drop(input);
        assert_eq!(child.wait().expect("it ends").code(), Some(3));
    }
}

#[test]
fn the_table_of_clients_shows_who_leaks_connections() {
    expect![[r#"
        Clients
        Client     Address    Bytes sent  Bytes received  Connections  Max open  Software
        audit-api  127.0.0.1       12331           65162           80        40  confluent-kafka-python 2.16.2-rdkafka-2.16.0
        steady     127.0.0.1        4727            3875            2         1  confluent-kafka-python 2.16.2-rdkafka-2.16.0
        (-v, or verbose in tshark, adds: Authentication, Idempotent, Records/batch, Requests, Requests by API)
    "#]]
    .assert_eq(&run(&["--table", "clients", "captures/questions/leak.pcap.gz"]).stdout);
}

#[test]
fn a_table_as_json_is_that_part_of_the_report() {
    let json = |options: &[&str]| -> Value {
        serde_json::from_str(&run(&[options, &["--json", LATE_NAME]].concat()).stdout).expect("it is JSON")
    };
    let report = json(&[]);
    let expected = serde_json::json!({
        "tables": {"clients": report["tables"]["clients"]},
        "events": report["events"],
        "rows_omitted": {},
        "not_read": [],
    });
    assert_eq!(json(&["--table", "clients,events"]), expected);
}

#[test]
fn a_verbose_table_has_the_requests_of_each_client() {
    expect![[r#"
        Clients
        Client            Status  Address    Bytes sent  Bytes received  Connections  Max open  Software                                      Authentication  Idempotent  Records/batch  Requests  Requests by API
        console-producer  Note 1  127.0.0.1        2336            1056            1         1  -                                             -               yes                     1        16  Produce 16 (0-21 s)
        rdkafka           -       127.0.0.1         246            3104            2         1  confluent-kafka-python 2.16.2-rdkafka-2.16.0  none            -                       -         6  Metadata 4 (13 s)
    "#]].assert_eq(&run(&["-v", "--table", "clients", LATE_NAME]).stdout);
}

#[test]
fn errors_name_the_topic_of_a_config_and_the_broker_that_forwards() {
    let capture = "captures/faults/clients-rejected-changes.pcap";
    expect![[r#"
        Errors
        Client         Status     Error           Responses  Forwarded by  API                      Resource  Message                    First    Last  Server
        adminclient-5  Problem 3  INVALID_CONFIG          1  1             IncrementalAlterConfigs  orders    Invalid value plenty for configuration segment.bytes: Not a number of type INT  43.7 s  43.7 s  127.0.0.1:19092
    "#]]
    .assert_eq(&run(&["-v", "--table", "errors", "--client", "adminclient-5", capture]).stdout);
}

#[test]
fn counts_by_partition_say_that_other_brokers_may_have_more() {
    let printed = run(&[
        "--table",
        "producers,consumers",
        "captures/faults/clients-late-poll.pcap",
    ])
    .stdout;
    assert_eq!(printed.matches("(A capture on one broker lacks").count(), 2);
}

#[test]
fn each_response_has_its_time_and_its_topics_even_without_their_names() {
    for (capture, topic) in [(LATE_NAME, "live"), (NO_NAME, "M3roiEhLSQC90c6lhtv0")] {
        let lines = super::avro::json_lines(run(&["messages", "--api=Produce", capture]).stdout.as_bytes());
        let reader = kraft::Reader::new().file(capture).allow_incomplete();
        let messages = reader.messages().expect("a capture");
        let messages = Vec::from_iter(messages.filter(|message| message.api() == Some("Produce")));
        assert!(!lines.is_empty() && lines.len() == messages.len());
        for (line, message) in lines.iter().zip(messages) {
            let topics = line["topics"].as_array().expect("a list");
            assert!(
                topics.len() == 1 && topics[0].as_str().is_some_and(|name| name.starts_with(topic)),
                "{line}"
            );
            assert!(line["info"].as_str().is_some_and(|info| info.contains(topic)), "{line}");
            let request = message.is_response().then(|| message.request()).flatten();
            let seconds = request.map(|request| (message.time() - request.time()).as_secs_f64());
            assert_eq!(line["response_time"].as_f64(), seconds);
        }
    }
}

#[test]
fn messages_are_selected_by_their_group_or_that_of_their_request() {
    let capture = "captures/records/coordinators.pcap";
    let messages = Vec::from_iter(kraft::messages(capture).expect("a capture"));
    let heartbeat = messages.iter().find(|message| message.api() == Some("Heartbeat"));
    let group = &heartbeat.expect("there is a classic group")["kraft.group_id"];
    // The records of __consumer_offsets name groups, too.
    let is_of_group = |message: &&kraft::Message| {
        message.api() != Some("Fetch") && message.values("kraft.group").any(|id| id == group)
    };
    let expected = Vec::from_iter(
        messages
            .iter()
            .filter(is_of_group)
            .map(|message| message.frame().to_string()),
    );

    let group = group.as_str().expect("a group id is text");
    let list = run(&["messages", "--list", "--group", group, capture]).stdout;
    let frames = Vec::from_iter(list.lines().filter_map(|line| line.split_whitespace().next()));
    assert_eq!(frames, expected);
    assert!(run(&["messages", "--group=nobody", capture]).stderr.contains("nobody"));
}

#[test]
fn a_file_names_the_topic_ids_that_the_capture_does_not() {
    for command in ["records", "messages", "baseline", "--table=topics", "--table=producers"] {
        let named = run(&[command, TOPIC_NAMES, NO_NAME]).stdout;
        assert!(named.contains("listed") && !named.contains("unused"), "{named}");
    }
    for command in ["records", "messages", "--table=topics"] {
        let overruled = run(&[command, TOPIC_NAMES, LATE_NAME]).stdout;
        assert_eq!(overruled, run(&[command, LATE_NAME]).stdout, "{command}");
    }
    let piped = run_with_input(&["records", TOPIC_NAMES, "--topic=listed", "-"], &read_capture(NO_NAME));
    assert_eq!(
        (piped.status, &*piped.stderr, piped.stdout.lines().count()),
        (0, "", 23)
    );
    assert_eq!(run(&["records", TOPIC_NAMES, "--topic=unused", NO_NAME]).status, 2);
    assert!(
        !run(&["--json", "--mask", TOPIC_NAMES, NO_NAME])
            .stdout
            .contains("listed")
    );
}

#[test]
fn a_file_with_topic_names_may_be_utf16() {
    let text = std::fs::read_to_string("captures/questions/live.topics.txt").expect("the file exists");
    let utf16 = Vec::from_iter(format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes));
    let from_utf16 = run(&[
        "records",
        "--topic-names",
        &write_file("topics-utf16.txt", utf16),
        NO_NAME,
    ]);
    assert_eq!(from_utf16.stdout, run(&["records", TOPIC_NAMES, NO_NAME]).stdout);
}

#[test]
fn files_with_topic_names_may_be_joined_with_their_byte_order_marks() {
    let text = std::fs::read_to_string("captures/questions/live.topics.txt").expect("the file exists");
    let joined = write_file("topics-joined.txt", text.replace("Topic:", "\u{feff}Topic:"));
    let from_joined = run(&["records", "--topic-names", &joined, NO_NAME]);
    assert_eq!(from_joined.stdout, run(&["records", TOPIC_NAMES, NO_NAME]).stdout);
}

#[test]
fn a_file_without_valid_topic_ids_is_an_error() {
    for (content, reason) in [
        (
            "Topic: a/b\tTopicId: M3roiEhLSQC90c6lhtv0nA",
            "\"a/b\" is not a topic name",
        ),
        ("Topic: orders\tPartitionCount: 1", "it has no topic id"),
        ("Topic: orders\tTopicId: AAAAAAAAAAAAAAAAAAAAAA", "it has no topic id"),
        ("Topic: orders\tTopicId: M3roiEhL", "\"M3roiEhL\" is not a topic id"),
    ] {
        let file = write_file("bad-topics.txt", content);
        let outcome = run(&["--topic-names", &file, NO_NAME]);
        assert_eq!((outcome.status, &*outcome.stdout), (2, ""));
        assert!(
            outcome.stderr.contains(&format!("{file}: {reason}")),
            "{}",
            outcome.stderr
        );
    }
}
