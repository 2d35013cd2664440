//! Checks that the server has offered the API and the version of a request (Kafka's `Processor`).

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_protocol::schema::{self, ApiVersion, removed_in_kafka_4};

use super::context::CheckedPdu;
use crate::PeerReaction::Disconnects;
use crate::{Finding, rules, say};

rules! {
    /// Fires when a request uses an API or version that the ApiVersions response on its connection does not list,
    /// except old versions left to `client_too_old`. Some servers accept more than they list, so it is a problem only
    /// if the server disconnects or does not respond.
    problem NOT_OFFERED = "api_not_offered", Error, Protocol,
        "Server does not offer this API or version", can_end, violation(Disconnects), if_peer_reacts;
}

/// The bytes of the API key and of the version in a request.
const KEY_RANGE: ByteRange = ByteRange { at: 4, len: 2 };
const VERSION_RANGE: ByteRange = ByteRange { at: 6, len: 2 };

/// Compares a request with the ApiVersions response on its connection. Some servers accept more than they list, such as a
/// broker whose controller supports less, so any response to that version ends the violation.
pub fn check(request: &CheckedPdu) -> Option<Finding> {
    let api @ ApiVersion { key, .. } = request.api?;
    let offer = request.connection.session.api_versions.as_ref()?;
    if !offer.rules_out(api) || request.state.endpoints.servers.get(request.server).accepts_unlisted {
        return None;
    }
    // The rule `client_too_old` knows more about these versions.
    if offer.is_kafka_4 && offer.supports(key) && removed_in_kafka_4(api).is_some() {
        return None;
    }

    let sent = request.sent();
    let server = request.server;
    if let Some(versions) = offer.versions_of(key) {
        let cause = say!(
            "{sent}, but {server} offers only v{first} to v{last}",
            sent,
            server,
            first = versions.first,
            last = versions.last
        );
        let remedy = "Kafka closes the connection. Choose the version from the ApiVersions response";
        return Some(NOT_OFFERED.at(VERSION_RANGE, cause, remedy).citing(offer.response));
    }
    let listener = match schema::api(key) {
        Some(_) if schema::CONTROLLER_APIS.contains(&key) && offer.supports(PRODUCE_REQUEST.key) => {
            ": it is a broker, not a controller"
        }
        Some(api) if !api.on_controllers && offer.is_controller_listener() => ": it is a controller, not a broker",
        _ => "",
    };
    let cause = say!(
        "{sent}, which {server} does not offer{listener}",
        sent,
        server,
        listener
    );
    let remedy = "Kafka closes the connection. Check the API key, and the listener that the client uses";
    Some(NOT_OFFERED.at(KEY_RANGE, cause, remedy).citing(offer.response))
}
