//! Finds all that is known about one cluster, and its nodes.

use std::borrow::Cow;
use std::collections::BTreeMap;

use kraft_protocol::util::{Endpoint, Name};

use crate::facts::ClusterName;
use crate::facts::image::NodeRole;
use crate::model::cluster::broker::BrokerStatus;
use crate::model::ids::ClusterKey;
use crate::model::image::logged::LoggedImage;
use crate::model::image::node::RegisteredNode;
use crate::model::image::observed::{ObservedImage, ServerFeatures};
use crate::model::image::replay::LogReplay;
use crate::state::State;

/// The last known state of a cluster.
#[derive(Debug)]
pub struct ClusterImage<'a> {
    /// The id of the cluster, or a placeholder.
    pub name: ClusterName,
    pub(super) state: &'a State,
    replay: Option<&'a LogReplay>,
    pub(super) log: Cow<'a, LoggedImage>,
    /// There are several if messages came before the cluster's id.
    pub(super) observed: Vec<&'a ObservedImage>,
    pub(super) servers: Vec<(Endpoint, &'a ServerFeatures)>,
    /// The nodes of all sources, including those that were unregistered.
    pub(super) nodes: BTreeMap<(NodeRole, i32), Box<RegisteredNode>>,
}

impl State {
    /// The state of each cluster that the capture shows anything of.
    pub fn cluster_images(&self) -> Vec<ClusterImage<'_>> {
        let mut images = BTreeMap::new();
        for (key, replay) in self.images.logs.iter() {
            let image = self.image_in(&mut images, key);
            if image
                .replay
                .is_none_or(|other| other.last_frame() < replay.last_frame())
            {
                image.replay = Some(replay);
            }
        }
        for (key, observed) in self.images.observed.iter() {
            self.image_in(&mut images, key).observed.push(observed);
        }
        for (server, features) in self.images.servers.iter() {
            let image = self.image_in(&mut images, self.cluster_at(server));
            image.servers.push((server, features));
        }
        images.into_values().map(ClusterImage::with_nodes).collect()
    }

    fn image_in<'a, 'm>(
        &'a self,
        images: &'m mut BTreeMap<ClusterName, ClusterImage<'a>>,
        key: ClusterKey,
    ) -> &'m mut ClusterImage<'a> {
        let name = self.final_cluster_name(key);
        images.entry(name).or_insert_with(|| ClusterImage {
            name,
            state: self,
            replay: None,
            log: Cow::default(),
            observed: Vec::new(),
            servers: Vec::new(),
            nodes: BTreeMap::new(),
        })
    }

    /// The name of a cluster, given all that later messages have shown about its hosts.
    pub fn final_cluster_name(&self, key: ClusterKey) -> ClusterName {
        let name = self.cluster_name(key);
        match name.host() {
            Some(host) => self.cluster_name(self.cluster_at(Endpoint::host_only(host))),
            None => name,
        }
    }
}

impl ClusterImage<'_> {
    fn with_nodes(mut self) -> Self {
        self.log = self.replay.map(LogReplay::image).unwrap_or_default();
        self.nodes = self.log.nodes.0.clone();
        for (key, node) in self.observed.iter().flat_map(|observed| &observed.nodes.0) {
            let known = self.nodes.entry(*key);
            known
                .and_modify(|known| known.merge(node))
                .or_insert_with(|| node.clone());
        }
        self
    }

    /// Whether the log has all records, and was still being fetched at this frame. What it lacks did not exist then.
    pub(super) fn has_whole_log_at(&self, frame: u32) -> bool {
        self.log.is_complete() && self.replay.is_some_and(|replay| replay.last_frame() >= frame)
    }

    /// The registered brokers, in the order of their ids.
    pub fn brokers(&self) -> impl Iterator<Item = (i32, &RegisteredNode)> {
        let brokers = self.nodes.range((NodeRole::Broker, i32::MIN)..);
        let registered = brokers.filter(|(_, node)| !node.is_unregistered);
        registered.map(|((_, id), node)| (*id, &**node))
    }

    /// The registration of a broker; `None` if it is unknown or was removed.
    pub fn broker(&self, id: i32) -> Option<&RegisteredNode> {
        let node = self.nodes.get(&(NodeRole::Broker, id))?;
        (!node.is_unregistered).then_some(node)
    }

    /// The id of the node that has responded at an address.
    pub(super) fn node_at(&self, address: Endpoint) -> Option<i32> {
        let confirmed = self.state.images.servers.get(&address).and_then(|server| server.node);
        confirmed.or_else(|| self.state.node_at(address))
    }

    /// The rack of a broker according to Metadata responses.
    pub fn listed_rack(&self, id: i32) -> Option<Name> {
        *self
            .observed
            .iter()
            .rev()
            .find_map(|observed| observed.racks.get(&id))?
    }

    /// The status of a broker according to the log, or else to its heartbeats.
    pub(super) fn broker_status(&self, id: i32) -> BrokerStatus {
        match self.broker(id).map(|broker| broker.status) {
            Some(BrokerStatus::Unknown) | None => {
                let broker = self.state.cluster.brokers.all.get(&self.state.node_in(self.name, id));
                broker.map(|broker| broker.status).unwrap_or_default()
            }
            Some(status) => status,
        }
    }
}
