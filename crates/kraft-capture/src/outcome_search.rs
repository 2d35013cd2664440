//! The reader that runs ahead of an export of records, until the ledger has settled them. So no record is held back.
//!
//! It needs about as much time as the export, so it has its own thread.

use std::io;
use std::panic::resume_unwind;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};

use kraft_state::OutcomeTrace;

use super::name_search::NoObserver;
use super::pipeline::{Pipeline, ReadStep};

/// The number of frames after which the settled outcomes are passed on. That takes a look at each remembered batch.
const FRAMES_PER_UPDATE: u32 = 50_000;
/// The number of updates that may wait for the export.
const MAX_UPDATES_AHEAD: usize = 4;

/// A function that opens the captures again, with a ledger that traces outcomes.
type OpenAgain = Box<dyn FnOnce() -> io::Result<Pipeline<'static, NoObserver>> + Send>;

/// The outcomes that have become final, and the frame before which no more will follow.
type Update = (OutcomeTrace, u32);

/// Finds the final outcomes of produced records. It only opens the files for the first one.
pub(crate) struct OutcomeSearch {
    open: Option<OpenAgain>,
    reader: Option<(Receiver<Update>, JoinHandle<io::Result<()>>)>,
    trace: OutcomeTrace,
    settled_before: u32,
    /// The error that has ended the search.
    pub(crate) failure: Option<io::Error>,
}

impl OutcomeSearch {
    pub(crate) fn new(open: OpenAgain) -> OutcomeSearch {
        OutcomeSearch {
            open: Some(open),
            reader: None,
            trace: OutcomeTrace::default(),
            settled_before: 0,
            failure: None,
        }
    }

    /// Waits until the requests in a frame have their final outcomes. Returns `None` if the search has failed.
    pub(crate) fn outcomes_in(&mut self, frame: u32) -> Option<&OutcomeTrace> {
        if let Some(open) = self.open.take() {
            let (sender, receiver) = sync_channel(MAX_UPDATES_AHEAD);
            match thread::Builder::new().spawn(move || open().map(|pipeline| read_ahead(pipeline, &sender))) {
                Ok(thread) => self.reader = Some((receiver, thread)),
                Err(error) => self.failure = Some(error),
            }
        }
        while self.settled_before <= frame {
            let Ok((trace, settled_before)) = self.reader.as_ref()?.0.recv() else {
                let (_, thread) = self.reader.take()?;
                self.failure = thread.join().unwrap_or_else(|panic| resume_unwind(panic)).err();
                return None;
            };
            self.trace.take_before(frame);
            self.trace.append(trace);
            self.settled_before = settled_before;
        }
        Some(&self.trace)
    }
}

/// Reads to the end of the captures, or until nobody takes the updates.
fn read_ahead(mut pipeline: Pipeline<NoObserver>, updates: &SyncSender<Update>) {
    loop {
        let is_at_end = (0..FRAMES_PER_UPDATE).any(|_| pipeline.step() == ReadStep::End);
        let analysis = &mut pipeline.processor.sink.analysis;
        let update = if is_at_end {
            (analysis.state().final_outcomes().unwrap_or_default(), u32::MAX)
        } else {
            analysis.take_settled_outcomes()
        };
        if updates.send(update).is_err() || is_at_end {
            return;
        }
    }
}
