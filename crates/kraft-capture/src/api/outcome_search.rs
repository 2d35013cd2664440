//! The reader that runs ahead of an export of records, until the ledger has settled them. So no record is held back.
//!
//! It needs about as much time as the export, so it has its own thread.

use std::io;
use std::panic::resume_unwind;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use kraft_state::OutcomeTrace;

use super::name_search::NoObserver;
use crate::file::search_progress::SearchProgress;
use crate::stream::pipeline::{Pipeline, ReadStep};

/// The number of frames after which the settled outcomes are passed on. That takes a look at each remembered batch.
const FRAMES_PER_UPDATE: u32 = 50_000;
/// The number of updates that may wait for the export.
const MAX_UPDATES_AHEAD: usize = 4;
/// How often the progress of the search is reported while the export waits for it.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(20);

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
    /// The number of bytes that the thread has read.
    position: Arc<AtomicU64>,
    /// The size of the captures in bytes.
    size: Option<u64>,
    progress: SearchProgress,
    /// The error that has ended the search.
    pub(crate) failure: Option<io::Error>,
}

impl OutcomeSearch {
    pub(crate) fn new(open: OpenAgain, size: Option<u64>, progress: SearchProgress) -> OutcomeSearch {
        OutcomeSearch {
            open: Some(open),
            reader: None,
            trace: OutcomeTrace::default(),
            settled_before: 0,
            position: Arc::default(),
            size,
            progress,
            failure: None,
        }
    }

    /// Waits until the requests in a frame have their final outcomes. Returns `None` if the search has failed.
    pub(crate) fn outcomes_in(&mut self, frame: u32) -> Option<&OutcomeTrace> {
        if let Some(open) = self.open.take() {
            let (sender, receiver) = sync_channel(MAX_UPDATES_AHEAD);
            let position = Arc::clone(&self.position);
            let search = move || open().map(|pipeline| read_ahead(pipeline, &sender, &position));
            match thread::Builder::new().spawn(search) {
                Ok(thread) => self.reader = Some((receiver, thread)),
                Err(error) => self.failure = Some(error),
            }
        }
        while self.settled_before <= frame {
            let Some((trace, settled_before)) = self.next_update() else {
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

    /// Waits for the thread. Returns `None` if it has ended.
    fn next_update(&mut self) -> Option<Update> {
        let (updates, _) = self.reader.as_ref()?;
        loop {
            let result = updates.recv_timeout(PROGRESS_INTERVAL);
            if !matches!(result, Err(RecvTimeoutError::Timeout)) {
                self.progress.stop();
                return result.ok();
            }
            self.progress.update((self.position.load(Ordering::Relaxed), self.size));
        }
    }
}

/// Reads to the end of the captures, or until nobody takes the updates.
fn read_ahead(mut pipeline: Pipeline<NoObserver>, updates: &SyncSender<Update>, position: &AtomicU64) {
    loop {
        let is_at_end = (0..FRAMES_PER_UPDATE).any(|_| {
            position.store(pipeline.captures.position(), Ordering::Relaxed);
            pipeline.step() == ReadStep::End
        });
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
