//! Logical types: dates, times, decimals, UUIDs and durations. As the specification requires, a logical type that is
//! unknown or invalid is ignored. A value that is out of range for its logical type is shown as its underlying type.

use std::fmt::{self, Display};

use serde_json::{Map, Value as Json};
use smallvec::SmallVec;
use time::{Date, OffsetDateTime, Time};

use kraft_protocol::bytes::ByteReader;
use kraft_protocol::util::text::rfc4122;

/// The maximum size of a decimal in bytes, which is enough for 1,000 digits. The time to convert it grows with the
/// square of its size.
const MAX_DECIMAL_SIZE: usize = 416;

const NANOS_PER_MICRO: u32 = 1000;
const NANOS_PER_MILLI: u32 = 1_000_000;
const NANOS_PER_DAY: i128 = 86_400 * 1_000_000_000;

/// The attribute `logicalType` of a type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum LogicalType {
    Date,
    TimeMillis,
    TimeMicros,
    Timestamp {
        nanos_per_unit: u32,
        is_local: bool,
    },
    Decimal {
        precision: u32,
        scale: i32,
    },
    /// A decimal whose value contains its scale.
    BigDecimal,
    /// A UUID in a `fixed`. One in a `string` is readable as it is.
    Uuid,
    Duration,
}

/// A value of a logical type. Dates, times and durations display in the format of ISO 8601.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LogicalValue<'a> {
    Date(Date),
    Time(Time),
    Timestamp {
        time: OffsetDateTime,
        /// Whether the time zone is unknown, as opposed to UTC.
        is_local: bool,
    },
    /// The number `unscaled` × 10<sup>−`scale`</sup>.
    Decimal {
        /// A big-endian integer in two's complement; not empty.
        unscaled: &'a [u8],
        scale: i32,
    },
    Uuid([u8; 16]),
    Duration {
        months: u32,
        days: u32,
        millis: u32,
    },
}

impl LogicalType {
    /// The logical type in the JSON of a type, if it is known and its attributes are valid.
    pub(crate) fn of(object: &Map<String, Json>) -> Option<LogicalType> {
        let name = object.get("logicalType")?.as_str()?;
        let timestamp = |nanos_per_unit| LogicalType::Timestamp {
            nanos_per_unit,
            is_local: name.starts_with("local-"),
        };
        let logical = match name {
            "date" => LogicalType::Date,
            "time-millis" => LogicalType::TimeMillis,
            "time-micros" => LogicalType::TimeMicros,
            "timestamp-millis" | "local-timestamp-millis" => timestamp(NANOS_PER_MILLI),
            "timestamp-micros" | "local-timestamp-micros" => timestamp(NANOS_PER_MICRO),
            "timestamp-nanos" | "local-timestamp-nanos" => timestamp(1),
            "decimal" => decimal_type(object)?,
            "big-decimal" => LogicalType::BigDecimal,
            "uuid" => LogicalType::Uuid,
            "duration" => LogicalType::Duration,
            _ => return None,
        };
        Some(logical)
    }

    pub(crate) fn annotates_int(self) -> bool {
        matches!(self, LogicalType::Date | LogicalType::TimeMillis)
    }

    pub(crate) fn annotates_long(self) -> bool {
        matches!(self, LogicalType::TimeMicros | LogicalType::Timestamp { .. })
    }

    pub(crate) fn annotates_bytes(self) -> bool {
        matches!(self, LogicalType::Decimal { .. } | LogicalType::BigDecimal)
    }

    /// Whether this is valid for a `fixed` of `size` bytes.
    pub(crate) fn annotates_fixed(self, size: u32) -> bool {
        match self {
            LogicalType::Decimal { precision, .. } => {
                let bits = 8.0 * f64::from(size) - 1.0;
                f64::from(precision) <= bits * std::f64::consts::LOG10_2
            }
            LogicalType::Uuid => size == 16,
            LogicalType::Duration => size == 12,
            _ => false,
        }
    }

    /// The meaning of an `int` or `long`; `None` if it is not a time of day, or not in the years 1 to 9999.
    pub(crate) fn value_of_number(self, number: i64) -> Option<LogicalValue<'static>> {
        let nanos = |nanos_per_unit: u32| i128::from(number) * i128::from(nanos_per_unit);
        let value = match self {
            LogicalType::Date => LogicalValue::Date(date_time(i128::from(number) * NANOS_PER_DAY)?.date()),
            LogicalType::TimeMillis => LogicalValue::Time(time_of_day(nanos(NANOS_PER_MILLI))?),
            LogicalType::TimeMicros => LogicalValue::Time(time_of_day(nanos(NANOS_PER_MICRO))?),
            LogicalType::Timestamp {
                nanos_per_unit,
                is_local,
            } => LogicalValue::Timestamp {
                time: date_time(nanos(nanos_per_unit))?,
                is_local,
            },
            _ => return None,
        };
        Some(value)
    }

    /// The meaning of a `bytes` or `fixed`; `None` if it has none.
    pub(crate) fn value_of_bytes(self, bytes: &[u8]) -> Option<LogicalValue<'_>> {
        match self {
            LogicalType::Decimal { scale, .. } => decimal(bytes, scale),
            LogicalType::BigDecimal => big_decimal(bytes),
            LogicalType::Uuid => Some(LogicalValue::Uuid(bytes.try_into().ok()?)),
            LogicalType::Duration => {
                let number_at = |at: usize| Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?));
                Some(LogicalValue::Duration {
                    months: number_at(0)?,
                    days: number_at(4)?,
                    millis: number_at(8)?,
                })
            }
            _ => None,
        }
    }
}

fn decimal_type(object: &Map<String, Json>) -> Option<LogicalType> {
    let precision = object.get("precision")?.as_u64()?;
    let scale = object.get("scale").map_or(Some(0), Json::as_u64)?;
    if precision == 0 || scale > precision {
        return None;
    }
    Some(LogicalType::Decimal {
        precision: precision.try_into().ok()?,
        scale: scale.try_into().ok()?,
    })
}

fn decimal(unscaled: &[u8], scale: i32) -> Option<LogicalValue<'_>> {
    if unscaled.is_empty() || unscaled.len() > MAX_DECIMAL_SIZE {
        return None;
    }
    Some(LogicalValue::Decimal { unscaled, scale })
}

/// Reads the content of a `big-decimal`: the unscaled number as `bytes`, and then the scale as an `int`.
fn big_decimal(bytes: &[u8]) -> Option<LogicalValue<'_>> {
    let mut reader = ByteReader::from_slice(bytes);
    let len = u64::try_from(reader.varlong().ok()?).ok()?;
    let unscaled = reader.bytes(len).ok()?;
    let scale = i32::try_from(reader.varlong().ok()?).ok()?;
    if reader.remaining() > 0 {
        return None;
    }
    decimal(unscaled, scale)
}

/// The time at a number of nanoseconds since the Unix epoch, if its year has four digits.
fn date_time(nanos: i128) -> Option<OffsetDateTime> {
    let time = OffsetDateTime::from_unix_timestamp_nanos(nanos).ok()?;
    if (1..=9999).contains(&time.year()) {
        Some(time)
    } else {
        None
    }
}

fn time_of_day(nanos: i128) -> Option<Time> {
    if !(0..NANOS_PER_DAY).contains(&nanos) {
        return None;
    }
    Some(date_time(nanos)?.time())
}

impl Display for LogicalValue<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            LogicalValue::Date(date) => write!(f, "{date}"),
            LogicalValue::Time(time) => write_time(time, f),
            LogicalValue::Timestamp { time, is_local } => {
                write!(f, "{}T", time.date())?;
                write_time(time.time(), f)?;
                f.write_str(if is_local { "" } else { "+00:00" })
            }
            LogicalValue::Decimal { unscaled, scale } => write_decimal(unscaled, scale, f),
            LogicalValue::Uuid(bytes) => f.write_str(&rfc4122(bytes)),
            LogicalValue::Duration { months, days, millis } => {
                write!(f, "P{months}M{days}DT{}.{:03}S", millis / 1000, millis % 1000)
            }
        }
    }
}

/// Writes a time with no, six or nine digits after the seconds, as many as it needs.
fn write_time(time: Time, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    // Most records have a time, and `write!` would take a twentieth of their export.
    let mut text = *b"00:00:00.000000000";
    let nanos = time.nanosecond();
    put_digits(time.hour().into(), &mut text[..2]);
    put_digits(time.minute().into(), &mut text[3..5]);
    put_digits(time.second().into(), &mut text[6..8]);
    put_digits(nanos, &mut text[9..]);
    let length = match nanos {
        0 => "00:00:00".len(),
        _ if nanos.is_multiple_of(NANOS_PER_MICRO) => "00:00:00.000000".len(),
        _ => text.len(),
    };
    f.write_str(std::str::from_utf8(&text[..length]).unwrap_or_default())
}

/// Fills `digits` with a decimal number that fits into them.
fn put_digits(mut number: u32, digits: &mut [u8]) {
    for digit in digits.iter_mut().rev() {
        *digit = b'0' + (number % 10) as u8;
        number /= 10;
    }
}

/// Writes a decimal as Java's `BigDecimal` and Python's `Decimal` do: with an exponent only if the scale is negative,
/// or if more than five zeros would follow the point.
fn write_decimal(unscaled: &[u8], scale: i32, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    let is_negative = unscaled[0] >= 0x80;
    let digits = decimal_digits(unscaled, is_negative);
    let digits = std::str::from_utf8(&digits).unwrap_or_default();
    if is_negative {
        f.write_str("-")?;
    }

    let exponent = digits.len() as i64 - 1 - i64::from(scale);
    if scale < 0 || exponent < -6 {
        let (first, rest) = digits.split_at(1);
        let point = if rest.is_empty() { "" } else { "." };
        return write!(f, "{first}{point}{rest}E{exponent:+}");
    }
    let scale = scale as usize;
    if scale == 0 {
        return f.write_str(digits);
    }
    if digits.len() <= scale {
        return write!(f, "0.{digits:0>scale$}");
    }
    let (whole, fraction) = digits.split_at(digits.len() - scale);
    write!(f, "{whole}.{fraction}")
}

/// The ASCII digits of the magnitude of a big-endian integer in two's complement.
fn decimal_digits(bytes: &[u8], is_negative: bool) -> SmallVec<u8, 64> {
    // The digits are collected with the least significant one first, and reversed at the end.
    let mut digits = SmallVec::from([0]);
    for &byte in bytes {
        multiply_and_add(&mut digits, 256, if is_negative { !byte } else { byte });
    }
    if is_negative {
        multiply_and_add(&mut digits, 1, 1);
    }
    digits.iter().rev().map(|digit| b'0' + digit).collect()
}

fn multiply_and_add(digits: &mut SmallVec<u8, 64>, factor: u32, addend: u8) {
    let mut carry = u32::from(addend);
    for digit in digits.iter_mut() {
        carry += u32::from(*digit) * factor;
        *digit = (carry % 10) as u8;
        carry /= 10;
    }
    while carry > 0 {
        digits.push((carry % 10) as u8);
        carry /= 10;
    }
}
