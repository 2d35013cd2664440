//! Whether the lag of a consumer in a partition keeps growing.

use kraft_protocol::util::{PduRef, TimeDelta, Timestamp};

use crate::facts::FetchedPartition;
use crate::thresholds::{ADDED_LAG, LARGE_LAG, LATE_RESPONSE, LONG_WAIT};

/// The position and lag of a consumer in a partition at one time.
#[derive(Clone, Copy, Debug)]
pub struct LagSample {
    /// The Fetch or OffsetCommit response that shows it.
    pub response: PduRef,
    /// The next offset to consume.
    pub offset: i64,
    /// The number of records from `offset` to the end of the partition.
    pub lag: i64,
}

impl LagSample {
    /// The position of a consumer after it has received `fetched`.
    pub fn of(fetched: &FetchedPartition, response: PduRef) -> LagSample {
        LagSample {
            response,
            offset: fetched.next_offset,
            lag: fetched.lag(),
        }
    }

    /// The offset up to which the consumer may read.
    pub(crate) const fn end_offset(&self) -> i64 {
        self.offset.saturating_add(self.lag)
    }
}

/// The development of consumer lag since it was last at its lowest.
#[derive(Clone, Copy, Debug)]
pub struct LagTrend {
    /// The latest sample with the lowest lag so far.
    pub best: LagSample,
    /// The latest sample.
    pub last: LagSample,
    /// The highest lag from `best` to `last`.
    peak: i64,
    /// The time of the last sample with the highest lag.
    peak_at: Timestamp,
    /// The time of the first sample after `best`, or of `best` until there is one.
    rose_at: Timestamp,
    /// The sample from which the wait of records is being measured. It is replaced once the consumer reaches the end
    /// offset of this sample.
    timed: LagSample,
    /// The wait that was measured for the previous `timed` sample.
    previous_wait: TimeDelta,
}

impl LagTrend {
    /// Starts a trend with one sample.
    pub(crate) fn new(sample: LagSample) -> LagTrend {
        LagTrend {
            best: sample,
            last: sample,
            peak: sample.lag,
            peak_at: sample.response.time,
            rose_at: sample.response.time,
            timed: sample,
            previous_wait: TimeDelta::ZERO,
        }
    }

    /// Returns `previous` with one more sample. The trend starts again unless the lag is above its lowest.
    pub fn after(previous: Option<LagTrend>, sample: LagSample) -> LagTrend {
        let Some(mut trend) = previous.filter(|trend| trend.best.lag < sample.lag) else {
            return LagTrend::new(sample);
        };
        if sample.offset >= trend.timed.end_offset() {
            trend.previous_wait = trend.last.response.time - trend.timed.response.time;
            trend.timed = sample;
        }
        if trend.peak == trend.best.lag {
            trend.rose_at = sample.response.time;
        }
        if sample.lag >= trend.peak {
            trend.peak = sample.lag;
            trend.peak_at = sample.response.time;
        }
        trend.last = sample;
        trend
    }

    /// The least time for which recent records have waited, by the capture's clock: from a sample in which they existed
    /// to a later one in which the consumer had not reached them. Missing samples can only shorten it.
    fn wait(&self) -> TimeDelta {
        self.previous_wait
            .max(self.last.response.time - self.timed.response.time)
    }

    /// Whether the lag grows, and records are seen waiting for long.
    pub fn is_falling_behind(&self) -> bool {
        self.grows_with_wait(self.wait())
    }

    /// Like [`is_falling_behind`](LagTrend::is_falling_behind), for records that are known to have waited for this long.
    pub(crate) fn grows_with_wait(&self, wait: TimeDelta) -> bool {
        let added = self.last.lag - self.best.lag;
        // A capture may be too short to see the whole wait.
        let will_wait_long = added >= LARGE_LAG.into() && wait >= LATE_RESPONSE && self.time_to_catch_up() >= LONG_WAIT;
        !self.is_shrinking() && added >= ADDED_LAG.into() && (wait >= LONG_WAIT || will_wait_long)
    }

    /// Whether the lag is well below its peak, or has been below it for longer than it had grown, as after a burst of records.
    fn is_shrinking(&self) -> bool {
        let time_of_growth = self.peak_at - self.rose_at;
        self.last.lag < self.peak - self.peak / 10 || self.last.response.time - self.peak_at > time_of_growth
    }

    /// The time that the last lag takes to consume, at the rate since the lowest one.
    fn time_to_catch_up(&self) -> TimeDelta {
        let consumed = self.last.offset.saturating_sub(self.best.offset).max(1);
        let elapsed = self.last.response.time - self.best.response.time;
        TimeDelta((elapsed.0 as f64 * self.last.lag as f64 / consumed as f64) as i64)
    }
}
