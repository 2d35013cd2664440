//! Updates a connection from its greeting and its login.

use crate::facts::library::Library;
use crate::facts::message::Facts;
use crate::facts::sasl::SaslStep;
use crate::facts::versions::{self, ApiVersions};
use crate::state::State;
use crate::state::connection::SaslTurn;
use crate::state::occurrences::Occurrences;

/// A client asks which APIs the server supports.
pub(crate) fn on_api_versions_request(facts: &Facts, state: &mut State) {
    let software = versions::client_software(&facts.message, &state.names);
    let client_id = facts.client.id.map(|id| state.names.bytes(id)).unwrap_or_default();
    let library = Library::detect(software.map(|(name, _)| state.names.bytes(name)).as_deref(), &client_id);
    // The greeting for an old server has no name of the software.
    let is_first = software.is_some() || !state.connection(facts.connection).session.has_sent_api_versions;
    if let Some(client) = state.clients.all.get_mut(&facts.client).filter(|_| is_first) {
        client.library = library;
    }
    let session = &mut state.connection_mut(facts.connection).session;
    session.has_sent_api_versions = true;
    session.release = software.and_then(|(_, release)| release);
    session.software = software.map(|(name, _)| name).or(session.software);
}

/// The server answers. If it does not support the version of the request, its response contains only ApiVersions. The next response is
/// complete.
pub(crate) fn on_api_versions_response(facts: &Facts, offer: &ApiVersions, state: &mut State) {
    let finalized = versions::finalized_features(&facts.message, &state.names);
    let session = &mut state.connection_mut(facts.connection).session;
    if let Some(levels) = finalized {
        session.finalized_features = Some((facts.id, levels));
    }
    if facts.is_complete && facts.error_code() == Some(0) {
        session.api_versions = Some(*offer);
        if let Some(client) = state
            .clients
            .all
            .get_mut(&facts.client)
            .filter(|client| offer.is_controller_listener() && !client.is_served)
        {
            let before = client.controller_contact.as_deref().map(|(_, seen)| *seen);
            client.controller_contact = Some(Box::new((facts.server, Occurrences::after(before, facts.pdu_ref()))));
        }
    }
}

/// The server answers the request for a mechanism. After SaslHandshake v0, raw tokens follow, which are not Kafka messages.
pub(crate) fn on_sasl_handshake_response(facts: &Facts, state: &mut State) {
    let goes_on = facts.version > 0 && facts.error_code() == Some(0);
    state.connection_mut(facts.connection).session.sasl_turn = goes_on.then_some(SaslTurn::Client);
}

/// Another step of a login.
pub(crate) fn on_sasl_step(facts: &Facts, step: SaslStep, state: &mut State) {
    let session = &mut state.connection_mut(facts.connection).session;
    let is_error = facts.error_code() != Some(0);
    match step {
        SaslStep::Mechanism(mechanism) => (session.mechanism, session.sasl_turn) = (mechanism, Some(SaslTurn::Server)),
        SaslStep::Token {
            user, repeats_nonce, ..
        } => {
            session.repeats_nonce = repeats_nonce;
            session.user = user.or(session.user);
            session.sasl_turn = Some(SaslTurn::Server);
            session.token_expired_for = step
                .expired_for(facts.now)
                .map(|(late, _)| late)
                .or(session.token_expired_for);
        }
        SaslStep::Response { is_challenge: true, .. } if !is_error => session.sasl_turn = Some(SaslTurn::Client),
        SaslStep::Response { lifetime, .. } => {
            session.sasl_turn = None;
            session.token_expired_for = None;
            session.expires = lifetime
                .filter(|_| !is_error)
                .map(|lifetime| (facts.now + lifetime, facts.id));
            if let Some(user) = session.user.filter(|_| !is_error) {
                state.clients.users.insert(user, ());
            }
        }
    }
}
