//! The capture itself: its extent, its clock, and the traffic that it lacks.

pub(crate) mod coverage;
mod gaps;
pub(crate) mod unobserved;
pub(crate) mod unverified;

use kraft_net::ports::Ports;
use kraft_net::{CaptureClock, PduIndex, SnapLength, SnapshotReassembler};

use self::coverage::Coverage;
use self::gaps::RecentGaps;
use self::unobserved::Unobserved;
use self::unverified::UnverifiedBatches;

/// The facts about the capture as a whole, which tell how far its evidence can be trusted.
#[derive(Debug, Default)]
pub struct CaptureState {
    /// The ports on which the user expects Kafka.
    pub ports: Ports,
    /// The faults of the capture's clock, and its interruptions.
    pub clock: CaptureClock,
    /// The extent of the capture, and the parts that could not be analyzed.
    pub coverage: Coverage,
    /// The produced batches that neither the analysis nor a broker has found valid.
    pub unverified: UnverifiedBatches,
    /// The latest places at which the capture lacks traffic.
    pub gaps: RecentGaps,
    /// The connections whose files have ended.
    pub(crate) unobserved: Unobserved,
    /// The snap length. Only a host that cannot reassemble truncated segments records it.
    pub snap: SnapLength,
    /// The index of all PDUs.
    pub pdus: PduIndex,
    /// The metadata snapshots that are being fetched.
    pub snapshots: SnapshotReassembler,
}
