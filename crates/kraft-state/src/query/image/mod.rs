//! Combines the metadata log and the other messages into the last known state of each cluster.

mod cluster;
mod directories;
mod features;
mod outages;
mod partitions;

pub use cluster::ClusterImage;
pub use directories::{DirectoryState, LogDirectory};
pub use features::{FeatureState, NodeSupport};
pub use outages::{LoggedOutage, OutageKind};
pub use partitions::{PartitionHealth, PartitionSummary};
