//! The data from other messages that a summary may use.

use crate::bytes::FoundValue;
use crate::util::NameTable;

/// The data from other messages that the summary of a message may use.
#[derive(Clone, Copy)]
pub struct SummaryContext<'a> {
    /// The table with the names of topic ids.
    pub names: &'a NameTable,
    /// For a Produce response: the records of its request, if that was captured.
    pub sent: Option<&'a dyn SentRecords>,
}

/// The number of records that a Produce request sends to each partition. Its response has only their first offsets.
pub trait SentRecords {
    /// The number of partitions to which the request sends records.
    fn partition_count(&self) -> usize;

    /// The number of records for a partition, or `None` if it is unknown. `topic` is a field with a name or a topic id.
    fn records_in(&self, topic: &FoundValue, partition: i64) -> Option<u32>;
}
