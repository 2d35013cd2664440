//! Tells apart the fetches of group members that share a host and a client id.

use crate::model::connection::Connection;
use crate::model::connection::fetch::FetchHistory;
use crate::model::group::members::GroupMember;
use crate::state::State;

/// The Fetch requests that count as the work of a group member.
#[derive(Debug)]
pub struct MemberFetches<'a> {
    /// The responses. If the member has connections of its own, those on the one that was used last.
    pub history: Option<FetchHistory>,
    /// The connections that tell the member from others with its client id. If there are none, all of the client count.
    own_connections: Vec<&'a Connection>,
}

impl MemberFetches<'_> {
    /// Whether the member is told apart from others with its client id.
    pub fn is_separate(&self) -> bool {
        !self.own_connections.is_empty()
    }

    /// Whether the requests on a connection of the client count.
    pub fn includes(&self, connection: &Connection) -> bool {
        !self.is_separate() || self.own_connections.iter().any(|own| std::ptr::eq(*own, connection))
    }
}

impl State {
    /// The fetches of a member. They are those of its whole client, unless the capture shows which are its own.
    pub fn fetches_of(&self, member: &GroupMember) -> MemberFetches<'_> {
        let own_connections = self.own_fetch_connections(member);
        let history = if own_connections.is_empty() {
            self.clients.get(member.client).and_then(|client| client.fetches)
        } else {
            let histories = own_connections.iter().filter_map(|connection| connection.fetch.history);
            histories.max_by_key(|history| history.last.pdu)
        };
        MemberFetches {
            history,
            own_connections,
        }
    }

    /// The connections on which a member fetches, if its client is several members. A Fetch request does not name its
    /// member, so they are found by the assigned partitions. The result is empty if the capture does not show them.
    fn own_fetch_connections(&self, member: &GroupMember) -> Vec<&Connection> {
        /// The number of partitions that are looked up, which bounds the cost of a heartbeat.
        const SAMPLE_SIZE: usize = 16;

        let mut own = Vec::new();
        let membership = self.clients.get(member.client).and_then(|client| client.membership);
        if !membership.is_some_and(|membership| membership.has_several_members) {
            return own;
        }
        let (Some(partitions), Some((_, assignment))) = (&member.partitions, member.assigned) else {
            return own;
        };
        for target in partitions.iter().step_by(partitions.len().div_ceil(SAMPLE_SIZE).max(1)) {
            let consumed = self.partitions.consumed.get(&(member.client, *target));
            let Some(last) = consumed.and_then(|consumed| consumed.last) else {
                continue;
            };
            // An earlier response may have gone to the previous owner.
            if last.response.pdu > assignment.pdu {
                own.push(self.connection(last.connection));
            }
            // In a fetch session, responses leave out a partition without new records (KIP-227).
            own.extend(self.connections_of(member.client).filter(|connection| {
                connection.fetch.config.has_session && connection.fetch.offsets.get(&last.key).is_some()
            }));
        }
        own
    }
}
