//! Looks up the quorum of a cluster, its leader and its metadata log.

use kraft_protocol::util::Timestamp;

use crate::facts::{ClusterName, LogEntry};
use crate::model::cluster::log::MetadataLog;
use crate::model::cluster::quorum::{Leader, Quorum};
use crate::model::ids::ClusterKey;
use crate::state::State;

impl State {
    /// The state of a cluster's quorum, or `None` if no message was about it.
    pub fn quorum_of(&self, cluster: ClusterKey) -> Option<&Quorum> {
        self.cluster.quorums.get(self.cluster_name(cluster))
    }

    /// The last known leader of a cluster's quorum, or `None` if there was none or the quorum has no leader now.
    pub fn last_leader(&self, cluster: ClusterName) -> Option<Leader> {
        let quorum = self.quorum_of(self.cluster_key(cluster))?;
        if quorum.leaderless().is_some() {
            return None;
        }
        quorum.leader()
    }

    /// The metadata log of a cluster, or `None` if none of it was captured.
    pub fn log(&self, cluster: ClusterName) -> Option<&MetadataLog> {
        self.cluster.logs.get(&cluster).filter(|log| log.has_records)
    }

    /// Whether a record was written before the capture began, so that it is no event of the capture. The controller has its
    /// own clock, so the record must also have been committed when the log was first seen.
    pub fn is_replayed(&self, entry: &LogEntry, cluster: ClusterName) -> bool {
        let live_from = self.cluster.logs.get(&cluster).and_then(|log| log.live_from);
        let is_old = Timestamp::from_millis(entry.batch.time_ms) < self.capture.coverage.start;
        is_old && live_from.is_none_or(|live_from| entry.offset < live_from)
    }
}
