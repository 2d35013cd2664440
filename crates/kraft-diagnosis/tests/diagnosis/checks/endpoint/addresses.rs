//! Tests `kraft_diagnosis::checks::endpoint::addresses`.

use kafka_protocol::messages::{InitProducerIdRequest, InitProducerIdResponse, ProduceRequest};
use kraft_testing::scenario::Scenario;
use kraft_testing::scenes::clients::{connect_client, discover_brokers, exchange_metadata};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "advertised_name",
        triggers: |scenario| bootstrap_producer(scenario, false),
        does_not_trigger: |scenario| bootstrap_producer(scenario, true),
        field: "",
        evidence_frame: None,
        text: "shop does not connect to kafka-1.internal:9092, which broker 1 advertises. Check that the client can resolve this name, and check advertised.listeners on the brokers",
    },
    Pair {
        rule: "advertised_name",
        triggers: |scenario| poll_metadata(scenario, 1000),
        does_not_trigger: |scenario| poll_metadata(scenario, 5000),
        field: "",
        evidence_frame: None,
        text: "shop does not connect to kafka-1.internal:9092, which broker 1 advertises. Check that the client can resolve this name, and check advertised.listeners on the brokers",
    },
    Pair {
        rule: "brokers_share_address",
        triggers: |scenario| _ = discover_brokers(scenario, &[9092, 9092]),
        does_not_trigger: |scenario| _ = discover_brokers(scenario, &[9092, 9094]),
        field: "",
        evidence_frame: None,
        text: "Brokers 1, 2 advertise the same address, localhost:9092. Unless a proxy there routes to the leaders, \
               each broker that does not listen at that address needs its own one in advertised.listeners",
    },
];

/// A producer requests metadata repeatedly. If `connects`, it also produces on a second connection.
fn bootstrap_producer(scenario: &mut Scenario, connects: bool) {
    let connection = connect_client(scenario, "shop");
    if connects {
        let other = connect_client(scenario, "shop");
        scenario.request(other, 9, &ProduceRequest::default().with_acks(1));
    }
    scenario.request(connection, 4, &InitProducerIdRequest::default());
    scenario.respond(connection, &InitProducerIdResponse::default());
    for _ in 0..3 {
        exchange_metadata(scenario, connection, 0);
        scenario.pause(2000);
    }
}

/// A client requests the metadata of a topic seven times, and does nothing else.
fn poll_metadata(scenario: &mut Scenario, pause_ms: i64) {
    let connection = connect_client(scenario, "shop");
    for _ in 0..7 {
        exchange_metadata(scenario, connection, 0);
        scenario.pause(pause_ms);
    }
}
