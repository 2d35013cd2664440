//! The outages that a complete metadata log shows at its end, however long before the capture they have begun.

use std::collections::BTreeSet;

use kraft_protocol::schema::values::directory_name;
use kraft_protocol::util::{OrderBy, PduRef};

use crate::facts::image::{NodeRole, Placement};
use crate::facts::{NO_LEADER, TopicPartition};
use crate::model::cluster::broker::BrokerStatus;
use crate::model::ids::{ClusterKey, NodeId};
use crate::model::image::logged::LoggedImage;
use crate::model::image::node::RegisteredNode;
use crate::model::image::partitions::PlacedPartition;
use crate::model::image::replay::LogReplay;
use crate::state::State;

/// What is out of service.
#[derive(Clone, Copy, Debug)]
pub enum OutageKind {
    /// A partition has no leader, and none of its brokers is in a shutdown or a start. It comes with the id of its topic.
    NoLeader(TopicPartition, [u8; 16]),
    /// A running broker lacks a directory with replicas that are not in sync, and its heartbeats do not say so.
    MissingDirectory(NodeId, [u8; 16]),
}

/// An outage, with the responses between which the log has shown it without a change.
#[derive(Clone, Copy, Debug)]
pub struct LoggedOutage {
    /// The cluster.
    pub cluster: ClusterKey,
    /// What is out of service.
    pub kind: OutageKind,
    /// The first response.
    pub first: PduRef,
    /// The last response.
    pub last: PduRef,
}

impl State {
    /// The outages in all clusters whose whole log is known.
    pub fn logged_outages(&self) -> Vec<LoggedOutage> {
        let mut outages = Vec::new();
        for (cluster, replay) in self.images.logs.iter() {
            let (true, Some(last)) = (replay.is_up_to_date(), replay.last_response) else {
                continue;
            };
            for (kind, frame) in self.outages_in(cluster, replay) {
                outages.extend(replay.response_from(frame).map(|first| LoggedOutage {
                    cluster,
                    kind,
                    first,
                    last,
                }));
            }
        }
        outages
    }

    /// Each outage with the frame of the last record that concerns it.
    fn outages_in(&self, cluster: ClusterKey, replay: &LogReplay) -> Vec<(OutageKind, u32)> {
        let image = &replay.settled.image;
        let mut leaderless = Vec::new();
        let mut missing = BTreeSet::new();
        for topic in image.topics.all() {
            let (Some(name), Some(id)) = (topic.name, topic.id) else {
                continue;
            };
            for (index, partition) in &topic.partitions {
                if let Some(frame) = self.leaderless_since(cluster, partition, image) {
                    leaderless.push((name, *index, id, frame));
                }
                missing.extend(missing_directories(&partition.placement, image));
            }
        }
        leaderless.order_by(|(name, index, ..)| (self.names.bytes(*name), *index));

        let mut outages = Vec::from_iter(leaderless.into_iter().map(|(topic, index, id, frame)| {
            let partition = Some(index);
            (OutageKind::NoLeader(TopicPartition { topic, partition }, id), frame)
        }));
        for (id, directory) in missing {
            let Some(broker) = broker_in(image, id) else { continue };
            let observed = self.images.observed.get(&cluster);
            let reporting = observed.and_then(|observed| observed.nodes.0.get(&(NodeRole::Broker, id)));
            if !reporting.is_some_and(|own| own.epoch == broker.epoch && own.offline.contains(&directory)) {
                outages.push((
                    OutageKind::MissingDirectory(cluster.node(id), directory),
                    broker.changed_frame,
                ));
            }
        }
        outages
    }

    fn leaderless_since(&self, cluster: ClusterKey, partition: &PlacedPartition, image: &LoggedImage) -> Option<u32> {
        if partition.placement.leader != Some(NO_LEADER) {
            return None;
        }
        let mut frame = partition.leader_frame;
        for &id in partition.placement.replicas.as_deref()? {
            let Some(broker) = broker_in(image, id) else { continue };
            let is_planned = broker.status.is_stopping() || self.has_announced_shutdown(cluster.node(id));
            if broker.status != BrokerStatus::Running && (is_planned || broker.is_starting) {
                return None;
            }
            frame = frame.max(broker.changed_frame);
        }
        Some(frame)
    }
}

fn broker_in(image: &LoggedImage, id: i32) -> Option<&RegisteredNode> {
    let broker = image.nodes.0.get(&(NodeRole::Broker, id))?;
    (!broker.is_unregistered).then_some(broker)
}

/// The brokers and directories of the replicas that cannot return to the ISR, because their broker runs without their directory.
fn missing_directories(placement: &Placement, image: &LoggedImage) -> impl Iterator<Item = (i32, [u8; 16])> {
    let isr = placement.isr.as_deref().unwrap_or_default();
    placement.assignments().filter_map(move |(id, directory)| {
        let id = id.filter(|id| !isr.contains(id))?;
        let broker = broker_in(image, id).filter(|broker| broker.status == BrokerStatus::Running)?;
        let is_missing = directory_name(directory).is_none() && !broker.online_directories()?.contains(&directory);
        is_missing.then_some((id, directory))
    })
}
