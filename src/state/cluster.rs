//! What all brokers of a cluster share.

use smallvec::SmallVec;

use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::Endpoint;
use crate::bytes::pdu::PduId;

/// The maximum number of log directories of a cluster.
const MAX_OWNED: usize = 100_000;
/// The maximum number of controllers of a cluster.
const MAX_CONTROLLERS: usize = 16;

/// Facts about a cluster that all its brokers share.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cluster {
    /// A registration with a rack: broker id and request.
    pub(crate) with_rack: Option<(i32, PduId)>,
    /// The owner of each log directory, and the registration that proves it. The key is the directory id as a number, for a
    /// fast lookup.
    pub(crate) directories: BoundedMap<u128, (i32, PduId), MAX_OWNED>,
}

/// The controllers of a cluster that have sent responses.
#[derive(Clone, Debug, Default)]
pub(crate) struct Controllers {
    /// The address of each, and whether it has answered NOT_CONTROLLER since any controller last answered something else.
    nodes: SmallVec<[(Endpoint, bool); 4]>,
    /// The first such error.
    since: Option<PduId>,
}

impl Controllers {
    /// Records the response of a controller: NOT_CONTROLLER or anything else.
    pub(crate) fn record_response(&mut self, server: Endpoint, response: PduId, leads: bool) {
        if !self.nodes.iter().any(|(known, _)| *known == server) && self.nodes.len() < MAX_CONTROLLERS {
            self.nodes.push((server, false));
        }
        self.since = self.since.or(Some(response)).filter(|_| !leads);
        for (known, has_refused) in &mut self.nodes {
            *has_refused = !leads && (*has_refused || *known == server);
        }
    }

    /// Checks whether all of them answer NOT_CONTROLLER, including this one. Returns their number and the first such response. A single
    /// controller is not enough.
    pub(crate) fn all_not_controller(&self, server: Endpoint) -> Option<(usize, PduId)> {
        let all_refused = self.nodes.len() > 1 && self.nodes.iter().all(|(_, has_refused)| *has_refused);
        let again = all_refused && self.nodes.iter().any(|(known, _)| *known == server);
        Some((self.nodes.len(), self.since.filter(|_| again)?))
    }
}
