//! Determines the offset that each record has in its partition.
//!
//! A producer does not know it, and writes placeholders. The broker assigns the offsets, and returns the first one.

use super::layout::{MAGIC_AT, batch_size, bytes_at};

/// The source of the offsets of the records that follow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordOffsets {
    /// The records come from a log. This number has to be added to the offsets in them.
    Stored(i64),
    /// The records come from a producer, and the broker has assigned this offset to the next one.
    Assigned(i64),
    /// The offsets are not known.
    Unknown,
}

impl RecordOffsets {
    /// The offset of the next record, whose bytes give it the offset `written`. Returns `None` if it is not known.
    pub(super) fn take(&mut self, written: i64) -> Option<i64> {
        match *self {
            RecordOffsets::Stored(shift) => Some(written.wrapping_add(shift)),
            RecordOffsets::Assigned(next) => {
                *self = next
                    .checked_add(1)
                    .map_or(RecordOffsets::Unknown, RecordOffsets::Assigned);
                Some(next)
            }
            RecordOffsets::Unknown => None,
        }
    }

    /// Gives up on assigned offsets, because records are missing or out of order.
    pub(super) fn lose_count(&mut self) {
        if let RecordOffsets::Assigned(_) = self {
            *self = RecordOffsets::Unknown;
        }
    }

    /// The source for the decompressed `messages` in a wrapper of magic 1. In a log, their offsets are relative, and the
    /// wrapper has the absolute offset of the last one (KIP-31).
    pub(super) fn inside_wrapper(self, wrapper_offset: i64, messages: &[u8], is_complete: bool) -> RecordOffsets {
        if !matches!(self, RecordOffsets::Stored(_)) {
            return self;
        }
        let shift = last_offset(messages).and_then(|last| wrapper_offset.checked_sub(last));
        match shift {
            Some(shift @ 0..) if is_complete => RecordOffsets::Stored(shift),
            _ => RecordOffsets::Unknown,
        }
    }
}

/// The offset in the last message of a set. Returns `None` unless the set consists of complete messages.
fn last_offset(mut messages: &[u8]) -> Option<i64> {
    loop {
        let (message, rest) = messages.split_at_checked(batch_size(messages)?)?;
        if message[MAGIC_AT] > 1 {
            return None;
        }
        if rest.is_empty() {
            return bytes_at(message, 0).map(i64::from_be_bytes);
        }
        messages = rest;
    }
}
