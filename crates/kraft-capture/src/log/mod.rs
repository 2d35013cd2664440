//! Kafka's own files: the segments of a partition's log, and the snapshots of the metadata log. They are only read.

mod batches;
mod folder;
mod log_file;
mod records;
mod state;
mod transactions;

pub(crate) use folder::{PartitionFiles, find_partitions};
pub(crate) use records::LogRecords;
pub(crate) use state::load_image;
