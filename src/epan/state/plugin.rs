//! The state of the plugin, which lives between calls from epan.

use std::ptr;

use kraft_analysis::{Analysis, Batch, Dissection, Pass, Pdu, QueuedInput, QueuedPayload};
use kraft_datum::{DatumDecoder, DatumProblem};
use kraft_net::{Segment, Side, TcpHeader, TrackedSegment};
use kraft_protocol::bytes::{ExpertInfo, Tape};
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::util::{ConnectionId, FrameRef};
use kraft_report::{EvidenceLog, Marks, TapId, TappedPdu, Taps};

use super::exports::Exports;
use super::frames::{Fingerprints, FrameNumbers};
use super::late_fields::LateFields;
use super::object_list::ObjectList;
use super::reordering::Reordering;
use super::request_frames::RequestFrames;
use crate::epan::fields::INTERNAL_ERROR;
use crate::epan::wrappers::program::warn_in_tshark;
use crate::epan::wrappers::{catch_panic, panic_for_test};

/// The state of the open capture file, and the result of the last dissection. It has no pointers of epan, so it is `Send`.
#[derive(Default)]
pub(crate) struct Plugin {
    pub(crate) analysis: Analysis,
    /// The kinds of expert items that queued input has led to, until Wireshark gets the highest severity.
    pub(crate) queued_experts: Vec<&'static ExpertInfo>,
    /// What has passed through the queue, for Wireshark's log.
    pub(crate) batch_counts: BatchCounts,
    /// The last frame with a segment in the first pass.
    segment_frame: u32,
    /// The numbers of the frames, with and without a read filter.
    pub(crate) frames: FrameNumbers,
    /// Whether frames may be dissected again. If not, the next two fields stay empty.
    pub(crate) has_later_passes: bool,
    /// The proof that a PDU in a later pass is the one that the first pass has recorded.
    pub(crate) fingerprints: Fingerprints,
    /// The frames that are saved with responses.
    pub(crate) request_frames: RequestFrames,
    /// The segments that wait behind holes.
    pub(crate) reordering: Reordering,
    /// The events of the last PDU.
    pub(crate) tape: Tape,
    /// The dissection of the last PDU; `None` after a panic in the decoder.
    pub(crate) dissection: Option<Dissection>,
    pub(crate) paint: PaintState,
    /// The open tables and reports.
    pub(crate) taps: Taps,
    /// The messages that may prove an entry of the report.
    pub(crate) evidence: EvidenceLog,
    /// The frames that are evidence. `ui/marks.rs` decides when they are computed and shown.
    pub(crate) marks: Marks,
    /// The state of `-z kraft,records` and the like.
    pub(crate) exports: Exports,
    /// The fields that tshark reads before they are complete.
    pub(crate) late_fields: LateFields,
    /// The state of *Export Objects*.
    pub(crate) objects: ObjectList,
}

/// How often the queue has run, and how many messages it has had.
#[derive(Clone, Copy, Default)]
pub(crate) struct BatchCounts {
    pub(crate) batches: u64,
    pub(crate) messages: u64,
}

/// The problems with schemas of which tshark has warned.
#[derive(Default)]
pub(crate) struct SchemaWarnings(Vec<DatumProblem>);

impl SchemaWarnings {
    /// Warns in tshark of a problem that is new, unless there were too many.
    #[cold]
    pub(crate) fn add(&mut self, problem: &DatumProblem) {
        const MAX_WARNINGS: usize = 5;
        if self.0.len() < MAX_WARNINGS && !self.0.contains(problem) {
            self.0.push(problem.clone());
            warn_in_tshark(&format!("Kafka keys or values are not decoded: {problem}."));
        }
    }
}

/// The state of painting that outlasts a PDU.
#[derive(Default)]
pub(crate) struct PaintState {
    /// The decoder for the schemas of the preference.
    pub(crate) decoder: DatumDecoder,
    pub(crate) schema_warnings: SchemaWarnings,
    /// The number of tree items that are reserved for JSON in the current frame.
    pub(crate) json_items: u32,
    /// A buffer for texts, to avoid an allocation for each.
    pub(crate) text: String,
}

impl Plugin {
    /// Starts a dissection of a frame, in any pass.
    pub(crate) fn begin_packet(&mut self) {
        self.taps.begin_packet();
        self.objects.begin_packet();
        self.paint.json_items = 0;
    }

    /// Records a TCP segment of any protocol in the first pass. `captured` is its payload, which a queued segment does not need.
    pub(crate) fn on_tcp_segment(&mut self, header: &TcpHeader, captured: &[u8], frame: FrameRef) -> TrackedSegment {
        let tracked = self.analysis.on_tcp_segment(header, frame);
        self.reordering.on_segment(header, captured, &tracked, &self.analysis);
        if self.has_later_passes {
            self.request_frames.on_tcp_segment(header, &tracked, &self.analysis);
        }
        tracked
    }

    /// Records a segment in the first pass. Returns the result of [`Analysis::stray_bytes`].
    pub(crate) fn record_segment(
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
    pub(crate) fn dissect(&mut self, pdu: &Pdu, pass: Pass) {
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
    pub(crate) fn tap(&mut self, pdu: &Pdu, is_first_pass: bool) {
        let Some(dissection) = &self.dissection else { return };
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

    /// Passes queued input to the analysis. A panic only costs one input. This may run on the worker, so it must not call epan.
    #[inline(never)]
    pub(crate) fn run_batch(&mut self, batch: &Batch) {
        for input in &batch.inputs {
            catch_panic(|| match input {
                QueuedInput::Header(header, frame) => {
                    self.on_tcp_segment(header, &[], *frame);
                    self.analysis.survey_segment(&[]);
                }
                QueuedInput::Payload(payload) => self.run_payload(payload, &batch.segment_of(payload)),
                QueuedInput::FrameEnd(at, capture_start) => {
                    self.analysis.on_frame(*at, *capture_start);
                    for finding in self.analysis.engine().log.items_in(at.frame) {
                        add_once(&finding.rule.info, &mut self.queued_experts);
                    }
                }
                QueuedInput::Tapped { tap, frame } => {
                    self.taps.on_filter_match(TapId::whole(*tap), *frame, &self.analysis);
                }
            });
        }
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
            match &self.dissection {
                Some(dissection) => {
                    for info in self.analysis.annotate(dissection, &pdu, &self.tape).expert_infos() {
                        add_once(info, &mut self.queued_experts);
                    }
                }
                None => add_once(&INTERNAL_ERROR, &mut self.queued_experts),
            }
            self.batch_counts.messages += 1;
        }
    }
}

fn add_once(info: &'static ExpertInfo, infos: &mut Vec<&'static ExpertInfo>) {
    if !infos.iter().any(|known| ptr::eq(*known, info)) {
        infos.push(info);
    }
}
