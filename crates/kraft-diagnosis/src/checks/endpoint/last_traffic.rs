//! Tells until when a capture would have shown the response to a long poll.
//!
//! The capture of a consumer always ends during a long poll, and may have been merged with a longer capture. So the end of
//! the file proves nothing.

use foldhash::HashMap;
use kraft_protocol::util::{Endpoint, Name, Timestamp};
use kraft_state::State;
use kraft_state::facts::ClientKey;

/// The times of the last packets on Kafka connections.
#[derive(Default)]
pub(super) struct LastTraffic {
    /// By the host of the client and the host of the server.
    between_hosts: HashMap<(Name, Name), Timestamp>,
    by_server: HashMap<Endpoint, Timestamp>,
}

impl LastTraffic {
    pub(super) fn of(state: &State) -> LastTraffic {
        let mut traffic = LastTraffic::default();
        for connection in state.connections() {
            let (Some(side), Some(last)) = (connection.client, state.last_frame_of(connection)) else {
                continue;
            };
            let client = connection.endpoints[side as usize];
            let server = connection.endpoints[side.other() as usize];
            let of_hosts = traffic.between_hosts.entry((client.host, server.host));
            let of_server = traffic.by_server.entry(server);
            for time in [of_hosts.or_insert(last.time), of_server.or_insert(last.time)] {
                *time = last.time.max(*time);
            }
        }
        traffic
    }

    /// The time of the client's last request to any server, or of the last packet between its host and that of `server`,
    /// whichever is later. `None` if there is neither.
    pub(super) fn of_client(&self, client: ClientKey, server: Endpoint, state: &State) -> Option<Timestamp> {
        let activities = state.connections_of(client).filter_map(|other| other.usage.activity);
        let last_request = activities.map(|activity| activity.last_request_at).max();
        last_request.max(self.between_hosts.get(&(client.host, server.host)).copied())
    }

    /// The time of the last packet between a server and any client. `None` without TCP headers.
    pub(super) fn of_server(&self, server: Endpoint) -> Option<Timestamp> {
        self.by_server.get(&server).copied()
    }
}
