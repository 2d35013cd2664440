//! The counts and the offsets of one partition. Their size does not depend on the number of records.

use kraft_protocol::util::{Endpoint, OffsetRanges, PduRef};

use crate::facts::ClientKey;

/// The records that were sent to a partition, by all producers.
#[derive(Clone, Debug, Default)]
pub struct PartitionLedger {
    /// The number of different records. All attempts to send one count once, in the partition of the first.
    pub sent: u64,
    /// The number of records that were not followed: those with `acks=0`, and those whose response the capture lacks.
    pub(crate) unfollowed: u64,
    /// `None` until a record is acknowledged, and after the topic was created again.
    pub(crate) log: Option<KnownLog>,
    /// Whether a follower has fetched the partition, so that its cluster has several brokers.
    pub(crate) has_followers: bool,
    /// Whether servers of different clusters have a partition of this name. Its offsets then prove nothing.
    pub(crate) has_several_logs: bool,
}

impl PartitionLedger {
    /// Merges the ledgers for the topic id and the topic name of one partition. The offsets are those of the more recent one.
    pub(super) fn merge(&mut self, other: PartitionLedger) {
        self.sent += other.sent;
        self.unfollowed += other.unfollowed;
        self.has_followers |= other.has_followers;
        self.has_several_logs |= other.has_several_logs;
        let last_response = |log: &Option<KnownLog>| log.as_ref().map(|log| log.last.response.pdu);
        if last_response(&other.log) > last_response(&self.log) {
            self.log = other.log;
        }
    }

    /// The offset after the last acknowledged record.
    pub(crate) fn end(&self) -> Option<i64> {
        self.log.as_ref()?.offsets.end()
    }

    /// The number of acknowledged records that are not known to be below the high watermark. Returns `None` if the capture
    /// shows no high watermark.
    pub fn beyond_watermark(&self) -> Option<u64> {
        let log = self.log.as_ref()?;
        Some(log.offsets.count_from(log.watermark?))
    }
}

/// A response that has given offsets to records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AcknowledgedAppend {
    pub(crate) server: Endpoint,
    pub(crate) client: ClientKey,
    pub(crate) response: PduRef,
    /// Whether the leader has responded without waiting for its followers.
    pub(crate) is_acks_1: bool,
}

/// The latest change of a partition's leader.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Takeover {
    pub(crate) former: Endpoint,
    /// The first request that the new leader has acknowledged.
    pub(crate) request: PduRef,
    /// The offset that this request got.
    pub(crate) offset: i64,
}

/// What the responses show of the log of a partition.
#[derive(Clone, Debug)]
pub(crate) struct KnownLog {
    /// Tells this log from all others, including that of an earlier topic with the same name.
    pub(crate) id: u32,
    /// The offsets of the records that were sent in the capture.
    pub(crate) offsets: OffsetRanges,
    /// The offset of the first append, and the frame of its acknowledgment.
    pub(crate) start: (i64, u32),
    /// The append at the end of those offsets. Its server is the leader.
    pub(crate) last: AcknowledgedAppend,
    pub(crate) takeover: Option<Box<Takeover>>,
    /// The highest high watermark of the leader.
    pub(crate) watermark: Option<i64>,
    /// An offset and its acknowledgment. No earlier record is waiting for the high watermark, and this one may be.
    pub(crate) awaited: Option<(i64, PduRef)>,
}

impl KnownLog {
    /// A log whose first offsets are about to be added.
    pub(crate) fn new(id: u32, first: AcknowledgedAppend, offset: i64) -> KnownLog {
        KnownLog {
            id,
            start: (offset, first.response.frame),
            offsets: OffsetRanges::default(),
            last: first,
            takeover: None,
            watermark: None,
            awaited: None,
        }
    }

    /// The offset after the last acknowledged record.
    pub(crate) fn end(&self) -> i64 {
        self.offsets.end().unwrap_or(0)
    }

    /// Drops the offsets from `end` on.
    pub(crate) fn truncate(&mut self, end: i64) {
        self.offsets.truncate(end);
        self.watermark = self.watermark.map(|watermark| watermark.min(end));
        self.awaited.take_if(|(offset, _)| *offset >= end);
    }

    /// Records that the records before `watermark` are visible.
    pub(crate) fn raise_watermark(&mut self, watermark: i64) {
        self.watermark = self.watermark.max(Some(watermark));
        if watermark >= self.end() {
            self.awaited = None;
        }
    }
}
