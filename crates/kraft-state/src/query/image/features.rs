//! The level of each feature, and what keeps it from being raised (KIP-584, KIP-778).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

use kraft_protocol::schema::METADATA_VERSION;
use kraft_protocol::util::{Name, OrderBy};

use super::cluster::ClusterImage;
use crate::facts::image::{FeatureRange, NodeRole};
use crate::model::cluster::broker::BrokerStatus;

/// The levels of a feature that a node supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeSupport {
    /// The `node.id`.
    pub id: i32,
    /// The role.
    pub role: NodeRole,
    /// The levels; `None` if they are unknown.
    pub levels: Option<RangeInclusive<i16>>,
}

/// A feature of a cluster.
#[derive(Clone, Debug)]
pub struct FeatureState {
    /// Its name.
    pub name: Name,
    /// The finalized level.
    pub finalized: Option<i16>,
    /// Each node that the capture shows, with the controllers first.
    pub nodes: Vec<NodeSupport>,
    /// The highest level that all nodes support; `None` unless the levels of all are known.
    pub highest: Option<i16>,
    /// The ids of the nodes with the lowest maximum, if others support more.
    pub blockers: Vec<i32>,
}

/// The features that a node has listed.
#[derive(Clone, Copy)]
struct ListedFeatures<'a> {
    ranges: &'a [FeatureRange],
    /// Whether the node supports only level 0 of any other feature.
    is_complete: bool,
}

impl ListedFeatures<'_> {
    fn levels_of(self, feature: Name) -> Option<RangeInclusive<i16>> {
        match self.ranges.iter().find(|range| range.name == feature) {
            Some(range) => Some(range.min..=range.max),
            None => self.is_complete.then_some(0..=0),
        }
    }
}

impl ClusterImage<'_> {
    /// All features that a node supports or the cluster has finalized: `metadata.version`, and then by name.
    pub fn features(&self) -> Vec<FeatureState> {
        /// Kafka has seven. Each has an entry for each node.
        const MAX_LISTED: usize = 256;

        let nodes = self.listed_features();
        let mut names: BTreeSet<Name> = self.log.levels.keys().copied().collect();
        names.extend(self.observed.iter().flat_map(|observed| observed.levels.keys()));
        for (_, server) in &self.servers {
            let finalized = server.finalized.iter().flat_map(|(_, levels)| levels);
            names.extend(finalized.map(|(name, _)| *name));
            names.extend(server.supported.iter().map(|range| range.name));
        }
        let ranges = nodes.values().flatten().flat_map(|listed| listed.ranges);
        names.extend(ranges.map(|range| range.name));

        let mut names = Vec::from_iter(names);
        names.order_by(|name| {
            let text = self.state.names.bytes(*name);
            (*text != *METADATA_VERSION, text)
        });
        let listed = names.into_iter().take(MAX_LISTED);
        listed.map(|name| self.feature(name, &nodes)).collect()
    }

    fn feature(&self, name: Name, listed: &BTreeMap<(NodeRole, i32), Option<ListedFeatures>>) -> FeatureState {
        let support = |(&(role, id), listed): (_, &Option<ListedFeatures>)| NodeSupport {
            id,
            role,
            levels: listed.and_then(|listed| listed.levels_of(name)),
        };
        let nodes: Vec<NodeSupport> = listed.iter().map(support).collect();
        let maximum_of = |node: &NodeSupport| node.levels.as_ref().map(|levels| *levels.end());
        let lowest = nodes.iter().filter_map(maximum_of).min();

        let mut blockers = BTreeSet::new();
        if nodes.iter().filter_map(maximum_of).max() > lowest {
            blockers.extend(
                nodes
                    .iter()
                    .filter(|node| maximum_of(node) == lowest)
                    .map(|node| node.id),
            );
        }
        let supports_lowest = |node: &NodeSupport| {
            node.levels
                .clone()
                .zip(lowest)
                .is_some_and(|(own, level)| own.contains(&level))
        };
        // A client sees neither the controllers nor the fenced brokers, which count as well.
        let has_registrations = self.nodes.values().any(|node| node.profile.is_some());
        let is_common = has_registrations && nodes.iter().all(supports_lowest);
        FeatureState {
            name,
            finalized: self.finalized_level(name),
            highest: if is_common { lowest } else { None },
            nodes,
            blockers: Vec::from_iter(blockers),
        }
    }

    /// Each node that belongs to the cluster, with its features if they are known.
    fn listed_features(&self) -> BTreeMap<(NodeRole, i32), Option<ListedFeatures<'_>>> {
        let state = self.state;
        let mut nodes = BTreeMap::new();
        let quorum = state.cluster.quorums.get(self.name);
        let voters = quorum.map_or(&self.log.voters[..], |quorum| quorum.voters().0);
        nodes.extend(voters.iter().map(|id| ((NodeRole::Controller, *id), None)));
        if !self.log.is_complete() {
            let listed = self.observed.iter().flat_map(|observed| &observed.listed_brokers);
            nodes.extend(listed.map(|id| ((NodeRole::Broker, *id), None)));
            for (node, broker) in state.cluster.brokers.all.iter() {
                let has_session = broker.running_at.is_some() && broker.status != BrokerStatus::Unknown;
                if has_session && state.final_cluster_name(node.cluster) == self.name {
                    nodes.insert((NodeRole::Broker, node.id), None);
                }
            }
        }

        for (address, server) in &self.servers {
            let Some(id) = self.node_at(*address) else { continue };
            if nodes.contains_key(&(server.role, id)) || !self.log.is_complete() {
                let listed = ListedFeatures {
                    ranges: &server.supported,
                    is_complete: server.lists_all,
                };
                nodes.insert((server.role, id), Some(listed));
            }
        }
        for (key, node) in &self.nodes {
            let known = nodes.entry(*key).or_default();
            if let Some(profile) = &node.profile {
                *known = Some(ListedFeatures {
                    ranges: &profile.features,
                    is_complete: true,
                });
            }
            if node.is_unregistered {
                nodes.remove(key);
            }
        }
        nodes
    }

    /// The level according to the latest of three sources: the log, ApiVersions responses, and updates by admin clients.
    fn finalized_level(&self, feature: Name) -> Option<i16> {
        let logged = self.log.levels.get(&feature);
        let announcements = self.servers.iter().filter_map(|(_, server)| {
            let (offset, levels) = server.finalized.as_ref()?;
            let level = levels.iter().find(|(name, _)| *name == feature);
            Some((*offset, server.frame, level.map(|(_, level)| *level)))
        });
        let announced = announcements.max();

        let updates = self
            .observed
            .iter()
            .filter_map(|observed| observed.levels.get(&feature));
        if let Some(update) = updates.max_by_key(|update| update.frame)
            && logged.is_none_or(|logged| logged.offset < update.log_end)
            && announced.is_none_or(|(_, frame, _)| frame < update.frame)
        {
            return Some(update.level);
        }
        match (logged, announced) {
            (Some(logged), Some((offset, _, Some(level)))) if offset >= logged.offset => Some(level),
            (Some(_), Some((offset, _, None))) if offset >= self.log.next_offset() && self.is_announced(feature) => {
                Some(0)
            }
            (Some(logged), _) => Some(logged.level),
            (None, Some((.., Some(level)))) => Some(level),
            (None, Some(_)) if self.is_announced(feature) => Some(0),
            (None, _) => self.log.is_complete().then_some(0),
        }
    }

    /// Whether ApiVersions responses would have the feature if it were above level 0. Controllers before Kafka 4.1 leave out
    /// `kraft.version`.
    fn is_announced(&self, feature: Name) -> bool {
        let mut servers = self.servers.iter();
        !self.state.names.equals(feature, b"kraft.version")
            || servers.all(|(_, server)| server.role == NodeRole::Broker)
    }
}
