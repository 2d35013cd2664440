//! Holds the batches of a metadata transaction until it ends (KIP-868), so that their lines can say whether they count.

use std::collections::VecDeque;
use std::ops::Range;

use foldhash::HashMap;
use kraft_protocol::decode::records::{BatchHeader, RecordCursor};
use kraft_protocol::decode::{log_record_type, visit_log_records};
use kraft_state::facts::image::TransactionMark;
use kraft_state::{LogPart, LogTransactions, RecordFate};

use super::record::{Record, RecordStatus};

/// The offsets of the records that do not count, in ascending order.
type StatusRanges = Vec<(Range<i64>, RecordStatus)>;

/// A batch of the metadata log.
#[derive(Debug)]
pub(super) struct LogBatch {
    pub(super) bytes: Vec<u8>,
    /// What all its records have in common. Its status applies to those without a mark.
    pub(super) origin: Box<Record>,
    /// False if it is only read for what it says about other batches.
    pub(super) is_selected: bool,
    marks: StatusRanges,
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
}

/// The records of a batch between two places at which transactions begin or end.
#[derive(Debug)]
struct BatchPiece {
    batch_number: u64,
    offsets: Range<i64>,
    /// The batch itself, if this is its last piece.
    batch: Option<LogBatch>,
}

/// The marks of the batches whose last piece still waits, by their numbers.
#[derive(Debug, Default)]
struct EarlierMarks(HashMap<u64, StatusRanges>);

impl EarlierMarks {
    /// Records the fate of a piece. With the last one, its batch is ready.
    fn settle(&mut self, piece: BatchPiece, fate: RecordFate, ready: &mut VecDeque<LogBatch>) {
        let status = match fate {
            RecordFate::Applied => None,
            RecordFate::Aborted => Some(RecordStatus::Aborted),
            RecordFate::Undecided | RecordFate::Evicted => Some(RecordStatus::Uncommitted),
        };
        if let Some(status) = status {
            let marks = self.0.entry(piece.batch_number).or_default();
            marks.push((piece.offsets, status));
        }
        if let Some(mut batch) = piece.batch {
            batch.marks = self.0.remove(&piece.batch_number).unwrap_or_default();
            ready.push_back(batch);
        }
    }
}

/// The batches of one log that wait for the end of a transaction.
#[derive(Debug, Default)]
pub(super) struct TransactionHold {
    transactions: LogTransactions<BatchPiece>,
    marks: EarlierMarks,
    batch_count: u64,
    cursor: RecordCursor,
}

impl TransactionHold {
    /// Adds the next batch, and moves those to `ready` that need not wait.
    pub(super) fn add(&mut self, batch: LogBatch, ready: &mut VecDeque<LogBatch>) {
        self.batch_count += 1;
        let piece = |offsets, batch| BatchPiece {
            batch_number: self.batch_count,
            offsets,
            batch,
        };
        let settle = |piece, fate| self.marks.settle(piece, fate, ready);
        let size = batch.bytes.len() + size_of::<BatchPiece>() + size_of::<Record>();
        let is_in_log = batch.origin.status != RecordStatus::Replaced;
        let (Some(header), true) = (BatchHeader::parse(&batch.bytes), is_in_log) else {
            return self.transactions.add_replaced(piece(0..0, Some(batch)), size, settle);
        };

        let offsets = header.base_offset..header.next_offset;
        let mut parts = Vec::new();
        let mut start = offsets.start;
        // A malformed record is reported when its line is due.
        visit_log_records(&header, &mut self.cursor, |offset, record| {
            let Some(mark) = log_record_type(record, header.is_control).and_then(TransactionMark::of) else {
                return;
            };
            // The record with the mark belongs to the transaction.
            let end = offset.saturating_add((mark != TransactionMark::Begin).into());
            parts.push(LogPart::Content(piece(start..end, None), size_of::<BatchPiece>()));
            parts.push(LogPart::Mark(mark));
            start = end;
        });
        let last = LogPart::Content(piece(start..offsets.end, Some(batch)), size);
        self.transactions.add(offsets, parts.into_iter().chain([last]), settle);
    }

    /// Moves all batches to `ready`, although their transaction may not have ended.
    pub(super) fn release(&mut self, ready: &mut VecDeque<LogBatch>) {
        self.transactions
            .finish(|piece, fate| self.marks.settle(piece, fate, ready));
    }
}
