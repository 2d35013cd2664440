//! The thread that analyzes queued input while epan reads the next frames. It never calls epan.
//!
//! epan's thread lends it the whole [`Plugin`], and takes that back before it asks a question. Whichever thread holds the lock
//! runs the waiting batches, so epan's thread does not wait for a worker that has yet to get a CPU.

use std::sync::mpsc::{self, Receiver, Sender, TryRecvError};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::{mem, thread};

use kraft_analysis::Batch;

use super::plugin::Plugin;
use crate::epan::wrappers::program::avoid_preempting;

/// The size in bytes of all waiting batches at which epan's thread stops reading.
const MAX_BACKLOG: usize = 8 << 20;
/// The usual size of the main thread's stack, in bytes.
const STACK_SIZE: usize = 8 << 20;

/// What a thread needs to run batches.
struct Work {
    /// `None` unless it is lent. Batches are only sent while it is.
    plugin: Option<Box<Plugin>>,
    waiting: Receiver<Batch>,
    /// Returns batches, so that their memory is used again.
    finished: Sender<Batch>,
}

impl Work {
    /// Runs all waiting batches. Returns whether more may come.
    fn run(&mut self) -> bool {
        loop {
            let batch = match self.waiting.try_recv() {
                Ok(batch) => batch,
                Err(error) => return error == TryRecvError::Empty,
            };
            self.plugin.as_mut().expect("the plugin is lent").run_batch(&batch);
            // This only fails while the worker is stopped.
            let _ = self.finished.send(batch);
        }
    }
}

/// A panic releases the lock. So even if it ends the worker, epan's thread gets the plugin back.
fn lock(work: &Mutex<Work>) -> MutexGuard<'_, Work> {
    work.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The handle of the thread. [Stop](Worker::stop) it before the plugin is unloaded.
pub(crate) struct Worker {
    work: Arc<Mutex<Work>>,
    waiting: Sender<Batch>,
    finished: Receiver<Batch>,
    /// The size in bytes of the batches that have not come back.
    backlog: usize,
    thread: thread::JoinHandle<()>,
}

impl Worker {
    /// Returns `None` if the process has only one CPU, or if the system refuses a thread.
    pub(crate) fn start() -> Option<Worker> {
        if thread::available_parallelism().ok()?.get() == 1 {
            return None;
        }
        let (send_waiting, receive_waiting) = mpsc::channel();
        let (send_finished, receive_finished) = mpsc::channel();
        let work = Arc::new(Mutex::new(Work {
            plugin: None,
            waiting: receive_waiting,
            finished: send_finished,
        }));
        let shared = Arc::clone(&work);
        let builder = thread::Builder::new().name("kraft".into()).stack_size(STACK_SIZE);
        let thread = builder.spawn(move || {
            // It may have to share a CPU with epan's thread, and is woken for each batch.
            avoid_preempting();
            while lock(&shared).run() {
                thread::park();
            }
        });
        Some(Worker {
            work,
            waiting: send_waiting,
            finished: receive_finished,
            backlog: 0,
            thread: thread.ok()?,
        })
    }

    /// Gives the worker the plugin, until it is [recalled](Worker::recall).
    pub(crate) fn lend(&self, plugin: Box<Plugin>) {
        lock(&self.work).plugin = Some(plugin);
    }

    /// Takes the input out of a batch. The plugin must be lent. Returns false if too much input is waiting.
    pub(crate) fn add(&mut self, batch: &mut Batch) -> bool {
        let mut next = Batch::default();
        for finished in self.finished.try_iter() {
            self.backlog -= finished.size();
            next = finished;
        }
        next.clear();
        self.backlog += batch.size();
        // This cannot fail, because `work` has the receiver.
        let _ = self.waiting.send(mem::replace(batch, next));
        self.thread.thread().unpark();
        self.backlog < MAX_BACKLOG
    }

    /// Returns the plugin after it has got all batches, or `None` if it is not lent.
    pub(crate) fn recall(&self) -> Option<Box<Plugin>> {
        let mut work = lock(&self.work);
        work.run();
        work.plugin.take()
    }

    /// Ends the thread, and waits for that.
    pub(crate) fn stop(self) {
        drop(self.waiting);
        self.thread.thread().unpark();
        // A panic has already been printed.
        let _ = self.thread.join();
    }
}
