//! The addresses and host names that clients try, whether or not Kafka responds there.

pub(crate) mod advertised;
pub(crate) mod lookups;
pub(crate) mod server;
pub(crate) mod survey;
pub(crate) mod unidentified;

use crate::net::tls_session::TlsSession;
use crate::state::State;
use crate::state::endpoint::advertised::AdvertisedListeners;
use crate::state::endpoint::lookups::Lookups;
use crate::state::endpoint::server::Servers;
use crate::state::endpoint::survey::Survey;
use crate::util::name::{Endpoint, NameKind};

/// The facts about addresses, across all connections to them.
#[derive(Debug, Default)]
pub struct EndpointState {
    /// The addresses at which Kafka listens, or at which clients look for it.
    pub servers: Servers,
    /// The addresses that brokers advertise to clients.
    pub advertised: AdvertisedListeners,
    /// The connections on which no Kafka message was read.
    pub(crate) survey: Survey,
    /// The DNS lookups that fail, until a Kafka request is read.
    pub(crate) lookups: Lookups,
}

impl State {
    /// Returns `server` with the host name from the client's SNI, or unchanged if there is none.
    pub(crate) fn server_by_sni(&self, server: Endpoint, session: &TlsSession) -> Endpoint {
        let Some(sni) = session.host.as_deref() else {
            return server;
        };
        let host = self.names.intern(NameKind::Host, sni.as_bytes());
        if host.is_known() {
            Endpoint { host, ..server }
        } else {
            server
        }
    }

    /// Whether the traffic shows that an address is a broker's, whatever its port suggests.
    pub(crate) fn is_broker_address(&self, address: Endpoint) -> bool {
        let server = self.endpoints.servers.get(address);
        !server.is_controller && (server.is_broker || self.endpoints.advertised.find(address, &self.names).is_some())
    }
}
