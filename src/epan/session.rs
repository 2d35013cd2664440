//! Gives entry points the [`Plugin`], and decides when it is lent to the [`Worker`].

use std::cell::RefCell;
use std::ffi::c_int;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{env, mem};

use kraft_analysis::Queue;
use kraft_protocol::util::{FrameRef, Timestamp};

use super::frames::FrameNumbers;
use super::panics::catch_panic;
use super::plugin::Plugin;
use super::worker::Worker;

/// The size in bytes of a batch for the worker: about 15 small messages. Before a question, epan's thread runs the newest itself.
const BATCH_FOR_WORKER: usize = 12 << 10;
/// The size in bytes of a batch without a worker. With fewer messages, epan and the analysis would evict each other's code.
const BATCH_WITHOUT_WORKER: usize = 512 << 10;

/// For tests: whether each frame is a batch of its own.
static HAS_SMALL_BATCHES: LazyLock<bool> = LazyLock::new(|| env::var_os("KRAFT_TEST_SMALL_BATCHES").is_some());

/// The state of the open capture file, as epan's thread sees it.
#[derive(Default)]
pub(super) struct Session {
    /// `None` before its first use, and while it is lent.
    plugin: Option<Box<Plugin>>,
    /// The frame numbers of the plugin while the rest is lent. Each frame needs them.
    kept_frames: Option<FrameNumbers>,
    pub(super) queue: Queue,
    /// `None` before the first batch, and `Some(None)` if there can be no worker.
    worker: Option<Option<Worker>>,
    /// The number of batches that were passed to the worker, for Wireshark's log.
    pub(super) lent_batches: u64,
}

impl Session {
    /// The plugin, after the analysis has seen all queued input.
    #[inline]
    pub(super) fn plugin(&mut self) -> &mut Plugin {
        if self.is_behind() {
            self.catch_up();
        }
        self.plugin.get_or_insert_with(new_plugin)
    }

    /// The plugin without the results of queued input. Returns `None` while it is lent.
    pub(super) fn plugin_unless_lent(&mut self) -> Option<&mut Plugin> {
        self.plugin.as_deref_mut()
    }

    /// Whether the analysis may not have seen all input yet.
    #[inline]
    pub(super) fn is_behind(&self) -> bool {
        self.kept_frames.is_some() || !self.queue.batch.inputs.is_empty()
    }

    #[inline(never)]
    fn catch_up(&mut self) {
        self.queue.interrupt();
        if let (Some(Some(worker)), None) = (&self.worker, &self.plugin) {
            self.plugin = worker.recall();
        }
        let plugin = self.plugin.get_or_insert_with(new_plugin);
        if let Some(frames) = self.kept_frames.take() {
            plugin.frames = frames;
        }
        plugin.run_batch(&self.queue.batch);
        self.queue.batch.clear();
    }

    /// The frame numbers, which need no result of the analysis.
    #[inline]
    pub(super) fn frames(&mut self) -> &mut FrameNumbers {
        match &mut self.kept_frames {
            Some(frames) => frames,
            None => &mut self.plugin.get_or_insert_with(new_plugin).frames,
        }
    }

    /// Queues the end of a frame.
    #[inline]
    pub(super) fn end_frame(&mut self, frame: FrameRef, capture_start: Timestamp) {
        if let (Some(plugin), false) = (&self.plugin, self.is_behind()) {
            self.queue
                .resume(plugin.analysis.state(), |key| plugin.reordering.has_hole_in(key));
        }
        self.queue.add_frame_end(frame, capture_start);
    }

    /// Passes the batch to the worker if it is large enough, or runs it if there can be no worker. Call this between frames.
    #[inline]
    pub(super) fn pass_on_batch(&mut self) {
        let size = if *HAS_SMALL_BATCHES {
            usize::MAX
        } else {
            self.queue.batch.size()
        };
        if size < BATCH_FOR_WORKER {
            return;
        }
        let Some(worker) = self.worker.get_or_insert_with(Worker::start) else {
            if size >= BATCH_WITHOUT_WORKER {
                self.catch_up();
            }
            return;
        };

        if let Some(mut plugin) = self.plugin.take() {
            self.kept_frames = Some(mem::take(&mut plugin.frames));
            worker.lend(plugin);
        }
        self.lent_batches += 1;
        let keeps_up = worker.add(&mut self.queue.batch);
        if !keeps_up {
            self.catch_up();
        }
    }

    /// Runs all queued input, and ends the worker's thread.
    pub(super) fn finish_queue(&mut self) {
        self.plugin();
        if let Some(worker) = self.worker.take().flatten() {
            worker.stop();
        }
    }
}

/// Creates the state on the heap. Otherwise, each entry point would reserve room for it on the stack.
#[cold]
#[inline(never)]
fn new_plugin() -> Box<Plugin> {
    Box::default()
}

struct SessionCell(RefCell<Option<Session>>);

// SAFETY: epan opens, dissects and closes files in a single thread, and the worker calls no entry point.
unsafe impl Sync for SessionCell {}

static SESSION: SessionCell = SessionCell(RefCell::new(None));

/// Runs the body of an entry point with the state of the plugin, which is created if necessary. The analysis first gets
/// all queued input. Returns `None` if the body panics, or if another entry point is running.
#[inline]
pub(super) fn with_plugin<T>(body: impl FnOnce(&mut Plugin) -> T) -> Option<T> {
    with_session(|session| body(session.plugin()))
}

/// Like [`with_plugin`], for an entry point that needs no result of the analysis.
#[inline]
pub(super) fn with_session<T>(body: impl FnOnce(&mut Session) -> T) -> Option<T> {
    catch_panic(|| body(SESSION.0.borrow_mut().get_or_insert_default()))
}

static CLOSED_SESSIONS: AtomicU64 = AtomicU64::new(0);

/// The number of epan sessions that have ended and had at least one frame. In a live capture, tshark also ends a
/// session before the first frame, which does not count.
pub(super) fn closed_sessions() -> u64 {
    CLOSED_SESSIONS.load(Ordering::Relaxed)
}

/// Frees the state when the capture file is closed. The exports that tshark has not finished go on in its next session.
/// So do its late fields, and the marks if `keeps_marks` is set.
#[unsafe(no_mangle)]
extern "C" fn kraft_file_closed(keeps_marks: c_int) {
    let exports = catch_panic(|| {
        let mut session = SESSION.0.take()?;
        session.finish_queue();
        let closed = *session.plugin?;
        if closed.analysis.state().capture.coverage.frames > 0 {
            CLOSED_SESSIONS.fetch_add(1, Ordering::Relaxed);
        }
        if keeps_marks != 0 {
            with_plugin(|plugin| plugin.marks = closed.marks);
        }
        if let Some(late_fields) = closed.late_fields.for_next_session() {
            with_plugin(|plugin| plugin.late_fields = late_fields);
        }
        closed.exports.for_next_session(closed.analysis.state())
    });
    if let Some(exports) = exports.flatten() {
        with_plugin(|plugin| plugin.exports = exports);
    }
}
