//! Tests `kraft_diagnosis::checks::request::irreversible`.

use expect_test::expect;
use kafka_protocol::messages::share_acknowledge_response::{PartitionData, ShareAcknowledgeTopicResponse};
use kafka_protocol::messages::{FetchRequest, ShareAcknowledgeRequest, ShareAcknowledgeResponse, TransactionalId};
use kraft_diagnosis::Certainty;
use kraft_net::Side;
use kraft_testing::batches::fetch_response;
use kraft_testing::consumer::Consumer;
use kraft_testing::recordings::{alarms, only_alarm, report_of_file};
use kraft_testing::reports::report;
use kraft_testing::scenario::{ConnectionHandle, Scenario};
use kraft_testing::scenes::clients::{connect_client, init_producer_id, produce_request, produce_response};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "producer_fenced",
        triggers: |scenario| produce_after_init_by(scenario, &["shop", "shop-b"], 47),
        does_not_trigger: |scenario| produce_after_init_by(scenario, &["shop", "shop-b"], 51),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: Some(8),
        text: "Producer shop was fenced: shop-b also uses transactional.id pay-1. Give each application instance its \
               own transactional.id",
    },
    Pair {
        rule: "producer_fenced",
        triggers: |scenario| produce_around_second_init(scenario, 90),
        does_not_trigger: |scenario| produce_around_second_init(scenario, 0),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: Some(12),
        text: "Producer shop was fenced: another instance also uses transactional.id pay-1. Give each application \
               instance its own transactional.id",
    },
    Pair {
        // The fenced producer was initialized before the capture.
        rule: "producer_fenced",
        triggers: |scenario| produce_after_init_by(scenario, &["shop-b"], 47),
        does_not_trigger: |scenario| produce_after_init_by(scenario, &["shop-b"], 0),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: Some(4),
        text: "Producer shop was fenced: shop-b also uses transactional.id pay-1. Give each application instance its \
               own transactional.id",
    },
    Pair {
        rule: "offset_out_of_range",
        triggers: |scenario| fetch_out_of_range(scenario, "worker-1", -1),
        does_not_trigger: |scenario| fetch_out_of_range(scenario, "broker-1-fetcher-0", 1),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: Some(3),
        text: "The fetch offset of orders-0 is out of range for worker-1: either its records were deleted, or it is beyond \
               the end of the log. Compare it with the earliest and latest offsets (kafka-get-offsets.sh). \
               auto.offset.reset decides where the consumer resumes",
    },
    Pair {
        rule: "lock_expired",
        triggers: |scenario| share_acknowledge(scenario, 121),
        does_not_trigger: |scenario| share_acknowledge(scenario, 6),
        field: "Responses[0].Partitions[0].ErrorCode",
        evidence_frame: Some(3),
        text: "worker-1 acknowledges records of its topic that it does not hold: their lock has likely expired. Process records \
               faster, or raise share.record.lock.duration.ms on the group. The records are delivered again",
    },
];

#[test]
fn without_another_instance_no_cause_of_a_fencing_is_named() {
    let scenes: [fn(&mut Scenario); 3] = [
        |scenario| produce_after_init_by(scenario, &["shop", "shop"], 90),
        |scenario| produce_after_init_by(scenario, &["shop"], 47),
        |scenario| fence_after_init_of(scenario, &[Some("pay-1"), None, Some("mail-1")]),
    ];
    for scene in scenes {
        let mut scenario = Scenario::new();
        scene(&mut scenario);
        let report = report(&scenario);
        assert_eq!(only_alarm(&report).certainty, Certainty::Symptom, "{report}");
    }
}

#[test]
fn one_error_response_is_one_problem() {
    let report = report_of_file("clients-slow-transaction.pcap");
    assert_eq!(only_alarm(&report).errors, [48]);
}

#[test]
fn the_end_and_the_start_of_the_log_tell_why_an_offset_is_out_of_range() {
    // The consumer fetches at 50, and a minute later from a log with this start and end.
    let headline = |start: i64, end: i64| {
        let mut scenario = Scenario::new();
        let mut consumer = Consumer::join(&mut scenario, 1);
        consumer.fetch_in_vain(50, 1, -1).repeat(12, 5, |consumer, _| consumer);
        consumer.fetch_with_log_start(start, end, Vec::new(), end);
        let report = report(&scenario);
        let entry = alarms(&report).find(|entry| entry.rule == "offset_out_of_range");
        entry.expect("the error should be reported").headline().to_string()
    };
    expect![[r#"
        Offset 50 of orders-0 is beyond the end of the log, which is at 20
        Records of topic orders were likely deleted before worker consumed them: its offset is out of range
        Offset 50 of orders-0 is out of range for worker: either its records were deleted, or it is beyond the end of the log"#]].assert_eq(&[headline(0, 20), headline(60, 90), headline(0, 90)].join("\n"));
}

#[test]
fn an_error_after_the_close_is_not_the_clients() {
    let problems = |is_closed| {
        let mut scenario = Scenario::new();
        let connection = connect_client(&mut scenario, "shop");
        scenario.request(connection, 9, &produce_request());
        if is_closed {
            scenario.close(connection, Side::A);
        }
        scenario.respond(connection, &produce_response(47, None));
        report(&scenario).problems.len()
    };
    assert_eq!([false, true].map(problems), [1, 0]);
}

fn fetch_out_of_range(scenario: &mut Scenario, client: &'static str, replica: i32) {
    let connection = connect_client(scenario, client);
    let mut response = fetch_response("orders", Vec::new());
    response.responses[0].partitions[0].error_code = 1;
    scenario.request(connection, 12, &FetchRequest::default().with_replica_id(replica.into()));
    scenario.respond(connection, &response);
}

fn share_acknowledge(scenario: &mut Scenario, error: i16) {
    let connection = connect_client(scenario, "worker-1");
    let topic =
        ShareAcknowledgeTopicResponse::default().with_partitions(vec![PartitionData::default().with_error_code(error)]);
    scenario.request(connection, 1, &ShareAcknowledgeRequest::default());
    scenario.respond(
        connection,
        &ShareAcknowledgeResponse::default().with_responses(vec![topic]),
    );
}

/// Produces with the transactional id `pay-1`, and responds with `error`.
fn produce_in_transaction(scenario: &mut Scenario, connection: ConnectionHandle, error: i16) {
    let request = produce_request().with_transactional_id(Some(TransactionalId("pay-1".into())));
    scenario.request(connection, 9, &request);
    scenario.respond(connection, &produce_response(error, None));
}

/// `shop` produces, a second instance initializes the same transactional id, and the first one then gets `error`.
fn produce_around_second_init(scenario: &mut Scenario, error: i16) {
    init_producer_id(scenario, "shop", Some("pay-1"), 0);
    let connection = connect_client(scenario, "shop");
    produce_in_transaction(scenario, connection, 0);
    init_producer_id(scenario, "shop", Some("pay-1"), 0);
    produce_in_transaction(scenario, connection, error);
}

/// Each of `clients` initializes the same transactional id in turn. Then `shop` produces and gets `error`.
fn produce_after_init_by(scenario: &mut Scenario, clients: &[&'static str], error: i16) {
    for client in clients {
        init_producer_id(scenario, client, Some("pay-1"), 0);
    }
    let connection = connect_client(scenario, "shop");
    produce_in_transaction(scenario, connection, error);
}

/// Producers with the client id `shop` initialize these transactional ids. Then that of `pay-1` is fenced.
fn fence_after_init_of(scenario: &mut Scenario, ids: &[Option<&'static str>]) {
    let connection = connect_client(scenario, "shop");
    produce_in_transaction(scenario, connection, 0);
    for id in ids {
        init_producer_id(scenario, "shop", *id, 0);
    }
    produce_in_transaction(scenario, connection, 47);
}
