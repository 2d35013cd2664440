//! Replaces the dates of a certificate, by which it could be found in the logs of Certificate Transparency.

use kraft_net::tls::der::{parse_time, tag};
use kraft_protocol::redact::CleanCopy;
use kraft_protocol::util::Timestamp;

/// The earliest and the latest time that both forms of DER can hold (RFC 5280, section 4.1.2.5).
const EARLIEST: &[u8] = b"19500101000000Z";
const LATEST: &[u8] = b"20491231235959Z";

/// The length of `hhmmssZ`.
const TIME_OF_DAY_LENGTH: usize = 7;

/// Cleans the start or the end of a validity period. Only a date that makes the certificate invalid `now` keeps its day,
/// which the report names. Its time of day is moved away from `now`, so that the certificate stays invalid.
pub(super) fn clean(tag: u8, is_end: bool, date: &mut CleanCopy, now: Timestamp) {
    let length = date.source.len();
    let Some(time) = parse_time(tag, date.source).map(Timestamp::from_secs) else {
        return;
    };
    // A certificate allows no other forms, such as fractions of a second.
    let omitted = match (tag, length) {
        (tag::UTC_TIME, 13) => 2,
        (tag::GENERALIZED_TIME, 15) => 0,
        _ => return,
    };
    let is_violated = if is_end { time < now } else { time > now };
    let made_up = if is_end == is_violated { EARLIEST } else { LATEST };
    date.put(0, &made_up[omitted..]);
    if is_violated {
        date.keep(0..length - TIME_OF_DAY_LENGTH);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_date_stays_on_its_side_of_now() {
        // 2026-01-01 12:00:00 UTC
        let now = Timestamp::from_secs(1_767_268_800);
        for (tag, is_end, original, expected) in [
            (tag::UTC_TIME, false, "260101115959Z", "500101000000Z"),
            (tag::UTC_TIME, false, "260101120001Z", "260101235959Z"),
            (tag::UTC_TIME, true, "260101115959Z", "260101000000Z"),
            (tag::UTC_TIME, true, "260101120001Z", "491231235959Z"),
            (tag::GENERALIZED_TIME, true, "20610304050607Z", "20491231235959Z"),
            (tag::GENERALIZED_TIME, false, "20610304050607Z", "20610304235959Z"),
            (tag::GENERALIZED_TIME, true, "20610304050607.8Z", "*****************"),
        ] {
            let mut clean = Vec::new();
            super::clean(tag, is_end, &mut CleanCopy::new(original.as_bytes(), &mut clean), now);
            assert_eq!(String::from_utf8_lossy(&clean), expected, "{original}");
        }
    }
}
