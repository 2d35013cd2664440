//! Holds the batches of a metadata transaction until it ends (KIP-868), so that their lines can say whether they count.

use std::collections::VecDeque;
use std::ops::Range;

use kraft_protocol::decode::records::{BatchHeader, RecordCursor};
use kraft_protocol::decode::{log_record_type, visit_log_records};
use kraft_protocol::util::limits;
use kraft_state::facts::image::TransactionMark;

use super::record::{Record, RecordStatus};

/// A batch of the metadata log.
#[derive(Debug)]
pub(super) struct LogBatch {
    pub(super) bytes: Vec<u8>,
    /// What all its records have in common. Its status applies to those without a mark.
    pub(super) origin: Box<Record>,
    /// False if it is only read for what it says about other batches.
    pub(super) is_selected: bool,
    /// The offsets of the transactions that were aborted or have not ended.
    marks: Vec<(Range<i64>, RecordStatus)>,
}

impl LogBatch {
    pub(super) fn new(bytes: Vec<u8>, origin: Box<Record>, is_selected: bool) -> LogBatch {
        LogBatch {
            bytes,
            origin,
            is_selected,
            marks: Vec::new(),
        }
    }

    /// The status of the record with this offset; `None` if it is that of the batch.
    pub(super) fn mark_at(&self, offset: i64) -> Option<RecordStatus> {
        let later = self.marks.partition_point(|(offsets, _)| offsets.end <= offset);
        let (offsets, status) = self.marks.get(later)?;
        offsets.contains(&offset).then_some(*status)
    }

    fn offsets(&self) -> Range<i64> {
        BatchHeader::parse(&self.bytes).map_or(0..0, |header| header.base_offset..header.next_offset)
    }
}

/// The batches of one log, from the start of its open transaction on.
#[derive(Debug, Default)]
pub(super) struct TransactionHold {
    held: Vec<LogBatch>,
    held_bytes: usize,
    /// The offsets of the open transaction so far.
    open: Option<Range<i64>>,
    cursor: RecordCursor,
}

impl TransactionHold {
    /// Adds the next batch, and moves those to `ready` that need not wait.
    pub(super) fn add(&mut self, batch: LogBatch, ready: &mut VecDeque<LogBatch>) {
        let offsets = batch.offsets();
        // A node that catches up gets old batches between the new ones.
        let continues = self.open.as_ref().is_none_or(|open| open.end == offsets.start);
        let counts = continues && batch.origin.status != RecordStatus::Replaced;
        let marks = if counts { self.marks_in(&batch) } else { Vec::new() };
        self.held_bytes += batch.bytes.len() + size_of::<LogBatch>();
        self.held.push(batch);

        for (offset, mark) in marks {
            let ended = self.open.take();
            match (mark, ended) {
                (TransactionMark::Begin, _) => self.open = Some(offset..offset),
                (TransactionMark::Abort, Some(open)) => {
                    self.mark(open.start..offset.saturating_add(1), RecordStatus::Aborted);
                }
                (TransactionMark::Abort | TransactionMark::End, _) => {}
            }
            // Only the new batch can belong to a later transaction.
            let earlier = self.held.len() - 1;
            ready.extend(self.held.drain(..earlier));
            self.held_bytes = 0;
        }
        if let (Some(open), true) = (&mut self.open, counts) {
            open.end = offsets.end;
        }
        if self.open.is_none() || self.held_bytes > limits::HELD_LOG_BYTES {
            self.release(ready);
        }
    }

    /// Moves all batches to `ready`, although their transaction may not have ended.
    pub(super) fn release(&mut self, ready: &mut VecDeque<LogBatch>) {
        if let Some(open) = self.open.clone() {
            self.mark(open, RecordStatus::Uncommitted);
        }
        ready.extend(self.held.drain(..));
        self.held_bytes = 0;
    }

    /// The records of a batch that begin or end a transaction, with their offsets.
    fn marks_in(&mut self, batch: &LogBatch) -> Vec<(i64, TransactionMark)> {
        let mut marks = Vec::new();
        if let Some(header) = BatchHeader::parse(&batch.bytes) {
            // A malformed record is reported when its line is due.
            visit_log_records(&header, &mut self.cursor, |offset, record| {
                let mark = log_record_type(record, header.is_control).and_then(TransactionMark::of);
                marks.extend(mark.map(|mark| (offset, mark)));
            });
        }
        marks
    }

    fn mark(&mut self, offsets: Range<i64>, status: RecordStatus) {
        for batch in &mut self.held {
            if batch.origin.status != RecordStatus::Replaced {
                batch.marks.push((offsets.clone(), status));
            }
        }
    }
}
