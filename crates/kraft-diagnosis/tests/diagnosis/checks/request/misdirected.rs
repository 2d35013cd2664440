//! Tests `kraft_diagnosis::checks::request::misdirected`.

use kafka_protocol::messages::produce_response::{LeaderIdAndEpoch, PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::{BrokerId, ProduceRequest, ProduceResponse};
use kraft_testing::recordings::report_of_case;
use kraft_testing::scenario::Scenario;
use kraft_testing::scenes::broker::{discover_broker, orders};
use kraft_testing::scenes::clients::{discover_brokers, exchange_produce};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "address_of_other_broker",
        triggers: |scenario| redirect_to(scenario, 1),
        // The client knows this address as that of broker 1, so it only has stale metadata.
        does_not_trigger: |scenario| redirect_to(scenario, 2),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: None,
        text: "The address [::]:9093 likely routes to a broker other than 1: it keeps redirecting to broker 1. Check \
               DNS, port mappings and advertised.listeners",
    },
    Pair {
        rule: "wrong_broker",
        triggers: |scenario| produce_to_non_leader(scenario, &[9092, 9092], 100),
        does_not_trigger: |scenario| produce_to_non_leader(scenario, &[9092, 9094], 100),
        field: "Responses[0].PartitionResponses[0].ErrorCode",
        evidence_frame: None,
        text: "Likely: Brokers 1, 2 advertise the same address, localhost:9092. Requests that reach the wrong \
               broker get NOT_LEADER_OR_FOLLOWER (6). On each broker that does not listen at that address, set \
               advertised.listeners to one that reaches it",
    },
];

#[test]
fn an_address_that_leads_to_another_broker_comes_before_its_victims() {
    let report = report_of_case("broker-ports-crossed");
    assert_eq!(report.problems[0].rule, "address_of_other_broker", "{report}");
}

/// The address of broker 1 responds every 5 s with NOT_LEADER_OR_FOLLOWER, and names this leader.
fn redirect_to(scenario: &mut Scenario, leader: i32) {
    let connection = discover_broker(scenario, Vec::new());
    for _ in 0..3 {
        let leader = LeaderIdAndEpoch::default()
            .with_leader_id(BrokerId(leader))
            .with_leader_epoch(4);
        let partition = PartitionProduceResponse::default()
            .with_error_code(6)
            .with_current_leader(leader);
        let topic = TopicProduceResponse::default()
            .with_name(orders())
            .with_partition_responses(vec![partition]);
        scenario.request(connection, 10, &ProduceRequest::default().with_acks(1));
        scenario.respond(connection, &ProduceResponse::default().with_responses(vec![topic]));
        scenario.pause(5000);
    }
}

fn produce_to_non_leader(scenario: &mut Scenario, ports: &[i32], pause_ms: i64) {
    let connection = discover_brokers(scenario, ports);
    for _ in 0..3 {
        exchange_produce(scenario, connection, 6, None, 0);
        scenario.pause(pause_ms);
    }
}
