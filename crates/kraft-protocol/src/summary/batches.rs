//! Summaries of whole `records` fields and of their batches: how many records they have, and at which offsets.

use super::phrases::write_count;
use crate::bytes::{Fault, FieldId, FieldValue, StructView, TapeEvent, node_events};
use crate::decode::records::{CHECKSUM_UNVERIFIED, OffsetRange, RecordTally, SET_RECORD_OFFSET};
use crate::util::text::write_number;
use crate::views::View;
use crate::views::batches::RecordBatch;
use crate::views::message_sets::RecordSet;

/// Writes `offset 5` or `offsets 5 to 7`.
pub(crate) fn write_offsets(range: OffsetRange, out: &mut String) {
    out.push_str(if range.first == range.last {
        "offset "
    } else {
        "offsets "
    });
    write_range(range, out);
}

/// Writes `5` or `5 to 7`.
pub(crate) fn write_range(range: OffsetRange, out: &mut String) {
    write_number(range.first, out);
    if range.last != range.first {
        out.push_str(" to ");
        write_number(range.last, out);
    }
}

/// Writes `3 records`, `1 control record` or `3 records and 1 control record`.
pub(crate) fn write_record_count(tally: &RecordTally, out: &mut String) {
    let has_data = tally.records > 0 || tally.control_records == 0;
    if has_data {
        write_count(tally.records, "record", "records", out);
    }
    if tally.control_records > 0 {
        if has_data {
            out.push_str(" and ");
        }
        write_count(tally.control_records, "control record", "control records", out);
    }
}

/// Writes the content of the decoded `records` field that `node` consists of: `3 records in 1 batch, offsets 5 to 7`.
/// Bytes that are no complete batch are only counted. `is_produced` is whether the field is in a Produce request.
pub fn write_field(node: &[TapeEvent], is_produced: bool, out: &mut String) {
    let Some((&TapeEvent::Open { len, prefix, .. }, mut rest)) = node.split_first() else {
        return;
    };
    let mut other_bytes = len.saturating_sub(prefix.into());
    let mut tally = RecordTally::default();
    let mut batches = 0;
    while let Some(first) = rest.first() {
        let TapeEvent::Open { field, len, .. } = *first else {
            rest = &rest[1..];
            continue;
        };
        let entry = node_events(rest);
        rest = &rest[entry.len()..];
        if let Some(content) = EntryContent::read(field, entry, is_produced) {
            tally.add(content.records, content.is_control, content.offsets);
            batches += u64::from(content.is_batch);
            other_bytes = other_bytes.saturating_sub(len);
        }
    }

    if batches == 0 && tally.is_empty() {
        write_count(other_bytes.into(), "byte", "bytes", out);
        return;
    }
    write_record_count(&tally, out);
    if batches > 0 {
        out.push_str(" in ");
        write_count(batches, "batch", "batches", out);
    }
    if let Some(offsets) = tally.offsets {
        out.push_str(", ");
        write_offsets(offsets, out);
    }
    if other_bytes > 0 {
        out.push_str(", and ");
        write_count(other_bytes.into(), "more byte", "more bytes", out);
    }
}

/// The records in a complete batch, or in a complete message of magic 0 or 1.
pub(super) struct EntryContent {
    /// The number of records.
    pub(super) records: u64,
    /// The offsets; `None` if they are not known.
    pub(super) offsets: Option<OffsetRange>,
    is_control: bool,
    /// False for an uncompressed message of magic 0 or 1, which is a record by itself.
    is_batch: bool,
}

impl EntryContent {
    /// Reads the node of the field `id`. Returns `None` if it is cut off, or its number of records is not known.
    fn read(id: FieldId, node: &[TapeEvent], is_produced: bool) -> Option<EntryContent> {
        // Only numbers are read, so the view needs no bytes.
        let view = StructView::new(node, &[], id.message);
        match id {
            RecordBatch::ID => EntryContent::of_batch(view.cast()?, is_produced),
            RecordSet::ID => EntryContent::of_legacy_message(view.cast()?),
            _ => None,
        }
    }

    fn of_batch(batch: RecordBatch, is_produced: bool) -> Option<EntryContent> {
        if !is_complete(batch.crc_status()) {
            return None;
        }
        let records = batch.records().declared_len()?;
        Some(EntryContent {
            records: records.into(),
            offsets: batch_offsets(batch, is_produced),
            is_control: batch.is_control_batch()?,
            is_batch: true,
        })
    }

    /// Reads a message of magic 0 or 1, like [`EntryContent::read`].
    pub(super) fn of_legacy_message(message: RecordSet) -> Option<EntryContent> {
        if !is_complete(message.crc_status()) {
            return None;
        }
        let is_wrapper = message.compression()? != 0;
        if is_wrapper {
            // Without a size, not all of the messages were decompressed.
            message.uncompressed_size()?;
        }

        let mut inner_messages = 0;
        let mut tally = RecordTally::default();
        for event in &message.untyped().events()[1..] {
            match *event {
                TapeEvent::Open {
                    field: RecordSet::ID, ..
                } => inner_messages += 1,
                TapeEvent::Leaf {
                    field: SET_RECORD_OFFSET,
                    value: FieldValue::Int(offset),
                    ..
                } => {
                    tally.add(1, false, Some(OffsetRange::new(offset, 0)));
                }
                TapeEvent::Fault {
                    fault: Fault::TooManyValues { .. },
                    ..
                } => return None,
                _ => {}
            }
        }
        Some(EntryContent {
            records: if is_wrapper { inner_messages } else { 1 },
            offsets: tally.offsets,
            is_control: false,
            is_batch: is_wrapper,
        })
    }
}

/// Whether a batch or message is complete, given the status of its checksum: only then was that verified.
fn is_complete(crc_status: Option<i8>) -> bool {
    crc_status.is_some_and(|status| i64::from(status) != CHECKSUM_UNVERIFIED)
}

/// The offsets that a batch of magic 2 covers. A producer's batch has only those that the broker has assigned, if any.
pub(super) fn batch_offsets(batch: RecordBatch, is_produced: bool) -> Option<OffsetRange> {
    if !is_produced {
        let last_delta = batch.last_offset_delta()?;
        return Some(OffsetRange::new(batch.base_offset()?, last_delta.into()));
    }
    let records = batch.records().declared_len()?;
    let first = batch.records().next()?.offset()?;
    Some(OffsetRange::new(first, i64::from(records) - 1))
}
