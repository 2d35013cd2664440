//! Finds out how the transactions in the segments of a partition have ended. Their markers come after their records.

use std::collections::BTreeSet;

use foldhash::HashMap;
use kraft_export::TransactionOutcome;
use kraft_protocol::decode::records::BatchHeader;

use super::batches::LogBatches;
use super::log_file::LogFile;

/// The transactions that were not committed, each as its producer id and its first offset.
#[derive(Debug, Default)]
pub(super) struct StoredTransactions {
    aborted: BTreeSet<(i64, i64)>,
    open: HashMap<i64, i64>,
}

impl StoredTransactions {
    /// Reads all segments.
    pub(super) fn scan(segments: &[LogFile]) -> StoredTransactions {
        let mut transactions = StoredTransactions::default();
        let mut batches = LogBatches::new(segments, false);
        while batches.advance() {
            let batch = batches.batch();
            let (Some(producer), true) = (batch.producer_id(), batch.is_transactional) else {
                continue;
            };
            if !batch.is_control {
                transactions.open.entry(producer).or_insert(batch.base_offset);
            } else if let Some(first) = transactions.open.remove(&producer)
                && batch.is_abort_marker()
            {
                transactions.aborted.insert((producer, first));
            }
        }
        transactions
    }

    /// The outcome of a transactional batch; `None` if the segments have no marker for it. Call this for each one in order.
    pub(super) fn outcome_of(&mut self, batch: &BatchHeader) -> Option<TransactionOutcome> {
        if batch.is_aborted(&mut self.aborted) {
            return Some(TransactionOutcome::Aborted);
        }
        match self.open.get(&batch.producer_id()?) {
            Some(first) if *first <= batch.base_offset => None,
            _ => Some(TransactionOutcome::Committed),
        }
    }
}
