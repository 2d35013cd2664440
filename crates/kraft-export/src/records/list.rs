//! The cells of the readable line for a record, which `kraftshark records --list` prints.

use std::fmt::{self, Write as _};
use std::io;

use data_encoding::HEXLOWER;
use kraft_datum::Content;
use kraft_protocol::object_tree::Value;
use kraft_protocol::util::Timestamp;
use kraft_protocol::util::text::{as_printable_text, truncate_utf8, write_number, write_text};
use kraft_state::RecordOutcome;
use serde::Serialize;
use serde_json::Value as Json;

use super::datum::{DatumExport, DiscardBudget, RecordContent, may_have_schema};
use super::first_sends::RecordSend;
use super::record::{Record, RecordDirection, RecordStatus};
use super::transfer::Transfer;

/// How a null key or value is shown.
pub(super) const NULL: &str = "(null)";
/// How a key or value without bytes is shown.
pub(super) const EMPTY: &str = "(empty)";
/// The bytes of text that are shown of a key. Most keys are whole, so that they can be copied into a search.
const MAX_KEY_LEN: usize = 200;
/// The bytes of text that are shown of a value.
const MAX_VALUE_LEN: usize = 80;

/// A record in [`ListCells`].
#[derive(Clone, Copy, Debug)]
pub(super) struct ListedRecord {
    /// `None` for a record from a file.
    pub(super) send: Option<RecordSend>,
    /// False if it only counts for the delays of others.
    pub(super) has_cells: bool,
}

/// The cells of some records, apart from their delays, which depend on earlier records.
#[derive(Debug, Default)]
pub(super) struct ListCells {
    pub(super) records: Vec<ListedRecord>,
    pub(super) text: String,
    /// The end of each cell in `text`.
    pub(super) ends: Vec<usize>,
}

impl ListCells {
    /// Adds a record of `transfer` that is not decoded yet.
    pub(super) fn add(&mut self, record: &Record, transfer: &mut Transfer, decoder: &mut DatumExport) -> fmt::Result {
        let is_stored = record.file.is_some();
        self.records.push(ListedRecord {
            send: (!is_stored).then(|| RecordSend::of(record, transfer.expects_response)),
            has_cells: transfer.is_selected,
        });
        if !transfer.is_selected {
            return Ok(());
        }
        if is_stored {
            self.add_timestamp(record);
        } else {
            self.add_origin(record)?;
        }
        self.add_partition(record);
        self.add_result(record)?;
        for (title, is_key) in [("key ", true), ("value ", false)] {
            self.text.push_str(title);
            write_content(record, is_key, decoder, &mut transfer.discard_budget, &mut self.text);
            self.end_cell();
        }
        Ok(())
    }

    /// The memory that the records take.
    pub(super) const fn size(&self) -> usize {
        self.text.len() + self.ends.len() * size_of::<usize>() + self.records.len() * size_of::<ListedRecord>()
    }

    pub(super) fn clear(&mut self) {
        self.records.clear();
        self.text.clear();
        self.ends.clear();
    }

    /// Adds the timestamp of a record from a file, which has no client and no direction.
    fn add_timestamp(&mut self, record: &Record) {
        write_timestamp(record, &mut self.text);
        self.end_cell();
    }

    /// Adds the frame and its time, the client and the direction.
    fn add_origin(&mut self, record: &Record) -> fmt::Result {
        let (hour, minute, second, milli) = record.time.date_time().to_hms_milli();
        let frame = record.frame;
        write!(self.text, "{frame:6}  {hour:02}:{minute:02}:{second:02}.{milli:03}")?;
        self.end_cell();

        write_text(record.client_id.as_deref().unwrap_or("-").as_bytes(), &mut self.text);
        write!(self.text, "@{}", record.client_address.ip())?;
        self.end_cell();

        self.text.push_str(match record.direction {
            RecordDirection::Produce => "produce",
            RecordDirection::Fetch => "fetch  ",
        });
        self.end_cell();
        Ok(())
    }

    fn add_partition(&mut self, record: &Record) {
        let topic = record.topic.as_deref().or(record.topic_id.as_deref());
        write_text(topic.unwrap_or_default().as_bytes(), &mut self.text);
        if record.file.is_none() || record.partition >= 0 {
            self.text.push('-');
            write_number(record.partition, &mut self.text);
        } else if topic.is_none() {
            self.text.push('-');
        }
        self.end_cell();
    }

    /// Adds the offset, the size and the outcome.
    fn add_result(&mut self, record: &Record) -> fmt::Result {
        match record.offset {
            Some(offset) => {
                self.text.push_str("offset ");
                write_number(offset, &mut self.text);
            }
            None => self.text.push_str("no offset"),
        }
        self.end_cell();

        match record.payload.as_bytes() {
            Some(bytes) => {
                write_number(bytes.len(), &mut self.text);
                self.text.push_str(" B");
            }
            None => self.text.push('-'),
        }
        self.end_cell();

        match (record.status, record.transaction) {
            (RecordStatus::Ok, Some(outcome)) => write!(self.text, "{outcome}")?,
            (RecordStatus::Ok, None) if record.transactional_id.is_some() || record.is_transactional => {
                self.text.push_str("in transaction");
            }
            (status @ RecordStatus::Unacknowledged, Some(outcome)) => write!(self.text, "{status}, {outcome}")?,
            (status, _) => write!(self.text, "{status}")?,
        }
        match (record.status, record.outcome) {
            (RecordStatus::Ok, Some(RecordOutcome::Written))
            | (RecordStatus::Unacknowledged, Some(RecordOutcome::Unknown))
            | (_, None) => {}
            (_, Some(outcome)) => write!(self.text, ", finally {outcome}")?,
        }
        self.end_cell();
        Ok(())
    }

    fn end_cell(&mut self) {
        self.ends.push(self.text.len());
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
