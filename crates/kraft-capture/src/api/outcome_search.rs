//! The reader that runs ahead of an export of records, until the ledger has settled them. So no record is held back.
//!
//! It needs about as much time as the export, so it has its own thread if the user allows several.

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

/// The pass that finds the outcomes.
enum OutcomePass {
    Here(Box<Pipeline<'static, NoObserver>>),
    Thread(Receiver<Update>, JoinHandle<io::Result<()>>),
}

/// Finds the final outcomes of produced records. It only opens the files for the first one.
pub(crate) struct OutcomeSearch {
    open: Option<OpenAgain>,
    has_own_thread: bool,
    pass: Option<OutcomePass>,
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
    pub(crate) fn new(
        open: OpenAgain,
        size: Option<u64>,
        has_own_thread: bool,
        progress: SearchProgress,
    ) -> OutcomeSearch {
        OutcomeSearch {
            open: Some(open),
            has_own_thread,
            pass: None,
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
            match self.start(open) {
                Ok(pass) => self.pass = Some(pass),
                Err(error) => self.failure = Some(error),
            }
        }
        while self.settled_before <= frame {
            let Some((trace, settled_before)) = self.next_update() else {
                if let OutcomePass::Thread(_, thread) = self.pass.take()? {
                    self.failure = thread.join().unwrap_or_else(|panic| resume_unwind(panic)).err();
                }
                return None;
            };
            self.trace.take_before(frame);
            self.trace.append(trace);
            self.settled_before = settled_before;
        }
        Some(&self.trace)
    }

    fn start(&self, open: OpenAgain) -> io::Result<OutcomePass> {
        if !self.has_own_thread {
            return Ok(OutcomePass::Here(Box::new(open()?)));
        }
        let (sender, receiver) = sync_channel(MAX_UPDATES_AHEAD);
        let position = Arc::clone(&self.position);
        let search = move || open().map(|pipeline| read_ahead(pipeline, &sender, &position));
        Ok(OutcomePass::Thread(receiver, thread::Builder::new().spawn(search)?))
    }

    /// Reads on, or waits for the thread. Returns `None` if that has ended.
    fn next_update(&mut self) -> Option<Update> {
        let mut show = |position| self.progress.update((position, self.size));
        let update = match self.pass.as_mut()? {
            OutcomePass::Here(pipeline) => Some(read_update(pipeline, show)),
            OutcomePass::Thread(updates, _) => loop {
                match updates.recv_timeout(PROGRESS_INTERVAL) {
                    Err(RecvTimeoutError::Timeout) => show(self.position.load(Ordering::Relaxed)),
                    result => break result.ok(),
                }
            },
        };
        self.progress.stop();
        update
    }
}

/// Reads to the end of the captures, or until nobody takes the updates.
fn read_ahead(mut pipeline: Pipeline<NoObserver>, updates: &SyncSender<Update>, position: &AtomicU64) {
    loop {
        let update = read_update(&mut pipeline, |bytes| position.store(bytes, Ordering::Relaxed));
        let (_, settled_before) = update;
        if updates.send(update).is_err() || settled_before == u32::MAX {
            return;
        }
    }
}

/// Reads the frames for the next update. `on_position` gets the number of bytes that were read.
fn read_update(pipeline: &mut Pipeline<NoObserver>, mut on_position: impl FnMut(u64)) -> Update {
    for _ in 0..FRAMES_PER_UPDATE {
        on_position(pipeline.captures.position());
        if pipeline.step() == ReadStep::End {
            let outcomes = pipeline.processor.sink.analysis.state().final_outcomes();
            return (outcomes.unwrap_or_default(), u32::MAX);
        }
    }
    pipeline.processor.sink.analysis.take_settled_outcomes()
}
