//! Follows epan through the frames that were read ahead, compares each with its prediction, and begins and ends the runs.

use kraft_capture::FrameReader;
use kraft_protocol::util::FrameRef;

use super::chunk::{Chunk, Digest, PredictedFrame, Progress};
use super::demand::{self, Demand};
use super::predictor::Predictor;
use super::runner::{FIRST_CHUNK, MAX_CHUNK, Runner};
use crate::epan::dissect::needs::severity_to_exceed;
use crate::epan::program::protocol::SHORT_NAME;
use crate::epan::state::session::{AHEAD_OF, with_plugin};
use crate::epan::wrappers::program::log;
use crate::epan::wrappers::{Call, PacketInfo, SeverityLevel, Turn, is_asked_by_test};

pub(super) struct Cursor {
    /// `None` while the runner has it.
    predictor: Option<Box<Predictor>>,
    /// `None` before the first long run, and `Some(None)` if there can be no runner.
    runner: Option<Option<Runner>>,
    pub(super) hides_tree: bool,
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

/// Without a read filter, epan's numbers are those of the file.
#[inline]
pub(super) fn number_and_time(packet: PacketInfo) -> FrameRef {
    FrameRef {
        frame: packet.number(),
        time: packet.time(),
    }
}

impl Cursor {
    #[cold]
    pub(super) fn new(call: &Call) -> Option<Cursor> {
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
    pub(super) fn see(&mut self, digest: Digest) -> Option<&PredictedFrame> {
        let earlier = self.seen;
        self.seen = Some(earlier.map_or(digest, |earlier| earlier.followed_by(digest)));
        // The payload of a segment that epan's thread dissects may lead to any gate.
        let frame = self
            .frame()
            .filter(|frame| frame.progress == Progress::Whole || earlier.is_none())?;
        self.is_mispredicted = frame.digest != self.seen;
        self.frame()
    }

    /// Compares the frame that is ending with its prediction.
    #[inline]
    pub(super) fn check_frame(&mut self, call: &Call) {
        if let Some(frame) = self.frame() {
            self.is_mispredicted = frame.at != number_and_time(call.packet)
                || frame.digest != self.seen
                || frame.payloads_end != self.next_payload
                || is_asked_by_test(call.bytes.captured(), b"mispredict");
        }
    }

    /// Whether no frame after this one will be read ahead.
    #[inline]
    pub(super) fn is_done(&self, frame: u32) -> bool {
        let is_at_end = |predictor: &Predictor| predictor.last_frame <= frame;
        self.frame().is_none() && self.predictor.as_deref().is_some_and(is_at_end)
    }

    /// Moves to the next frame, unless the current one was mispredicted.
    #[inline]
    pub(super) fn advance(&mut self, call: &Call) {
        let seen = self.seen.take();
        let progress = self.frame().map_or(Progress::Nothing, |frame| frame.progress);
        self.is_mispredicted |= match progress {
            Progress::Nothing => false,
            Progress::Header => seen.is_none(),
            // Otherwise, it was checked at its end.
            Progress::Whole => !call.packet.is_read_ahead(),
        };
        if self.is_mispredicted {
            return;
        }
        self.position += usize::from(progress != Progress::Nothing);
        if self.position == self.chunk.frames.len() {
            self.refill(call, progress, seen);
        }
        *AHEAD_OF.get(&call.turn) = self.frame().map(|_| call.packet.number());
    }

    /// Gets the chunk that begins with the next frame, if there is one. `progress` is that of the current one.
    #[inline(never)]
    fn refill(&mut self, call: &Call, progress: Progress, seen: Option<Digest>) {
        (self.position, self.next_payload) = (0, 0);
        if let (None, Some(Some(runner))) = (&self.predictor, &mut self.runner) {
            self.predictor = runner.next(&mut self.chunk);
            self.counts.frames_of_runner += self.chunk.whole_frames().len() as u64;
        } else if self.chunk.is_continued {
            self.fill(&call.turn, MAX_CHUNK);
        } else if progress != Progress::Whole && self.may_begin_run(call, progress, seen) {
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

    /// Call this after a frame that epan's thread has analyzed.
    fn may_begin_run(&mut self, call: &Call, progress: Progress, seen: Option<Digest>) -> bool {
        let Some(predictor) = &mut self.predictor else {
            return false;
        };
        let at = number_and_time(call.packet);
        predictor.next_frame = at.frame + 1;
        predictor.demand.needs.severity = severity_to_exceed(call.packet);
        let may_begin = with_plugin(&call.turn, |plugin| {
            // If a run had no plaintext Kafka, as between the segments of TLS, the next one would hardly gain anything either.
            let has_traffic = plugin.flows.has_traffic;
            plugin.flows.has_traffic &= progress == Progress::Nothing;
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

    /// Ends the runner, which must no longer have the plugin. Returns the frames that epan has not reached.
    pub(super) fn finish(mut self) -> Vec<PredictedFrame> {
        let mut rest = self.chunk.frames.split_off(self.position);
        let mut runner = self.runner.flatten();
        while self.chunk.is_continued
            && let Some(runner) = &mut runner
        {
            runner.next(&mut self.chunk);
            rest.append(&mut self.chunk.frames);
        }
        self.counts.log(runner.as_ref(), self.is_mispredicted);
        if let Some(runner) = runner {
            runner.stop();
        }
        rest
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
