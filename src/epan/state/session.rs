//! Gives entry points the [`Plugin`], and decides when it is lent to the [`Worker`].

use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering};
use std::{env, mem};

use kraft_analysis::Queue;
use kraft_protocol::util::{FrameRef, Timestamp};

use super::frames::FrameNumbers;
use super::plugin::Plugin;
use super::worker::Worker;
use crate::epan::program::demand::TSHARK;
use crate::epan::wrappers::{Global, PacketInfo, Turn, catch_panic};

/// The size in bytes of a batch for the worker: about 15 small messages. Before a question, epan's thread runs the newest itself.
const BATCH_FOR_WORKER: usize = 12 << 10;
/// The size in bytes of a batch without a worker. With fewer messages, epan and the analysis would evict each other's code.
const BATCH_WITHOUT_WORKER: usize = 512 << 10;

/// For tests: whether each frame is a batch of its own.
static HAS_SMALL_BATCHES: LazyLock<bool> = LazyLock::new(|| env::var_os("KRAFT_TEST_SMALL_BATCHES").is_some());

/// The state of the open capture file, as epan's thread sees it.
#[derive(Default)]
pub(crate) struct Session {
    /// `None` before its first use, and while it is lent.
    plugin: Option<Box<Plugin>>,
    /// The frame numbers of the plugin while the rest is lent. Each frame needs them.
    kept_frames: Option<FrameNumbers>,
    pub(crate) queue: Queue,
    /// `None` before the first batch, and `Some(None)` if there can be no worker.
    worker: Option<Option<Worker>>,
    /// The number of batches that were passed to the worker, for Wireshark's log.
    pub(crate) lent_batches: u64,
}

impl Session {
    /// The plugin, after the analysis has seen all queued input.
    #[inline]
    pub(crate) fn plugin(&mut self) -> &mut Plugin {
        if self.is_behind() {
            self.catch_up();
        }
        self.plugin.get_or_insert_with(new_plugin)
    }

    /// The plugin without the results of queued input. Returns `None` while it is lent.
    pub(crate) fn plugin_unless_lent(&mut self) -> Option<&mut Plugin> {
        self.plugin.as_deref_mut()
    }

    /// Whether the analysis may not have seen all input yet.
    #[inline]
    pub(crate) fn is_behind(&self) -> bool {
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
    pub(crate) fn frames(&mut self) -> &mut FrameNumbers {
        match &mut self.kept_frames {
            Some(frames) => frames,
            None => &mut self.plugin.get_or_insert_with(new_plugin).frames,
        }
    }

    /// Queues the end of a frame.
    #[inline]
    pub(crate) fn end_frame(&mut self, frame: FrameRef, capture_start: Timestamp) {
        if let (Some(plugin), false) = (&self.plugin, self.is_behind()) {
            self.queue
                .resume(plugin.analysis.state(), |key| plugin.reordering.has_hole_in(key));
        }
        self.queue.add_frame_end(frame, capture_start);
    }

    /// Passes the batch to the worker if it is large enough, or runs it if there can be no worker. Call this between frames.
    #[inline]
    pub(crate) fn pass_on_batch(&mut self) {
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
    pub(crate) fn finish_queue(&mut self) {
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

static SESSION: Global<Session> = Global::new();

/// Runs `body` with the state of the plugin, after the analysis has got all queued input. Returns `None` if it panics, which
/// then costs no more than this step of an entry point.
#[inline]
pub(crate) fn with_plugin<T>(turn: &Turn, body: impl FnOnce(&mut Plugin) -> T) -> Option<T> {
    with_session(turn, |session| body(session.plugin()))
}

/// Like [`with_plugin`], for a step that fills the queue, or needs no result of the analysis.
#[inline]
pub(crate) fn with_session<T>(turn: &Turn, body: impl FnOnce(&mut Session) -> T) -> Option<T> {
    catch_panic(|| body(&mut SESSION.get(turn)))
}

/// The number of a packet's frame in the file. Use the number that the packet itself has only to talk to epan.
#[inline]
pub(crate) fn frame_of(turn: &Turn, packet: PacketInfo) -> u32 {
    let shown = packet.number();
    let in_file = with_session(turn, |session| {
        if packet.is_first_pass() {
            session.frames().visit(shown, packet.file_offset())
        } else {
            session.frames().revisit(shown)
        }
    });
    in_file.unwrap_or(shown)
}

/// That number, and the time of the frame.
#[inline]
pub(crate) fn frame_ref_of(turn: &Turn, packet: PacketInfo) -> FrameRef {
    FrameRef {
        frame: frame_of(turn, packet),
        time: packet.time(),
    }
}

/// The number of epan's sessions that have ended and had at least one frame. In a live capture, tshark also ends one before
/// the first frame.
static CLOSED_SESSIONS: AtomicU64 = AtomicU64::new(0);

/// The number of times that tshark has discarded the analysis of earlier frames: at each new file of a ring buffer (`-b`), and
/// with `-M`. Always 0 in the GUI, where a new session loses nothing of the open capture.
pub(crate) fn session_resets() -> u64 {
    if TSHARK.is_some() {
        CLOSED_SESSIONS.load(Ordering::Relaxed)
    } else {
        0
    }
}

/// Frees the state when the capture file is closed. The exports that tshark has not finished go on in its next session.
/// So do its late fields, and the marks if `keeps_marks` is set.
pub(crate) fn close(turn: &Turn, keeps_marks: bool) {
    let exports = catch_panic(|| {
        let mut session = SESSION.take(turn)?;
        session.finish_queue();
        let closed = *session.plugin?;
        if closed.analysis.state().capture.coverage.frames > 0 {
            CLOSED_SESSIONS.fetch_add(1, Ordering::Relaxed);
        }
        if keeps_marks {
            with_plugin(turn, |plugin| plugin.marks = closed.marks);
        }
        if let Some(late_fields) = closed.late_fields.for_next_session() {
            with_plugin(turn, |plugin| plugin.late_fields = late_fields);
        }
        closed.exports.for_next_session(closed.analysis.state())
    });
    if let Some(exports) = exports.flatten() {
        with_plugin(turn, |plugin| plugin.exports = exports);
    }
}
