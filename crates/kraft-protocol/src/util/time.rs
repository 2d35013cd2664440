//! Timestamps and durations. The times in a capture can be anything, so all arithmetic saturates.

use std::iter::Sum;
use std::ops::{Add, Div, Mul, Sub};

use time::format_description::well_known::Rfc3339;

const NANOS_PER_MILLI: i64 = 1_000_000;
const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// A point in time, in nanoseconds since the Unix epoch (UTC).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Timestamp(pub i64);

/// The difference between two timestamps, in nanoseconds. It can be negative if a capture is out of order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TimeDelta(pub i64);

impl Timestamp {
    /// The earliest representable time.
    #[doc(hidden)]
    pub const MIN: Timestamp = Timestamp(i64::MIN);
    /// The latest representable time.
    #[doc(hidden)]
    pub const MAX: Timestamp = Timestamp(i64::MAX);

    /// Converts milliseconds since the Unix epoch, the unit of Kafka's timestamps.
    pub const fn from_millis(millis: i64) -> Timestamp {
        Timestamp(TimeDelta::from_millis(millis).0)
    }

    /// Converts seconds since the Unix epoch, the unit of certificates and tokens.
    pub const fn from_secs(secs: i64) -> Timestamp {
        Timestamp(TimeDelta::from_secs(secs).0)
    }

    /// The date and the time of day, in UTC.
    #[doc(hidden)]
    pub fn date_time(self) -> time::OffsetDateTime {
        time::OffsetDateTime::UNIX_EPOCH + time::Duration::nanoseconds(self.0)
    }
}

impl TimeDelta {
    /// A duration of zero.
    #[doc(hidden)]
    pub const ZERO: TimeDelta = TimeDelta(0);
    /// The longest representable duration.
    #[doc(hidden)]
    pub const MAX: TimeDelta = TimeDelta(i64::MAX);

    /// A duration of `secs` seconds.
    pub const fn from_secs(secs: i64) -> TimeDelta {
        TimeDelta(secs.saturating_mul(NANOS_PER_SECOND))
    }

    /// A duration of `millis` milliseconds.
    pub const fn from_millis(millis: i64) -> TimeDelta {
        TimeDelta(millis.saturating_mul(NANOS_PER_MILLI))
    }

    /// The duration without its sign.
    #[doc(hidden)]
    pub const fn abs(self) -> TimeDelta {
        TimeDelta(self.0.saturating_abs())
    }

    /// The duration in milliseconds, rounded to the nearest.
    #[doc(hidden)]
    pub fn rounded_millis(self) -> i32 {
        (self.0 as f64 / NANOS_PER_MILLI as f64).round() as i32
    }

    /// This duration as a rounded percentage of `whole`, or 0 if `whole` is not positive.
    #[doc(hidden)]
    pub fn percent_of(self, whole: TimeDelta) -> i64 {
        if whole > TimeDelta::ZERO {
            (self.0 as f64 * 100.0 / whole.0 as f64).round() as i64
        } else {
            0
        }
    }

    /// The duration in seconds.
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

    /// Division by zero gives zero, so that the mean of no durations is zero.
    fn div(self, other: i64) -> TimeDelta {
        TimeDelta(self.0.checked_div(other).unwrap_or(0))
    }
}

impl Sum for TimeDelta {
    fn sum<I: Iterator<Item = TimeDelta>>(deltas: I) -> TimeDelta {
        deltas.fold(TimeDelta::ZERO, Add::add)
    }
}

impl serde::Serialize for Timestamp {
    /// Serializes in the format of RFC 3339: `2026-12-25T12:04:10.5Z`.
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let text = self.date_time().format(&Rfc3339);
        serializer.serialize_str(&text.map_err(serde::ser::Error::custom)?)
    }
}

impl<'de> serde::Deserialize<'de> for Timestamp {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Timestamp, D::Error> {
        let text = String::deserialize(deserializer)?;
        let date_time = time::OffsetDateTime::parse(&text, &Rfc3339).map_err(serde::de::Error::custom)?;
        let nanos = i64::try_from(date_time.unix_timestamp_nanos()).map_err(serde::de::Error::custom)?;
        Ok(Timestamp(nanos))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn extreme_times_do_not_overflow() {
        let last = Timestamp::from_millis(i64::MAX);
        assert_eq!(last - Timestamp::MIN, TimeDelta::MAX);
        assert_eq!(last + TimeDelta::from_secs(1), last);
        assert_eq!(TimeDelta::MAX * 2, TimeDelta::MAX);
        assert_eq!(Timestamp::MIN.date_time().year(), 1677);
        assert_eq!(last.date_time().year(), 2262);
    }

    #[test]
    fn timestamps_serialize_as_rfc_3339() {
        let json = serde_json::to_string(&Timestamp::from_millis(1_798_200_250_500)).expect("it has a date");
        assert_eq!(json, r#""2026-12-25T12:04:10.5Z""#);
    }

    #[test]
    fn timestamps_round_trip_through_json() {
        for timestamp in [
            Timestamp::MIN,
            Timestamp(-1),
            Timestamp(1_798_200_250_000_000_001),
            Timestamp(i64::MAX),
        ] {
            assert_eq!(
                serde_json::from_value(serde_json::json!(timestamp)).ok(),
                Some(timestamp)
            );
        }
        assert!(serde_json::from_str::<Timestamp>(r#""2263-01-01T00:00:00Z""#).is_err());
    }
}
