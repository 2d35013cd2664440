//! Reads one JSON value after the other from a stream. Each may have a line of its own, or span many.

use std::fmt::Display;
use std::io::{self, BufRead, BufReader, ErrorKind, Read};

use encoding_rs_io::DecodeReaderBytesBuilder;
use serde_json_borrow::Value as Json;

use super::error::EncodeError;
use crate::util::limits;

const BUFFER_SIZE: usize = 256 << 10;

/// Calls `handle` with each value in `input`. Its outer error ends the reading as it is, and its inner one gets the line.
///
/// # Errors
/// [`ErrorKind::InvalidData`] if the input is no JSON or `handle` rejects a value. The text begins with `line N`.
pub fn read_each_value(
    input: impl Read,
    mut handle: impl FnMut(&Json) -> io::Result<Result<(), EncodeError>>,
) -> io::Result<()> {
    let text = DecodeReaderBytesBuilder::new()
        .utf8_passthru(true)
        .strip_bom(true)
        .build(input);
    let mut lines = BufReader::with_capacity(BUFFER_SIZE, text);
    let mut pending = Vec::new();
    // The number of the line with which `pending` starts.
    let mut line = 1;
    // An incomplete value is only parsed again when it has doubled, so that the time stays linear.
    let mut next_attempt = 0;
    loop {
        let room = limits::JSON_MESSAGE_BYTES + 1 - pending.len();
        let is_at_end = lines.by_ref().take(room as u64).read_until(b'\n', &mut pending)? == 0;
        if pending.len() > limits::JSON_MESSAGE_BYTES {
            return Err(error_in(
                line,
                format!(
                    "a message has more than {} MiB of JSON",
                    limits::JSON_MESSAGE_BYTES >> 20
                ),
            ));
        }
        if pending.len() < next_attempt && !is_at_end {
            continue;
        }
        let handled = handle_complete(&pending, &mut line, is_at_end, &mut handle)?;
        if is_at_end {
            return Ok(());
        }
        pending.drain(..handled);
        next_attempt = (2 * pending.len()).min(limits::JSON_MESSAGE_BYTES);
    }
}

/// Handles the complete values at the start of `bytes`, and advances `line` past them. Returns their size.
fn handle_complete(
    bytes: &[u8],
    line: &mut usize,
    is_at_end: bool,
    handle: &mut impl FnMut(&Json) -> io::Result<Result<(), EncodeError>>,
) -> io::Result<usize> {
    let first_line = *line;
    let count_lines = |bytes: &[u8]| memchr::memchr_iter(b'\n', bytes).count();
    let text = std::str::from_utf8(bytes).map_err(|error| {
        let line = first_line + count_lines(&bytes[..error.valid_up_to()]);
        error_in(
            line,
            "this is no text in UTF-8. Save JSON as UTF-8. For a capture, use: kraftshark messages FILE | kraftshark encode",
        )
    })?;

    let mut values = serde_json::Deserializer::from_str(text).into_iter::<Json>();
    let mut start = 0;
    loop {
        let next = text.len()
            - text[values.byte_offset()..]
                .trim_start_matches([' ', '\t', '\r', '\n'])
                .len();
        *line += count_lines(&bytes[start..next]);
        start = next;
        match values.next() {
            None => return Ok(start),
            Some(Ok(Json::Array(_))) => {
                return Err(error_in(
                    *line,
                    "this is an array. Give one object after the other, as jq '.[]' prints them",
                ));
            }
            Some(Ok(json)) => handle(&json)?.map_err(|error| error_in(*line, error))?,
            Some(Err(error)) if !error.is_eof() => return Err(syntax_error(&error, first_line, *line)),
            Some(Err(_)) if is_at_end => return Err(error_in(*line, "the message that begins here has no end")),
            Some(Err(_)) => return Ok(start),
        }
    }
}

/// The lines in `error` count from `first_line`. Its message begins in `message_line`.
fn syntax_error(error: &serde_json::Error, first_line: usize, message_line: usize) -> io::Error {
    let text = error.to_string();
    let reason = text.rsplit_once(" at line ").map_or(&*text, |(reason, _)| reason);
    let line = first_line + error.line() - 1;
    let mut text = format!("this is no JSON: {reason} in column {}", error.column());
    if line > message_line {
        text += &format!(". The message begins in line {message_line}");
    }
    error_in(line, text)
}

fn error_in(line: usize, text: impl Display) -> io::Error {
    io::Error::new(ErrorKind::InvalidData, format!("line {line}: {text}"))
}
