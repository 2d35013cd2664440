//! Reads what describes the state of a cluster, which Kafka calls its metadata image: nodes, features, topics and partitions.

mod changes;
mod log_fetch;
mod placement;
mod profile;

pub use changes::{BrokerUpdate, ChangeReader, MetadataChange, PartitionUpdate, TransactionMark};
pub(crate) use changes::{MAX_VOTERS, MIN_ISR, VoterIds, parse_min_isr};
pub use log_fetch::{LogFetch, SnapshotPart};
pub use placement::Placement;
pub use profile::{FeatureRange, NodeListener, NodeProfile, NodeRole};
