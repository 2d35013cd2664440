//! Evicts departed clients and empty groups, before they can crowd out active clients and groups.
//!
//! All state of a client or group is evicted at once, and only its key remains. A client or group that comes back after
//! its eviction is likely to come back again, so it is not evicted a second time.

use foldhash::{HashMap, HashSet};

use super::ledger::retire_clients;
use crate::facts::ClientKey;
use crate::model::evicted::EvictedGroup;
use crate::model::partition::reader_account::ReaderId;
use crate::query::departed::ClientsAndGroups;
use crate::state::State;

impl State {
    /// Evicts all state of these clients and groups.
    pub fn evict_departed(&mut self, departed: &ClientsAndGroups) {
        self.evict_clients(&departed.clients);
        for &name in &departed.groups {
            let Some(group) = self.groups.all.remove(&name) else {
                continue;
            };
            let size = EvictedGroup {
                members: group.members.all().len() as u32,
                partitions: group.partitions.all().len() as u32,
            };
            self.evicted.groups.insert(name, size);
            self.groups.rebalances.forget_group(name);
        }
        self.timeline.changes.forget_groups(&departed.groups);
    }

    fn evict_clients(&mut self, departed: &HashSet<ClientKey>) {
        let stays = |client: ClientKey| !departed.contains(&client);
        retire_clients(departed, self);
        self.evicted.clients.extend(departed);
        self.clients.all.retain(|client, _| stays(client));
        self.clients.producers.retain(|_, producer| stays(producer.client));
        self.latency.breakdowns.retain(|key, _| stays(key.client));
        self.latency.patterns.retain(|client, _| stays(client));

        let partitions = &mut self.partitions;
        partitions.inferred_topics.retain_clients(stays);
        partitions.consumed.retain(|(client, _), _| stays(client));
        partitions.unanswered_fetches.retain(|(client, _), ()| stays(client));
        self.evicted.producer_accounts += partitions.producer_accounts.retain(|(client, _), _| stays(client));
        self.evicted.reader_accounts += partitions.reader_accounts.retain(|(reader, _), _| match reader {
            ReaderId::Consumer(client) => stays(client),
            ReaderId::Replica(_) | ReaderId::ShareGroup(_) => true,
        });

        // Keep the entry of each partition's last producer even if that client is evicted, because its append shows
        // that records are waiting for the consumers.
        let appends = partitions.produced.iter();
        let last_producers: HashMap<_, _> = appends.map(|((client, target), _)| (target, client)).collect();
        let is_forgotten = |client| self.clients.get(client).is_none() && self.evicted.clients.contains(&client);
        partitions
            .produced
            .retain(|(client, target), _| !is_forgotten(client) || last_producers[&target] == client);
    }
}
