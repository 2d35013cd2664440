//! The second reader of an export of records, which runs ahead to the end of each transaction. So no record is held back.

use kraft_analysis::{Analysis, Dissection, Pdu};
use kraft_export::{TransactionLog, TransactionOutcome, TransactionalWrite};
use kraft_protocol::bytes::Tape;

use crate::file::search_progress::SearchProgress;
use crate::stream::observer::PduObserver;
use crate::stream::pipeline::{Pipeline, ReadStep};

/// A function that opens the captures again. It returns `None` if they can be read only once.
type OpenAgain = Box<dyn FnOnce() -> Option<Pipeline<'static, TransactionLog>>>;

/// Finds the outcomes of transactions. Most captures have none, so it only opens the files for the first one.
pub(crate) struct TransactionSearch {
    open: Option<OpenAgain>,
    pipeline: Option<Box<Pipeline<'static, TransactionLog>>>,
    is_at_end: bool,
    progress: SearchProgress,
}

impl TransactionSearch {
    pub(crate) fn new(open: OpenAgain, progress: SearchProgress) -> TransactionSearch {
        TransactionSearch {
            open: Some(open),
            pipeline: None,
            is_at_end: false,
            progress,
        }
    }

    /// Reads on until the transaction of a write ends. Returns `None` if the captures do not show that.
    pub(crate) fn outcome_of(&mut self, write: TransactionalWrite) -> Option<TransactionOutcome> {
        if let Some(open) = self.open.take() {
            self.pipeline = open().map(Box::new);
        }
        let pipeline = self.pipeline.as_mut()?;
        loop {
            let log = &mut pipeline.processor.sink.observer;
            log.forget_before(write);
            let outcome = log.outcome_of(write);
            if outcome.is_some() || self.is_at_end {
                self.progress.stop();
                return outcome;
            }
            self.is_at_end = pipeline.step() == ReadStep::End;
            self.progress.update(pipeline.progress());
        }
    }
}

impl PduObserver for TransactionLog {
    fn on_pdu(&mut self, dissection: &Dissection, pdu: &Pdu, tape: &Tape, analysis: &Analysis) {
        TransactionLog::on_pdu(self, dissection, pdu, tape, analysis.state());
    }
}
