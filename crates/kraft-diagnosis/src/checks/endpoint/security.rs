//! Corrects the advice for a client whose security settings do not fit a listener. If the same settings work at another
//! server, changing them would stop the client there, too.

use std::net::Ipv4Addr;

use kraft_protocol::util::{Endpoint, Timestamp};
use kraft_state::facts::ClientKey;
use kraft_state::thresholds::EPISODE_GAP;
use kraft_state::{Connection, State};

use super::closed::SASL_REQUIRED;
use super::foreign::PLAINTEXT_TO_TLS_LISTENER;
use crate::checks::request::sasl::{SASL_MECHANISM, SASL_NOT_USED};
use crate::{FailureSink, Finalizer, Rule, Sentence, say};

/// The causes whose remedy is to change the client's `security.protocol` or `sasl.mechanism`.
static MISMATCHES: [&Rule; 4] = [
    &PLAINTEXT_TO_TLS_LISTENER,
    &SASL_REQUIRED,
    &SASL_NOT_USED,
    &SASL_MECHANISM,
];

/// Replaces the remedies that the capture refutes.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    let causes = out.engine().log.findings();
    let mismatches = causes.filter(|cause| MISMATCHES.contains(&cause.finding.rule));
    for cause in Vec::from_iter(mismatches.cloned()) {
        let (Some(client), Some(server)) = (cause.origin.affected().client(), cause.origin.attributes.server) else {
            continue;
        };
        let failed_at = cause.occurrences.last.time;
        let remedy =
            was_redirected(client, server, state).or_else(|| works_elsewhere(client, server, failed_at, state));
        if let Some(remedy) = remedy {
            out.reword(cause.id, cause.finding.text.clone(), remedy);
        }
    }
}

/// The remedy if only a redirect has given the client an address with the port of the `server`. If it works through a proxy
/// on its own machine, it has got that redirect at localhost.
fn was_redirected(client: ClientKey, server: Endpoint, state: &State) -> Option<Sentence> {
    let localhost = state.names.known_host(Ipv4Addr::LOCALHOST.into());
    let redirect_at = |host| state.clients.get(ClientKey { host, ..client })?.leader_address;
    let (address, frame) = redirect_at(client.host).or_else(|| redirect_at(localhost?))?;
    if address.port != server.port || state.endpoints.advertised.responses(address).is_some() {
        return None;
    }
    Some(say!(
        "Do not change the client's security settings. The response in frame {frame} has sent it to {address} \
         (NodeEndpoints, KIP-951), which no Metadata response lists. A proxy that rewrites addresses has to rewrite \
         this one, too",
        frame,
        address
    ))
}

/// The remedy if another server has served the client at about the time of its failure, and not with other settings.
fn works_elsewhere(client: ClientKey, server: Endpoint, failed_at: Timestamp, state: &State) -> Option<Sentence> {
    let failed = state
        .connections_of(client)
        .find(|connection| connection.server() == Some(server))?;
    let is_working = |connection: &&Connection| {
        let usage = &connection.usage;
        let is_recent = usage
            .last_response
            .is_some_and(|last| failed_at - last.frame.time < EPISODE_GAP);
        // Only the start of a connection shows its SASL mechanism.
        let may_be_alike = connection.is_plaintext() == failed.is_plaintext()
            && (connection.transport.gaps.lacks_start || connection.session.mechanism == failed.session.mechanism);
        usage.first_regular_response.is_some() && is_recent && may_be_alike && connection.server() != Some(server)
    };
    Some(say!(
        "A client with this id and host works at {other}, so changing its security settings may stop it there. Compare the \
         two listeners: their security protocols, their SASL mechanisms, and the addresses in advertised.listeners. On a \
         broker that was changed, go back to the last configuration that worked",
        other = state.connections_of(client).find(is_working)?.server()?
    ))
}
