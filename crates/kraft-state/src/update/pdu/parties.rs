//! Records what the header of a new PDU shows about its hosts, its client and its server. Only the diagnosis needs that.

use kraft_net::Side;
use kraft_protocol::schema;
use kraft_protocol::schema::ApiVersion;
use kraft_protocol::util::{Direction, PduId};

use super::{Dissection, NewPdu, Pdu};
use crate::state::State;

/// At the first request on a connection, and at its first workload request: marks the two hosts as related, and records
/// that they exchange requests or have finished bootstrapping.
pub fn record_hosts(pdu: &Pdu, new_pdu: &NewPdu, state: &mut State) {
    if !new_pdu.is_first_request && !new_pdu.begins_work {
        return;
    }
    let ends = state.connection(pdu.connection).endpoints;
    state.relate_hosts(*ends);
    if let Some((_, balancer)) = state.connection(pdu.connection).balancer {
        state.relate_hosts([balancer, ends[Side::A]]);
    }
    let facts = state.host_facts_mut(ends[Side::A].host);
    facts.has_requests = true;
    facts.has_bootstrapped |= new_pdu.begins_work;
}

/// Updates the state of the client and the server from the header of a PDU that is not a copy of another PDU.
pub(super) fn count_header(dissection: &Dissection, id: PduId, pdu: &Pdu, state: &mut State) {
    let Some(api) = dissection.api else { return };
    match dissection.direction {
        Direction::Request => count_request(pdu, state),
        Direction::Response => count_response(pdu, id, api, state),
    }
}

fn count_request(pdu: &Pdu, state: &mut State) {
    state.capture.coverage.has_requests = true;
    state.record_client_connection(pdu.connection, pdu.sender);
}

fn count_response(pdu: &Pdu, id: PduId, ApiVersion { key, .. }: ApiVersion, state: &mut State) {
    let connection = state.connection(pdu.connection);
    let server = connection.endpoints[pdu.sender];
    let is_plaintext = connection.is_plaintext();
    let is_first_response = connection.usage.first_matched_response == Some(id);
    if connection.usage.first_regular_response == Some(id) {
        let client = connection.client_key(pdu.sender.other(), id);
        if connection.is_broker_response(key) {
            state.endpoints.servers.all.entry(server).is_broker = true;
        }
        if let Some(client) = state.clients.all.get_mut(&client) {
            client.is_served = true;
        }
    }
    if is_first_response {
        state.record_first_response(server, is_plaintext);
        if state.connection(pdu.connection).transport.has_proxy_header {
            state.endpoints.servers.all.entry(server).accepts_proxy_header = true;
        }
    }
    if schema::CONTROLLER_APIS.contains(&key) {
        state.record_controller_response(server, pdu.frame.time);
    }
}
