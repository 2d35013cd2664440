//! Selects packets by their time, as `editcap -A -B` does.

use std::io;
use std::ops::{Range, RangeInclusive};
use std::task::Poll;

use kraft_protocol::util::{TimeDelta, Timestamp};

use super::merge::{CaptureSource, MergedCaptures};
use super::time_bound::TimeBound;

/// How much later than a selected packet another one may be that precedes it in the capture.
const MAX_DISORDER: TimeDelta = TimeDelta::from_secs(1);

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
    /// If a file cannot be opened, or if a bound counts from the end of a stream.
    pub(crate) fn fix(&mut self, sources: &[CaptureSource]) -> io::Result<()> {
        if self.iter().all(|bound| matches!(bound, TimeBound::At(_))) {
            return Ok(());
        }
        let Ok(files) = sources.iter().map(CaptureSource::again).collect() else {
            if self.iter().any(|bound| matches!(bound, TimeBound::BeforeEnd(_))) {
                let text = "A pipe has no known end, so no time can count from it. Save the capture to a file first";
                return Err(io::Error::new(io::ErrorKind::InvalidInput, text));
            }
            return Ok(());
        };

        let mut captures = MergedCaptures::new(files)?;
        let mut times = std::iter::from_fn(|| match captures.next_packet(&mut |_| {}) {
            Poll::Ready(Some(merged)) => Some(merged.packet.time),
            Poll::Ready(None) | Poll::Pending => None,
        });
        let Some(start) = times.next() else { return Ok(()) };
        let needs_end = self.iter().any(|bound| bound.depends_on_end(start));
        let end = if needs_end {
            times.fold(start, Timestamp::max)
        } else {
            start
        };
        for bound in [&mut self.since, &mut self.until].into_iter().flatten() {
            *bound = TimeBound::At(bound.resolve(start, end));
        }
        Ok(())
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
            let resolve = |bound: TimeBound| bound.resolve(time, time);
            self.range.start = self.bounds.since.map_or(Timestamp::MIN, resolve);
            self.range.end = self.bounds.until.map_or(Timestamp::MAX, resolve);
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
        let [start, end] = [*seen.start(), *seen.end()].map(describe_time);
        let text = format!(
            "There is no packet {selected}. The capture runs from {start} to {end}. These times are in UTC; \
             for another zone, add its offset, as in 13:04+01:00"
        );
        Err(io::Error::new(io::ErrorKind::InvalidInput, text))
    }
}

fn describe_time(time: Timestamp) -> String {
    let time = time.date_time();
    let (hour, minute, second, milli) = time.to_hms_milli();
    format!("{} {hour:02}:{minute:02}:{second:02}.{milli:03}", time.date())
}
