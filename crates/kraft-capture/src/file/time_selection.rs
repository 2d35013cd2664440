//! Selects packets by their time, as `editcap -A -B` does.

use std::io;
use std::ops::{Range, RangeInclusive};
use std::task::Poll;

use kraft_protocol::util::{TimeDelta, Timestamp};

use super::merge::MergedCaptures;
use super::search_progress::SearchProgress;
use super::source::{CaptureSource, files_of, sources_of};
use super::time_bound::{MAX_UNZONED_DISTANCE, TimeBound, resolve_in_stream};

/// How much later than a selected packet another one may be that precedes it in the capture.
const MAX_DISORDER: TimeDelta = TimeDelta::from_secs(1);

const UTC_ADVICE: &str = "These times are in UTC; for another zone, add its offset, as in 13:04+01:00";

/// The start and the end of the selected time. The default selects all.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct TimeBounds {
    /// The time of the earliest packet.
    pub(crate) since: Option<TimeBound>,
    /// The time that all packets precede.
    pub(crate) until: Option<TimeBound>,
}

impl TimeBounds {
    fn iter(self) -> impl Iterator<Item = TimeBound> {
        self.since.into_iter().chain(self.until)
    }

    /// Makes the bounds absolute if the captures are files, so that all passes agree even if a file grows.
    ///
    /// # Errors
    /// If a file cannot be opened, if a bound counts from the end of a stream, or if it seems to be a local time.
    pub(crate) fn fix(&mut self, sources: &[CaptureSource], progress: SearchProgress) -> io::Result<()> {
        if self.iter().all(|bound| matches!(bound, TimeBound::At(_))) {
            return Ok(());
        }
        let Ok(files) = files_of(sources) else {
            if self.iter().any(|bound| matches!(bound, TimeBound::BeforeEnd(_))) {
                let text = "A pipe has no known end, so no time can count from it. Save the capture to a file first";
                return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
            }
            return Ok(());
        };

        let mut captures = MergedCaptures::new(sources_of(&files))?;
        let Some(start) = next_time(&mut captures) else {
            return Ok(());
        };
        let mut scan = TimeScan {
            captures,
            progress,
            start,
            end: start,
        };
        let since = self.since.map(|bound| scan.resolve(bound, start)).transpose()?;
        let from = since.map_or(start, |since| since.max(start));
        let until = self.until.map(|bound| scan.resolve(bound, from)).transpose()?;
        self.since = since.map(TimeBound::At);
        self.until = until.map(TimeBound::At);
        Ok(())
    }

    /// The selected time in Kafka's files; `None` for all. `span` finds the times of their first and their last record.
    ///
    /// # Errors
    /// If a bound seems to be a local time.
    pub(crate) fn in_log(
        self,
        span: impl FnOnce() -> Option<RangeInclusive<Timestamp>>,
    ) -> io::Result<Option<Range<Timestamp>>> {
        if self.iter().next().is_none() {
            return Ok(None);
        }
        let is_absolute = self.iter().all(|bound| matches!(bound, TimeBound::At(_)));
        let span = if is_absolute { None } else { span() };
        let (start, end) = span.map_or((Timestamp(0), Timestamp(0)), RangeInclusive::into_inner);
        let resolve = |bound: TimeBound, from: Timestamp| {
            let time = bound.resolve(
                if matches!(bound, TimeBound::AfterStart(_)) {
                    start
                } else {
                    from
                },
                end,
            );
            if !is_local_time(bound, time, start..=end) {
                return Ok(time);
            }
            let [time, start, end] = [time, start, end].map(describe_time);
            let text = format!("The time {time} is outside of the log, which runs from {start} to {end}. {UTC_ADVICE}");
            Err(io::Error::new(io::ErrorKind::InvalidInput, text))
        };
        let since = self.since.map_or(Ok(Timestamp::MIN), |bound| resolve(bound, start))?;
        let until = self
            .until
            .map_or(Ok(Timestamp::MAX), |bound| resolve(bound, since.max(start)))?;
        Ok(Some(since..until))
    }
}

/// Whether a bound that means `time` is probably a local time, because it is far from all the times in the input.
fn is_local_time(bound: TimeBound, time: Timestamp, span: RangeInclusive<Timestamp>) -> bool {
    let distance = (*span.start() - time).max(time - *span.end());
    distance > MAX_UNZONED_DISTANCE && matches!(bound, TimeBound::UnzonedTimeOfDay(_))
}

/// Reads the times of the packets in files, as far as the bounds depend on them.
struct TimeScan {
    captures: MergedCaptures<'static>,
    progress: SearchProgress,
    /// The time of the first packet.
    start: Timestamp,
    /// The latest time so far.
    end: Timestamp,
}

impl TimeScan {
    /// The time that a bound means. A time of day is looked for `from` a time on.
    fn resolve(&mut self, bound: TimeBound, from: Timestamp) -> io::Result<Timestamp> {
        let from = match bound {
            TimeBound::AfterStart(_) => self.start,
            _ => from,
        };
        self.read_until(bound.needed_end(from));
        let time = bound.resolve(from, self.end);
        if !is_local_time(bound, time, self.start..=self.end) {
            return Ok(time);
        }
        self.read_until(Timestamp::MAX);
        let text = format!(
            "The time {} is outside of the capture. {}",
            describe_time(time),
            describe_capture(self.start, self.end)
        );
        Err(io::Error::new(io::ErrorKind::InvalidInput, text))
    }

    fn read_until(&mut self, end: Timestamp) {
        while self.end < end
            && let Some(time) = next_time(&mut self.captures)
        {
            self.end = self.end.max(time);
            self.progress.update(self.captures.progress());
        }
        self.progress.stop();
    }
}

fn next_time(captures: &mut MergedCaptures) -> Option<Timestamp> {
    match captures.next_packet(&mut |_| {}) {
        Poll::Ready(Some(merged)) => Some(merged.packet.time),
        Poll::Ready(None) | Poll::Pending => None,
    }
}

/// Where a packet is in relation to the selected time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TimePlace {
    Inside,
    /// Before it, or so shortly after it that selected packets may follow.
    Around,
    Past,
}

/// Follows the times of the packets.
#[derive(Debug)]
pub(crate) struct TimeSelection {
    bounds: TimeBounds,
    /// The selected time. All times are selected until the first packet gives meaning to the bounds.
    pub(crate) range: Range<Timestamp>,
    /// The times of all packets so far.
    seen: Option<RangeInclusive<Timestamp>>,
    /// The number of packets in the range.
    selected: u32,
}

impl TimeSelection {
    pub(crate) const fn new(bounds: TimeBounds) -> TimeSelection {
        TimeSelection {
            bounds,
            range: Timestamp::MIN..Timestamp::MAX,
            seen: None,
            selected: 0,
        }
    }

    const fn selects_all(&self) -> bool {
        self.bounds.since.is_none() && self.bounds.until.is_none()
    }

    /// Counts a packet. At the first one, `on_range` gets the selected time, unless all is selected.
    #[inline]
    pub(crate) fn add(&mut self, time: Timestamp, on_range: impl FnOnce(Range<Timestamp>)) -> TimePlace {
        if self.selects_all() {
            return TimePlace::Inside;
        }
        if let Some(seen) = &mut self.seen {
            *seen = time.min(*seen.start())..=time.max(*seen.end());
        } else {
            self.range = resolve_in_stream(self.bounds.since, self.bounds.until, time);
            self.seen = Some(time..=time);
            on_range(self.range.clone());
        }

        if self.range.contains(&time) {
            self.selected = self.selected.saturating_add(1);
            TimePlace::Inside
        } else if time < self.range.end + MAX_DISORDER {
            TimePlace::Around
        } else {
            TimePlace::Past
        }
    }

    /// The number of selected packets; `None` if all are.
    pub(crate) const fn count(&self) -> Option<u32> {
        if self.selects_all() { None } else { Some(self.selected) }
    }

    /// Checks the selection after the last packet.
    ///
    /// # Errors
    /// [`io::ErrorKind::InvalidInput`] if there are packets, but none in the selected time.
    pub(crate) fn require_packets(&self) -> io::Result<()> {
        let (Some(seen), 0) = (&self.seen, self.selected) else {
            return Ok(());
        };
        let [since, until] = [self.range.start, self.range.end].map(describe_time);
        let selected = match (self.bounds.since, self.bounds.until) {
            (Some(_), Some(_)) => format!("from {since} until {until}"),
            (Some(_), None) => format!("from {since} on"),
            (None, _) => format!("before {until}"),
        };
        let text = format!(
            "There is no packet {selected}. {}",
            describe_capture(*seen.start(), *seen.end())
        );
        Err(io::Error::new(io::ErrorKind::InvalidInput, text))
    }
}

fn describe_capture(start: Timestamp, end: Timestamp) -> String {
    let [start, end] = [start, end].map(describe_time);
    format!("The capture runs from {start} to {end}. {UTC_ADVICE}")
}

pub(crate) fn describe_time(time: Timestamp) -> String {
    let time = time.date_time();
    let (hour, minute, second, milli) = time.to_hms_milli();
    format!("{} {hour:02}:{minute:02}:{second:02}.{milli:03}", time.date())
}
