//! Which servers may be Kafka's, if all that is known of them is that connections fail.
//!
//! A server counts if it has responded like Kafka or was sent a Kafka request, or else by its port: one that the user has
//! configured, one that controllers usually have, or one near a controller's (a likely configuration error).

use crate::checks::context::EventContext;
use crate::net::ports::{may_be_typo_of, resembles_default_port};
use crate::net::tcp::seen;
use crate::state::endpoint::server::ServerKind;
use crate::state::occurrences::Occurrences;
use crate::thresholds::PATIENCE;

/// A server to which a connection fails.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Suspect {
    /// Why it may be Kafka's.
    pub(crate) kind: ServerKind,
    /// Whether it certainly is, or its client certainly uses Kafka. A port alone proves nothing.
    pub(crate) is_certain: bool,
    /// Whether the client has begun with TLS.
    pub(crate) is_tls: bool,
    /// Whether it has accepted connections before.
    pub(crate) was_up: bool,
}

impl Suspect {
    /// The server of an event of TCP, if it may be Kafka's.
    pub(crate) fn of(context: &EventContext) -> Option<Suspect> {
        // Without the start of a connection, nobody knows what the server has said on it.
        let tcp = context.tcp.filter(|tcp| tcp.has(seen::SYN | seen::SYN_ACK))?;
        let servers = &context.state.endpoints.servers;
        let known = context.known_server();
        let is_tls = tcp.is_tls;
        let by_address = servers.kind(Some(context.server.host), context.server.port, tcp.is_controller_port);
        let of_login = context.pending_sasl_step().map(|_| ServerKind::Sasl);
        let of_kafka = if context.asks_versions() || known.is_kafka {
            Some(ServerKind::Kafka)
        } else {
            None
        };
        let of_tls = if is_tls && resembles_default_port(context.server.port) {
            Some(ServerKind::UsualPort)
        } else {
            None
        };
        let kind = by_address
            .filter(|kind| *kind != ServerKind::UsualPort)
            .or(of_login)
            .or(of_kafka)
            .or(by_address)
            .or(of_tls)?;
        let is_certain = context.connection.is_some_and(|connection| connection.client.is_some())
            || match kind {
                ServerKind::Controller | ServerKind::Sasl | ServerKind::Kafka => true,
                ServerKind::ConfiguredPort => servers.has_controllers(),
                ServerKind::NearControllerPort(_) | ServerKind::UsualPort => false,
            };
        Some(Suspect {
            kind,
            is_certain,
            is_tls,
            was_up: known.is_up,
        })
    }

    /// The same, if it is likely meant to be a controller. Other programs may use the usual ports, too.
    pub(crate) fn controller(context: &EventContext) -> Option<Suspect> {
        Suspect::of(context).filter(|suspect| match suspect.kind {
            ServerKind::Controller | ServerKind::ConfiguredPort | ServerKind::Sasl => true,
            ServerKind::NearControllerPort(port) => may_be_typo_of(context.server.port, port),
            ServerKind::Kafka | ServerKind::UsualPort => false,
        })
    }

    /// The same, or if it is known to be Kafka's.
    pub(crate) fn kafka(context: &EventContext) -> Option<Suspect> {
        Suspect::controller(context)
            .or_else(|| Suspect::of(context).filter(|suspect| suspect.kind == ServerKind::Kafka))
    }

    /// Whether it may be down for a restart, because another controller is the leader.
    pub(crate) fn is_spared(&self, context: &EventContext, streak: &Occurrences) -> bool {
        self.was_up
            && streak.duration() < PATIENCE
            && context.state.endpoints.servers.has_other_controller_responded(
                context.server,
                streak.first.time,
                context.at.time,
            )
    }
}
