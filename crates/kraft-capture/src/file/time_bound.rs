//! The start or the end of a selected time, as a user writes it.

use std::io;
use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;

use kraft_protocol::util::{TimeDelta, Timestamp};
use time::format_description::parse_owned;
use time::parsing::Parsed;
use time::{Date, OffsetDateTime, Time, UtcOffset};

const DAY: TimeDelta = TimeDelta::from_secs(24 * 60 * 60);
/// A time of day without an offset that is further from a capture is probably a local time. No zone is nearer to UTC.
pub(crate) const MAX_UNZONED_DISTANCE: TimeDelta = TimeDelta::from_secs(15 * 60);

/// A point in the time of a capture, for [`Reader::since`](crate::Reader::since) and [`until`](crate::Reader::until).
///
/// It is parsed from the texts that `kraftshark --since` takes: `12:04:51.25`, `13:04+01:00`, `2026-12-25T12:04:51Z`,
/// `90s` or `-5m`. A time without an offset is in UTC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum TimeBound {
    /// This time.
    At(Timestamp),
    /// This long after midnight UTC: the first such time in the capture, or else the one nearest to it.
    TimeOfDay(Duration),
    /// Like `TimeOfDay`, for a text without an offset. Reading a file fails if this is more than 15 minutes outside of it, because
    /// a local time was probably meant.
    UnzonedTimeOfDay(Duration),
    /// This long after the first packet.
    AfterStart(Duration),
    /// This long before the last packet. This needs files, not a stream.
    BeforeEnd(Duration),
}

impl TimeBound {
    /// How far a capture with this start has to be read. Whether it goes on after that time does not matter for this bound.
    pub(crate) fn needed_end(self, start: Timestamp) -> Timestamp {
        let Some(time) = self.time_of_day() else {
            return match self {
                TimeBound::BeforeEnd(_) => Timestamp::MAX,
                _ => start,
            };
        };
        let next = next_occurrence(time, start);
        match self {
            _ if next - start > DAY / 2 => next,
            TimeBound::UnzonedTimeOfDay(_) => next - MAX_UNZONED_DISTANCE,
            _ => start,
        }
    }

    const fn time_of_day(self) -> Option<Duration> {
        match self {
            TimeBound::TimeOfDay(time) | TimeBound::UnzonedTimeOfDay(time) => Some(time),
            _ => None,
        }
    }

    /// The time that this means in a capture from `start` to `end`.
    pub(crate) fn resolve(self, start: Timestamp, end: Timestamp) -> Timestamp {
        match self {
            TimeBound::At(time) => time,
            TimeBound::AfterStart(duration) => start + to_delta(duration),
            TimeBound::BeforeEnd(duration) => end - to_delta(duration),
            TimeBound::TimeOfDay(time) | TimeBound::UnzonedTimeOfDay(time) => {
                let next = next_occurrence(time, start);
                let previous = next - DAY;
                if next - end <= start - previous { next } else { previous }
            }
        }
    }
}

/// The time that two bounds select in a stream that begins at `start`. It may go on for ever, so an end is never in its past.
pub(crate) fn resolve_in_stream(
    since: Option<TimeBound>,
    until: Option<TimeBound>,
    start: Timestamp,
) -> Range<Timestamp> {
    let from = since.map_or(Timestamp::MIN, |since| since.resolve(start, start));
    let Some(end_of_day) = until.and_then(TimeBound::time_of_day) else {
        return from..until.map_or(Timestamp::MAX, |until| until.resolve(start, start));
    };
    let Some(start_of_day) = since.and_then(TimeBound::time_of_day) else {
        return from..next_occurrence(end_of_day, from.max(start));
    };
    let end = next_occurrence(end_of_day, start);
    next_occurrence(start_of_day, end - DAY + TimeDelta(1))..end
}

fn to_delta(duration: Duration) -> TimeDelta {
    TimeDelta(duration.as_nanos().try_into().unwrap_or(i64::MAX))
}

/// The first time from `start` on that has this time of day.
fn next_occurrence(time_of_day: Duration, start: Timestamp) -> Timestamp {
    let of_start = start.0.rem_euclid(DAY.0);
    start + TimeDelta((to_delta(time_of_day).0 - of_start).rem_euclid(DAY.0))
}

impl From<Timestamp> for TimeBound {
    fn from(time: Timestamp) -> TimeBound {
        TimeBound::At(time)
    }
}

impl FromStr for TimeBound {
    type Err = io::Error;

    fn from_str(text: &str) -> io::Result<TimeBound> {
        const ADVICE: &str = "Write a time of day such as 12:04:51 (UTC) or 13:04:51+01:00, a date and time such as \
                              2026-12-25T12:04:51Z, or a duration such as 90s (after the start) or -5m (before the end)";

        let text = text.trim();
        let bound = if text.contains(':') {
            parse_time(text)
        } else if let Some(duration) = text.strip_prefix('-') {
            parse_duration(duration).map(TimeBound::BeforeEnd)
        } else {
            let duration = text.strip_prefix('+').unwrap_or(text);
            parse_duration(duration).map(TimeBound::AfterStart)
        };
        bound.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, ADVICE))
    }
}

fn parse_duration(text: &str) -> Option<Duration> {
    /// `humantime` panics if a sum comes close to 2^64 seconds. Within these limits, none can.
    const MAX_LENGTH: usize = 64;
    const MAX_DIGITS: usize = 10;

    let mut numbers = text.split(|character: char| !character.is_ascii_digit() && !character.is_whitespace());
    if text.len() > MAX_LENGTH || numbers.any(|number| number.trim().len() > MAX_DIGITS) {
        return None;
    }
    humantime::parse_duration(text).ok()
}

/// Parses RFC 3339, and the forms in logs and in our output: the date, the seconds and the offset are optional.
fn parse_time(text: &str) -> Option<TimeBound> {
    const FORMAT: &str = "[optional [[year]-[month]-[day][first [T] [ ]]]]\
        [hour padding:none]:[minute][optional [:[second][optional [[first [.] [,]][subsecond]]]]]\
        [optional [ ]][optional [[first [Z] [UTC]]]]\
        [optional [[offset_hour sign:mandatory][optional [[optional [:]][offset_minute]]]]]";

    let text = text.to_ascii_uppercase();
    let format = parse_owned::<2>(FORMAT).expect("the format is valid");
    let mut parsed = Parsed::new();
    if !parsed.parse_item(text.as_bytes(), &format).ok()?.is_empty() {
        return None;
    }
    let date = match parsed.year() {
        Some(_) => Date::try_from(parsed).ok()?,
        None => OffsetDateTime::UNIX_EPOCH.date(),
    };
    let offset = match parsed.offset_hour() {
        Some(_) => UtcOffset::try_from(parsed).ok()?,
        None => UtcOffset::UTC,
    };
    let time = OffsetDateTime::new_in_offset(date, Time::try_from(parsed).ok()?, offset);
    let nanos = i64::try_from(time.unix_timestamp_nanos()).ok()?;
    let of_day = Duration::from_nanos(nanos.rem_euclid(DAY.0).unsigned_abs());
    Some(if parsed.year().is_some() {
        TimeBound::At(Timestamp(nanos))
    } else if parsed.offset_hour().is_some() || text.ends_with(char::is_alphabetic) {
        TimeBound::TimeOfDay(of_day)
    } else {
        TimeBound::UnzonedTimeOfDay(of_day)
    })
}

#[cfg(test)]
mod tests {
    use time::format_description::well_known::Rfc3339;

    use super::*;

    fn parse(text: &str) -> TimeBound {
        text.parse().expect(text)
    }

    fn absolute(text: &str) -> Timestamp {
        parse(text).resolve(Timestamp(0), Timestamp(0))
    }

    fn resolve(text: &str, start: &str, end: &str) -> String {
        let [start, end] = [start, end].map(absolute);
        let bound = parse(text);
        let time = bound.resolve(start, end);
        assert_eq!(bound.resolve(start, bound.needed_end(start).clamp(start, end)), time);
        time.date_time().format(&Rfc3339).expect("it has a date")
    }

    #[test]
    fn each_form_of_a_time_is_understood() {
        for (text, expected) in [
            ("9:05", "09:05:00"),
            ("09:05:07", "09:05:07"),
            (" 09:05:07,25 ", "09:05:07.25"),
            ("09:05:07 UTC", "09:05:07"),
            ("10:05+01:00", "09:05:00"),
            ("10:05+0100", "09:05:00"),
            ("10:05 UTC+01", "09:05:00"),
            ("08:35-00:30", "09:05:00"),
            ("23:05:00 -10:00", "09:05:00"),
            ("2026-12-25 10:05:07,250 +0100", "09:05:07.25"),
            ("2026-12-25T09:05:07.000000001Z", "09:05:07.000000001"),
            ("2026-12-25 09:05:07", "09:05:07"),
            ("2026-12-25t14:35+05:30", "09:05:00"),
            ("90s", "09:01:30"),
            ("+1.5s", "09:00:01.5"),
            ("1m30s", "09:01:30"),
            ("-250ms", "09:09:59.75"),
            ("-1h", "08:10:00"),
        ] {
            let time = resolve(text, "2026-12-25 09:00", "2026-12-25 09:10");
            assert_eq!(time, format!("2026-12-25T{expected}Z"), "{text}");
        }
    }

    #[test]
    fn other_texts_are_rejected() {
        for text in [
            "",
            "30",
            "-30",
            "25:00",
            "12:60",
            "12:04 PM",
            "12:04 CET",
            "yesterday",
            "2026-12-25",
            "9999-01-01 00:00",
            "2026-02-30 00:00",
            "12:04+1",
            "18446744073709551615s 1000ms",
            "1844674407 3709551615s 1000ms",
        ] {
            assert!(text.parse::<TimeBound>().is_err(), "{text}");
        }
    }

    #[test]
    fn a_time_of_day_is_in_the_capture_or_near_it() {
        let overnight = |text| resolve(text, "2026-12-24 18:00", "2026-12-25 09:00");
        assert_eq!(overnight("23:00"), "2026-12-24T23:00:00Z");
        assert_eq!(overnight("08:00"), "2026-12-25T08:00:00Z");
        assert_eq!(overnight("17:00"), "2026-12-24T17:00:00Z");
        assert_eq!(overnight("10:00"), "2026-12-25T10:00:00Z");
        assert_eq!(
            resolve("23:55", "2026-12-25 00:05", "2026-12-25 00:10"),
            "2026-12-24T23:55:00Z"
        );
        assert_eq!(
            resolve("12:00", "2026-12-24 06:00", "2026-12-26 18:00"),
            "2026-12-24T12:00:00Z"
        );
    }

    #[test]
    fn the_end_in_a_stream_is_never_before_its_start() {
        for (since, until, expected) in [
            (None, "08:00", ["", "25 08:00"]),
            (None, "19:00", ["", "24 19:00"]),
            (Some("2h"), "19:00", ["24 20:00", "25 19:00"]),
            (Some("23:00"), "01:00", ["24 23:00", "25 01:00"]),
            (Some("08:00"), "09:00", ["25 08:00", "25 09:00"]),
            (Some("17:00"), "18:30", ["24 17:00", "24 18:30"]),
        ] {
            let range = resolve_in_stream(since.map(parse), Some(parse(until)), absolute("2026-12-24 18:00"));
            let [start, end] = expected.map(|text| match text {
                "" => Timestamp::MIN,
                _ => absolute(&format!("2026-12-{text}")),
            });
            assert_eq!(range, start..end, "{since:?} {until}");
        }
    }
}
