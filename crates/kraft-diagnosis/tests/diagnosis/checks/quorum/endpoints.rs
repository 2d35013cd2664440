//! Tests `kraft_diagnosis::checks::quorum::endpoints`.

use kafka_protocol::messages::{BrokerId, vote_response};
use kafka_protocol::protocol::StrBytes;
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::quorum::{reveal_leader, vote_request, vote_response};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "local_controller",
        triggers: |scenario| advertise_leader_at(scenario, "localhost"),
        does_not_trigger: |scenario| advertise_leader_at(scenario, "controller-1"),
        field: "NodeEndpoints[0].Host",
        evidence_frame: None,
        text: "Controller 1 is advertised as localhost:9093, which other machines cannot reach. Check \
               advertised.listeners on the controllers",
    },
    Pair {
        rule: "shared_address",
        triggers: |scenario| respond_as_leaders(scenario, [1, 2]),
        does_not_trigger: |scenario| respond_as_leaders(scenario, [1, 1]),
        field: "",
        evidence_frame: None,
        text: "[::]:9093 has responded as several controllers: 1 and 2. If this is a load balancer or a service, \
               use each controller's own address instead: in its advertised.listeners, and in \
               controller.quorum.voters on all nodes. Keep the ids in that list as they are",
    },
];

/// A voter rejects a vote and advertises the leader at `host`.
fn advertise_leader_at(scenario: &mut Scenario, host: &'static str) {
    let leader = vote_response::NodeEndpoint::default()
        .with_node_id(BrokerId(1))
        .with_host(StrBytes::from_static_str(host))
        .with_port(9093);
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 2, &vote_request(2, 8, false));
    scenario.respond(
        connection,
        &vote_response(false, (1, 8)).with_node_endpoints(vec![leader]),
    );
}

/// These leaders respond from the same address, in consecutive epochs.
fn respond_as_leaders(scenario: &mut Scenario, leaders: [i32; 2]) {
    for (epoch, leader) in (7..).zip(leaders) {
        reveal_leader(scenario, (leader, epoch));
    }
}
