//! Tests the encoder from JSON to bytes and captures.

mod errors;
mod random;
mod round_trip;
mod short_lines;

use kraft_capture::{EncodeFormat, Encoder, Reader};
use kraft_testing::sessions::parse_lines;
use serde_json::Value as Json;

/// The capture with these messages.
pub(crate) fn capture_of(json: &str) -> std::io::Result<Vec<u8>> {
    let mut encoder = Encoder::new(EncodeFormat::Capture, Vec::new())?;
    encoder.add("The JSON", json.as_bytes())?;
    encoder.finish()
}

/// The lines that `messages` prints for a capture.
pub(crate) fn lines_in(capture: &[u8]) -> Vec<Json> {
    let mut lines = Vec::new();
    let written = Reader::new().stream("", capture).write_messages(&[""; 0], &mut lines);
    written.expect("it is a capture");
    parse_lines(&String::from_utf8_lossy(&lines))
}

fn encoded(line: &Json) -> Vec<u8> {
    kraft_capture::encode(&line.to_string()).unwrap_or_else(|error| panic!("{error}\n{line}"))
}
