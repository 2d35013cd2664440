//! The global state of the plugin, which lives between calls from epan.

use std::cell::RefCell;
use std::ffi::c_int;
use std::sync::atomic::{AtomicU64, Ordering};

use kraft_analysis::{Analysis, Dissection, Pass, Pdu, Queue, QueuedInput, QueuedPayload};
use kraft_net::{Segment, Side, TcpHeader};
use kraft_protocol::bytes::Tape;
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::decode::datum::DatumDecoder;
use kraft_protocol::util::{ConnectionId, FrameRef};
use kraft_report::{EvidenceLog, Marks, TappedPdu, Taps};

use super::diagnosis::DiagnosisWindow;
use super::exports::Exports;
use super::frames::{Fingerprints, FrameNumbers};
use super::object_list::ObjectList;
use super::panics::{catch_panic, panic_for_test};
use super::proto_tree::TextBuffer;
use super::registry::{INTERNAL_ERROR, RegisteredExpert, keep_worst};
use super::request_frames::RequestFrames;
use super::sys;

/// The state of the open capture file, and the result of the last dissection.
#[derive(Default)]
pub(super) struct Plugin {
    pub(super) analysis: Analysis,
    /// The input that the analysis has not seen yet. It is empty inside [`with_plugin`].
    pub(super) queue: Queue,
    /// The most severe expert item of queued input, until the shim passes its severity to Wireshark.
    pub(super) worst_queued_expert: Option<RegisteredExpert>,
    /// What has passed through the queue, for Wireshark's log.
    pub(super) batch_counts: sys::kraft_batch_counts,
    /// The last frame with a segment in the first pass.
    segment_frame: u32,
    /// The numbers of the frames, with and without a read filter.
    pub(super) frames: FrameNumbers,
    /// Whether frames may be dissected again. If not, the next two fields stay empty.
    pub(super) has_later_passes: bool,
    /// The proof that a PDU in a later pass is the one that the first pass has recorded.
    pub(super) fingerprints: Fingerprints,
    /// The frames that are saved with responses.
    pub(super) request_frames: RequestFrames,
    /// The events of the last PDU.
    pub(super) tape: Tape,
    /// The dissection of the last PDU; `None` after a panic in the decoder.
    pub(super) dissection: Option<Dissection>,
    pub(super) paint: PaintState,
    /// The buffer for the texts of tree items.
    pub(super) item_text: TextBuffer,
    /// The buffer for the rows of the statistics, and the lines of *Follow Stream*.
    pub(super) text: String,
    /// The open tables and reports.
    pub(super) taps: Taps,
    /// The messages that may prove an entry of the report.
    pub(super) evidence: EvidenceLog,
    /// The frames that are evidence. `marks.c` decides when they are computed and shown.
    pub(super) marks: Marks,
    /// The state of `-z kraft,records` and the like.
    pub(super) exports: Exports,
    /// The state of *Export Objects*.
    pub(super) objects: ObjectList,
    /// The content of the Diagnosis window.
    pub(super) window: DiagnosisWindow,
}

/// The state of painting that outlasts a PDU.
#[derive(Default)]
pub(super) struct PaintState {
    /// The decoder for the schema folder of the preference; `None` if that is not set.
    pub(super) decoder: Option<DatumDecoder>,
    /// The number of tree items that are reserved for JSON in the current frame.
    pub(super) json_items: u32,
    /// A buffer for texts, to avoid an allocation for each.
    pub(super) text: String,
}

impl Plugin {
    /// Starts a dissection of a frame, in any pass.
    pub(super) fn begin_packet(&mut self) {
        self.taps.begin_packet();
        self.objects.begin_packet();
        self.paint.json_items = 0;
    }

    /// Records the header of a TCP segment of any protocol in the first pass.
    pub(super) fn on_tcp_segment(&mut self, header: &TcpHeader, frame: FrameRef) {
        let tracked = self.analysis.on_tcp_segment(header, frame);
        if self.has_later_passes {
            self.request_frames.on_tcp_segment(header, &tracked, &self.analysis);
        }
    }

    /// Records a segment in the first pass. Returns the result of [`Analysis::stray_bytes`].
    pub(super) fn record_segment(
        &mut self,
        connection: ConnectionId,
        sender: Side,
        frame: u32,
        segment: &Segment,
    ) -> Option<u32> {
        if self.segment_frame != frame {
            self.segment_frame = frame;
            self.begin_packet();
            self.analysis.begin_frame();
        }
        if self.has_later_passes {
            self.request_frames
                .on_payload(connection, sender, frame, segment.length);
        }
        self.analysis.record_segment(connection, sender, frame, segment)
    }

    /// Stores the tape and the dissection of a PDU. After a panic, there is no dissection, but later PDUs keep their ids.
    pub(super) fn dissect(&mut self, pdu: &Pdu, pass: Pass) {
        let next_id = self.analysis.state().capture.pdus.next_id();
        let pass = match pass {
            Pass::First => {
                if self.has_later_passes {
                    self.fingerprints.record(next_id, pdu);
                }
                Pass::First
            }
            Pass::Again(expected) => Pass::Again(expected.filter(|id| self.fingerprints.matches(*id, pdu))),
        };
        self.dissection = catch_panic(|| {
            panic_for_test(pdu.captured, b"panic at once");
            let dissection = self.analysis.dissect(pdu, pass, &mut self.tape);
            panic_for_test(pdu.captured, b"panic in dissect");
            dissection
        });
        if self.dissection.is_none() && pass == Pass::First {
            self.analysis.on_undissected(next_id, pdu.frame);
        }
        if self.has_later_passes && pass == Pass::First {
            self.request_frames.on_pdu(self.dissection.as_ref(), pdu, &self.tape);
        }
    }

    /// Stores the PDU that was dissected last, until epan says which filters the packet matches. In the first pass, also
    /// keeps it as evidence.
    pub(super) fn tap(&mut self, pdu: &Pdu, is_first_pass: bool) {
        let Some(dissection) = &self.dissection else { return };
        self.exports
            .on_pdu(dissection, pdu, is_first_pass, &self.tape, &self.analysis);
        if !self.analysis.engine().depth.diagnoses() {
            return;
        }
        if let Some(tapped) = TappedPdu::new(dissection, pdu, &self.tape, self.analysis.state()) {
            if is_first_pass && self.analysis.engine().depth.prepares_report() {
                self.evidence.add_pdu(&tapped, &self.analysis);
            }
            self.taps.add_pdu(tapped, &self.analysis);
        }
    }

    /// Passes the queued input to the analysis. A panic only costs one input.
    #[inline(never)]
    fn run_queue(&mut self) {
        let mut queue = std::mem::take(&mut self.queue);
        for input in queue.inputs() {
            catch_panic(|| match input {
                QueuedInput::Header(header, frame) => {
                    self.on_tcp_segment(header, *frame);
                    self.analysis.survey_segment(&[]);
                }
                QueuedInput::Payload(payload) => self.run_payload(payload, &queue.segment_of(payload)),
                QueuedInput::FrameEnd(at, capture_start) => {
                    self.analysis.on_frame(*at, *capture_start);
                    let findings = self.analysis.engine().log.items_in(at.frame);
                    keep_worst(
                        findings.iter().map(|finding| &finding.rule.info),
                        &mut self.worst_queued_expert,
                    );
                }
            });
        }
        queue.clear();
        self.queue = queue;
        self.batch_counts.batches += 1;
    }

    fn run_payload(&mut self, payload: &QueuedPayload, segment: &Segment) {
        let QueuedPayload {
            connection,
            sender,
            frame,
            ..
        } = *payload;
        debug_assert_eq!(self.analysis.connection_of_payload(connection), connection);
        let stray = self.record_segment(connection, sender, frame.frame, segment);
        debug_assert_eq!(stray, Some(0));
        for captured in segment.whole_pdus() {
            let pdu = Pdu {
                captured,
                length: captured.len() as u32,
                frame,
                connection,
                sender,
                server: None,
                is_stray: false,
                wanted_records: || RecordsWanted::Metadata,
            };
            self.dissect(&pdu, Pass::First);
            catch_panic(|| self.tap(&pdu, true));
            let worst = &mut self.worst_queued_expert;
            match &self.dissection {
                Some(dissection) => {
                    let annotated = self.analysis.annotate(dissection, &pdu, &self.tape);
                    keep_worst(annotated.expert_infos(), worst);
                }
                None => keep_worst([&INTERNAL_ERROR], worst),
            }
            self.batch_counts.messages += 1;
        }
    }

    /// Creates the state on the heap. Otherwise, each entry point would reserve room for it on the stack.
    #[cold]
    #[inline(never)]
    fn boxed() -> Box<Plugin> {
        Box::default()
    }
}

struct PluginCell(RefCell<Option<Box<Plugin>>>);

// SAFETY: epan opens, dissects and closes files in a single thread, and the plugin starts no others.
unsafe impl Sync for PluginCell {}

static PLUGIN: PluginCell = PluginCell(RefCell::new(None));

/// Runs the body of an entry point with the state of the plugin, which is created if necessary. The analysis first gets
/// all queued input. Returns `None` if the body panics, or if another entry point is running.
#[inline]
pub(super) fn with_plugin<T>(body: impl FnOnce(&mut Plugin) -> T) -> Option<T> {
    without_running_queue(|plugin| {
        if !plugin.queue.inputs().is_empty() {
            plugin.run_queue();
        }
        body(plugin)
    })
}

/// Like [`with_plugin`], for an entry point that needs no result of the analysis.
#[inline]
pub(super) fn without_running_queue<T>(body: impl FnOnce(&mut Plugin) -> T) -> Option<T> {
    catch_panic(|| body(PLUGIN.0.borrow_mut().get_or_insert_with(Plugin::boxed)))
}

static CLOSED_SESSIONS: AtomicU64 = AtomicU64::new(0);

/// The number of epan sessions that have ended and had at least one frame. In a live capture, tshark also ends a
/// session before the first frame, which does not count.
pub(super) fn closed_sessions() -> u64 {
    CLOSED_SESSIONS.load(Ordering::Relaxed)
}

/// Frees the state when the capture file is closed. The exports that tshark has not finished go on in its next session,
/// and so do the marks if `keeps_marks` is set.
#[unsafe(no_mangle)]
extern "C" fn kraft_file_closed(keeps_marks: c_int) {
    let exports = catch_panic(|| {
        let closed = *PLUGIN.0.take()?;
        if closed.analysis.state().capture.coverage.frames > 0 {
            CLOSED_SESSIONS.fetch_add(1, Ordering::Relaxed);
        }
        if keeps_marks != 0 {
            with_plugin(|plugin| plugin.marks = closed.marks);
        }
        closed.exports.for_next_session(closed.analysis.state())
    });
    if let Some(exports) = exports.flatten() {
        with_plugin(|plugin| plugin.exports = exports);
    }
}
