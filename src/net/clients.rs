//! The client ids that requests contain. Responses do not repeat them.

use foldhash::HashMap;
use smallvec::SmallVec;

use crate::bytes::pdu::{ConnectionId, PduId};
use crate::bytes::text::is_name;

/// The maximum number of different client ids. Requests with further ones have none.
const MAX_NAMES: usize = 100_000;
/// The number of connections per client that are kept: the last ones.
const MOST_CONNECTIONS: usize = 8;
/// Stands for a client id that is damaged, or one beyond the limit.
const UNKNOWN: u32 = u32::MAX;

/// The number of a client id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ClientName(u32);

/// Whether a client id is that of a broker that copies partitions: `broker-2-fetcher-0` (`ReplicaFetcherManager`).
pub fn is_follower(name: &[u8]) -> bool {
    name.starts_with(b"broker-") && name.rsplit(|byte| *byte == b'-').nth(1) == Some(b"fetcher")
}

/// The client ids of all connections.
#[derive(Debug, Default)]
pub struct ClientIds {
    /// The different ids, and the index of each.
    names: Vec<Box<[u8]>>,
    places: HashMap<Box<[u8]>, u32>,
    /// For each connection, the requests from which on it has another client id. Nearly always, that is only the first one.
    changes: Vec<Vec<(PduId, u32)>>,
    /// The last connections of each client id on each machine.
    connections: HashMap<(u32, u64), SmallVec<[ConnectionId; MOST_CONNECTIONS]>>,
}

impl ClientIds {
    /// Records the client id of a request from a machine. A damaged one names nobody.
    pub fn record_client_id(&mut self, connection: ConnectionId, request: PduId, name: &[u8], machine: u64) {
        let place = connection.0 as usize;
        let last = self.changes.get(place).and_then(|changes| changes.last()).map(|(_, last)| *last);
        if last.is_some_and(|last| self.names.get(last as usize).is_some_and(|last| **last == *name)) {
            return;
        }
        let number = self.number(name);
        if last == Some(number) {
            return;
        }
        if self.changes.len() <= place {
            self.changes.resize_with(place + 1, Vec::new);
        }
        self.changes[place].push((request, number));
        if self.connections.len() < MAX_NAMES || self.connections.contains_key(&(number, machine)) {
            let last = self.connections.entry((number, machine)).or_default();
            last.truncate(MOST_CONNECTIONS - 1);
            last.insert(0, connection);
        }
    }

    /// The last connections of a client on a machine, the newest first.
    pub fn connections(&self, ClientName(number): ClientName, machine: u64) -> &[ConnectionId] {
        self.connections.get(&(number, machine)).map_or(&[], |last| last)
    }

    fn number(&mut self, name: &[u8]) -> u32 {
        let next = self.names.len() as u32;
        match self.places.get(name) {
            Some(number) => *number,
            None if !is_name(name) || self.names.len() >= MAX_NAMES => UNKNOWN,
            None => {
                self.names.push(name.into());
                self.places.insert(name.into(), next);
                next
            }
        }
    }

    /// The client id of a request.
    pub fn name(&self, connection: ConnectionId, request: PduId) -> Option<&[u8]> {
        self.of(connection, request).map(|name| self.text(name))
    }

    /// The client id with this number.
    pub fn text(&self, ClientName(number): ClientName) -> &[u8] {
        self.names.get(number as usize).map_or(&[], |name| name)
    }

    /// The number of the client id of a request.
    pub fn of(&self, connection: ConnectionId, request: PduId) -> Option<ClientName> {
        let changes = self.changes.get(connection.0 as usize)?;
        let behind = changes.partition_point(|(from, _)| *from <= request);
        let (_, number) = changes.get(behind.checked_sub(1)?)?;
        (*number != UNKNOWN).then_some(ClientName(*number))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_last_connections_of_a_client_are_kept() {
        let mut clients = ClientIds::default();
        (0..20).for_each(|id| clients.record_client_id(ConnectionId(id), PduId(id), b"shop", 7));
        let last = clients.connections(ClientName(0), 7);
        assert_eq!((last.len(), last[0]), (MOST_CONNECTIONS, ConnectionId(19)));
        assert!(clients.connections(ClientName(0), 8).is_empty(), "that is another machine");
    }

    #[test]
    fn a_damaged_client_id_is_not_that_of_the_request_before() {
        let (mut clients, connection) = (ClientIds::default(), ConnectionId(0));
        clients.record_client_id(connection, PduId(1), b"shop", 0);
        clients.record_client_id(connection, PduId(2), b"sh\0p", 0);
        clients.record_client_id(connection, PduId(3), b"shop", 0);
        let names = [1, 2, 3].map(|id| clients.name(connection, PduId(id)));
        assert_eq!(names, [Some(&b"shop"[..]), None, Some(b"shop")]);
    }

    #[test]
    fn a_connection_keeps_its_client_id_until_a_request_has_another() {
        let mut clients = ClientIds::default();
        let [a, b] = [ConnectionId(0), ConnectionId(2)];
        clients.record_client_id(b, PduId(1), b"shop", 0);
        clients.record_client_id(a, PduId(2), b"admin", 0);
        clients.record_client_id(b, PduId(4), b"shop", 0);
        clients.record_client_id(b, PduId(6), b"admin", 0);
        let names = [0, 1, 5, 6, 9].map(|id| clients.name(b, PduId(id)));
        assert_eq!(names, [None, Some(&b"shop"[..]), Some(b"shop"), Some(b"admin"), Some(b"admin")]);
        assert_eq!(clients.name(a, PduId(1)), None);
        assert_eq!(clients.name(ConnectionId(1), PduId(9)), None);
        assert_eq!(clients.names.len(), 2);
    }
}
