//! Reads bytes as people paste them: hex dumps, plain hex digits, and the literals of programming languages.
//!
//! Text that may stand for bytes is never skipped silently, and a guess between two readings is never silent either: both
//! give an error or a note. These name the line, but do not quote it, because it may contain a password.

mod digits;
mod dump;
mod list;
mod literals;
mod notation;
mod row;
mod string;
#[cfg(test)]
mod tests;

use std::borrow::Cow;

use dump::Dump;
pub(crate) use notation::Notation;

/// The bytes in a text.
#[derive(Debug)]
pub(crate) struct Paste {
    /// The bytes. A dump has a block each time that its offsets begin again, which may be a packet.
    pub blocks: Vec<Vec<u8>>,
    /// What was skipped or guessed, in sentences for the user.
    pub notes: Vec<String>,
}

/// Returns the bytes in `text`. Without a `notation`, it is detected.
///
/// # Errors
/// If the text has no known notation, or is damaged or shortened. The error has the remedy.
pub(crate) fn parse(text: &str, notation: Option<Notation>) -> Result<Paste, String> {
    let text = without_quote_marks(text);
    let mut notes = Vec::new();
    let dump = Dump::tokenize(&text);
    let is_dump = match notation {
        None => dump.is_certain(),
        Some(notation) => matches!(notation, Notation::Dump | Notation::Swapped),
    };
    if is_dump {
        let blocks = dump.read(notation, &mut notes)?;
        return Ok(Paste { blocks, notes });
    }

    let bytes = parse_without_offsets(&text, notation, &mut notes)?;
    if notation.is_none() && dump.is_possible() {
        notes.push("The first digits are read as bytes. If they are an offset, add --notation dump".to_owned());
    }
    Ok(Paste {
        blocks: vec![bytes],
        notes,
    })
}

fn parse_without_offsets(text: &str, notation: Option<Notation>, notes: &mut Vec<String>) -> Result<Vec<u8>, String> {
    if !matches!(notation, None | Some(Notation::Hex)) {
        let bytes = literals::parse(text, notation, notes)?;
        return bytes.ok_or_else(|| "it has no list or string. Leave out --notation".to_owned());
    }
    let error = match digits::parse(text, notes) {
        Ok(bytes) => return Ok(bytes),
        Err(error) => error,
    };
    if let Some(bytes) = row::parse_rows_without_offsets(text) {
        return Ok(bytes);
    }
    if let Some(bytes) = literals::parse(text, notation, notes)? {
        return Ok(bytes);
    }
    digits::parse_embedded(text, notes).ok_or(error)
}

/// Removes the `>` with which mail and Markdown quote each line.
fn without_quote_marks(text: &str) -> Cow<'_, str> {
    let mut lines = text.lines().map(str::trim_start);
    if !lines.all(|line| line.is_empty() || line.starts_with('>')) {
        return Cow::Borrowed(text);
    }
    let mut unquoted = String::new();
    for line in text.lines() {
        // The indentation after the last mark tells the two sides of a connection apart.
        let margin = line.len() - line.trim_start_matches(['>', ' ']).len();
        unquoted.push_str(&line[line[..margin].rfind('>').map_or(0, |mark| mark + 1)..]);
        unquoted.push('\n');
    }
    Cow::Owned(unquoted)
}
