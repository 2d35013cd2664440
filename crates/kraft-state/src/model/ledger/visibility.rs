//! Acknowledged records that stay above the high watermark, so that no consumer can get them. Only `acks=1` allows that.

use kraft_protocol::util::{Endpoint, PduRef, TimeDelta, Timestamp};

use super::partition::KnownLog;
use super::window::Window;
use crate::facts::ClientKey;
use crate::thresholds::MIN_OUTAGE_TIME;

/// A high watermark, as a response shows it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WatermarkSample {
    pub(crate) offset: i64,
    pub(crate) server: Endpoint,
    pub(crate) response: PduRef,
    /// A time at which the high watermark was not higher. The response may have been under way for long.
    pub(crate) time: Timestamp,
}

/// The records of a partition that were not visible in time.
#[derive(Clone, Copy, Debug)]
pub struct InvisibleRecords {
    /// The number of records that were above the high watermark while the oldest of them was overdue.
    pub records: u64,
    /// The high watermark when that was first seen.
    pub watermark: i64,
    /// The offset after the last of the records.
    pub end: i64,
    /// The longest time for which a record is known to have been invisible.
    pub delay: TimeDelta,
    /// The acknowledgment of the first record.
    pub since: PduRef,
    /// The last response with such a high watermark.
    pub until: PduRef,
    /// The producer of the last record.
    pub client: ClientKey,
    /// The leader.
    pub server: Endpoint,
}

impl KnownLog {
    /// Whether a sample is that of the leader. A follower learns of the high watermark later.
    pub(crate) fn is_current(&self, sample: &WatermarkSample) -> bool {
        sample.server == self.last.server && Some(sample.offset) >= self.watermark
    }

    /// The oldest acknowledged offset that a sample does not cover, with its acknowledgment or a later one. Returns `None` if no
    /// record can be overdue.
    pub(crate) fn oldest_invisible(&self, sample: &WatermarkSample, window: &Window) -> Option<(i64, PduRef)> {
        let (offset, response) = self.awaited?;
        if !self.is_current(sample) || sample.offset >= self.end() || sample.time - response.time < MIN_OUTAGE_TIME {
            return None;
        }
        if sample.offset <= offset {
            return Some((offset, response));
        }
        Some(match window.first_from(self.id, sample.offset) {
            Some(batch) => (batch.base_offset, batch.response),
            None => (self.end() - 1, self.last.response),
        })
    }

    /// Returns the `known` records together with those that a sample shows to be overdue, or `None` if it shows none. `since` is
    /// the acknowledgment of the [oldest one](Self::oldest_invisible).
    pub(crate) fn overdue(
        &self,
        sample: &WatermarkSample,
        since: PduRef,
        known: Option<&InvisibleRecords>,
    ) -> Option<InvisibleRecords> {
        let delay = sample.time - since.time;
        if delay < MIN_OUTAGE_TIME {
            return None;
        }
        let earlier = known.copied().unwrap_or(InvisibleRecords {
            records: 0,
            watermark: sample.offset,
            end: sample.offset,
            delay,
            since,
            until: sample.response,
            client: self.last.client,
            server: sample.server,
        });
        Some(InvisibleRecords {
            records: earlier.records + self.offsets.count_from(sample.offset.max(earlier.end)),
            end: self.end(),
            delay: delay.max(earlier.delay),
            until: std::cmp::max_by_key(earlier.until, sample.response, |response| response.pdu),
            client: self.last.client,
            ..earlier
        })
    }
}
