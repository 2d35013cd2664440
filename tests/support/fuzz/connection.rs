//! Fuzzes whole connections. An input is a list of segments. Each one consists of three bytes, which describe how it was
//! captured, and its data.
//!
//! This module does the same as Wireshark between TCP and a PDU (`tcp_dissect_pdus`, and `kraft_dissect_segment` in
//! `src/epan/dissect/segment.rs`): it reassembles PDUs that span several segments.

use kraft_analysis::{Analysis, Dissection, Pass, Pdu};
use kraft_net::{BySide, Segment, SenderRole, SeqRange, Side, is_kafka_connection};
use kraft_protocol::bytes::{FieldValue, Tape, TapeEvent};
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::util::{ConnectionId, FrameRef, PduId, Timestamp};

use super::invariants::{check_tape, render, without_assigned_offsets};
use crate::expert_items::pdu_expert_items;
use crate::staging::state_mut;

/// Flag: the server sends the segment.
pub const FROM_SERVER: u8 = 1;
/// Flag: bytes before the segment were not captured.
pub const GAP: u8 = 2;
/// Flag: the last bytes of the segment were not captured.
pub const TRUNCATED: u8 = 4;
/// Flag: the segment belongs to the second connection.
pub const OTHER_CONNECTION: u8 = 8;
/// Flag: the segment follows a long pause.
pub const LATER: u8 = 16;
/// Flag: the heuristic dissector checks the segment as the start of a connection.
pub const OPENS: u8 = 32;
/// Flag: TCP discards the incomplete PDU that it has buffered, because the rest never arrived.
pub const GIVE_UP: u8 = 64;
/// Flag: the segment has no sequence numbers, as inside TLS.
pub const NO_SEQUENCE: u8 = 128;

/// The largest size prefix that is plausible.
const MAX_SIZE: u32 = 100 << 20;
/// The number of bytes that [`GAP`] or [`TRUNCATED`] removes.
const LOST: u32 = 37;
/// The pause of [`LATER`] in nanoseconds.
const PAUSE_NS: i64 = 7_000_000_000;
/// The length of the size prefix in bytes.
const SIZE_PREFIX: usize = 4;

/// Encodes segments, given as flags and data, as an input of this target.
pub fn input<'a>(segments: impl IntoIterator<Item = (u8, &'a [u8])>) -> Vec<u8> {
    let mut input = Vec::new();
    for (flags, bytes) in segments {
        for bytes in bytes.chunks(usize::from(u16::MAX)) {
            input.push(flags);
            input.extend((bytes.len() as u16).to_be_bytes());
            input.extend(bytes);
        }
    }
    input
}

/// One direction of a connection.
#[derive(Default)]
struct Flow {
    next_seq: u32,
    /// The start of an incomplete PDU.
    pending: Vec<u8>,
    /// The sequence number of the first byte of `pending`.
    pending_seq: u32,
}

impl Flow {
    /// Adds a segment of `bytes`, followed by `missing` uncaptured bytes. Returns the pending bytes and the new ones.
    fn reassemble(&mut self, flags: u8, bytes: &[u8], missing: u32) -> Vec<u8> {
        if flags & (GIVE_UP | GAP) != 0 {
            self.pending.clear();
        }
        if flags & GAP != 0 {
            self.next_seq = self.next_seq.wrapping_add(LOST);
        }
        if self.pending.is_empty() {
            self.pending_seq = self.next_seq;
        }
        self.next_seq = self.next_seq.wrapping_add(bytes.len() as u32 + missing);

        let mut captured = std::mem::take(&mut self.pending);
        captured.extend(bytes);
        captured
    }
}

/// The result of the first pass for a PDU.
struct FirstPass {
    captured: Vec<u8>,
    template: Pdu<'static>,
    dissection: Dissection,
    events: Vec<TapeEvent>,
}

struct Capture {
    analysis: Analysis,
    tape: Tape,
    connections: [ConnectionId; 2],
    flows: [[Flow; 2]; 2],
    time_ns: i64,
    frame: u32,
    first_passes: Vec<FirstPass>,
}

/// Dissects all segments, then dissects all PDUs again in reverse order and checks their expert items. With
/// `should_render`, also renders them in all formats.
///
/// # Panics
/// If an invariant is violated.
pub fn run(input: &[u8], should_render: bool) {
    let mut analysis = Analysis::default();
    let connections = [1, 2].map(|host| {
        state_mut(&mut analysis).add_connection(Some(BySide([
            ([10, 0, 0, host], 40_000).into(),
            ([10, 0, 0, 9], 9093).into(),
        ])))
    });
    let tape = Tape::new();
    let flows = Default::default();
    let mut capture = Capture {
        analysis,
        tape,
        connections,
        flows,
        time_ns: 0,
        frame: 0,
        first_passes: Vec::new(),
    };
    let mut rest = input;
    while let Some((&[flags, len_high, len_low], after)) = rest.split_first_chunk() {
        let len = usize::from(u16::from_be_bytes([len_high, len_low])).min(after.len());
        let (bytes, after) = after.split_at(len);
        capture.add_segment(flags, bytes);
        rest = after;
    }
    capture.check_second_pass(should_render);
}

impl Capture {
    fn add_segment(&mut self, flags: u8, bytes: &[u8]) {
        self.frame += 1;
        self.time_ns += if flags & LATER == 0 { 1_000_000 } else { PAUSE_NS };
        let connection = if flags & OTHER_CONNECTION == 0 { 0 } else { 1 };
        let side = flags & FROM_SERVER;
        let sender = if side == 0 { Side::A } else { Side::B };
        let flow = &mut self.flows[connection][usize::from(side)];
        let missing = if flags & TRUNCATED == 0 { 0 } else { LOST };
        let captured = flow.reassemble(flags, bytes, missing);
        if captured.is_empty() {
            return;
        }

        let range = SeqRange {
            start: flow.pending_seq,
            end: flow.next_seq,
        };
        let sequence = if flags & NO_SEQUENCE == 0 { Some(range) } else { None };
        let length = captured.len() as u32 + missing;
        let segment = Segment {
            captured: &captured,
            length,
            sequence,
            max_size: MAX_SIZE,
        };
        let connection_id = self.connections[connection];
        if flags & OPENS != 0 && is_kafka_connection(&captured, length, MAX_SIZE, SenderRole::Client, &mut self.tape) {
            state_mut(&mut self.analysis).connection_mut(connection_id).client = Some(sender);
        }
        let template = Pdu {
            captured: &[],
            length: 0,
            frame: FrameRef {
                frame: self.frame,
                time: Timestamp(self.time_ns),
            },
            connection: connection_id,
            sender,
            server: if flags & OPENS == 0 { Some(Side::B) } else { None },
            is_stray: false,
            wanted_records: || RecordsWanted::All,
        };

        let stray_pdu = |length| Pdu {
            length,
            is_stray: true,
            ..template
        };
        let Some(first) = self.first_pdu(connection_id, sender, &segment) else {
            self.dissect_pdu(&captured, stray_pdu(length));
            return;
        };
        let (stray, rest) = captured.split_at(first as usize);
        if first > 0 {
            self.dissect_pdu(stray, stray_pdu(first));
        }
        let pending = self.dissect_pdus(rest, missing, template);
        let flow = &mut self.flows[connection][usize::from(side)];
        flow.pending_seq = flow.next_seq.wrapping_sub(pending.len() as u32);
        flow.pending = pending;
    }

    /// The offset of the first PDU that starts in a segment. One without sequence numbers stands for decrypted data.
    fn first_pdu(&mut self, connection_id: ConnectionId, sender: Side, segment: &Segment) -> Option<u32> {
        let state = state_mut(&mut self.analysis);
        if segment.sequence.is_none() {
            state.record_decrypted(connection_id, sender, segment.length);
        }
        state.connection_mut(connection_id).first_pdu(sender, segment)
    }

    /// Dissects the consecutive PDUs in `captured`. Returns the start of the last one if it is incomplete.
    fn dissect_pdus(&mut self, captured: &[u8], missing: u32, template: Pdu<'static>) -> Vec<u8> {
        let mut at = 0;
        let length = captured.len() + missing as usize;
        while at < length {
            let rest = captured.get(at..).unwrap_or_default();
            let left = (length - at) as u32;
            let size = rest.first_chunk::<SIZE_PREFIX>().map(|size| u32::from_be_bytes(*size));
            let pdu_length = match size {
                Some(size) if size <= MAX_SIZE => SIZE_PREFIX as u32 + size,
                Some(_) => left,
                // Without a size prefix, epan gives up on a truncated segment and otherwise waits for more data.
                None if missing > 0 => return Vec::new(),
                None => return rest.to_vec(),
            };
            if pdu_length > left && missing == 0 {
                return rest.to_vec();
            }
            let captured_length = rest.len().min(pdu_length as usize);
            // Epan passes the full length even if the PDU continues after its segment.
            self.dissect_pdu(
                &rest[..captured_length],
                Pdu {
                    length: pdu_length,
                    ..template
                },
            );
            at += pdu_length as usize;
        }
        Vec::new()
    }

    fn dissect_pdu(&mut self, captured: &[u8], template: Pdu<'static>) {
        let pdu = Pdu { captured, ..template };
        let dissection = self.analysis.dissect(&pdu, Pass::First, &mut self.tape);
        check_tape(&pdu, &self.tape);
        let events = self.tape.events().to_vec();
        self.first_passes.push(FirstPass {
            captured: captured.to_vec(),
            template,
            dissection,
            events,
        });
    }

    /// Whether the PDU with this index has a topic id whose name comes later. The name decides how records are decoded.
    fn has_topic_named_later(&self, pdu: &[u8], events: &[TapeEvent], index: usize) -> bool {
        events.iter().any(|event| {
            let TapeEvent::Leaf {
                at,
                value: FieldValue::Uuid,
                ..
            } = *event
            else {
                return false;
            };
            let id = pdu.get(at as usize..).and_then(|bytes| bytes.first_chunk());
            let named = id.and_then(|id| self.analysis.state().names.topic_name(*id));
            named.is_some_and(|(_, named_in)| named_in.0 as usize >= index)
        })
    }

    fn check_second_pass(&mut self, should_render: bool) {
        let mut text = String::new();
        for (index, first_pass) in self.first_passes.iter().enumerate().rev() {
            let FirstPass {
                captured,
                template,
                dissection: first,
                events,
            } = first_pass;
            assert_eq!(first.id, Some(PduId(index as u32)), "PDUs are numbered in order");
            let pdu = Pdu { captured, ..*template };
            let second = self.analysis.dissect(&pdu, Pass::Again(first.id), &mut self.tape);
            if !self.has_topic_named_later(captured, events, index) {
                assert_eq!(
                    without_assigned_offsets(self.tape.events()),
                    without_assigned_offsets(events),
                    "the second pass decodes other events"
                );
            }
            let key_fields = |dissection: &Dissection| {
                (
                    dissection.id,
                    dissection.api,
                    dissection.kind,
                    dissection.request,
                    dissection.response_time,
                )
            };
            assert_eq!(
                key_fields(first),
                key_fields(&second),
                "the second pass has another summary"
            );
            if should_render {
                render(&pdu, &self.tape, &second, &self.analysis, &mut text);
            }
            for item in pdu_expert_items(&self.analysis, PduId(index as u32)) {
                assert!(!item.text.is_empty(), "{item}");
                let end = item.range.at.checked_add(item.range.len);
                assert!(
                    end.is_some_and(|end| end as usize <= captured.len()),
                    "{item} is outside the PDU"
                );
                assert!(item.evidence.is_none_or(|(_, frame)| frame <= self.frame), "{item}");
            }
        }
    }
}
