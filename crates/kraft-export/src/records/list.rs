//! The readable line for a record, which `kraftshark records --list` prints.

use std::fmt::{self, Write as _};
use std::io;

use data_encoding::HEXLOWER;
use kraft_datum::Content;
use kraft_protocol::object_tree::Value;
use kraft_protocol::util::text::{as_printable_text, truncate_utf8, write_number, write_text};
use kraft_protocol::util::{TimeDelta, Timestamp};
use kraft_report::format_duration;
use kraft_state::RecordOutcome;
use serde::Serialize;
use serde_json::Value as Json;

use super::datum::{DatumExport, DiscardBudget, RecordContent, may_have_schema};
use super::record::{Record, RecordDirection, RecordStatus};

/// How a null key or value is shown.
pub(super) const NULL: &str = "(null)";
/// How a key or value without bytes is shown.
pub(super) const EMPTY: &str = "(empty)";
/// The bytes of text that are shown of a key. Most keys are whole, so that they can be copied into a search.
const MAX_KEY_LEN: usize = 200;
/// The bytes of text that are shown of a value.
const MAX_VALUE_LEN: usize = 80;
/// A longer cell does not widen its column.
const MAX_COLUMN_WIDTH: usize = 40;
/// The narrowest widths of all columns but the value. They suit most offsets, sizes and delays, so that few lines shift.
const MIN_WIDTHS: [usize; 9] = [0, 0, 0, 0, 9, 5, 0, 8, 0];

/// Writes lines whose columns are as wide as their widest cell so far.
#[derive(Debug, Default)]
pub(super) struct ListWriter {
    line: String,
    widths: [usize; MIN_WIDTHS.len()],
    /// The index of the current column.
    column: usize,
    /// Where the current cell starts in `line`.
    cell_start: usize,
}

impl ListWriter {
    /// Writes the line of a record that is not decoded yet. `delay` is the time since it was first sent.
    ///
    /// # Errors
    /// If `out` cannot be written.
    pub(super) fn write(
        &mut self,
        record: &Record,
        delay: Option<TimeDelta>,
        decoder: &mut DatumExport,
        budget: &mut DiscardBudget,
        out: &mut dyn io::Write,
    ) -> io::Result<()> {
        self.line.clear();
        self.column = 0;
        self.cell_start = 0;
        if record.file.is_some() {
            self.add_timestamp(record);
        } else {
            self.add_origin(record).map_err(io::Error::other)?;
        }
        self.add_partition(record);
        self.add_result(record, delay).map_err(io::Error::other)?;

        self.line.push_str("key ");
        write_content(record, true, decoder, budget, &mut self.line);
        self.end_cell();
        self.line.push_str("value ");
        write_content(record, false, decoder, budget, &mut self.line);
        self.line.push('\n');
        out.write_all(self.line.as_bytes())
    }

    /// Adds the timestamp of a record from a file, which has no client and no direction.
    fn add_timestamp(&mut self, record: &Record) {
        write_timestamp(record, &mut self.line);
        self.end_cell();
        self.column += 2;
    }

    /// Adds the frame and its time, the client and the direction.
    fn add_origin(&mut self, record: &Record) -> fmt::Result {
        let (hour, minute, second, milli) = record.time.date_time().to_hms_milli();
        let frame = record.frame;
        write!(self.line, "{frame:6}  {hour:02}:{minute:02}:{second:02}.{milli:03}")?;
        self.end_cell();

        write_text(record.client_id.as_deref().unwrap_or("-").as_bytes(), &mut self.line);
        write!(self.line, "@{}", record.client_address.ip())?;
        self.end_cell();

        self.line.push_str(match record.direction {
            RecordDirection::Produce => "produce",
            RecordDirection::Fetch => "fetch  ",
        });
        self.end_cell();
        Ok(())
    }

    fn add_partition(&mut self, record: &Record) {
        let topic = record.topic.as_deref().or(record.topic_id.as_deref());
        write_text(topic.unwrap_or_default().as_bytes(), &mut self.line);
        if record.file.is_none() || record.partition >= 0 {
            self.line.push('-');
            write_number(record.partition, &mut self.line);
        } else if topic.is_none() {
            self.line.push('-');
        }
        self.end_cell();
    }

    /// Adds the offset, the size, the outcome and the delay.
    fn add_result(&mut self, record: &Record, delay: Option<TimeDelta>) -> fmt::Result {
        match record.offset {
            Some(offset) => write!(self.line, "offset {offset}")?,
            None => self.line.push_str("no offset"),
        }
        self.end_cell();

        match record.payload.as_bytes() {
            Some(bytes) => write!(self.line, "{} B", bytes.len())?,
            None => self.line.push('-'),
        }
        self.end_cell();

        match (record.status, record.transaction) {
            (RecordStatus::Ok, Some(outcome)) => write!(self.line, "{outcome}")?,
            (RecordStatus::Ok, None) if record.transactional_id.is_some() || record.is_transactional => {
                self.line.push_str("in transaction");
            }
            (status @ RecordStatus::Unacknowledged, Some(outcome)) => write!(self.line, "{status}, {outcome}")?,
            (status, _) => write!(self.line, "{status}")?,
        }
        match (record.status, record.outcome) {
            (RecordStatus::Ok, Some(RecordOutcome::Written))
            | (RecordStatus::Unacknowledged, Some(RecordOutcome::Unknown))
            | (_, None) => {}
            (_, Some(outcome)) => write!(self.line, ", finally {outcome}")?,
        }
        self.end_cell();

        if record.file.is_some() {
            self.column += 1;
            return Ok(());
        }
        match delay {
            // The clocks of merged captures may differ.
            Some(delay) if delay < TimeDelta::ZERO => self.line.push_str(&format_duration(delay.as_secs_f64())),
            Some(delay) => write!(self.line, "+{}", format_duration(delay.as_secs_f64()))?,
            None => self.line.push('-'),
        }
        self.end_cell();
        Ok(())
    }

    /// Pads the current cell, and moves to the next column.
    fn end_cell(&mut self) {
        const GAP: usize = 2;

        let length = self.line[self.cell_start..].chars().count();
        let width = &mut self.widths[self.column];
        if length <= MAX_COLUMN_WIDTH {
            *width = length.max(*width);
        }
        let padding = MIN_WIDTHS[self.column].max(*width).saturating_sub(length) + GAP;
        self.line.extend(std::iter::repeat_n(' ', padding));
        self.column += 1;
        self.cell_start = self.line.len();
    }
}

/// Appends the date and the time of a record in UTC, or a dash if it has none.
pub(super) fn write_timestamp(record: &Record, out: &mut String) {
    let Some((_, millis)) = record.timestamp else {
        out.push('-');
        return;
    };
    let time = Timestamp::from_millis(millis).date_time();
    let (year, month, day) = time.to_calendar_date();
    let (hour, minute, second, milli) = time.to_hms_milli();
    // This takes a fraction of the time of `write!` with padding.
    write_number(year, out);
    let mut text = *b"-00-00 00:00:00.000";
    let hundredths = (milli / 10) as u8;
    for (at, number) in [
        (1, month.into()),
        (4, day),
        (7, hour),
        (10, minute),
        (13, second),
        (16, hundredths),
    ] {
        text[at] += number / 10;
        text[at + 1] += number % 10;
    }
    text[18] += (milli % 10) as u8;
    out.push_str(str::from_utf8(&text).expect("digits are ASCII"));
}

/// Appends the start of a key or value: decoded if that is possible, or else as text or in hex.
fn write_content(
    record: &Record,
    is_key: bool,
    decoder: &mut DatumExport,
    budget: &mut DiscardBudget,
    out: &mut String,
) {
    let (value, decoded, max_len) = if is_key {
        (&record.key, &record.key_decoded, MAX_KEY_LEN)
    } else {
        (&record.payload, &record.payload_decoded, MAX_VALUE_LEN)
    };
    let start = out.len();
    if may_have_schema(record) {
        decoder.decode(record, is_key, budget, |content, _| match content {
            RecordContent::Framed(Content::Datum(datum) | Content::FieldNumbers(datum)) => {
                write_json_start(&datum, max_len, out);
            }
            RecordContent::Framed(Content::Json(document)) => write_text_start(document, max_len, out),
            RecordContent::Plain(Json::String(text)) => out.push_str(&text),
            RecordContent::Plain(number) => write_json_start(&number, max_len, out),
        });
    } else if let Some(decoded) = decoded {
        write_json_start(decoded, max_len, out);
    }
    if out.len() > start {
        return;
    }
    match value {
        Value::Bytes(bytes) if bytes.is_empty() => out.push_str(EMPTY),
        Value::Bytes(bytes)
            if as_printable_text(truncate_utf8(bytes, max_len)).is_some_and(|text| !text.is_empty()) =>
        {
            write_text_start(bytes, max_len, out);
        }
        Value::Bytes(bytes) => write_hex_start(bytes, max_len, out),
        Value::Hidden => out.push_str("(hidden)"),
        _ => out.push_str(NULL),
    }
}

fn write_text_start(text: &[u8], max_len: usize, out: &mut String) {
    write_text(truncate_utf8(text, max_len), out);
    if text.len() > max_len {
        out.push('…');
    }
}

fn write_hex_start(bytes: &[u8], max_len: usize, out: &mut String) {
    let shown = &bytes[..bytes.len().min(max_len / 2)];
    out.push_str("0x");
    HEXLOWER.encode_append(shown, out);
    if bytes.len() > shown.len() {
        out.push('…');
    }
}

fn write_json_start(value: &impl Serialize, max_len: usize, out: &mut String) {
    let mut start = io::Cursor::new([0; MAX_KEY_LEN + 1]);
    // The error of the full buffer spares the work for the rest.
    let _ = serde_json::to_writer(&mut start, value);
    write_text_start(&start.get_ref()[..start.position() as usize], max_len, out);
}
