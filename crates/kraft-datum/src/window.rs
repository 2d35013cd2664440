//! Finds the window that Kafka Streams appends to the key of a windowed aggregation.

use serde::Serialize;

/// The times that a window can have, in milliseconds since the Unix epoch: up to the year 2109.
const PLAUSIBLE_TIMES: std::ops::Range<i64> = 0..1 << 42;

/// The window of a key in Kafka Streams. Times are in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct StreamsWindow {
    /// The start of the window.
    pub start: i64,
    /// The end of a session; `None` for a window of a fixed size, whose end is not in the key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end: Option<i64>,
}

/// Each way to split bytes into a key and a plausible window.
pub(crate) fn split_windows(bytes: &[u8]) -> impl Iterator<Item = (&[u8], StreamsWindow)> {
    // In the changelog topic of a window store, a sequence number follows the window.
    let before_sequence = bytes.split_last_chunk::<4>().map(|(rest, _)| rest);
    let in_changelog = before_sequence.and_then(split_start);
    [split_start(bytes), split_session(bytes), in_changelog]
        .into_iter()
        .flatten()
}

fn split_start(bytes: &[u8]) -> Option<(&[u8], StreamsWindow)> {
    let (key, start) = split_time(bytes)?;
    Some((key, StreamsWindow { start, end: None }))
}

/// The end of a session comes before its start.
fn split_session(bytes: &[u8]) -> Option<(&[u8], StreamsWindow)> {
    let (rest, start) = split_time(bytes)?;
    let (key, end) = split_time(rest).filter(|(_, end)| *end >= start)?;
    Some((key, StreamsWindow { start, end: Some(end) }))
}

fn split_time(bytes: &[u8]) -> Option<(&[u8], i64)> {
    let (rest, time) = bytes.split_last_chunk()?;
    let time = i64::from_be_bytes(*time);
    if PLAUSIBLE_TIMES.contains(&time) {
        Some((rest, time))
    } else {
        None
    }
}
