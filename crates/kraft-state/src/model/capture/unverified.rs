//! The produced batches that were too large to verify. A broker validates the records of a batch before it accepts them,
//! so only its response shows that such a batch is valid.

use std::hash::BuildHasher;

use foldhash::fast::FixedState;
use kraft_protocol::util::BoundedMap;

use super::coverage::count_sighting;
use crate::facts::{PartitionEntry, PartitionKey};
use crate::model::capture::coverage::Sightings;

/// The maximum number of batches that can still be accepted. Older ones count as never accepted.
const MAX_WAITING: usize = 100_000;

/// A batch in a Produce request whose records were not verified.
#[derive(Clone, Copy, Debug)]
pub(crate) struct UnverifiedBatch {
    pub(crate) partition: PartitionKey,
    /// The hash of its bytes. If a retry with the same bytes is accepted, the earlier attempts were valid, too.
    hash: u64,
}

impl UnverifiedBatch {
    /// The batch that a Produce request has for a partition.
    pub(crate) fn of(partition: &PartitionEntry) -> UnverifiedBatch {
        UnverifiedBatch {
            partition: partition.key(),
            hash: FixedState::default().hash_one(partition.batches()),
        }
    }
}

/// The unverified batches that no response has accepted.
#[derive(Debug, Default)]
pub struct UnverifiedBatches {
    /// The frame in which each batch was first sent, by its hash.
    waiting: BoundedMap<u64, u32, MAX_WAITING>,
    /// The batches that were evicted from `waiting`.
    evicted: Option<Sightings>,
}

impl UnverifiedBatches {
    /// Records that a batch was sent in this frame.
    pub(crate) fn on_sent(&mut self, batch: UnverifiedBatch, frame: u32) {
        if self.waiting.get(&batch.hash).is_none()
            && let Some((_, evicted_frame)) = self.waiting.insert(batch.hash, frame)
        {
            count_sighting(&mut self.evicted, evicted_frame);
        }
    }

    /// Records that a response has accepted a batch.
    pub(crate) fn on_accepted(&mut self, batch: UnverifiedBatch) {
        self.waiting.remove(&batch.hash);
    }

    /// The batches; `None` if there are none.
    pub fn sightings(&self) -> Option<Sightings> {
        let mut counter = self.evicted;
        for &frame in self.waiting.values() {
            count_sighting(&mut counter, frame);
        }
        counter
    }
}
