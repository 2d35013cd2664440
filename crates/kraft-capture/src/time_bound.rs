//! The start or the end of a selected time, as a user writes it.

use std::io;
use std::str::FromStr;
use std::time::Duration;

use kraft_protocol::util::{TimeDelta, Timestamp};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

const DAY: TimeDelta = TimeDelta::from_secs(24 * 60 * 60);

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
    /// This long after the first packet.
    AfterStart(Duration),
    /// This long before the last packet. This needs files, not a stream.
    BeforeEnd(Duration),
}

impl TimeBound {
    /// Whether [`resolve`](Self::resolve) depends on the end of a capture with this start.
    pub(crate) fn depends_on_end(self, start: Timestamp) -> bool {
        match self {
            TimeBound::At(_) | TimeBound::AfterStart(_) => false,
            TimeBound::TimeOfDay(time) => next_occurrence(time, start) - start > DAY / 2,
            TimeBound::BeforeEnd(_) => true,
        }
    }

    /// The time that this means in a capture from `start` to `end`.
    pub(crate) fn resolve(self, start: Timestamp, end: Timestamp) -> Timestamp {
        match self {
            TimeBound::At(time) => time,
            TimeBound::AfterStart(duration) => start + to_delta(duration),
            TimeBound::BeforeEnd(duration) => end - to_delta(duration),
            TimeBound::TimeOfDay(time) => {
                let next = next_occurrence(time, start);
                let previous = next - DAY;
                if next - end <= start - previous { next } else { previous }
            }
        }
    }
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
            humantime::parse_duration(duration).ok().map(TimeBound::BeforeEnd)
        } else {
            let duration = text.strip_prefix('+').unwrap_or(text);
            humantime::parse_duration(duration).ok().map(TimeBound::AfterStart)
        };
        bound.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidInput, ADVICE))
    }
}

/// Parses RFC 3339, and the shorter forms in logs and in our output: the date, the seconds and the offset are optional.
fn parse_time(text: &str) -> Option<TimeBound> {
    let text = text.to_ascii_uppercase().replace("UTC", "Z").replace(',', ".");
    let (date, rest) = match text.split_once(['T', ' ']) {
        Some((date, rest)) if !date.contains(':') => (Some(date), rest),
        _ => (None, &*text),
    };
    let (clock, offset) = rest.split_at(rest.find(['Z', '+', '-']).unwrap_or(rest.len()));
    let offset = if offset.is_empty() { "Z" } else { offset };
    let (hours, rest) = clock.trim().split_once(':')?;
    let seconds = if rest.contains(':') { "" } else { ":00" };

    let whole = format!("{}T{hours:0>2}:{rest}{seconds}{offset}", date.unwrap_or("1970-01-01"));
    let nanos = i64::try_from(OffsetDateTime::parse(&whole, &Rfc3339).ok()?.unix_timestamp_nanos()).ok()?;
    Some(match date {
        Some(_) => TimeBound::At(Timestamp(nanos)),
        None => TimeBound::TimeOfDay(Duration::from_nanos(nanos.rem_euclid(DAY.0).unsigned_abs())),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(text: &str, start: &str, end: &str) -> String {
        let parse = |text: &str| text.parse::<TimeBound>().expect("it is valid");
        let [start, end] = [start, end].map(|text| parse(text).resolve(Timestamp(0), Timestamp(0)));
        let bound = parse(text);
        let time = bound.resolve(start, end);
        assert!(bound.depends_on_end(start) || bound.resolve(start, start) == time);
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
            ("23:05:00 -10:00", "09:05:00"),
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
}
