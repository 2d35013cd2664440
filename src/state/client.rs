//! What is known of the clients of brokers.

use std::collections::hash_map::Entry;

use foldhash::HashMap;

use super::broker::Address;
use super::text::Text;
use crate::bytes::pdu::{ConnectionId, PduId};
use crate::net::tcp::Path;

/// The maximum length of a client id in a text.
pub const MAX_NAME: usize = 64;
/// The maximum number of clients, and of transactional ids.
const MAX_CLIENTS: usize = 10_000;

/// A client: its client id, and the address of its machine. Two programs on one machine may share both.
pub type ClientKey = (Text, Address);

/// What is known of a client.
#[derive(Clone, Debug, Default)]
pub struct Client {
    /// The last topic that it asked for, if it was only one.
    pub topic: Option<Text>,
    /// The last group whose coordinator it asked for.
    pub group: Option<Text>,
    /// Its transactional id.
    pub transaction: Option<Text>,
    /// Its last Metadata requests, without long pauses between them.
    pub search: Option<Search>,
}

/// Metadata requests with which a client searches for the brokers.
#[derive(Clone, Copy, Debug)]
pub struct Search {
    /// The time of the first response.
    pub since_ns: i64,
    /// The time of the last response.
    pub last_ns: i64,
    /// Their number.
    pub count: u32,
}

/// The last producer that has got a transactional id.
#[derive(Clone, Copy, Debug)]
pub struct Producer {
    /// The client.
    pub client: ClientKey,
    /// The response that gave it the id.
    pub seen: PduId,
    /// Whether the same client has got it more than once.
    pub again: bool,
}

/// All clients.
#[derive(Debug, Default)]
pub struct Clients {
    all: HashMap<ClientKey, Client>,
    producers: HashMap<Text, Producer>,
    /// For each machine and server, the last request that has not arrived on an idle connection.
    lost: HashMap<Path, (ConnectionId, PduId)>,
}

impl Clients {
    /// What is known of a client.
    pub fn get(&self, name: ClientKey) -> Option<&Client> {
        self.all.get(&name)
    }

    /// The number of clients.
    pub fn count(&self) -> usize {
        self.all.len()
    }

    /// A client, to update it.
    pub fn get_mut(&mut self, name: ClientKey) -> Option<&mut Client> {
        let is_full = self.all.len() >= MAX_CLIENTS;
        match self.all.entry(name) {
            Entry::Vacant(_) if is_full || name.0 == Text::FORGOTTEN => None,
            entry => Some(entry.or_default()),
        }
    }

    /// The last request that has not reached a server on an idle connection.
    pub fn lost(&self, path: Path) -> Option<(ConnectionId, PduId)> {
        self.lost.get(&path).copied()
    }

    /// Records such a request, or forgets it.
    pub fn set_lost(&mut self, path: Path, request: Option<(ConnectionId, PduId)>) {
        self.lost.remove(&path);
        if self.lost.len() < MAX_CLIENTS {
            self.lost.extend(request.map(|request| (path, request)));
        }
    }

    /// The last producer with a transactional id.
    pub fn producer(&self, transaction: Text) -> Option<Producer> {
        self.producers.get(&transaction).copied()
    }

    /// Records that a client has got a transactional id.
    pub fn record_transactional_id(&mut self, transaction: Text, client: ClientKey, seen: PduId) {
        let before = self.producers.get(&transaction);
        let again = before.is_some_and(|before| before.client == client);
        if before.is_some() || self.producers.len() < MAX_CLIENTS {
            self.producers.insert(transaction, Producer { client, seen, again });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_clients_is_limited() {
        let mut clients = Clients::default();
        for i in 0..2 * MAX_CLIENTS as u32 {
            clients.get_mut((Text(i), 0));
            clients.record_transactional_id(Text(i), (Text(i), 0), PduId(i));
        }
        assert_eq!((clients.all.len(), clients.producers.len()), (MAX_CLIENTS, MAX_CLIENTS));
    }
}
