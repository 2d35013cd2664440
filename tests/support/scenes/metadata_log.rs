//! A node fetches records from the metadata log.

use kafka_protocol::messages::{FetchRequest, FetchResponse};

use crate::batches::{METADATA_TOPIC, fetch_response};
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

/// A Fetch response with records of the metadata log, and the high watermark `end`.
pub fn committed_response(end: i64, records: Vec<u8>) -> FetchResponse {
    let mut response = fetch_response(METADATA_TOPIC, records);
    response.responses[0].partitions[0].high_watermark = end;
    response
}
