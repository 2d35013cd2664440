//! State that all brokers of a cluster share.

pub(crate) mod broker;
pub(crate) mod heartbeat;
pub(crate) mod life_cycle;
pub(crate) mod log;
pub(crate) mod process;
pub mod quorum;
pub(crate) mod quorum_node;
pub(crate) mod raft;
pub(crate) mod starts;
pub(crate) mod status;
pub(super) mod update_broker;
pub(super) mod update_log;
pub(super) mod update_quorum;

use smallvec::SmallVec;

use crate::util::bounded::BoundedMap;
use crate::util::name::Endpoint;
use crate::util::pdu::PduId;

/// The maximum number of log directories that are stored per cluster.
const MAX_DIRECTORIES: usize = 100_000;
/// The maximum number of controllers that are stored per cluster.
const MAX_CONTROLLERS: usize = 16;

/// Facts from the registrations of all brokers of a cluster.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cluster {
    /// The last broker that registered with a rack, and its request.
    pub(crate) with_rack: Option<(i32, PduId)>,
    /// The broker that owns each log directory, and the registration that proves it. The key is the directory id as a
    /// number, for a fast lookup.
    pub(crate) directories: BoundedMap<u128, (i32, PduId), MAX_DIRECTORIES>,
}

/// A controller that has responded to a broker.
#[derive(Clone, Copy, Debug)]
struct RespondingController {
    address: Endpoint,
    /// Whether this controller has returned NOT_CONTROLLER since any controller last returned something else.
    is_inactive: bool,
}

/// The controllers of a cluster that have responded to registrations or heartbeats.
#[derive(Clone, Debug, Default)]
pub(crate) struct Controllers {
    nodes: SmallVec<[RespondingController; 4]>,
    /// The first NOT_CONTROLLER response since any controller last returned something else.
    first_not_controller: Option<PduId>,
}

impl Controllers {
    /// Records a response of a controller. `is_active` is false if the error is NOT_CONTROLLER.
    pub(crate) fn record_response(&mut self, server: Endpoint, response: PduId, is_active: bool) {
        if !self.contains(server) && self.nodes.len() < MAX_CONTROLLERS {
            self.nodes.push(RespondingController {
                address: server,
                is_inactive: false,
            });
        }

        if is_active {
            self.first_not_controller = None;
            for node in &mut self.nodes {
                node.is_inactive = false;
            }
        } else {
            self.first_not_controller.get_or_insert(response);
            if let Some(node) = self.nodes.iter_mut().find(|node| node.address == server) {
                node.is_inactive = true;
            }
        }
    }

    /// If all controllers, including `server`, return NOT_CONTROLLER: their number and the first such response.
    ///
    /// Returns `None` if only one controller is known, because the active one may simply not be captured.
    pub(crate) fn all_not_controller(&self, server: Endpoint) -> Option<(usize, PduId)> {
        let are_all_inactive = self.nodes.len() > 1 && self.nodes.iter().all(|node| node.is_inactive);
        if !are_all_inactive || !self.contains(server) {
            return None;
        }
        Some((self.nodes.len(), self.first_not_controller?))
    }

    fn contains(&self, server: Endpoint) -> bool {
        self.nodes.iter().any(|node| node.address == server)
    }
}
