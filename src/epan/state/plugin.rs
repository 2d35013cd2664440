//! The state of the plugin, which lives between calls from epan.

use kraft_analysis::{Analysis, Dissection, Pass, Pdu};
use kraft_datum::DatumDecoder;
use kraft_net::{Segment, Side};
use kraft_protocol::bytes::Tape;
use kraft_protocol::util::ConnectionId;
use kraft_report::{EventMarker, EvidenceLog, Marks, MessageCounts, TappedPdu, Taps};
use kraft_state::Frontend;

use super::exports::Exports;
use super::flows::Flows;
use super::frames::{Fingerprints, FrameNumbers};
use super::late_fields::LateFields;
use super::object_list::ObjectList;
use super::reordering::Reordering;
use super::request_frames::RequestFrames;
use super::warnings::Warnings;
use crate::epan::wrappers::{catch_panic, panic_for_test};

/// The state of the open capture file, and the result of the last dissection. It has no pointers of epan, so it is `Send`.
#[derive(Default)]
pub(crate) struct Plugin {
    pub(crate) analysis: Analysis,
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
    /// What Wireshark's TCP will pass on next.
    pub(crate) flows: Flows,
    /// The events of the last PDU.
    pub(crate) tape: Tape,
    /// The dissection of the last PDU; `None` after a panic in the decoder.
    pub(crate) dissection: Option<Dissection>,
    pub(crate) paint: PaintState,
    /// The open tables and reports.
    pub(crate) taps: Taps,
    /// The messages that may prove an entry of the report.
    pub(crate) evidence: EvidenceLog,
    /// The events for the marks, if there are later passes.
    pub(crate) events: EventMarker,
    /// The numbers for the toolbar, in the GUI.
    pub(crate) counts: MessageCounts,
    /// The frames that are evidence or have events. `ui/marks.rs` decides when they are computed and shown.
    pub(crate) marks: Marks,
    /// The state of `-z kraft,records` and the like.
    pub(crate) exports: Exports,
    /// The fields that tshark reads before they are complete.
    pub(crate) late_fields: LateFields,
    /// The state of *Export Objects*.
    pub(crate) objects: ObjectList,
}

/// The state of painting that outlasts a PDU.
#[derive(Default)]
pub(crate) struct PaintState {
    /// The decoder for the schemas of the preference.
    pub(crate) decoder: DatumDecoder,
    pub(crate) warnings: Warnings,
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
        self.exports.begin_packet();
        self.paint.json_items = 0;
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
    /// keeps what later passes need of it.
    pub(crate) fn tap(&mut self, pdu: &Pdu, is_first_pass: bool) {
        let Some(dissection) = &self.dissection else { return };
        let (state, depth) = (self.analysis.state(), self.analysis.engine().depth);
        if is_first_pass && state.ledger.is_traced() {
            self.exports.transactions.on_pdu(dissection, pdu, &self.tape, state);
        }
        if !depth.diagnoses() {
            return;
        }
        let Some(tapped) = TappedPdu::new(dissection, pdu, &self.tape, state) else {
            return;
        };
        if is_first_pass && depth.prepares_report() {
            self.evidence.add_pdu(&tapped, &self.analysis);
        }
        if is_first_pass && self.has_later_passes {
            self.events.add_pdu(&tapped, &self.analysis);
        }
        if is_first_pass && state.capture.coverage.frontend == Frontend::Gui {
            self.counts.add_pdu(&tapped, state);
        }
        self.taps.add_pdu(tapped, &self.analysis);
    }
}
