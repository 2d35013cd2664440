//! Determines which goals a response reaches. That resolves the problems of the same party that wait for those goals.

use smallvec::SmallVec;

use super::pdu::Pdu;
use crate::facts::client::ClientKey;
use crate::facts::message::{Facts, MessageContent};
use crate::facts::sasl::SaslStep;
use crate::findings::journal::Journal;
use crate::findings::reporter::Trigger;
use crate::findings::subject::{Goal, Party};
use crate::net::correlation::Exchange;
use crate::net::tcp::LARGE_SEGMENT;
use crate::schema::messages::{
    DESCRIBE_TOPIC_PARTITIONS_REQUEST, FETCH_REQUEST, LIST_OFFSETS_REQUEST, METADATA_REQUEST, PRODUCE_REQUEST,
    SHARE_FETCH_REQUEST,
};
use crate::state::State;
use crate::state::connection::{PendingRequest, is_regular_api, is_workload_api};
use crate::util::pdu::PduId;

/// The APIs whose success shows that a topic exists. Others, such as OffsetFetch, repeat any name without an error.
const FAILS_FOR_UNKNOWN_TOPICS: [i16; 6] = [
    METADATA_REQUEST.key,
    DESCRIBE_TOPIC_PARTITIONS_REQUEST.key,
    PRODUCE_REQUEST.key,
    FETCH_REQUEST.key,
    SHARE_FETCH_REQUEST.key,
    LIST_OFFSETS_REQUEST.key,
];

/// Resolves the problems that wait for a server to respond, whatever the result of the request is.
pub(crate) fn on_response(
    exchange: &Exchange<PendingRequest>,
    response: PduId,
    pdu: &Pdu,
    state: &State,
    journal: &mut Journal,
) {
    let connection = state.connection(pdu.connection);
    let named_client = connection.client_key(pdu.sender.other(), exchange.request);
    let server = connection.endpoints[pdu.sender as usize];
    let (api, _) = exchange.api;

    // A connection that fails early does not reveal its client id, so its problem belongs to an anonymous client. A new
    // connection from the same host that works is the next attempt of that client. An old one belongs to somebody else.
    let anonymous_client = ClientKey {
        id: None,
        ..named_client
    };
    let is_new_connection = connection.first_regular_response == Some(response);

    for (client, is_own_connection) in [(named_client, true), (anonymous_client, is_new_connection)] {
        let party = Party::Client(client);
        if !journal.awaits_server(party) {
            continue;
        }
        let mut resolve = |goal| journal.resolve((party, None), goal, (pdu.frame, Some(response)));

        if is_own_connection && is_regular_api(api) {
            resolve(Goal::Served(server));
            resolve(Goal::Connects(server));
            resolve(Goal::Kafka);
        }
        if is_own_connection {
            resolve(Goal::Accepts(exchange.api));
        }
        if is_new_connection {
            resolve(Goal::Admits(server));
        }
        if is_own_connection && is_workload_api(api) {
            resolve(Goal::Works(server));
        }
        if connection.first_leader_response == Some(response) {
            resolve(Goal::Leader);
        }
        if exchange.length.max(pdu.length) > 2 * LARGE_SEGMENT {
            resolve(Goal::Carries(server));
        }
        if connection.activity.is_some() {
            let advertised = state
                .advertised
                .find(server, &state.names)
                .filter(|found| found.is_certain);
            if let Some(broker) = advertised.and_then(|found| found.broker) {
                resolve(Goal::Broker(broker));
            }
        }
    }
}

/// Resolves the problems that wait for a request to succeed, after the rules have seen its response.
///
/// The request has succeeded unless a rule has reported a rejection or the response has an error. The topics and
/// partitions without an error have succeeded in any case.
pub(crate) fn on_checked_response(
    facts: &Facts,
    trigger: &Trigger,
    is_rejected: bool,
    state: &State,
    journal: &mut Journal,
) {
    let party = trigger.subject.who.party();
    if !journal.awaits(party) {
        return;
    }
    let api = facts.kind.key;
    let scoped_party = (party, trigger.subject.scope.or(facts.user));
    let at = (trigger.at, Some(facts.id));

    if !is_rejected && is_success(facts) {
        journal.resolve(scoped_party, Goal::Succeeds(api, None), at);
        if let Some(name) = trigger.group_or_transaction {
            journal.resolve(scoped_party, Goal::SucceedsFor(api, name), at);
        }
        if let Some((voter, _)) = facts.request_info.quorum_request().and_then(|request| request.voter) {
            journal.resolve(scoped_party, Goal::Succeeds(api, Some(voter)), at);
        }
    }

    // A client that can use a topic has also found it, so the problems of its metadata requests are resolved too.
    let mut awaited_apis = SmallVec::<[i16; 3]>::from_slice(&[api]);
    if FAILS_FOR_UNKNOWN_TOPICS.contains(&api) {
        awaited_apis.extend([METADATA_REQUEST.key, DESCRIBE_TOPIC_PARTITIONS_REQUEST.key]);
    }
    awaited_apis.retain(|api| journal.awaits_target(party, *api));
    if !facts.is_complete || awaited_apis.is_empty() {
        return;
    }
    for target in facts
        .errors
        .successful_targets(facts.kind, &facts.message, &state.names)
    {
        for &api in &awaited_apis {
            journal.resolve(scoped_party, Goal::Uses(api, target), at);
        }
    }
}

/// Whether a response has no top-level error and is final. After a SASL challenge, authentication may still fail.
fn is_success(facts: &Facts) -> bool {
    if matches!(
        facts.content,
        MessageContent::Sasl(SaslStep::Response { is_challenge: true, .. })
    ) {
        return false;
    }
    match facts.quorum_message {
        Some((message, _)) => message.error == 0,
        None => facts.error_code().is_none_or(|code| code == 0),
    }
}
