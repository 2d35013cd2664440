//! The thread that goes on with a long run, while epan's thread paints the frames before.

use std::sync::mpsc::{self, Receiver, Sender, SyncSender};
use std::thread::JoinHandle;

use super::chunk::Chunk;
use super::predictor::{HUGE_SCRIPT, Predictor};
use crate::epan::state::session::{self, Loan};
use crate::epan::wrappers::Turn;
use crate::epan::wrappers::threads::spawn_beside_epan;

/// The number of frames with which epan's thread begins a run itself. It then has work until the runner has woken up.
pub(super) const FIRST_CHUNK: usize = 8;
/// The largest number of frames in a chunk.
pub(super) const MAX_CHUNK: usize = 512;
/// The number of chunks that may wait for epan.
const MAX_WAITING: usize = 8;

/// A chunk. With the last one of a run, the predictor comes back.
type Filled = (Chunk, Option<Box<Predictor>>);

/// The handle of the thread. [Stop](Runner::stop) it before the plugin is unloaded.
pub(super) struct Runner {
    loan: Loan,
    runs: Sender<Box<Predictor>>,
    filled: Receiver<Filled>,
    /// Returns chunks, so that their memory is used again.
    used: Sender<Chunk>,
    thread: JoinHandle<()>,
    /// How often epan's thread has had to wait.
    pub(super) waits: u64,
}

impl Runner {
    /// Returns `None` if there can be no second thread.
    pub(super) fn start() -> Option<Runner> {
        let (runs, next_runs) = mpsc::channel();
        let (send_filled, filled) = mpsc::sync_channel(MAX_WAITING);
        let (used, spare) = mpsc::channel();
        let loan = Loan::default();
        let borrowed = loan.clone();
        let thread = spawn_beside_epan(move || {
            for predictor in next_runs {
                if run(predictor, &borrowed, &spare, &send_filled).is_none() {
                    break;
                }
            }
        })?;
        Some(Runner {
            loan,
            runs,
            filled,
            used,
            thread,
            waits: 0,
        })
    }

    /// Lends it the plugin for the rest of a run.
    pub(super) fn continue_run(&self, turn: &Turn, predictor: Box<Predictor>) {
        session::lend(turn, &self.loan);
        // If the thread has ended, so has the run.
        let _ = self.runs.send(predictor);
    }

    /// Replaces a chunk with the next one of the run. Returns the predictor if that is the last.
    pub(super) fn next(&mut self, chunk: &mut Chunk) -> Option<Box<Predictor>> {
        let received = self.filled.try_recv().or_else(|_| {
            self.waits += 1;
            self.filled.recv()
        });
        let (next, predictor) = received.unwrap_or_default();
        let mut used = std::mem::replace(chunk, next);
        if used.script.size() < HUGE_SCRIPT {
            let _ = self.used.send(used);
        }
        predictor
    }

    /// Ends the thread, and waits for that.
    pub(super) fn stop(self) {
        drop((self.runs, self.filled));
        // A panic has already been printed.
        let _ = self.thread.join();
    }
}

/// Fills chunks until the run ends, or epan's thread takes the plugin back. Returns `None` if the thread is to end.
fn run(mut predictor: Box<Predictor>, loan: &Loan, spare: &Receiver<Chunk>, filled: &SyncSender<Filled>) -> Option<()> {
    let mut frames = FIRST_CHUNK;
    loop {
        let mut chunk = spare.try_recv().unwrap_or_default();
        // Each chunk is ready before epan has used up those before it.
        let count = (frames / 8).clamp(FIRST_CHUNK / 2, MAX_CHUNK);
        frames += count;
        match loan.lock().as_mut() {
            Some(plugin) => predictor.fill(&mut chunk, count, plugin),
            None => chunk = Chunk::default(),
        }
        if !chunk.is_continued {
            return filled.send((chunk, Some(predictor))).ok();
        }
        filled.send((chunk, None)).ok()?;
    }
}
