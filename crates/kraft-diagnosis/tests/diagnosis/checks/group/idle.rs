//! Tests `kraft_diagnosis::checks::group::idle`.

use kafka_protocol::messages::consumer_protocol_assignment::TopicPartition;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{
    ConsumerProtocolAssignment, FetchRequest, FetchResponse, HeartbeatRequest, HeartbeatResponse, JoinGroupRequest,
    JoinGroupResponse, ListOffsetsRequest, MetadataRequest, MetadataResponse, SyncGroupRequest, SyncGroupResponse,
};
use kraft_report::Verdict;
use kraft_testing::batches::fetch_response;
use kraft_testing::consumer::{Consumer, billing, orders, versioned};
use kraft_testing::recordings::report_of_case;
use kraft_testing::reports::{problem_rules, report};
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::connections::connect_to_kafka_4;
use kraft_testing::scenes::group::heartbeat_request;
use kraft_testing::scenes::progress::{NOTHING, records, reported_rules, rules_after};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "no_common_version",
        triggers: |scenario| run_old_consumer(scenario, false),
        does_not_trigger: |scenario| run_old_consumer(scenario, true),
        field: "",
        evidence_frame: Some(2),
        text: "worker-1 is likely too old for [::]:9093: it never fetches records. Upgrade its Kafka library: it sends Kafka 0.10 requests, and Kafka 4 accepts Fetch v4 and higher",
    },
    Pair {
        rule: "source_topics_missing",
        triggers: |scenario| join_streams_group(scenario, 1),
        does_not_trigger: |scenario| join_streams_group(scenario, 5),
        field: "Status[0].StatusDetail",
        evidence_frame: None,
        text: "Streams application words does not start: Source topics a, b are missing. Create the topics, or check their names",
    },
];

#[test]
fn a_consumer_may_have_fetched_in_a_request_that_was_not_captured() {
    let mut scenario = Scenario::new();
    scenario.client_id = "worker-1";
    let [coordinator, leader] = [(); 2].map(|()| connect_to_kafka_4(&mut scenario));
    scenario.request(leader, 1, &ListOffsetsRequest::default());
    scenario.lose_request(leader);
    scenario.pause(5000);
    scenario.request(coordinator, 0, &HeartbeatRequest::default());
    assert!(!problem_rules(&scenario).iter().any(|rule| *rule == "no_common_version"));
}

#[test]
fn a_member_that_does_not_fetch_is_idle() {
    assert_eq!(
        rules_after(|consumer| consumer.discover_brokers(1).heartbeat_after(30)),
        ["[member_idle]"]
    );
    assert_eq!(
        rules_after(|consumer| consumer
            .discover_brokers(1)
            .fetch(0, records(0..9), 9)
            .heartbeat_after(29)),
        ["(member_idle)"],
        "it may still be processing these records"
    );
    assert_eq!(
        rules_after(|consumer| consumer.discover_brokers(1).heartbeat_after(9)),
        NOTHING
    );
    assert_eq!(
        rules_after(|consumer| consumer.discover_brokers(1).heartbeat_after(10)),
        ["[member_idle]"],
        "it has no records to process"
    );
    assert_eq!(
        rules_after(|consumer| consumer.discover_brokers(3).heartbeat_after(30)),
        ["(member_idle)"],
        "the capture may lack the other brokers"
    );
    assert_eq!(
        rules_after(|consumer| consumer
            .discover_brokers(3)
            .fetch(0, records(0..9), 9)
            .heartbeat_after(30)),
        ["[member_idle]"]
    );
    assert_eq!(
        rules_after(|consumer| consumer
            .fetch(0, records(0..9), 9)
            .repeat(8, 5, |consumer, round| consumer.commit(round))),
        NOTHING,
        "it works off its queue"
    );
    assert_eq!(
        rules_after(|consumer| consumer
            .repeat(3, 35, |consumer, round| consumer.fetch(
                round,
                records(round..round + 1),
                round + 1
            ))
            .heartbeat_after(35)),
        NOTHING,
        "it always takes long"
    );
}

#[test]
fn a_member_without_a_partition_is_a_warning() {
    assert_eq!(
        rules_after(|consumer| consumer.rejoin(0).heartbeat_after(40)),
        ["[member_without_partition]"]
    );
    assert_eq!(rules_after(|consumer| consumer.rejoin(0).heartbeat_after(3)), NOTHING);
}

#[test]
fn a_standby_consumer_is_healthy() {
    let report = report_of_case("report-extra-consumer");
    assert_eq!(report.verdict, Verdict::Ok, "{report}");
}

#[test]
fn a_member_is_no_standby_if_its_leader_assigns_its_topic_to_nobody() {
    let mut scenario = Scenario::new();
    scenario.client_id = "worker";
    let connection = scenario.connect(HOST_1);
    let topic = MetadataResponseTopic::default()
        .with_name(Some(orders()))
        .with_partitions(vec![MetadataResponsePartition::default()]);
    scenario.request(connection, 9, &MetadataRequest::default());
    let broker = MetadataResponseBroker::default()
        .with_host("kafka".into())
        .with_port(9092);
    let response = MetadataResponse::default().with_brokers(vec![broker]);
    scenario.respond(connection, &response.with_topics(vec![topic]));

    Consumer::join(&mut scenario, 0).heartbeat_after(40);
    assert_eq!(reported_rules(&scenario), ["[member_without_partition]"]);
}

/// A Kafka 0.10 consumer lists its offsets, optionally fetches on another connection, and sends a heartbeat.
fn run_old_consumer(scenario: &mut Scenario, fetches: bool) {
    scenario.client_id = "worker-1";
    let [coordinator, leader, other] = [(); 3].map(|()| connect_to_kafka_4(scenario));
    scenario.request(leader, 1, &ListOffsetsRequest::default());
    if fetches {
        scenario.request(other, 4, &FetchRequest::default());
    }
    scenario.pause(5000);
    scenario.request(coordinator, 0, &HeartbeatRequest::default());
}

/// Encodes a COMPACT_STRING whose length fits in one byte.
fn compact_string(text: &str) -> Vec<u8> {
    [&[text.len() as u8 + 1], text.as_bytes()].concat()
}

/// Keeps the first `header` bytes of a message and replaces the rest with `body`.
fn with_body(bytes: &[u8], header: usize, body: &[u8]) -> Vec<u8> {
    let mut bytes = [&bytes[..header], body].concat();
    bytes[3] = bytes.len() as u8 - 4;
    bytes
}

/// A Streams application joins its group and gets `status`. The encoder does not know these messages, so they are
/// written by hand.
fn join_streams_group(scenario: &mut Scenario, status: u8) {
    const KEY: u8 = 88;
    const NULL: [u8; 1] = [0xff];
    let connection = scenario.connect(HOST_1);
    let names = [compact_string("words"), compact_string("a")].concat();
    // Two epochs, two ids and the limit; no topology; no tasks and no process; no endpoint; no tags or offsets; no shutdown.
    let request = [&names[..], &[0; 8 + 2 + 4], &NULL, &[0; 4], &NULL, &[0; 3 + 1 + 1]].concat();
    scenario.request_with(connection, 4, &heartbeat_request("a"), |bytes| {
        // Length, API, ids, client id and tags.
        let mut bytes = with_body(&bytes, 15 + usize::from(bytes[13]), &request);
        bytes[5] = KEY;
        bytes[7] = 0;
        bytes
    });
    let status = [
        &[2, status][..],
        &compact_string("Source topics a, b are missing."),
        &[0],
    ]
    .concat();
    // Time and error, no message; epoch 1; three numbers; the status; no tasks; an epoch, no partitions, no tags.
    let response = [
        &[0; 7][..],
        &compact_string("a"),
        &[0, 0, 0, 1],
        &[0; 12],
        &status,
        &[0; 3 + 4 + 2],
    ]
    .concat();
    scenario.respond_with(connection, &HeartbeatResponse::default(), |bytes| {
        with_body(&bytes, 9, &response)
    });
}

/// Two processes with one client id on one host, each with its own partition, send a heartbeat every 5 s for 200 s. The
/// first one fetches in each of these rounds, and the second one if `fetches_in` holds.
fn two_processes(has_sessions: bool, fetches_in: impl Fn(i32) -> bool) -> Scenario {
    let mut scenario = Scenario::new();
    scenario.client_id = "worker";
    let processes = [("a", 0), ("b", 1)].map(|(member, partition)| (member, partition, scenario.connect(HOST_1)));
    for (member, _, connection) in processes {
        let join = JoinGroupRequest::default()
            .with_group_id(billing())
            .with_member_id(member.into())
            .with_session_timeout_ms(45_000)
            .with_protocol_type("consumer".into());
        scenario.request(connection, 5, &join);
    }
    for (member, _, connection) in processes {
        let joined = JoinGroupResponse::default().with_member_id(member.into());
        scenario.respond(connection, &joined.with_generation_id(1));
    }
    for (member, partition, connection) in processes {
        let topic = TopicPartition::default()
            .with_topic(orders())
            .with_partitions(vec![partition]);
        let assignment = versioned(&ConsumerProtocolAssignment::default().with_assigned_partitions(vec![topic]));
        let sync = SyncGroupRequest::default().with_group_id(billing());
        scenario.request(connection, 3, &sync.with_member_id(member.into()));
        scenario.respond(connection, &SyncGroupResponse::default().with_assignment(assignment));
    }

    let mut fetch_counts = [0, 0];
    for round in 0..40 {
        for ((member, partition, connection), fetch_count) in processes.into_iter().zip(&mut fetch_counts) {
            if partition == 0 || fetches_in(round) {
                let epoch = if has_sessions { *fetch_count } else { -1 };
                *fetch_count += 1;
                let (request, response) = empty_fetch(partition, epoch);
                scenario.request(connection, 12, &request);
                scenario.respond(connection, &response);
            }
            let heartbeat = HeartbeatRequest::default().with_group_id(billing());
            scenario.request(connection, 4, &heartbeat.with_member_id(member.into()));
            scenario.respond(connection, &HeartbeatResponse::default());
        }
        scenario.pause(5000);
    }
    scenario
}

/// A fetch of a partition without records. In a fetch session, only the first exchange names it.
fn empty_fetch(partition: i32, epoch: i32) -> (FetchRequest, FetchResponse) {
    let session = if epoch < 0 { 0 } else { 7 };
    let request = FetchRequest::default().with_session_epoch(epoch);
    if epoch > 0 {
        return (
            request.with_session_id(session),
            FetchResponse::default().with_session_id(session),
        );
    }
    let partitions = vec![FetchPartition::default().with_partition(partition)];
    let topic = FetchTopic::default().with_topic(orders()).with_partitions(partitions);
    let mut response = fetch_response("orders", Vec::new()).with_session_id(session);
    response.responses[0].partitions[0].partition_index = partition;
    response.responses[0].partitions[0].high_watermark = 0;
    (request.with_topics(vec![topic]), response)
}

#[test]
fn a_process_that_fetches_does_not_hide_an_idle_one_with_its_client_id() {
    for has_sessions in [true, false] {
        assert_eq!(reported_rules(&two_processes(has_sessions, |_| true)), NOTHING);

        let stuck = two_processes(has_sessions, |round| round < 3);
        assert_eq!(reported_rules(&stuck), ["[member_idle]"]);
        let report = report(&stuck);
        let idle = &report.warnings[0];
        assert!(idle.ongoing && idle.periods.len() == 1, "{report}");
        assert!(
            idle.text.contains("185 s") && idle.text.ends_with("orders-1"),
            "{report}"
        );
        assert!(idle.related.is_empty() && report.resolved.is_empty(), "{report}");
    }
}

#[test]
fn one_of_two_processes_with_a_client_id_may_resume() {
    for has_sessions in [true, false] {
        let report = report(&two_processes(has_sessions, |round| !(3..15).contains(&round)));
        let entries = [&report.problems, &report.warnings, &report.resolved];
        let entries = Vec::from_iter(entries.into_iter().flatten());
        assert!(
            matches!(entries[..], [only] if only.rule == "member_idle" && !only.ongoing),
            "{report}"
        );
    }
}
