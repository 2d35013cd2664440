//! Tests the contents of the tables on synthetic scenarios. The golden files cover the tables of the recordings.

use std::time::Duration;

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::offset_fetch_response::{OffsetFetchResponsePartition, OffsetFetchResponseTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{
    FetchRequest, FetchResponse, GroupId, MetadataRequest, MetadataResponse, OffsetFetchRequest, OffsetFetchResponse,
    ProduceRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;
use kraft_analysis::Analysis;
use kraft_net::Side;
use kraft_protocol::util::PduId;
use kraft_report::{REPORT_TAP, Tap};
use kraft_state::Change;
use kraft_testing::batches::{batch, fetch_response, record, register};
use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::consumer::{Consumer, orders};
use kraft_testing::produce;
use kraft_testing::reports::{cells, first_cell, problem_rules, report, rows, timeline, verbose};
use kraft_testing::scenario::{HOST_1, HOST_2, Scenario};
use kraft_testing::scenes::group::consume_with_lag;
use kraft_testing::scenes::messages::{accepted, heartbeat, incarnation, registration, rejected, unfenced};
use kraft_testing::scenes::metadata_log::committed_response;
use kraft_testing::scenes::quorum::{log_fetch_request, log_fetch_response, vote_request, vote_response};
use kraft_testing::staging::state_mut;
use uuid::Uuid;

#[test]
fn two_processes_with_one_id_have_a_row_each() {
    let mut scenario = Scenario::new();
    for (host, process, response) in [
        (HOST_1, 1, accepted(7)),
        (HOST_2, 2, rejected(101)),
        (HOST_2, 2, rejected(101)),
    ] {
        let connection = scenario.connect(host);
        scenario.request(
            connection,
            4,
            &registration(1).with_incarnation_id(incarnation(process)),
        );
        scenario.respond(connection, &response);
    }
    let rows = rows(&scenario, "brokers", |_| true);
    assert_eq!(
        cells(&rows, &["Broker", "State", "Attempts"]),
        ["1 | fenced | 1", "1 | rejected | 2"]
    );
}

#[test]
fn an_error_response_replaces_the_warning_that_predicted_it() {
    let about_directory = |error: i16| {
        let mut scenario = Scenario::new();
        let connection = scenario.connect(HOST_1);
        for _ in 0..3 {
            scenario.request(connection, 4, &registration(1).with_log_dirs(vec![uuid::Uuid::nil()]));
            scenario.respond(connection, &rejected(error));
        }
        let events = cells(&rows(&scenario, "events", |_| true), &["Count", "Description"]);
        events
            .into_iter()
            .filter(|sentence| sentence.contains("is reserved"))
            .collect::<Vec<_>>()
    };
    for (error, beginning) in [(119, "3 | Broker 1 (incarnation "), (104, "3 | Warning, broker 1: ")] {
        let events = about_directory(error);
        assert!(
            matches!(&events[..], [only] if only.starts_with(beginning)),
            "{events:?}"
        );
    }
}

#[test]
fn an_error_response_does_not_hide_a_second_fault() {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    scenario.request(
        connection,
        4,
        &registration(1).with_log_dirs([0, 1].map(uuid::Uuid::from_u128).into()),
    );
    scenario.respond(connection, &rejected(119));
    let events = timeline(&scenario).concat();
    assert_eq!(
        ["AAA is reserved", "AAQ is reserved"].map(|fault| events.matches(fault).count()),
        [1, 1],
        "{events}"
    );
}

#[test]
fn a_new_error_does_not_reopen_a_resolved_problem() {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    for response in [rejected(31), accepted(7), rejected(119)] {
        scenario.pause(1000);
        scenario.request(connection, 4, &registration(1));
        scenario.respond(connection, &response);
    }
    assert_eq!(problem_rules(&scenario), ["invalid_registration"]);
}

/// A broker tries to register every `pause_ms`, and gets these error codes, or no response for `None`.
fn registration_attempts(pause_ms: i64, responses: &[Option<i16>]) -> Scenario {
    let mut scenario = Scenario::new();
    for response in responses {
        scenario.pause(pause_ms);
        let connection = scenario.connect(HOST_1);
        scenario.request(connection, 4, &registration(1));
        if let Some(code) = response {
            scenario.respond(connection, &accepted(7).with_error_code(*code));
        }
    }
    scenario
}

#[test]
fn a_broker_that_keeps_trying_to_register_is_a_problem() {
    const NOT_CONTROLLER: Option<i16> = Some(41);
    let cases: [(&[Option<i16>], &[&str]); 10] = [
        (&[NOT_CONTROLLER, NOT_CONTROLLER, None], &["cannot_register"]),
        (&[NOT_CONTROLLER, None, None], &["cannot_register"]),
        (&[None, None, None], &["cannot_register"]),
        (&[NOT_CONTROLLER, NOT_CONTROLLER], &["cannot_register"]),
        (&[NOT_CONTROLLER, Some(31)], &["access_denied"]),
        (&[Some(31), NOT_CONTROLLER], &["access_denied", "cannot_register"]),
        (&[None], &[]),
        (&[NOT_CONTROLLER], &[]),
        (&[None, NOT_CONTROLLER, Some(0)], &[]),
        (&[Some(0), NOT_CONTROLLER, NOT_CONTROLLER], &[]),
    ];
    for (responses, expected) in cases {
        assert_eq!(
            problem_rules(&registration_attempts(1000, responses)),
            expected,
            "{responses:?}"
        );
    }
    let problem_text = |responses| {
        report(&registration_attempts(1000, responses))
            .problems
            .swap_remove(0)
            .text
            .text
    };
    assert!(problem_text(&[NOT_CONTROLLER; 3]).contains("the last error was NOT_CONTROLLER"));
    assert!(problem_text(&[None; 3]).contains("got no response"));
}

#[test]
fn a_short_search_for_the_active_controller_is_not_a_problem() {
    assert!(problem_rules(&registration_attempts(50, &[Some(41), Some(41), None])).is_empty());
    assert_eq!(
        problem_rules(&registration_attempts(50, &[Some(41); 6])),
        ["cannot_register"]
    );
}

#[test]
fn a_broker_that_stops_trying_may_have_been_accepted_elsewhere() {
    // The broker's own heartbeat proves that it was accepted. Another broker's only shows that time has passed.
    for (broker, pause, is_problem) in [(1, 100, false), (2, 100, true), (2, 10_000, false)] {
        let mut scenario = registration_attempts(1000, &[Some(41), Some(41)]);
        scenario.pause(pause);
        let connection = scenario.connect(HOST_1);
        scenario.request(connection, 1, &heartbeat(broker, 7));
        assert_eq!(
            !problem_rules(&scenario).is_empty(),
            is_problem,
            "broker {broker} after {pause} ms"
        );
    }
}

#[test]
fn brokers_of_two_clusters_have_a_problem_each() {
    let mut scenario = Scenario::new();
    for (cluster, error) in [("blue", 31), ("green", 119)] {
        let connection = scenario.connect(HOST_1);
        scenario.request(
            connection,
            4,
            &registration(1).with_cluster_id(StrBytes::from_static_str(cluster)),
        );
        scenario.respond(connection, &rejected(error));
    }
    assert_eq!(problem_rules(&scenario), ["access_denied", "invalid_registration"]);
}

#[test]
fn the_cluster_is_only_named_if_there_are_several() {
    let mut scenario = Scenario::new();
    for (cluster, expected) in [("blue", &[""][..]), ("green", &["blue", "green"])] {
        let connection = scenario.connect(HOST_1);
        scenario.request(
            connection,
            4,
            &registration(1).with_cluster_id(StrBytes::from_static_str(cluster)),
        );
        assert_eq!(cells(&rows(&scenario, "brokers", |_| true), &["Cluster"]), expected);
    }
}

#[test]
fn two_nodes_with_one_id_have_a_row_each() {
    let node_states = |closes: bool| {
        let mut scenario = Scenario::new();
        let connections = [HOST_1, HOST_2].map(|host| scenario.connect(host));
        for index in [0, 0, 0, 1, 1] {
            scenario.request(connections[index], 12, &log_fetch_request(9, 40));
            scenario.respond(connections[index], &log_fetch_response(0, (2, 7), 40, Vec::new()));
            if closes && index == 0 {
                scenario.pause(500);
                scenario.close(connections[0], Side::A);
            }
        }
        cells(&rows(&scenario, "quorum", |_| true), &["Node", "State"])
    };
    assert_eq!(
        node_states(false),
        ["9 | replica", "2 | leader", "9 | duplicate node.id"]
    );
    assert_eq!(node_states(true), ["9 | replica", "2 | leader"], "it was restarted");
}

#[test]
fn a_node_that_has_stopped_fetching_has_no_lag() {
    let mut scenario = Scenario::new();
    for (host, node, end) in [(HOST_1, 8, 40), (HOST_2, 9, 90)] {
        scenario.pause(60_000);
        let connection = scenario.connect(host);
        scenario.request(connection, 12, &log_fetch_request(node, end));
        scenario.respond(connection, &log_fetch_response(0, (2, 7), end, Vec::new()));
    }
    let nodes = cells(&rows(&scenario, "quorum", |_| true), &["Node", "Log end", "Lag"]);
    assert_eq!(nodes, ["8 | 40 | ", "2 | 90 | ", "9 | 90 | 0"]);
}

#[test]
fn the_lag_of_a_node_refers_to_the_log_of_the_current_leader() {
    let mut scenario = Scenario::new();
    for (host, node, leader, end) in [(HOST_1, 8, (2, 7), 63), (HOST_2, 9, (2, 8), 15)] {
        let connection = scenario.connect(host);
        scenario.request(connection, 12, &log_fetch_request(node, 10));
        scenario.respond(connection, &log_fetch_response(0, leader, end, Vec::new()));
        scenario.request(connection, 12, &log_fetch_request(node, end));
    }
    let nodes = cells(&rows(&scenario, "quorum", |_| true), &["Node", "Log end", "Lag"]);
    assert_eq!(nodes[2], "9 | 15 | 0");
}

#[test]
fn a_broker_that_only_fetches_has_a_filter_for_its_fetches() {
    const CLUSTER_AUTHORIZATION_FAILED: i16 = 31;
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 12, &log_fetch_request(9, 0));
    scenario.respond(
        connection,
        &FetchResponse::default().with_error_code(CLUSTER_AUTHORIZATION_FAILED),
    );
    assert_eq!(
        first_cell(&scenario, "brokers", "Filter"),
        "(kraft.request and kraft.replica_id == 9)"
    );
}

#[test]
fn a_group_does_not_get_the_position_of_a_later_group_with_its_client_id() {
    let mut scenario = Scenario::new();
    Consumer::join(&mut scenario, 1)
        .fetch_committed_offset(Some(5))
        .fetch(5, Vec::new(), 5);
    scenario.pause(30_000);

    let connection = scenario.connect(HOST_1);
    let partition = OffsetFetchResponsePartition::default().with_committed_offset(9);
    let topic = OffsetFetchResponseTopic::default()
        .with_name(orders())
        .with_partitions(vec![partition]);
    scenario.request(
        connection,
        7,
        &OffsetFetchRequest::default().with_group_id(GroupId("audit".into())),
    );
    scenario.respond(connection, &OffsetFetchResponse::default().with_topics(vec![topic]));
    let partition = FetchPartition::default().with_fetch_offset(9);
    let topic = FetchTopic::default()
        .with_topic(orders())
        .with_partitions(vec![partition]);
    scenario.request(connection, 12, &FetchRequest::default().with_topics(vec![topic]));
    let mut response = fetch_response("orders", Vec::new());
    response.responses[0].partitions[0].high_watermark = 9;
    scenario.respond(connection, &response);

    let offsets = cells(
        &rows(&scenario, "offsets", |_| true),
        &["Group", "Position", "Log end", "Lag"],
    );
    assert_eq!(offsets[0], "billing | 5 |  | ");
}

#[test]
fn a_group_only_has_a_lag_of_zero_if_all_its_partitions_do() {
    for (partitions, committed, lag) in [(1, 5, "0"), (2, 5, ""), (2, 3, "2")] {
        let mut scenario = Scenario::new();
        Consumer::join(&mut scenario, partitions)
            .fetch(5, Vec::new(), 5)
            .commit(committed);
        assert_eq!(cells(&rows(&scenario, "groups", |_| true), &["Lag"]), [lag]);
    }
}

#[test]
fn a_topic_id_gives_way_to_the_name_in_a_later_response() {
    const KAFKA_STORAGE_ERROR: i16 = 56;
    let id = Uuid::from_u128(77);
    let mut scenario = Scenario::new();
    scenario.client_id = "worker";
    let connection = scenario.connect(HOST_1);
    let mut response = fetch_response("", Vec::new());
    response.responses[0].topic_id = id;
    response.responses[0].partitions[0].error_code = KAFKA_STORAGE_ERROR;
    for _ in 0..10 {
        scenario.request(connection, 13, &FetchRequest::default());
        scenario.respond(connection, &response);
        scenario.pause(5000);
    }
    assert!(report(&scenario).to_string().contains(" is a topic id"));

    let topic = MetadataResponseTopic::default()
        .with_name(Some(orders()))
        .with_topic_id(id);
    scenario.request(connection, 12, &MetadataRequest::default());
    scenario.respond(connection, &MetadataResponse::default().with_topics(vec![topic]));
    let report = report(&scenario);
    assert!(report.problems[0].text.contains("orders-0"), "{report}");
    assert!(!verbose(&report).contains("AAAAAAAA"), "{report}");
}

#[test]
fn a_filter_does_not_change_the_state_of_a_broker() {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 4, &registration(1));
    scenario.respond(connection, &rejected(101));
    for filter in [|_| true, |frame| frame == 1, |frame| frame == 2] {
        assert_eq!(
            cells(&rows(&scenario, "brokers", filter), &["Broker", "State"]),
            ["1 | rejected"]
        );
    }
}

#[test]
fn heartbeats_are_counted_and_the_longest_gap_is_measured() {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    for pause in [0, 2000, 6000, 2000] {
        scenario.pause(pause);
        scenario.request(connection, 1, &heartbeat(1, 7));
        scenario.respond(connection, &unfenced());
    }
    let counted = |filter: fn(u32) -> bool| {
        let rows = rows(&scenario, "brokers", filter);
        cells(&rows, &["Broker", "Heartbeats", "Longest gap", "Last seen"])
    };
    assert_eq!(counted(|_| true), ["1 | 4 | 6 | 10"]);
    assert_eq!(counted(|frame| frame > 4), ["1 | 2 | 2 | 10"]);
}

#[test]
fn a_response_counts_if_its_request_does() {
    let mut scenario = Scenario::new();
    for id in [1, 2] {
        let connection = scenario.connect(HOST_1);
        scenario.request(connection, 4, &registration(id));
        scenario.respond(connection, &accepted(7));
    }
    let columns = ["Broker", "Registered", "Registered frame", "Broker epoch"];
    let registered = |filter: fn(u32) -> bool| cells(&rows(&scenario, "brokers", filter), &columns);
    assert_eq!(registered(|frame| frame == 1), ["1 | 0 | 2 | 7"]);
    assert_eq!(registered(|frame| frame == 4), ["2 | 0 | 4 | 7"]);
}

#[test]
fn votes_are_counted_for_their_candidate() {
    let mut scenario = Scenario::new();
    for (pre_vote, granted) in [(true, true), (true, false), (false, true)] {
        let connection = scenario.connect(HOST_1);
        scenario.request(connection, 2, &vote_request(1, 5, pre_vote));
        scenario.respond(connection, &vote_response(granted, (-1, 5)));
    }
    let rows = rows(&scenario, "quorum", |_| true);
    let counts = cells(
        &rows,
        &[
            "Node",
            "State",
            "Votes requested",
            "Votes granted",
            "Pre-votes requested",
            "Pre-votes granted",
        ],
    );
    assert_eq!(counts, ["1 | candidate | 1 | 1 | 2 | 1", "3 | voter | 0 | 0 | 0 | 0"]);
}

#[test]
fn the_attempts_of_a_process_are_listed_once_with_their_count() {
    let mut scenario = Scenario::new();
    for (process, response) in [(1, rejected(101)), (1, rejected(101)), (2, accepted(7))] {
        let connection = scenario.connect(HOST_1);
        scenario.request(
            connection,
            4,
            &registration(1).with_incarnation_id(incarnation(process)),
        );
        scenario.respond(connection, &response);
    }
    let events = cells(
        &rows(&scenario, "events", |_| true),
        &["Frame", "Count", "Last frame", "Description"],
    );
    // Keep the state changes, and leave out the findings.
    let is_change = |event: &&String| {
        ["requested", "was rejected", "was accepted"]
            .iter()
            .any(|word| event.contains(word))
    };
    let events: Vec<&String> = events.iter().filter(is_change).collect();
    let cluster = "cluster 3iGUV1m1HTdSD1vw6s_3qA";
    assert_eq!(
        events,
        [
            &format!(
                "1 | 2 | 3 | Broker 1 requested registration, listener broker-1:9092, incarnation AQEBAQ, {cluster}"
            ),
            "2 | 2 | 4 | Broker 1 (incarnation AQEBAQ) was rejected: DUPLICATE_BROKER_REGISTRATION (101). node.id 1 is taken. \
             After a restart or a move, wait until the old session times out (default 9 s). If the broker is still \
             rejected then, two are running. Find the node that has this id's data in log.dirs. It keeps the id, even if it is the one being rejected. Stop the other node, and restart the first if its partitions then have no leader. The stopped node needs its own node.id \
             and new directories; keep its old ones, which may have records",
            &format!(
                "5 | 1 | 5 | Broker 1 requested registration, listener broker-1:9092, incarnation AgICAg, {cluster}"
            ),
            "6 | 1 | 6 | Broker 1 was accepted with broker epoch 7",
        ]
    );
}

#[test]
fn a_broker_may_be_known_from_the_metadata_log_alone() {
    let mut scenario = Scenario::new();
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 12, &FetchRequest::default());
    scenario.respond(
        connection,
        &committed_response(0, batch(0, 0, &[record(0, &register(5, [1; 16], 7))])),
    );
    scenario.request(connection, 12, &FetchRequest::default());
    scenario.respond(connection, &committed_response(1, Vec::new()));
    let rows = rows(&scenario, "brokers", |_| true);
    let cells = cells(
        &rows,
        &[
            "Broker",
            "Process",
            "Registered",
            "Registered frame",
            "Broker epoch",
            "Heartbeats",
        ],
    );
    assert_eq!(cells, ["5 | AQEBAQ | 0 | 2 | 7 | 0"]);
}

#[test]
fn the_report_says_how_many_changes_are_missing() {
    let mut analysis = Analysis::default();
    for node in 0.. {
        state_mut(&mut analysis)
            .timeline
            .changes
            .record(PduId(node as u32), Change::FetchStarted { node, offset: 0 });
        if analysis.state().timeline.changes.evicted().count == 3 {
            break;
        }
    }
    let not_read = Tap::new(REPORT_TAP).report(&analysis, None).not_read;
    assert!(
        matches!(&not_read[..], [only] if only.count == 3 && only.text.text.contains("events")),
        "{not_read:?}"
    );
}

#[test]
fn a_group_has_its_members_but_no_lag_without_a_commit() {
    let mut scenario = Scenario::new();
    consume_with_lag(&mut scenario, 10, [183, 399]);
    let columns = [
        "Group",
        "State",
        "Members seen at end",
        "Clients",
        "Rebalances",
        "Lag",
        "Lag by partition",
    ];
    let expected = ["billing | rebalancing | 1 | worker-2 | 1 |  | "];
    assert_eq!(cells(&rows(&scenario, "groups", |_| true), &columns), expected);
    let consumers = rows(&scenario, "consumers", |_| true);
    assert_eq!(cells(&consumers, &["Topic", "Unfetched"]), ["orders | 363"]);
    assert_eq!(
        cells(&rows(&scenario, "groups", |frame| frame == 6), &columns[..4]),
        ["billing | rebalancing | 1 | worker-2"],
        "a filter does not change the state"
    );
    assert!(rows(&scenario, "groups", |_| false).is_empty());
}

#[test]
fn a_group_that_is_behind_at_the_end_is_a_problem() {
    let mut scenario = Scenario::new();
    consume_with_lag(&mut scenario, 2000, [183, 399]);
    assert_eq!(problem_rules(&scenario), ["backlog_growing"]);
    consume_with_lag(&mut scenario, 10, [36, 40]);
    assert!(problem_rules(&scenario).is_empty());
}

#[test]
fn topics_and_clients_count_produced_and_consumed_records() {
    let mut scenario = Scenario::new();
    let records = batch(0, 0, &[record(0, b"a"), record(1, b"b")]);
    let partition = PartitionProduceData::default().with_records(Some(records.clone().into()));
    let name = TopicName(StrBytes::from_static_str("orders"));
    let topic = TopicProduceData::default()
        .with_name(name)
        .with_partition_data(vec![partition]);
    let connection = scenario.connect(HOST_1);
    scenario.client_id = "shop";
    for pause in [2000, 250] {
        scenario.request(
            connection,
            9,
            &ProduceRequest::default().with_topic_data(vec![topic.clone()]),
        );
        scenario.pause(pause);
    }
    let connection = scenario.connect(HOST_2);
    scenario.client_id = "worker-2";
    scenario.request(connection, 12, &FetchRequest::default());
    scenario.respond(connection, &fetch_response("orders", records).with_error_code(3));
    let columns = [
        "Topic",
        "Producers",
        "Records produced",
        "Consumers",
        "Records consumed",
        "Errors",
        "Filter",
    ];
    let topics = rows(&scenario, "topics", |_| true);
    assert_eq!(
        cells(&topics, &columns),
        ["orders | shop | 4 | worker-2 | 2 | 0 | kraft.topic == \"orders\""]
    );
    let throughput = cells(
        &topics,
        &[
            "Produced/s",
            "Bytes in/s",
            "Consumed/s",
            "Produce to fetch",
            "Max produce to fetch",
        ],
    );
    let [produced, bytes, consumed] = [4.0, 154.0, 2.0].map(|amount| amount / 2.25);
    assert_eq!(throughput, [format!("{produced} | {bytes} | {consumed} | 2.25 | 2.25")]);
    let clients = rows(&scenario, "clients", |_| true);
    let expected = ["shop | ::1 | 2 | ", "worker-2 | ::2 | 1 | 1"];
    assert_eq!(cells(&clients, &["Client", "Address", "Requests", "Errors"]), expected);
}

#[test]
fn a_forwarded_error_counts_once() {
    let file = kraft_testing::files::in_repository("captures/faults/clients-rejected-changes.pcap");
    let report = kraft_capture::report(file).expect("it is a capture");
    let mut errors = report.tables["errors"].clone();
    errors.retain(|row| row["client"] == "adminclient-5");
    let [error] = &errors[..] else { panic!("{errors:?}") };
    let keys = ["responses", "server", "forwarded_by"];
    assert_eq!(keys.map(|key| error[key].to_string()), ["1", "127.0.0.1:19092", "1"]);
    let in_charts: u64 = report.timeline.intervals.iter().map(|interval| interval.errors).sum();
    let responses = report.tables["errors"].iter().map(|row| row["responses"].to_string());
    let in_table: u64 = responses.filter_map(|count| count.parse::<u64>().ok()).sum();
    assert_eq!(in_charts, in_table);
}

#[test]
fn failed_connections_say_whether_they_have_recovered() {
    let recovered = |is_accepted: bool| {
        let mut writer = CaptureWriter::new();
        writer.syn_between([10, 1], 40_000, 9092);
        writer.pause(Duration::from_secs(1));
        if is_accepted {
            let mut connection = writer.open_between([10, 1], 40_000, 9092);
            writer.send(&mut connection, End::Client, &produce::request(9, 1, "shop", 10));
            writer.send(&mut connection, End::Server, &produce::result(9, 1, 0, 0));
        } else {
            writer.syn_between([10, 1], 40_000, 9092);
        }
        let report = kraft_capture::report_from(&writer.finish()[..]).expect("it is a capture");
        Vec::from_iter(
            report.tables["failed_connections"]
                .iter()
                .map(|row| row["recovered"].to_string()),
        )
    };
    assert_eq!(recovered(true), ["yes"]);
    assert_eq!(recovered(false), ["no"]);
}

#[test]
fn failed_connections_point_to_the_entry_about_their_own_outcome() {
    let mut writer = CaptureWriter::new();
    for port in 40_000..40_010 {
        writer.refuse_between([10, 1], port, 9092);
        writer.pause(Duration::from_secs(1));
    }
    let mut connection = writer.open_between([10, 1], 40_010, 9092);
    writer.send(&mut connection, End::Client, &produce::request(9, 1, "shop", 10));
    writer.send(&mut connection, End::Server, &produce::result(9, 1, 0, 0));
    writer.pause(Duration::from_secs(600));
    for _ in 0..20 {
        writer.syn_between([11, 1], 40_000, 9092);
        writer.pause(Duration::from_secs(3));
    }

    let report = kraft_capture::report_from(&writer.finish()[..]).expect("it is a capture");
    let rows = report.tables["failed_connections"].iter();
    let rows = Vec::from_iter(rows.map(|row| format!("{}: {}", row["state"], row["status"])));
    assert_eq!(rows, ["refused: resolved", "no response: problem"], "{report}");
}
