//! Which purposes a response reaches. The troubles of the same party that wait for them are over.

use super::pdu::Pdu;
use crate::bytes::pdu::PduId;
use crate::facts::client::ClientKey;
use crate::facts::message::{Facts, MessageContent};
use crate::facts::sasl::SaslStep;
use crate::findings::journal::Journal;
use crate::findings::reporter::Trigger;
use crate::findings::subject::{Goal, Party};
use crate::net::correlation::Exchange;
use crate::net::tcp::LARGE_SEGMENT;
use crate::schema::messages::{DESCRIBE_TOPIC_PARTITIONS_REQUEST, METADATA_REQUEST};
use crate::state::State;
use crate::state::connection::{PendingRequest, is_regular_api, is_workload_api};

/// A server has answered a call, with whatever result.
pub(crate) fn on_response(
    call: &Exchange<PendingRequest>,
    response: PduId,
    pdu: &Pdu,
    state: &State,
    journal: &mut Journal,
) {
    let connection = state.connection(pdu.connection);
    let client = connection.client_key(pdu.sender.other(), call.request);
    let server = connection.endpoints[pdu.sender as usize];
    // A connection that fails early does not say whose it is. A new one from the same host that works is then the next attempt
    // of that party. An old one belongs to somebody else.
    let is_new = connection.first_regular_response == Some(response);
    for (client, is_same) in [(client, true), (ClientKey { id: None, ..client }, is_new)] {
        if !journal.awaits_server(Party::Client(client)) {
            continue;
        }
        let broker = state
            .advertised
            .find(server, &state.names)
            .filter(|it| it.is_certain && connection.activity.is_some());
        let served = [Goal::Served(server), Goal::Connects(server), Goal::Kafka];
        let others = [
            is_new.then_some(Goal::Admits(server)),
            (is_same && is_workload_api(call.api.0)).then_some(Goal::Works(server)),
            (connection.first_leader_response == Some(response)).then_some(Goal::Leader),
            (call.length.max(pdu.length) > 2 * LARGE_SEGMENT).then_some(Goal::Carries(server)),
            broker.and_then(|it| it.broker).map(Goal::Broker),
        ];
        for purpose in served
            .into_iter()
            .filter(|_| is_same && is_regular_api(call.api.0))
            .chain(others.into_iter().flatten())
        {
            journal.resolve((Party::Client(client), None), purpose, (pdu.frame, Some(response)));
        }
    }
}

/// The rules have seen a response. Its request has succeeded unless they or its error say otherwise, and so have its topics and
/// partitions without errors.
pub(crate) fn on_checked_response(
    facts: &Facts,
    occasion: &Trigger,
    is_refused: bool,
    state: &State,
    journal: &mut Journal,
) {
    let Trigger {
        subject,
        at,
        group_or_transaction: aim,
        ..
    } = *occasion;
    let party = subject.who.party();
    let api = facts.kind.key;
    if !journal.awaits(party) {
        return;
    }
    let who = (party, subject.scope.or(facts.user));
    let at = (at, Some(facts.id));
    let is_challenge = matches!(
        facts.content,
        MessageContent::Sasl(SaslStep::Response { is_challenge: true, .. })
    );
    let error = facts
        .quorum_message
        .map_or(facts.error_code(), |(message, _)| Some(message.error));
    if !is_refused && !is_challenge && error.is_none_or(|code| code == 0) {
        let voter = facts
            .request_info
            .quorum_request()
            .and_then(|question| question.voter)
            .map(|(voter, _)| voter);
        journal.resolve(who, Goal::Succeeds(api, None), at);
        aim.into_iter()
            .for_each(|aim| journal.resolve(who, Goal::SucceedsFor(api, aim), at));
        voter
            .into_iter()
            .for_each(|voter| journal.resolve(who, Goal::Succeeds(api, Some(voter)), at));
    }
    // Whoever can use a topic has found it.
    let apis = [api, METADATA_REQUEST.key, DESCRIBE_TOPIC_PARTITIONS_REQUEST.key]
        .map(|api| journal.awaits_target(party, api).then_some(api));
    if facts.is_complete && apis != [None; 3] {
        for target in facts
            .errors
            .successful_targets(facts.kind, &facts.message, &state.names)
        {
            apis.iter()
                .flatten()
                .for_each(|api| journal.resolve(who, Goal::Uses(*api, target), at));
        }
    }
}
