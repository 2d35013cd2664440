//! What remains of the departed clients and empty groups that were evicted.

use std::collections::{BTreeMap, BTreeSet};

use kraft_protocol::util::Name;

use crate::facts::ClientKey;

/// The size that a group had when it was evicted.
#[derive(Clone, Copy, Debug)]
pub struct EvictedGroup {
    /// The number of members that had disconnected without leaving.
    pub members: u32,
    /// The number of partitions with a committed offset or a position.
    pub partitions: u32,
}

/// The clients and groups that were evicted. If a client or group has come back, its state only covers the time since
/// its return.
#[derive(Debug, Default)]
pub struct Evicted {
    pub(crate) clients: BTreeSet<ClientKey>,
    pub groups: BTreeMap<Name, EvictedGroup>,
    /// The number of partitions that the clients had produced to, added up.
    pub producer_accounts: u64,
    /// The number of partitions that the clients had consumed, added up.
    pub reader_accounts: u64,
}

impl Evicted {
    /// The number of clients and groups.
    pub fn count(&self) -> usize {
        self.clients.len() + self.groups.len()
    }
}
