//! Which clients and groups have departed, and which of them were evicted.

use std::hash::Hash;

use foldhash::{HashMap, HashSet};
use kraft_protocol::util::{Name, Timestamp};

use crate::facts::ClientKey;
use crate::model::connection::parties::ClientRole;
use crate::model::evicted::EvictedGroup;
use crate::model::group::consumer_group::ConsumerGroup;
use crate::model::group::group_state::GroupState;
use crate::model::group::progress::GroupProgress;
use crate::state::State;
use crate::thresholds::WINDOW;

/// The number of partitions that take about as much memory as a client or a group itself.
const PARTITIONS_PER_OWNER: usize = 5;

/// The maximum number of evicted clients and groups whose keys are kept. Once it is reached, no more of them
/// are evicted whole, and only the limits of the individual maps apply.
const MAX_EVICTED: usize = 1_000_000;

/// Some clients and groups.
#[derive(Debug, Default)]
pub struct ClientsAndGroups {
    /// The clients, each by its host and client id.
    pub clients: HashSet<ClientKey>,
    /// The group ids.
    pub groups: HashSet<Name>,
}

impl State {
    /// Whether a client was evicted after it had departed. It may have come back since.
    pub fn was_evicted(&self, client: ClientKey) -> bool {
        self.evicted.clients.contains(&client)
    }

    /// The keys of all clients, beginning with those that were evicted.
    pub fn client_keys(&self) -> impl Iterator<Item = ClientKey> {
        let evicted = self.evicted.clients.iter().copied();
        let gone = evicted.filter(|client| self.clients.get(*client).is_none());
        gone.chain(self.clients.all.iter().map(|(client, _)| client))
    }

    /// Whether a group is tracked, or was until it was evicted.
    pub fn has_seen_group(&self, group: Name) -> bool {
        self.groups.all.get(&group).is_some() || self.evicted.groups.contains_key(&group)
    }

    /// The evicted groups that have not come back.
    pub fn forgotten_groups(&self) -> impl Iterator<Item = EvictedGroup> {
        let evicted = self.evicted.groups.iter();
        let gone = evicted.filter(|(name, _)| self.groups.all.get(name).is_none());
        gone.map(|(_, group)| *group)
    }

    /// The size of all clients and groups with their partitions, as a number of clients.
    pub fn population(&self) -> usize {
        let of_clients = self.partitions.producer_accounts.len() + self.partitions.consumed.len();
        let partitions = of_clients + self.groups.partition_count();
        self.clients.all.len() + self.groups.all.len() + partitions / PARTITIONS_PER_OWNER
    }

    /// The oldest departed clients and empty groups, which have to be evicted to stay within `limit`. The limit applies
    /// to clients and to groups separately.
    pub fn departed_beyond(&self, limit: usize) -> ClientsAndGroups {
        if self.evicted.count() >= MAX_EVICTED {
            return ClientsAndGroups::default();
        }
        let groups = self.groups.all.iter();
        let empty = groups.filter(|(name, group)| !self.evicted.groups.contains_key(name) && self.is_deserted(group));
        let sizes = empty.map(|(name, group)| (name, group.partitions.all().len()));
        ClientsAndGroups {
            clients: oldest_beyond(limit, self.departed_clients()),
            groups: oldest_beyond(limit, sizes),
        }
    }

    /// The applications that have had no connection for a while, oldest first, each with its number of partitions.
    fn departed_clients(&self) -> impl DoubleEndedIterator<Item = (ClientKey, usize)> {
        let open = self.connections().filter(|connection| !connection.is_closed());
        let mut present: HashSet<_> = open.filter_map(|it| it.parties.recorded_client).collect();
        for (key, breakdown) in self.latency.breakdowns.iter() {
            if self.is_recent(breakdown.exchanges.last.time) {
                present.insert(key.client);
            }
        }

        let produced = self.partitions.producer_accounts.iter().map(|(key, _)| key);
        let consumed = self.partitions.consumed.iter().map(|(key, _)| key);
        let mut partitions = HashMap::<ClientKey, usize>::default();
        for (client, _) in produced.chain(consumed) {
            *partitions.entry(client).or_default() += 1;
        }

        let clients = self.clients.all.iter().map(|(client, _)| client);
        clients
            .filter(move |client| !present.contains(client) && !self.was_evicted(*client))
            .filter(|client| self.role_of(*client) == ClientRole::Application)
            .map(move |client| (client, partitions.get(&client).copied().unwrap_or(0)))
    }

    /// Whether a group has no members, and nobody has consumed or monitored it for a while.
    fn is_deserted(&self, group: &ConsumerGroup) -> bool {
        let is_in_use = |progress: &GroupProgress| {
            let connection = progress.last_fetch.map(|fetch| self.connection(fetch.connection));
            connection.is_some_and(|connection| !connection.is_closed())
                || progress.committed.is_some_and(|it| self.is_recent(it.response.time))
        };
        let is_joined = group
            .rebalance
            .is_some_and(|it| self.is_recent(it.occurrences.last.time));
        group.state(self.now) == GroupState::Empty
            && !is_joined
            && group.description(self.now).is_none()
            && !group.partitions.all().values().any(is_in_use)
    }

    /// Whether `time` is so recent that a client or group that was last active then may just be restarting.
    fn is_recent(&self, time: Timestamp) -> bool {
        self.now - time < WINDOW
    }
}

/// The keys that are left over after keeping the newest ones: up to `limit` keys, or as many as have `limit *
/// PARTITIONS_PER_OWNER` partitions. `sizes` yields each key with its number of partitions, oldest first.
fn oldest_beyond<K: Eq + Hash>(limit: usize, sizes: impl DoubleEndedIterator<Item = (K, usize)>) -> HashSet<K> {
    let mut surplus = HashSet::default();
    let mut newer_partitions = 0;
    for (newer, (key, partitions)) in sizes.rev().enumerate() {
        if newer >= limit || newer_partitions / PARTITIONS_PER_OWNER >= limit {
            surplus.insert(key);
        }
        newer_partitions += partitions;
    }
    surplus
}
