//! Gives entry points the [`Plugin`], and takes it back from the thread that reads ahead.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use kraft_protocol::util::FrameRef;

use super::plugin::Plugin;
use crate::epan::program::demand::TSHARK;
use crate::epan::wrappers::{Global, PacketInfo, Turn, catch_panic};

/// The place of the plugin while another thread may use it. It is empty once epan's thread has taken it back.
#[derive(Clone, Default)]
pub(crate) struct Loan(Arc<Mutex<Option<Box<Plugin>>>>);

impl Loan {
    /// A panic releases the lock. So even if it ends the other thread, epan's gets the plugin back.
    pub(crate) fn lock(&self) -> MutexGuard<'_, Option<Box<Plugin>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The state of the open capture file, as epan's thread sees it.
#[derive(Default)]
struct Session {
    /// `None` before its first use, and while it is lent.
    plugin: Option<Box<Plugin>>,
    loan: Option<Loan>,
}

impl Session {
    #[inline]
    fn plugin(&mut self) -> &mut Plugin {
        self.plugin.get_or_insert_with(|| take_back_or_create(&mut self.loan))
    }
}

/// If this were inlined, each entry point would reserve room for the state on its stack.
#[cold]
#[inline(never)]
fn take_back_or_create(loan: &mut Option<Loan>) -> Box<Plugin> {
    loan.take().and_then(|loan| loan.lock().take()).unwrap_or_default()
}

static SESSION: Global<Session> = Global::new();
/// The last frame that epan has dissected, while the analysis has seen later ones.
pub(crate) static AHEAD_OF: Global<Option<u32>> = Global::new();

/// Runs `body` with the state of the plugin. If that is lent, this waits for it, and ends the run of frames that are read ahead.
/// Returns `None` if `body` panics, which then costs no more than this step of an entry point.
#[inline]
pub(crate) fn with_plugin<T>(turn: &Turn, body: impl FnOnce(&mut Plugin) -> T) -> Option<T> {
    catch_panic(|| body(SESSION.get(turn).plugin()))
}

/// Puts the plugin where another thread finds it, until the next call of [`with_plugin`].
pub(crate) fn lend(turn: &Turn, loan: &Loan) {
    let mut session = SESSION.get(turn);
    *loan.lock() = session.plugin.take();
    session.loan = Some(loan.clone());
}

/// Call this when epan reads no further frame. If the analysis has seen more, its reports then say so.
pub(crate) fn end_reading(turn: &Turn) {
    if let Some(frame) = AHEAD_OF.take(turn).flatten() {
        with_plugin(turn, |plugin| plugin.analysis.on_stop(frame));
    }
}

/// The number of a packet's frame in the file. Use the number that the packet itself has only to talk to epan.
#[inline]
pub(crate) fn frame_of(turn: &Turn, packet: PacketInfo) -> u32 {
    let shown = packet.number();
    let in_file = with_plugin(turn, |plugin| {
        if packet.is_first_pass() {
            plugin.frames.visit(shown, packet.file_offset())
        } else {
            plugin.frames.revisit(shown)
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
        let Session { plugin, mut loan } = SESSION.take(turn)?;
        let closed = *plugin.unwrap_or_else(|| take_back_or_create(&mut loan));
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
