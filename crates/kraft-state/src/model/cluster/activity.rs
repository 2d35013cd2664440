//! When each cluster was last in use, and whether its controllers could be reached.

use std::cell::OnceCell;

use foldhash::HashMap;
use kraft_protocol::util::{Cache, Endpoint, FrameRef, Timestamp};

use super::key::MAX_CLUSTERS;
use crate::model::ids::ClusterKey;
use crate::thresholds::MAX_ACTIVE_CONTROLLER_SILENCE;

/// The latest responses and failures of the servers of one cluster.
#[derive(Clone, Copy, Debug, Default)]
pub struct ClusterActivity {
    /// The last two servers that served a controller API, newest first, each with the time. Two are enough to know when any
    /// server other than a given one has last responded.
    recent_controllers: [Option<(Endpoint, Timestamp)>; 2],
    /// The last time that a connection to a controller failed while no other controller responded.
    pub cut_off_at: Option<Timestamp>,
    /// The time at which a controller last responded to a quorum request.
    pub last_quorum_response_at: Option<Timestamp>,
    /// The last frame in which a connection was attempted or closed, and its server.
    pub(crate) last_tcp_event: Option<(FrameRef, Endpoint)>,
}

impl ClusterActivity {
    /// Whether a server other than `address` has responded as a controller after `since`, and recently.
    pub fn has_other_controller_responded(&self, address: Endpoint, since: Timestamp, now: Timestamp) -> bool {
        self.recent_controllers
            .iter()
            .flatten()
            .any(|&(other, time)| other != address && time > since && now - time < MAX_ACTIVE_CONTROLLER_SILENCE)
    }

    /// Records a response to an API that only controllers support.
    pub(crate) fn record_controller_response(&mut self, address: Endpoint, now: Timestamp) {
        if self.recent_controllers[0].is_some_and(|(newest, _)| newest != address) {
            self.recent_controllers[1] = self.recent_controllers[0];
        }
        self.recent_controllers[0] = Some((address, now));
    }
}

/// The activity of all clusters.
#[derive(Debug, Default)]
pub(crate) struct Activities {
    pub(crate) by_cluster: Cache<ClusterKey, ClusterActivity, MAX_CLUSTERS>,
    /// The last frame of each cluster that has ended. It is computed on demand, and dropped when connections change.
    pub(crate) ends: OnceCell<HashMap<ClusterKey, FrameRef>>,
}
