//! Who is at each end of a connection.
//!
//! A connection belongs to one process at each end, which may not be known at its beginning. So only changes are stored, each with the
//! PDU that shows it. What is known about a PDU is then the same in each pass.

use std::hash::Hash;

use foldhash::HashMap;
use smallvec::SmallVec;

use super::MAX_CONNECTIONS;
use super::broker::Address;
use super::member::MemberNumber;
use super::process::ProcessNumber;
use crate::bytes::pdu::{ConnectionId, PduId};

/// Who sends the requests on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Requester {
    /// A broker that registers or sends heartbeats.
    Broker(ProcessNumber),
    /// A node that reads the metadata log or takes part in elections. For an administrator: the voter that is added or removed.
    Node(MemberNumber),
}

/// Who is at the ends of all connections.
#[derive(Debug, Default)]
pub struct Peers {
    clients: History<Requester>,
    servers: History<MemberNumber>,
    /// The last node that has answered from an address.
    listeners: HashMap<Address, MemberNumber>,
    /// The lowest and the highest id of the voters that requests to an address were meant for.
    voters: HashMap<Address, [i32; 2]>,
}

/// For each connection, who was found out with which PDU.
type History<T> = HashMap<ConnectionId, SmallVec<[(PduId, T); 1]>>;

impl Peers {
    /// A request shows who the client is.
    pub fn set_client(&mut self, connection: ConnectionId, client: Requester, seen: PduId) {
        add(&mut self.clients, connection, client, seen);
    }

    /// A message shows which node the server is.
    pub fn set_server(&mut self, connection: ConnectionId, server: MemberNumber, seen: PduId) {
        add(&mut self.servers, connection, server, seen);
    }

    /// A node answers from this address.
    pub fn set_address(&mut self, address: Address, node: MemberNumber) {
        if self.listeners.len() < MAX_CONNECTIONS || self.listeners.contains_key(&address) {
            self.listeners.insert(address, node);
        }
    }

    /// The node that answers from an address.
    pub fn at(&self, address: Address) -> Option<MemberNumber> {
        self.listeners.get(&address).copied()
    }

    /// A request to an address is meant for this voter.
    pub fn record_voter(&mut self, address: Address, voter: i32) {
        if self.voters.len() < MAX_CONNECTIONS {
            let [lowest, highest] = self.voters.entry(address).or_insert([voter; 2]);
            (*lowest, *highest) = (voter.min(*lowest), voter.max(*highest));
        }
    }

    /// Two voters that nodes look for at the same address, if there are several.
    pub fn voters_at(&self, address: Address) -> Option<[i32; 2]> {
        self.voters.get(&address).copied().filter(|[lowest, highest]| lowest != highest)
    }

    /// Who has sent a request.
    pub fn client(&self, connection: ConnectionId, request: PduId) -> Option<Requester> {
        find(&self.clients, connection, request)
    }

    /// The node that a connection leads to, as far as a PDU and earlier ones show it.
    pub fn server(&self, connection: ConnectionId, now: PduId) -> Option<MemberNumber> {
        find(&self.servers, connection, now)
    }
}

fn add<T: Copy + Eq + Hash>(history: &mut History<T>, connection: ConnectionId, who: T, seen: PduId) {
    if history.len() < MAX_CONNECTIONS || history.contains_key(&connection) {
        let known = history.entry(connection).or_default();
        if known.last().is_none_or(|(_, last)| *last != who) {
            known.push((seen, who));
        }
    }
}

fn find<T: Copy>(history: &History<T>, connection: ConnectionId, now: PduId) -> Option<T> {
    let known = history.get(&connection)?;
    let newer = known.partition_point(|(seen, _)| *seen <= now);
    newer.checked_sub(1).map(|last| known[last].1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_is_found_out_late_is_not_known_before() {
        let (mut peers, connection) = (Peers::default(), ConnectionId(3));
        for (node, seen) in [(1, 5), (1, 6), (2, 9)] {
            peers.set_server(connection, MemberNumber(node), PduId(seen));
        }
        let server = |now| peers.server(connection, PduId(now)).map(|node| node.0);
        assert_eq!([4, 5, 8, 9].map(server), [None, Some(1), Some(1), Some(2)]);
        assert_eq!(peers.server(ConnectionId(4), PduId(9)), None);
        assert_eq!(peers.servers[&connection].len(), 2, "only changes are stored");
    }
}
