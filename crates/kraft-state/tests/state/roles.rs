//! Tests `kraft_state::update::role`.

use kafka_protocol::messages::{AlterPartitionRequest, ApiVersionsRequest, FetchRequest, MetadataRequest};
use kafka_protocol::protocol::Request;
use kraft_testing::reports::first_cell;
use kraft_testing::scenario::Scenario;
use kraft_testing::scenes::clients::connect_client;

/// The role of a client that has sent a request, and has then opened another connection.
fn role_after<R: Request>(client: &'static str, version: i16, request: &R) -> String {
    let mut scenario = Scenario::new();
    let connection = connect_client(&mut scenario, client);
    scenario.request(connection, version, request);
    connect_client(&mut scenario, client);
    first_cell(&scenario, "clients", "Role")
}

#[test]
fn a_request_counts_for_more_than_a_client_id() {
    let fetch = |replica: i32| FetchRequest::default().with_replica_id(replica.into());
    assert_eq!(role_after("4711", 12, &fetch(-1)), "consumer");
    assert_eq!(role_after("4711", 12, &MetadataRequest::default()), "other");
    assert_eq!(role_after("shop", 12, &fetch(2)), "cluster");
    assert_eq!(role_after("shop", 2, &AlterPartitionRequest::default()), "cluster");
}

#[test]
fn the_client_id_decides_while_nothing_is_proven() {
    let ids = ["4711", "broker-1-txn-marker-sender", "shop"];
    let roles = ids.map(|id| role_after(id, 3, &ApiVersionsRequest::default()));
    assert_eq!(roles, ["cluster", "cluster", "other"]);
}
