//! Updates the session of a connection from ApiVersions and SASL authentication.

use kraft_protocol::schema::error_codes::code;
use kraft_protocol::views::{ApiVersionsRequest, View};

use super::role;
use crate::facts::{ApiVersions, Facts, Library, SaslStep, raft_node_id, versions};
use crate::model::connection::session::SaslTurn;
use crate::model::occurrences::Occurrences;
use crate::state::State;

/// Applies an ApiVersions request, which may name the client's software (KIP-511).
pub(super) fn on_api_versions_request(facts: &Facts, request: ApiVersionsRequest, state: &mut State) {
    let software = versions::client_software(request, &state.names);
    let software_name = software.map(|software| state.names.bytes(software.name));
    let client_id = facts.client.id.map(|id| state.names.bytes(id)).unwrap_or_default();
    let library = Library::detect(software_name.as_deref().unwrap_or(&client_id)).unwrap_or(Library::Other);

    if let Some(node) = raft_node_id(&client_id) {
        state.record_node_id(facts.client.host, node);
    }

    // For an old server, a client repeats the request in a version that has no software name.
    let is_fallback = software.is_none() && state.connection(facts.connection).session.has_sent_api_versions;
    if let Some(client) = state.clients.all.get_mut(&facts.client)
        && !is_fallback
    {
        client.library = Some(library);
    }

    let session = &mut state.connection_mut(facts.connection).session;
    session.has_sent_api_versions = true;
    session.expected_node = request.node_id().filter(|id| *id >= 0);
    session.release = software.and_then(|software| software.release);
    if let Some(software) = software {
        session.software = Some(software.name);
    }
}

/// Applies an ApiVersions response.
pub(super) fn on_api_versions_response(facts: &Facts, api_versions: &ApiVersions, state: &mut State) {
    let Some(response) = facts.message.cast() else { return };
    let finalized_features = versions::finalized_features(response, &state.names);
    let session = &mut state.connection_mut(facts.connection).session;
    if let Some(levels) = finalized_features {
        session.finalized_features = Some((facts.id, levels));
    }

    if facts.error_code() == Some(const { code("UNSUPPORTED_VERSION") }) {
        session.api_versions_refusal = Some(facts.version);
    }

    // If the server does not support the version of the request, its error response lists only ApiVersions itself. The
    // next response has the complete list.
    if !facts.is_complete || facts.error_code() != Some(0) {
        return;
    }
    session.api_versions = Some(api_versions.clone());
    let is_repeated = std::mem::replace(&mut session.has_discovered_versions, true);
    state.endpoints.servers.all.entry(facts.server).is_kafka_4 = api_versions.is_kafka_4;

    if api_versions.is_controller_listener() {
        on_controller_found(facts, is_repeated, state);
    }
}

/// Applies an ApiVersions response that lists the APIs of a controller.
fn on_controller_found(facts: &Facts, is_repeated: bool, state: &mut State) {
    state.record_controller(facts.server, facts.now);
    role::on_controller_found(facts, state);
    let Some(client) = state.clients.all.get_mut(&facts.client) else {
        return;
    };
    // Java's admin client describes the features with a second request, and may need nothing else.
    client.is_served |= is_repeated && client.library == Some(Library::Java);
    if !client.is_served {
        let earlier = client.controller_contact.as_deref().map(|(_, responses)| *responses);
        let responses = Occurrences::after(earlier, facts.pdu_ref());
        client.controller_contact = Some(Box::new((facts.server, responses)));
    }
}

/// Applies a SaslHandshake response. After v0, raw tokens follow, which are not Kafka messages.
pub(super) fn on_sasl_handshake_response(facts: &Facts, state: &mut State) {
    state.endpoints.servers.all.entry(facts.server).has_sasl = true;
    let expects_authenticate = facts.version > 0 && facts.error_code() == Some(0);
    let session = &mut state.connection_mut(facts.connection).session;
    session.has_discovered_versions = false;
    session.sasl_turn = if expects_authenticate {
        Some(SaslTurn::Client)
    } else {
        None
    };
}

/// Applies a SaslHandshake request, or a SaslAuthenticate request or response.
pub(super) fn on_sasl_step(facts: &Facts, step: SaslStep, state: &mut State) {
    let session = &mut state.connection_mut(facts.connection).session;
    let is_success = facts.error_code() == Some(0);
    match step {
        SaslStep::Mechanism(mechanism) => {
            session.mechanism = mechanism;
            session.sasl_turn = Some(SaslTurn::Server);
        }
        SaslStep::Token {
            user, repeats_nonce, ..
        } => {
            session.repeats_nonce = repeats_nonce;
            session.user = user.or(session.user);
            session.sasl_turn = Some(SaslTurn::Server);
            if let Some((expired_for, _)) = step.expired_for(facts.now) {
                session.token_expired_for = Some(expired_for);
            }
        }
        SaslStep::Response { is_challenge: true, .. } if is_success => session.sasl_turn = Some(SaslTurn::Client),
        SaslStep::Response { lifetime, .. } => {
            session.sasl_turn = None;
            session.token_expired_for = None;
            session.expires = None;
            if is_success {
                session.expires = lifetime.map(|lifetime| (facts.now + lifetime, facts.id));
                if let Some(user) = session.user {
                    state.clients.users.insert((user, facts.is_local), ());
                }
            }
        }
    }
}
