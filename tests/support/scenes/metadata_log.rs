//! A node fetches records from the metadata log.

use kafka_protocol::messages::FetchRequest;

use crate::batches::fetch_response;
use crate::scenario::{ConnectionHandle, HOST_1, Scenario};

/// A version of Fetch that has topic names instead of ids.
pub const FETCH_VERSION: i16 = 12;

/// A follower fetches `records` from `topic` on a new connection.
pub fn fetch_records(scenario: &mut Scenario, topic: &'static str, records: Vec<u8>) {
    let connection = scenario.connect(HOST_1);
    fetch_records_on(scenario, connection, topic, records);
}

fn fetch_records_on(scenario: &mut Scenario, connection: ConnectionHandle, topic: &'static str, records: Vec<u8>) {
    scenario.request(connection, FETCH_VERSION, &FetchRequest::default());
    scenario.respond(connection, &fetch_response(topic, records));
}
