//! Fuzzes whole connections. An input is a list of segments. Each one consists of three bytes, which describe how it was
//! captured, and its data.
//!
//! This module does the same as Wireshark between TCP and a PDU (`tcp_dissect_pdus`, and `kraft_dissect_segment` in
//! `src/epan/c/shim.c`): it reassembles PDUs that span several segments.

use kraft::internals::analysis::{Analysis, Pass, Pdu, Summary};
use kraft::internals::bytes::pdu::{ConnectionId, FrameRef, PduId};
use kraft::internals::bytes::tape::{Tape, TapeEvent};
use kraft::internals::bytes::time::Timestamp;
use kraft::internals::net::framing::Segment;
use kraft::internals::net::recognize::{SenderRole, Side, is_kafka_connection};
use kraft::internals::net::tcp::SeqRange;

use super::expert_items::pdu_expert_items;
use super::invariants::{check_tape, render};

/// The server sends it.
pub const FROM_SERVER: u8 = 1;
/// Bytes before it were never captured.
pub const GAP: u8 = 2;
/// Its last bytes were sent, but not captured.
pub const TRUNCATED: u8 = 4;
/// It is of another connection.
pub const OTHER_CONNECTION: u8 = 8;
/// Much time has passed.
pub const LATER: u8 = 16;
/// It begins a connection that heuristics look at.
pub const OPENS: u8 = 32;
/// What TCP kept for the PDU at hand is given up: the rest never came.
pub const GIVE_UP: u8 = 64;
/// As seen inside TLS: without sequence numbers.
pub const NO_SEQUENCE: u8 = 128;

/// The largest size prefix that is plausible.
const MAX_SIZE: u32 = 100 << 20;
/// Bytes that a gap or a cut takes.
const LOST: u32 = 37;
/// How long nothing happens, in nanoseconds.
const PAUSE_NS: i64 = 7_000_000_000;
/// Bytes of the size prefix.
const SIZE_PREFIX: usize = 4;

/// The bytes of an input that holds these segments: how each stands in the capture, and its bytes.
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
    /// The beginning of a PDU that is not whole yet, and its sequence number.
    pending: Vec<u8>,
    pending_seq: u32,
}

/// A PDU as it was seen first.
struct FirstPass {
    captured: Vec<u8>,
    template: Pdu<'static>,
    summary: Summary,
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

/// Dissects all segments, looks at all PDUs again, backwards, and reads all that is said of them; shows each of them in all
/// ways if `shown`.
///
/// # Panics
/// If something that must hold does not.
pub fn run(input: &[u8], shown: bool) {
    let mut analysis = Analysis::new();
    let connections = [1, 2].map(|host| {
        analysis
            .state
            .add_connection(Some([([10, 0, 0, host], 40_000).into(), ([10, 0, 0, 9], 9093).into()]))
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
    while let Some((&[flags, l0, l1], after)) = rest.split_first_chunk() {
        let len = usize::from(u16::from_be_bytes([l0, l1])).min(after.len());
        let (bytes, after) = after.split_at(len);
        capture.add_segment(flags, bytes);
        rest = after;
    }
    capture.check_second_pass(shown);
}

impl Capture {
    fn add_segment(&mut self, flags: u8, bytes: &[u8]) {
        self.frame += 1;
        self.time_ns += if flags & LATER == 0 { 1_000_000 } else { PAUSE_NS };
        let connection = usize::from(flags & OTHER_CONNECTION != 0);
        let side = flags & FROM_SERVER;
        let sender = if side == 0 { Side::A } else { Side::B };
        let flow = &mut self.flows[connection][usize::from(side)];
        if flags & (GIVE_UP | GAP) != 0 {
            flow.pending.clear();
        }
        if flags & GAP != 0 {
            flow.next_seq = flow.next_seq.wrapping_add(LOST);
        }
        if flow.pending.is_empty() {
            flow.pending_seq = flow.next_seq;
        }
        let missing = if flags & TRUNCATED == 0 { 0 } else { LOST };
        flow.next_seq = flow.next_seq.wrapping_add(bytes.len() as u32 + missing);
        let mut captured = std::mem::take(&mut flow.pending);
        captured.extend(bytes);
        if captured.is_empty() {
            return;
        }
        let sequence = (flags & NO_SEQUENCE == 0).then_some(SeqRange {
            start: flow.pending_seq,
            end: flow.next_seq,
        });
        let length = captured.len() as u32 + missing;
        let segment = Segment {
            captured: &captured,
            length,
            sequence,
            max_size: MAX_SIZE,
        };
        let connection_id = self.connections[connection];
        if flags & OPENS != 0 && is_kafka_connection(&captured, length, MAX_SIZE, SenderRole::Client, &mut self.tape) {
            self.analysis.state.connection_mut(connection_id).client = Some(sender);
        }
        let about = Pdu {
            captured: &[],
            length: 0,
            frame: FrameRef {
                frame: self.frame,
                time: Timestamp(self.time_ns),
            },
            connection: connection_id,
            sender,
            server: (flags & OPENS == 0).then_some(Side::B),
            is_stray: false,
            wanted_records: || kraft::internals::decode::message::RecordsWanted::All,
        };
        let Some(first) = self
            .analysis
            .state
            .connection_mut(connection_id)
            .first_pdu(sender, &segment)
        else {
            return self.dissect_pdu(
                &captured,
                Pdu {
                    length,
                    is_stray: true,
                    ..about
                },
            );
        };
        let (stray, rest) = captured.split_at(first as usize);
        if first > 0 {
            self.dissect_pdu(
                stray,
                Pdu {
                    length: first,
                    is_stray: true,
                    ..about
                },
            );
        }
        let pending = self.dissect_pdus(rest, missing, about);
        let flow = &mut self.flows[connection][usize::from(side)];
        flow.pending_seq = flow.next_seq.wrapping_sub(pending.len() as u32);
        flow.pending = pending;
    }

    /// Dissects the PDUs that a segment begins with; gives the beginning of the last one, if that is not whole.
    fn dissect_pdus(&mut self, captured: &[u8], missing: u32, about: Pdu<'static>) -> Vec<u8> {
        let mut at = 0;
        let length = captured.len() + missing as usize;
        while at < length {
            let rest = captured.get(at..).unwrap_or_default();
            let left = (length - at) as u32;
            let size = rest.first_chunk::<SIZE_PREFIX>().map(|size| u32::from_be_bytes(*size));
            let pdu_length = match size {
                Some(size) if size <= MAX_SIZE => SIZE_PREFIX as u32 + size,
                Some(_) => left,
                // Epan has no size to ask for, and gives up on the segment or waits for more.
                None if missing > 0 => return Vec::new(),
                None => return rest.to_vec(),
            };
            if pdu_length > left && missing == 0 {
                return rest.to_vec();
            }
            let here = rest.len().min(pdu_length as usize);
            // Of a PDU that goes on after its segment, epan still tells the whole length.
            self.dissect_pdu(
                &rest[..here],
                Pdu {
                    length: pdu_length,
                    ..about
                },
            );
            at += pdu_length as usize;
        }
        Vec::new()
    }

    fn dissect_pdu(&mut self, captured: &[u8], about: Pdu<'static>) {
        let pdu = Pdu { captured, ..about };
        let summary = self.analysis.dissect(&pdu, Pass::First, &mut self.tape);
        check_tape(&pdu, &self.tape);
        let events = self.tape.events().to_vec();
        self.first_passes.push(FirstPass {
            captured: captured.to_vec(),
            template: about,
            summary,
            events,
        });
    }

    fn check_second_pass(&mut self, shown: bool) {
        let mut text = String::new();
        for (
            i,
            FirstPass {
                captured,
                template: about,
                summary: first,
                events,
            },
        ) in self.first_passes.iter().enumerate().rev()
        {
            assert_eq!(first.id, Some(PduId(i as u32)), "PDUs are numbered in order");
            let pdu = Pdu { captured, ..*about };
            let again = self.analysis.dissect(&pdu, Pass::Again(first.id), &mut self.tape);
            assert_eq!(self.tape.events(), events, "another look shows something else");
            let of = |summary: &Summary| {
                (
                    summary.id,
                    summary.api,
                    summary.kind,
                    summary.request,
                    summary.response_time,
                )
            };
            assert_eq!(of(first), of(&again), "another look knows something else");
            if shown {
                render(&pdu, &self.tape, &again, &self.analysis, &mut text);
            }
            for told in pdu_expert_items(&self.analysis, PduId(i as u32)) {
                assert!(!told.text.is_empty(), "{told}");
                let end = told.place.at.checked_add(told.place.len);
                assert!(
                    end.is_some_and(|end| end as usize <= captured.len()),
                    "{told} is not about the PDU"
                );
                assert!(told.evidence.is_none_or(|(_, frame)| frame <= self.frame), "{told}");
            }
        }
    }
}
