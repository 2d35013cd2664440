//! Checks that the server has offered the API and the version of a request (Kafka's `Processor`).

use super::context::{CheckedPdu, in_request};
use crate::bytes::tape::ByteRange;
use crate::findings::rule::{PeerReaction, Rule, Shown};
use crate::findings::sentence::say;
use crate::findings::subject::Goal;
use crate::findings::violation::Violation;
use crate::schema::messages::PRODUCE_REQUEST;
use crate::schema::{self, removed_in_kafka_4};

/// The rule. Some servers accept more than they list, such as a broker whose controller supports less.
pub(super) static NOT_OFFERED: Rule = Rule::violation(
    "api_not_offered",
    "Server does not offer this API or version",
    in_request(Shown::EachTime, PeerReaction::Disconnects).if_peer_reacts(),
);

/// The bytes of the API key and of the version in a request.
const KEY_RANGE: ByteRange = ByteRange { at: 4, len: 2 };
const VERSION_RANGE: ByteRange = ByteRange { at: 6, len: 2 };

/// Compares a request with the ApiVersions response on its connection.
pub(crate) fn check(request: &CheckedPdu) -> Option<Violation> {
    let api @ (key, _) = request.api?;
    let offer = request.connection.session.api_versions.as_ref()?;
    if !offer.rules_out(api) || request.state.servers.get(request.server).accepts_unlisted {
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
        return Some(
            Violation::new(&NOT_OFFERED, VERSION_RANGE, cause, remedy)
                .unless(Goal::Accepts(api))
                .citing(offer.response),
        );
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
    Some(
        Violation::new(&NOT_OFFERED, KEY_RANGE, cause, remedy)
            .unless(Goal::Accepts(api))
            .citing(offer.response),
    )
}
