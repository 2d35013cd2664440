//! Moments and spans of time. The times in a capture can be anything, so all arithmetic saturates.

use std::iter::Sum;
use std::ops::{Add, Div, Mul, Sub};

use time::format_description::well_known::Rfc3339;

const NANOS_PER_MILLI: i64 = 1_000_000;
const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// A moment, in nanoseconds since 1970 (UTC).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(pub i64);

/// The time from one moment to another, in nanoseconds. It is negative if a capture is out of order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TimeDelta(pub i64);

impl Timestamp {
    /// Before everything.
    pub(crate) const MIN: Timestamp = Timestamp(i64::MIN);

    /// A moment as Kafka writes it: milliseconds since 1970.
    pub const fn from_millis(millis: i64) -> Timestamp {
        Timestamp(TimeDelta::from_millis(millis).0)
    }

    /// A moment as certificates and tokens write it: seconds since 1970.
    pub const fn from_secs(secs: i64) -> Timestamp {
        Timestamp(TimeDelta::from_secs(secs).0)
    }

    /// The date and the time of day, in UTC.
    pub(crate) fn date_time(self) -> time::OffsetDateTime {
        time::OffsetDateTime::UNIX_EPOCH + time::Duration::nanoseconds(self.0)
    }
}

impl TimeDelta {
    /// No time.
    pub(crate) const ZERO: TimeDelta = TimeDelta(0);
    /// Longer than everything.
    pub(crate) const MAX: TimeDelta = TimeDelta(i64::MAX);

    /// So many seconds.
    pub const fn from_secs(secs: i64) -> TimeDelta {
        TimeDelta(secs.saturating_mul(NANOS_PER_SECOND))
    }

    /// So many milliseconds.
    pub const fn from_millis(millis: i64) -> TimeDelta {
        TimeDelta(millis.saturating_mul(NANOS_PER_MILLI))
    }

    /// Its length in milliseconds, rounded.
    pub(crate) fn rounded_millis(self) -> i32 {
        (self.0 as f64 / NANOS_PER_MILLI as f64).round() as i32
    }

    /// How many percent of another span it is, rounded. It is 0 if that is empty.
    pub(crate) fn percent_of(self, whole: TimeDelta) -> i64 {
        if whole > TimeDelta::ZERO {
            (self.0 as f64 * 100.0 / whole.0 as f64).round() as i64
        } else {
            0
        }
    }

    /// Its length in seconds.
    pub const fn as_secs_f64(self) -> f64 {
        self.0 as f64 / NANOS_PER_SECOND as f64
    }
}

impl Sub<Timestamp> for Timestamp {
    type Output = TimeDelta;

    fn sub(self, other: Timestamp) -> TimeDelta {
        TimeDelta(self.0.saturating_sub(other.0))
    }
}

impl Add<TimeDelta> for Timestamp {
    type Output = Timestamp;

    fn add(self, other: TimeDelta) -> Timestamp {
        Timestamp(self.0.saturating_add(other.0))
    }
}

impl Sub<TimeDelta> for Timestamp {
    type Output = Timestamp;

    fn sub(self, other: TimeDelta) -> Timestamp {
        Timestamp(self.0.saturating_sub(other.0))
    }
}

impl Add<TimeDelta> for TimeDelta {
    type Output = TimeDelta;

    fn add(self, other: TimeDelta) -> TimeDelta {
        TimeDelta(self.0.saturating_add(other.0))
    }
}

impl Sub<TimeDelta> for TimeDelta {
    type Output = TimeDelta;

    fn sub(self, other: TimeDelta) -> TimeDelta {
        TimeDelta(self.0.saturating_sub(other.0))
    }
}

impl Mul<i64> for TimeDelta {
    type Output = TimeDelta;

    fn mul(self, other: i64) -> TimeDelta {
        TimeDelta(self.0.saturating_mul(other))
    }
}

impl Div<i64> for TimeDelta {
    type Output = TimeDelta;

    /// The mean of no spans is 0.
    fn div(self, other: i64) -> TimeDelta {
        TimeDelta(self.0.checked_div(other).unwrap_or(0))
    }
}

impl Sum for TimeDelta {
    fn sum<I: Iterator<Item = TimeDelta>>(all: I) -> TimeDelta {
        all.fold(TimeDelta::ZERO, Add::add)
    }
}

impl serde::Serialize for Timestamp {
    /// As in RFC 3339: `2026-12-25T12:04:10.5Z`.
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let text = self.date_time().format(&Rfc3339);
        serializer.serialize_str(&text.map_err(serde::ser::Error::custom)?)
    }
}

impl<'de> serde::Deserialize<'de> for Timestamp {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Timestamp, D::Error> {
        let moment = time::OffsetDateTime::parse(&String::deserialize(deserializer)?, &Rfc3339);
        let nanos = moment.map_err(serde::de::Error::custom)?.unix_timestamp_nanos();
        nanos.try_into().map(Timestamp).map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn absurd_times_do_not_overflow() {
        let last = Timestamp::from_millis(i64::MAX);
        assert_eq!(
            (
                last - Timestamp::MIN,
                last + TimeDelta::from_secs(1),
                TimeDelta::MAX * 2
            ),
            (TimeDelta::MAX, last, TimeDelta::MAX)
        );
        assert_eq!([Timestamp::MIN, last].map(|time| time.date_time().year()), [1677, 2262]);
    }

    #[test]
    fn json_has_a_moment_as_in_rfc_3339() {
        let json = serde_json::to_string(&Timestamp::from_millis(1_798_200_250_500)).expect("it has a date");
        assert_eq!(json, r#""2026-12-25T12:04:10.5Z""#);
    }

    #[test]
    fn each_moment_is_read_back_from_json() {
        for moment in [
            Timestamp::MIN,
            Timestamp(-1),
            Timestamp(1_798_200_250_000_000_001),
            Timestamp(i64::MAX),
        ] {
            assert_eq!(serde_json::from_value(serde_json::json!(moment)).ok(), Some(moment));
        }
        assert!(serde_json::from_str::<Timestamp>(r#""2263-01-01T00:00:00Z""#).is_err());
    }
}
