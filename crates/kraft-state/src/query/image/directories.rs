//! The log directories of each broker (KIP-858).
//!
//! The controller knows a directory by its id, and a broker names its path to admin clients. No message has both, so the two
//! are only joined if the same partitions are in both.

use std::collections::BTreeMap;

use foldhash::{HashMap, HashSet};
use kraft_protocol::schema::values::{LOST_DIRECTORY, directory_name};
use kraft_protocol::util::{Endpoint, Name, OrderBy};

use super::cluster::ClusterImage;
use super::partitions::PartitionSummary;
use crate::ProcessStatus;
use crate::facts::image::NodeRole;
use crate::model::cluster::broker::BrokerStatus;
use crate::model::image::node::RegisteredNode;
use crate::model::image::observed::DescribedDirectory;

/// The state of a log directory, from worst to best.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DirectoryState {
    /// It has failed, or its broker has registered without it.
    Offline,
    /// Its broker is fenced, so nothing is known about the disk.
    BrokerFenced,
    /// It works, but gets no new partitions (KIP-1066).
    Cordoned,
    /// It works.
    Online,
}

impl DirectoryState {
    /// The word in tables.
    pub const fn name(self) -> &'static str {
        match self {
            DirectoryState::Offline => "offline",
            DirectoryState::BrokerFenced => "broker fenced",
            DirectoryState::Cordoned => "cordoned",
            DirectoryState::Online => "online",
        }
    }
}

/// A log directory, of which the id or the path is known.
#[derive(Clone, Debug, Default)]
pub struct LogDirectory {
    /// The id of the broker.
    pub broker: Option<i32>,
    /// The address that has described the directory, if the id of that broker is unknown.
    pub server: Option<Endpoint>,
    /// The `directory.id` in its `meta.properties`.
    pub id: Option<[u8; 16]>,
    /// Its entry in `log.dirs`.
    pub path: Option<Name>,
    /// Its state.
    pub state: Option<DirectoryState>,
    /// The partitions that are known to be in it, in the order of their topics' names and their indexes.
    pub partitions: Vec<(Name, i32)>,
    /// Whether it has no other partitions.
    pub has_all_partitions: bool,
}

/// Directories by their broker and their id.
type DirectoriesById = BTreeMap<(Option<i32>, [u8; 16]), LogDirectory>;

impl ClusterImage<'_> {
    /// The directories of all brokers, in the order of the brokers' ids.
    pub fn directories(&self) -> Vec<LogDirectory> {
        // Only the log says in which directory a partition is.
        let has_logged_partitions = self.log.topics.all().next().is_some();
        let partitions = &if has_logged_partitions {
            self.partitions()
        } else {
            Vec::new()
        };
        let mut by_id = self.registered_directories();
        let undecided = self.add_assignments(partitions, &mut by_id);
        for (&(broker, id), directory) in &mut by_id {
            directory.broker = broker;
            directory.id = Some(id);
            directory.state = self.state_of(broker, id);
            directory.has_all_partitions = self.log.is_complete() && !undecided.contains(&broker);
        }
        for (id, broker) in self.brokers() {
            self.add_failures(id, broker, &mut by_id);
        }

        let mut without_id = Vec::new();
        let mut assigned = None;
        for (broker, server, paths) in self.described_servers() {
            let assigned = assigned.get_or_insert_with(|| assigned_partitions(partitions));
            let matches = match_paths(broker, paths, assigned, &by_id);
            let offline_paths = paths.values().filter(|described| described.is_offline).count();
            for (path, described) in paths {
                let id = matches
                    .get(path)
                    .copied()
                    .or_else(|| match_failed(broker, described, &by_id));
                let matched = id.and_then(|id| by_id.get_mut(&(broker, id)));
                let directory = matched.unwrap_or_else(|| {
                    without_id.push_mut(LogDirectory {
                        broker,
                        server: broker.is_none().then_some(server),
                        ..LogDirectory::default()
                    })
                });
                self.add_description(*path, described, offline_paths, directory);
            }
        }

        let mut directories: Vec<LogDirectory> = by_id.into_values().chain(without_id).collect();
        directories.order_by(|directory| {
            let path = directory.path.map(|path| self.state.names.bytes(path));
            (
                directory.broker.is_none(),
                directory.broker,
                directory.server,
                directory.id.is_none(),
                path,
            )
        });
        directories
    }

    /// The directories in registrations and heartbeats.
    fn registered_directories(&self) -> DirectoriesById {
        let mut by_id = DirectoriesById::new();
        for (id, broker) in self.brokers() {
            let registered = broker.profile.iter().flat_map(|profile| &profile.directories);
            for directory in registered.chain(broker.online.iter().flatten()).chain(&broker.offline) {
                by_id.entry((Some(id), *directory)).or_default();
            }
        }
        by_id
    }

    /// Adds each replica to its directory. Returns the brokers with replicas whose directory the log does not name.
    fn add_assignments(&self, partitions: &[PartitionSummary], by_id: &mut DirectoriesById) -> HashSet<Option<i32>> {
        let owners: HashMap<[u8; 16], Option<i32>> = by_id.keys().map(|(broker, id)| (*id, *broker)).collect();
        let mut undecided = HashSet::default();
        for partition in partitions {
            let placement = partition.placement();
            if placement.directories.is_none() {
                undecided.extend(placement.replicas.iter().flatten().copied().map(Some));
            }
            for (broker, mut id) in placement.assignments() {
                let broker = broker.or_else(|| *owners.get(&id)?);
                if directory_name(id).is_some() && (id != LOST_DIRECTORY || broker.is_none()) {
                    let profile = broker.and_then(|id| self.broker(id)?.profile.as_ref());
                    let Some([only]) = profile.map(|profile| &profile.directories[..]) else {
                        undecided.insert(broker);
                        continue;
                    };
                    id = *only;
                }
                if broker.is_none_or(|id| self.may_be_registered(id)) {
                    let directory = by_id.entry((broker, id)).or_default();
                    directory.partitions.push((partition.topic, partition.index));
                }
            }
        }
        undecided
    }

    fn may_be_registered(&self, broker: i32) -> bool {
        match self.nodes.get(&(NodeRole::Broker, broker)) {
            Some(node) => !node.is_unregistered,
            None => !self.log.is_complete(),
        }
    }

    fn state_of(&self, broker: Option<i32>, id: [u8; 16]) -> Option<DirectoryState> {
        let node = self.broker(broker?);
        if id == LOST_DIRECTORY || node?.offline.contains(&id) || !node?.online_directories()?.contains(&id) {
            return Some(DirectoryState::Offline);
        }
        let is_cordoned = node?.cordoned.as_ref().is_some_and(|ids| ids.contains(&id));
        self.working_state(broker, is_cordoned)
    }

    /// The state of a directory that has worked when it was last seen; `None` if its broker has stopped sending heartbeats.
    fn working_state(&self, broker: Option<i32>, is_cordoned: bool) -> Option<DirectoryState> {
        let process = broker.and_then(|id| self.state.cluster.brokers.newest_of(self.state.node_in(self.name, id)));
        let is_silent =
            process.is_some_and(|id| matches!(self.state.process_status(id), ProcessStatus::SessionEnded(..)));
        Some(match broker.map(|id| self.broker_status(id)) {
            Some(BrokerStatus::Fenced | BrokerStatus::CatchingUp | BrokerStatus::Gone) => DirectoryState::BrokerFenced,
            _ if is_silent => return None,
            _ if is_cordoned => DirectoryState::Cordoned,
            _ => DirectoryState::Online,
        })
    }

    /// Adds the partitions that a broker has given up to the directory that has failed then, if that was only one.
    fn add_failures(&self, id: i32, broker: &RegisteredNode, by_id: &mut DirectoriesById) {
        let own = by_id.range((Some(id), [0; 16])..=(Some(id), [0xff; 16]));
        let mut working: Vec<[u8; 16]> = own.map(|((_, directory), _)| *directory).collect();
        for failure in &broker.failures {
            let failed: Vec<_> = working.extract_if(.., |id| !failure.remaining.contains(id)).collect();
            if let [failed] = failed[..]
                && let Some(directory) = by_id.get_mut(&(Some(id), failed))
            {
                let partitions = failure.partitions.iter();
                let named = partitions.map(|(topic, index)| (self.state.names.topic_name_or_id(*topic), *index));
                self.add_partitions(named, directory);
            }
        }
    }

    fn add_partitions(&self, partitions: impl Iterator<Item = (Name, i32)>, directory: &mut LogDirectory) {
        directory.partitions.extend(partitions);
        let names = &self.state.names;
        directory
            .partitions
            .order_by(|(topic, index)| (names.bytes(*topic), *index));
        directory.partitions.dedup();
    }

    /// The last description of each broker's directories, with the broker's id if it is known, and its address.
    fn described_servers(&self) -> Vec<(Option<i32>, Endpoint, &BTreeMap<Name, DescribedDirectory>)> {
        let mut servers = Vec::new();
        for (server, paths) in self
            .observed
            .iter()
            .rev()
            .flat_map(|observed| observed.directories.iter().rev())
        {
            let broker = self.node_at(server);
            let is_known =
                |(id, address, _): &(_, Endpoint, _)| *address == server || (broker.is_some() && *id == broker);
            if !servers.iter().any(is_known) && broker.is_none_or(|id| self.may_be_registered(id)) {
                servers.push((broker, server, paths));
            }
        }
        servers
    }

    /// Adds what DescribeLogDirs says to a directory. The log has the last word on the partitions if it has all.
    fn add_description(
        &self,
        path: Name,
        described: &DescribedDirectory,
        offline_paths: usize,
        directory: &mut LogDirectory,
    ) {
        directory.path = Some(path);
        let broker = directory.broker.and_then(|id| self.broker(id));
        let has_restarted = broker.is_some_and(|broker| broker.profile.is_some() && broker.frame > described.frame);
        // The directory may have failed since. If its id were known, it would have its state already.
        let has_failure = broker.is_some_and(|broker| broker.failed_directories() > offline_paths);
        if described.is_offline && !has_restarted {
            directory.state = Some(DirectoryState::Offline);
        } else if directory.state.is_none() && !has_restarted && !has_failure {
            directory.state = self.working_state(directory.broker, described.is_cordoned);
        }
        if !directory.has_all_partitions {
            self.add_partitions(described.partitions.iter().copied(), directory);
            directory.has_all_partitions = described.has_all;
        }
    }
}

/// The partitions whose directories are known, by their topic and their index.
fn assigned_partitions<'a>(partitions: &'a [PartitionSummary]) -> HashMap<(Name, i32), &'a PartitionSummary<'a>> {
    let assigned = partitions
        .iter()
        .filter(|partition| partition.placement().directories.is_some());
    assigned
        .map(|partition| ((partition.topic, partition.index), partition))
        .collect()
}

/// The id of a failed path, if the broker has given up some of its partitions, and no others, when that id has failed.
fn match_failed(broker: Option<i32>, described: &DescribedDirectory, by_id: &DirectoriesById) -> Option<[u8; 16]> {
    if broker.is_none() || !described.is_offline {
        return None;
    }
    let mut own = by_id.range((broker, [0; 16])..=(broker, [0xff; 16]));
    let (&(_, id), _) = own.find(|(_, directory)| {
        let is_candidate = directory.state == Some(DirectoryState::Offline) && directory.path.is_none();
        let partitions = &directory.partitions;
        is_candidate
            && !directory.has_all_partitions
            && !partitions.is_empty()
            && partitions
                .iter()
                .all(|partition| described.partitions.contains(partition))
    })?;
    Some(id)
}

/// The id of each path for which its partitions prove it: they are all assigned to that id, and those of no other path are.
fn match_paths(
    broker: Option<i32>,
    paths: &BTreeMap<Name, DescribedDirectory>,
    assigned: &HashMap<(Name, i32), &PartitionSummary>,
    by_id: &DirectoriesById,
) -> HashMap<Name, [u8; 16]> {
    // The controller learns of a move before the broker has finished it.
    let moving: HashSet<_> = paths.values().flat_map(|directory| &directory.arriving).collect();
    let id_of = |partition: &(Name, i32), listed_frame: u32| {
        let placed = assigned.get(partition)?.placed();
        if broker.is_none() || moving.contains(partition) || placed.directories_frame > listed_frame {
            return None;
        }
        let is_own =
            |(owner, id): &(Option<i32>, _)| owner.map_or(by_id.contains_key(&(broker, *id)), |id| Some(id) == broker);
        let (_, id) = placed.placement.assignments().find(is_own)?;
        directory_name(id).is_none().then_some(id)
    };

    let mut pairs = HashSet::default();
    for (path, directory) in paths {
        let ids = directory
            .partitions
            .iter()
            .filter_map(|partition| id_of(partition, directory.listed_frame));
        pairs.extend(ids.map(|id| (*path, id)));
    }
    let mut paths_of_id: HashMap<[u8; 16], usize> = HashMap::default();
    let mut ids_of_path: HashMap<Name, usize> = HashMap::default();
    for (path, id) in &pairs {
        *paths_of_id.entry(*id).or_default() += 1;
        *ids_of_path.entry(*path).or_default() += 1;
    }
    let unique = pairs
        .into_iter()
        .filter(|(path, id)| paths_of_id[id] == 1 && ids_of_path[path] == 1);
    unique.collect()
}
