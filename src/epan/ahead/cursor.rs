//! Follows epan through the frames that were read ahead, compares each with its prediction, and begins and ends the runs.

use std::net::IpAddr;

use foldhash::HashMap;
use kraft_capture::FrameReader;
use kraft_net::IpHeader;
use kraft_protocol::util::FrameRef;
use kraft_report::not_read::describe_misprediction;

use super::chunk::{Chunk, Digest, PredictedFrame};
use super::demand::{self, Demand};
use super::predictor::Predictor;
use super::runner::{FIRST_CHUNK, MAX_CHUNK, Runner};
use crate::epan::dissect::needs::shown_severity;
use crate::epan::program::preferences::preferences;
use crate::epan::program::protocol::SHORT_NAME;
use crate::epan::state::session::{AHEAD_OF, end_reading, with_plugin};
use crate::epan::state::tracking::Hint;
use crate::epan::wrappers::program::{log, warn};
use crate::epan::wrappers::{Call, Global, PacketInfo, SeverityLevel, Turn, is_asked_by_test};

/// `None` unless the current pass is read ahead.
pub(super) static CURSOR: Global<Option<Cursor>> = Global::new();
/// The hints for the frames that epan had not reached when the reading ahead ended.
static LEFT_OVER: Global<HashMap<u32, Hint>> = Global::new();
/// Whether it was decided for the open file whether it is read ahead.
static IS_DECIDED: Global<bool> = Global::new();

pub(super) struct Cursor {
    /// `None` while the runner has it.
    predictor: Option<Box<Predictor>>,
    /// `None` before the first long run, and `Some(None)` if there can be no runner.
    runner: Option<Option<Runner>>,
    hides_tree: bool,
    pub(super) chunk: Chunk,
    /// The index in the chunk of the frame that epan dissects now or next.
    position: usize,
    /// The index of the payload that TCP passes on next.
    pub(super) next_payload: usize,
    /// What the gates have got in the current frame.
    seen: Option<Digest>,
    /// Whether the current frame differs from its prediction.
    pub(super) is_mispredicted: bool,
    counts: Counts,
}

/// For Wireshark's log.
#[derive(Default)]
struct Counts {
    frames: u64,
    runs: u64,
    frames_of_runner: u64,
}

impl Counts {
    fn log(&self, runner: Option<&Runner>, is_mispredicted: bool) {
        let Counts {
            frames,
            runs,
            frames_of_runner,
        } = self;
        let (waits, mispredictions) = (runner.map_or(0, |runner| runner.waits), u8::from(is_mispredicted));
        let has_errors = if SeverityLevel::highest_in_file() == SeverityLevel::ERROR {
            "yes"
        } else {
            "no"
        };
        let message = format!(
            "{frames} frames were read ahead in {runs} runs, {frames_of_runner} by the runner. Waits: {waits}. \
             Mispredictions: {mispredictions}. Errors so far: {has_errors}"
        );
        log(SHORT_NAME, &message);
    }
}

/// Decides whether the file is read ahead. Call this in the first pass for a payload of Kafka: other traffic would gain nothing.
#[inline]
pub(crate) fn start(call: &Call) {
    if !std::mem::replace(&mut *IS_DECIDED.get(&call.turn), true) && preferences().reads_ahead.get() {
        *CURSOR.get(&call.turn) = Cursor::new(call);
    }
}

/// For the gate of TCP. Returns the hint for a segment that the analysis has got already. It may hide the tree of the call.
#[inline]
pub(crate) fn on_segment(call: &mut Call, ip: IpHeader) -> Option<Hint> {
    let (hint, hides_tree) = {
        let mut cursor = CURSOR.get(&call.turn);
        let Some(cursor) = &mut *cursor else {
            return LEFT_OVER.get(&call.turn).remove(&call.packet.number());
        };
        let (hides_tree, bytes) = (cursor.hides_tree, call.bytes);
        let frame = cursor.see(Digest::of_segment(
            frame_of(call.packet),
            ip,
            bytes.captured(),
            bytes.length(),
        ))?;
        (frame.hint, hides_tree && frame.is_simple && frame.is_whole)
    };
    if hides_tree {
        call.hide_tree();
    }
    Some(hint)
}

/// For the gate of DNS.
pub(crate) fn on_dns_message(call: &Call, hosts: [IpAddr; 2]) {
    if let Some(cursor) = &mut *CURSOR.get(&call.turn) {
        cursor.see(Digest::of_dns_message(
            frame_of(call.packet),
            hosts,
            call.bytes.captured(),
        ));
    }
}

/// For an entry point that no frame is predicted to reach.
#[inline]
pub(crate) fn on_unexpected_call(call: &Call) {
    if call.packet.is_read_ahead()
        && let Some(cursor) = &mut *CURSOR.get(&call.turn)
    {
        cursor.is_mispredicted = true;
    }
}

/// Call this at the end of each frame that is new to epan.
#[inline]
pub(crate) fn advance(call: &mut Call) {
    let (is_mispredicted, is_done) = match &mut *CURSOR.get(&call.turn) {
        Some(cursor) => {
            cursor.advance(call);
            (cursor.is_mispredicted, cursor.is_done(call.packet.number()))
        }
        None => return,
    };
    if is_mispredicted {
        give_up(&mut call.turn, call.packet.number());
    } else if is_done {
        stop(&call.turn);
    }
}

#[cold]
fn give_up(turn: &mut Turn, frame: u32) {
    *AHEAD_OF.get(turn) = Some(frame);
    stop(turn);
    with_plugin(turn, |plugin| plugin.analysis.on_misprediction(frame));
    warn(turn, &format!("{}.", describe_misprediction(frame)));
}

/// Ends the reading ahead, and the runner, whose thread must not outlive the plugin. epan does not announce the end of every first
/// pass, so this is also called when the file is closed, and before the plugin is unloaded.
///
/// epan may still come to the frames that were read ahead, as it does with a filter that is applied while a file loads. They are
/// then decoded as in a later pass, in which a PDU only gets what is known about it if its bytes are the same.
pub(crate) fn stop(turn: &Turn) {
    let Some(mut cursor) = CURSOR.take(turn).flatten() else {
        return;
    };
    // This takes the plugin back, so that the run ends.
    with_plugin(turn, |plugin| plugin.flows.max_length = None);
    let mut runner = cursor.runner.flatten();
    loop {
        for frame in cursor.chunk.frames.drain(cursor.position..) {
            LEFT_OVER.get(turn).insert(frame.at.frame, frame.hint);
            PacketInfo::set_read_ahead_until(frame.at.frame - u32::from(!frame.is_whole));
        }
        let (Some(runner), true) = (&mut runner, cursor.chunk.is_continued) else {
            break;
        };
        runner.next(&mut cursor.chunk);
        cursor.position = 0;
    }
    cursor.counts.log(runner.as_ref(), cursor.is_mispredicted);
    if let Some(runner) = runner {
        runner.stop();
    }
    end_reading(turn);
}

/// Whether the frame was read ahead, and is painted with what was recorded for it.
#[inline]
pub(crate) fn is_played(call: &Call) -> bool {
    call.packet.is_read_ahead() && CURSOR.get(&call.turn).is_some()
}

pub(crate) fn forget_file(turn: &Turn) {
    IS_DECIDED.take(turn);
    LEFT_OVER.take(turn);
    PacketInfo::set_read_ahead_until(0);
}

/// Without a read filter, epan's numbers are those of the file.
#[inline]
fn frame_of(packet: PacketInfo) -> FrameRef {
    FrameRef {
        frame: packet.number(),
        time: packet.time(),
    }
}

impl Cursor {
    #[cold]
    fn new(call: &Call) -> Option<Cursor> {
        let (path, last_frame) = demand::input(&call.turn)?;
        let (demand, reader) = (Demand::of(call)?, FrameReader::open(&path).ok()?);
        with_plugin(&call.turn, |plugin| plugin.flows.max_length = Some(demand.max_length()));
        Some(Cursor {
            hides_tree: demand.hides_tree,
            predictor: Some(Box::new(Predictor::new(demand, reader, last_frame))),
            runner: None,
            chunk: Chunk::default(),
            position: 0,
            next_payload: 0,
            seen: None,
            is_mispredicted: false,
            counts: Counts::default(),
        })
    }

    /// The prediction for the current frame, unless that has turned out to be wrong.
    #[inline]
    pub(super) fn frame(&self) -> Option<&PredictedFrame> {
        if self.is_mispredicted {
            None
        } else {
            self.chunk.frames.get(self.position)
        }
    }

    /// Records a call of a gate. Returns the prediction for the frame, if that has this call.
    #[inline]
    fn see(&mut self, digest: Digest) -> Option<&PredictedFrame> {
        let earlier = self.seen;
        self.seen = Some(earlier.map_or(digest, |earlier| earlier.followed_by(digest)));
        // The payload of a segment that epan's thread dissects may lead to any gate.
        let frame = self.frame().filter(|frame| frame.is_whole || earlier.is_none())?;
        self.is_mispredicted = frame.digest != self.seen;
        self.frame()
    }

    /// Compares the frame that is ending with its prediction.
    #[inline]
    pub(super) fn check_frame(&mut self, call: &Call) {
        if let Some(frame) = self.frame() {
            self.is_mispredicted = frame.at != frame_of(call.packet)
                || frame.digest != self.seen
                || frame.payloads_end != self.next_payload
                || is_asked_by_test(call.bytes.captured(), b"mispredict");
        }
    }

    /// Whether no frame after this one will be read ahead.
    #[inline]
    fn is_done(&self, frame: u32) -> bool {
        self.frame().is_none()
            && self
                .predictor
                .as_ref()
                .is_some_and(|predictor| predictor.last_frame <= frame)
    }

    /// Moves to the next frame, unless the current one was mispredicted.
    #[inline]
    fn advance(&mut self, call: &Call) {
        let seen = self.seen.take();
        let is_whole = self.frame().map(|frame| frame.is_whole);
        // Only a whole frame was checked at its end.
        let is_missed = |frame: &PredictedFrame| call.packet.is_first_pass() && (frame.is_whole || seen.is_none());
        self.is_mispredicted |= self.frame().is_some_and(is_missed);
        if self.is_mispredicted {
            return;
        }
        self.position += usize::from(is_whole.is_some());
        if self.position == self.chunk.frames.len() {
            self.refill(call, is_whole, seen);
        }
        *AHEAD_OF.get(&call.turn) = self.frame().map(|_| call.packet.number());
    }

    /// Gets the chunk that begins with the next frame, if there is one. `is_whole` is from the prediction for the current one.
    #[inline(never)]
    fn refill(&mut self, call: &Call, is_whole: Option<bool>, seen: Option<Digest>) {
        (self.position, self.next_payload) = (0, 0);
        if let (None, Some(Some(runner))) = (&self.predictor, &mut self.runner) {
            self.predictor = runner.next(&mut self.chunk);
            self.counts.frames_of_runner += self.chunk.whole_frames().len() as u64;
        } else if self.chunk.is_continued {
            self.fill(&call.turn, MAX_CHUNK);
        } else if is_whole != Some(true) && self.may_begin_run(call, is_whole.is_some(), seen) {
            self.counts.runs += 1;
            self.fill(&call.turn, FIRST_CHUNK);
        } else {
            self.chunk.clear();
        }
        self.counts.frames += self.chunk.whole_frames().len() as u64;
        if let Some(last) = self.chunk.whole_frames().last() {
            PacketInfo::set_read_ahead_until(last.at.frame);
        }
    }

    /// Call this after a frame that epan's thread has analyzed, and whose payload may have `ended_run`.
    fn may_begin_run(&mut self, call: &Call, ended_run: bool, seen: Option<Digest>) -> bool {
        let Some(predictor) = &mut self.predictor else {
            return false;
        };
        let at = frame_of(call.packet);
        predictor.next_frame = at.frame + 1;
        predictor.demand.needs.severity = shown_severity(call.packet);
        let may_begin = with_plugin(&call.turn, |plugin| {
            // If a run had no plaintext Kafka, as between the segments of TLS, the next one would hardly gain anything either.
            let has_traffic = plugin.flows.has_traffic;
            plugin.flows.has_traffic &= !ended_run;
            let may_begin = has_traffic
                && !plugin.late_fields.needs_displayed_frames()
                && !demand::is_listened_to(&predictor.demand.needs)
                && predictor.compare(at, seen);
            if may_begin {
                // epan only calls the listeners for this frame after the analysis has gone on.
                predictor.demand.count_in_reports(at.frame, plugin);
            }
            may_begin
        });
        may_begin == Some(true)
    }

    /// Fills the chunk on this thread. If the run goes on after that, the runner gets it.
    fn fill(&mut self, turn: &Turn, count: usize) {
        let Some(predictor) = &mut self.predictor else { return };
        with_plugin(turn, |plugin| predictor.fill(&mut self.chunk, count, plugin));
        if self.chunk.is_continued
            && let Some(runner) = self.runner.get_or_insert_with(Runner::start)
            && let Some(predictor) = self.predictor.take()
        {
            runner.continue_run(turn, predictor);
        }
    }
}
