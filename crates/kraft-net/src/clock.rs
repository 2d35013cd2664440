//! The clock of a capture, and the moments at which it cannot be trusted.
//!
//! Many conclusions rest on silence: no heartbeat for 9 s, no response for 35 s. They only hold if the capture was
//! recording all the time, with one clock that ran forward.

use kraft_protocol::util::{FrameRef, TimeDelta, Timestamp};

use super::side::{BySide, Side};
use super::streams::Duplicate;

/// A frame may be this much older than an earlier frame without any step of the clock. With several interfaces, dumpcap
/// writes the packets of each in batches of about 250 ms.
pub const MAX_DISORDER: TimeDelta = TimeDelta::from_secs(1);

/// A smaller offset between two clocks is not reported: clocks that NTP synchronizes can differ by this much, and a
/// packet may be in transit for this long.
const MIN_OFFSET: TimeDelta = TimeDelta::from_millis(10);

/// The steps back of the clock.
#[derive(Clone, Copy, Debug)]
pub struct StepsBack {
    /// The number of steps.
    pub count: u64,
    /// The frame after the first step.
    pub frame: u32,
    /// The size of the first step.
    pub size: TimeDelta,
}

/// Follows the timestamps of the frames.
#[derive(Clone, Copy, Debug, Default)]
pub struct CaptureClock {
    /// The latest timestamp since the last step back. `None` before the first frame.
    latest: Option<Timestamp>,
    /// `None` if the clock has never stepped back.
    pub steps_back: Option<StepsBack>,
    /// For each sending [`Side`], the shortest delay of a duplicate that may come from another clock.
    duplicate_delays: BySide<Option<TimeDelta>>,
    /// How many of those duplicates were captured after their own acknowledgment.
    impossible_duplicates: u32,
    /// The first frame after the last interruption: a step back, or a time in which nothing was recorded.
    resumed_at: Option<FrameRef>,
}

impl CaptureClock {
    /// Processes the timestamp of a frame.
    pub fn tick(&mut self, at: FrameRef) {
        let latest = self.latest.unwrap_or(at.time);
        let size = latest - at.time;
        if size <= MAX_DISORDER {
            self.latest = Some(latest.max(at.time));
            return;
        }
        let steps = self.steps_back.get_or_insert(StepsBack {
            count: 0,
            frame: at.frame,
            size,
        });
        steps.count += 1;
        self.latest = Some(at.time);
        self.resumed_at = Some(at);
    }

    /// The time that the capture has reached. Returns `None` before the first frame.
    pub const fn now(&self) -> Option<Timestamp> {
        self.latest
    }

    /// Records that nothing was recorded for some time between two frames, for example because a file is missing.
    pub fn on_interruption(&mut self, before: FrameRef, after: FrameRef) {
        // Each connection shows the same interruption when it sends its next segment.
        if !self.is_interrupted_since(before.frame) {
            self.resumed_at = Some(after);
        }
    }

    /// The first frame after the last interruption. Returns `None` if there has been none.
    pub const fn resumed_at(&self) -> Option<FrameRef> {
        self.resumed_at
    }

    /// Whether the capture was interrupted after this frame. If so, nothing follows from the silence since the frame.
    pub fn is_interrupted_since(&self, frame: u32) -> bool {
        self.resumed_at.is_some_and(|resumed_at| frame < resumed_at.frame)
    }

    /// The time from `since` to `now`, as far as the capture has covered it without an interruption. If two clocks
    /// differ, the two times may come from different ones, so their offset does not count.
    pub fn observed_time(&self, since: Timestamp, now: Timestamp) -> TimeDelta {
        let start = self.resumed_at.map_or(since, |resumed_at| resumed_at.time.max(since));
        let elapsed = now - start;
        match self.offset() {
            Some(offset) => (elapsed - offset).max(TimeDelta::ZERO),
            None => elapsed,
        }
    }

    /// Processes a segment from `sender` that was captured before.
    pub fn on_duplicate(&mut self, sender: Side, duplicate: Duplicate) {
        if duplicate.delay < MIN_OFFSET {
            return;
        }
        let shortest = self.duplicate_delays[sender].get_or_insert(duplicate.delay);
        *shortest = duplicate.delay.min(*shortest);
        if duplicate.is_after_its_ack {
            self.impossible_duplicates = self.impossible_duplicates.saturating_add(1);
        }
    }

    /// How far the clocks of two capture points are apart. Returns `None` unless duplicates prove that they differ.
    pub fn offset(&self) -> Option<TimeDelta> {
        // A network may also duplicate a packet now and then, and delay the duplicate.
        const MIN_PROOFS: u32 = 2;

        if self.impossible_duplicates < MIN_PROOFS {
            return None;
        }
        // The transit time is added to the offset in one direction, and subtracted in the other.
        let BySide([one_way, other_way]) = self.duplicate_delays;
        Some((one_way? + other_way?) / 2)
    }
}
