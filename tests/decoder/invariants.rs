//! Properties that every tape must have. Tested with all captures, all prefixes of their messages, and damaged copies.

use std::collections::HashMap;
use std::iter;

use kraft::internals::analysis::{Pass, Pdu, Summary};
use kraft::internals::bytes::fault::StopReason;
use kraft::internals::bytes::pdu::ConnectionId;
use kraft::internals::bytes::tape::BASE_EVENT_LIMIT;
use kraft::internals::bytes::tape::{FieldValue, Tape, TapeEvent};
use kraft::internals::bytes::time::Timestamp;
use kraft::internals::net::recognize::Side;
use kraft::internals::schema::{Direction, header};

use crate::support::captured::{CapturedPdu, as_pdu};
use crate::support::corpus::{captures, name};
use crate::support::damage::damaged;
use crate::support::dissection::{
    DissectedCapture, DissectedPdu, analysis_with_connections_of, dissect_capture, dissect_pdu, pdus_of,
};
use crate::support::dump;
use crate::support::random::Random;
use crate::support::tiling::assert_contiguous;

/// Events that a byte can give at most: an unknown tagged field of two bytes gives an open, three leaves, a note that its tag
/// is out of order, and a close.
const EVENTS_PER_BYTE: usize = 3;
/// Events that belong to no byte: what frames the message, a note where decoding stops, and what is shown raw.
const EVENTS_PER_PDU: usize = 8;
/// Events of one element and of all that is open around it: the limit is looked at before each element.
const EVENTS_OVER_LIMIT: usize = 32;

/// PDUs of the same API version, direction and length that are cut: most of them differ only in a few numbers.
const ALIKE: usize = 2;
/// PDUs up to this length are cut at every byte, longer ones at some bytes only.
const CUT_EVERYWHERE: usize = 2000;
/// Damaged copies.
const ROUNDS: u32 = 30_000;

#[test]
fn every_pdu_of_every_capture_gives_a_sound_tape() {
    for capture in captures() {
        for DissectedPdu {
            captured: read, tape, ..
        } in pdus_of(&capture)
        {
            sound(&as_pdu(read), tape);
        }
    }
}

#[test]
fn decoding_a_message_again_gives_the_same_tape() {
    for capture in captures() {
        let DissectedCapture {
            pdus: scenario,
            mut analysis,
        } = dissect_capture(&capture);
        let mut anew = analysis_with_connections_of(scenario.iter().map(|said| &said.captured));
        let mut tape = Tape::new();
        for DissectedPdu {
            captured: read,
            tape: later,
            ..
        } in &scenario
        {
            dissect_pdu(read, Pass::First, &mut anew, &mut tape);
            assert_eq!(
                tape.events(),
                later.events(),
                "{} frame {}, first look",
                name(&capture),
                read.frame
            );
        }
        for DissectedPdu {
            captured: read,
            tape: before,
            summary,
        } in scenario.iter().rev()
        {
            dissect_pdu(read, Pass::Again(summary.id), &mut analysis, &mut tape);
            assert_eq!(
                tape.events(),
                before.events(),
                "{} frame {}, backwards",
                name(&capture),
                read.frame
            );
        }
    }
}

/// The tape of a PDU that was captured up to some byte is the beginning of the tape of the whole, where only the lengths of
/// what stays open differ. Then may follow one raw leaf up to the end of what was captured, then what is open closes.
#[test]
fn a_truncated_message_gives_the_beginning_of_its_tape() {
    let mut alike = HashMap::new();
    for capture in captures() {
        let DissectedCapture {
            pdus: scenario,
            mut analysis,
        } = dissect_capture(&capture);
        for said in &scenario {
            let is_request = said.summary.direction == Direction::Request;
            let count = alike
                .entry((said.summary.api, is_request, said.captured.length))
                .or_insert(0);
            *count += 1;
            if *count > ALIKE {
                continue;
            }
            let again = Pass::Again(said.summary.id);
            for cut in cuts(said.captured.bytes.len()) {
                let whole = as_pdu(&said.captured);
                let pdu = Pdu {
                    captured: &whole.captured[..cut],
                    ..whole
                };
                let mut tape = Tape::new();
                analysis.dissect(&pdu, again, &mut tape);
                sound(&pdu, &tape);
                begins(tape.events(), said.tape.events(), cut as u32);
            }
        }
    }
}

#[test]
fn damaged_pdus_give_sound_tapes_and_can_be_shown() {
    let mut random = Random::new();
    let originals: Vec<&DissectedPdu> = captures().iter().flat_map(|capture| pdus_of(capture)).collect();
    for _ in 0..ROUNDS {
        let said = &originals[random.below(originals.len())];
        let (bytes, length) = damaged(&said.captured.bytes, &said.tape, &mut random);
        let read = CapturedPdu {
            bytes,
            length,
            ..said.captured.clone()
        };
        let (tape, summary) = alone(&read, &said.summary);
        sound(&as_pdu(&read), &tape);
        show(&as_pdu(&read), &tape, &summary);
    }
}

#[test]
fn a_flood_of_tagged_fields_gives_a_limited_number_of_events() {
    // Every pair of zeros is a tagged field: tag 0, size 0.
    let tape = flooded("003e0004 00000000 0000 ffffffff0f");
    assert!(
        tape.events().len() > BASE_EVENT_LIMIT,
        "only {} events",
        tape.events().len()
    );
}

#[test]
fn a_flood_of_elements_gives_a_limited_number_of_events() {
    // Seven zeros are a listener: null for its name and host, port 0, protocol 0, no tagged fields.
    let tape = flooded("003e0004 00000000 0000 00 00000001 01 00000000000000000000000000000000 8080801e");
    assert!(
        tape.events().len() > BASE_EVENT_LIMIT,
        "only {} events",
        tape.events().len()
    );
}

/// Checks all that must hold for the tape of a PDU on its own.
fn sound(pdu: &Pdu, tape: &Tape) {
    let captured = pdu.captured.len() as u32;
    let events = tape.events();
    let end = assert_contiguous(events);
    match tape.stop().map(|stop| (stop.at, stop.reason)) {
        Some((at, StopReason::NotCaptured { needs })) => {
            assert_eq!(end, at, "what was decoded does not end where it stopped");
            assert!(
                at <= captured && captured < at + needs,
                "{needs} bytes at {at} were captured"
            );
        }
        _ => assert_eq!(end, captured, "what was decoded does not end with what was captured"),
    }
    // What was decompressed has bytes of its own.
    let unpacked = events.iter().map(|event| {
        if let TapeEvent::Buffer { len, .. } = event {
            *len as usize
        } else {
            0
        }
    });
    let limit = EVENTS_PER_PDU + EVENTS_PER_BYTE * (captured as usize + unpacked.sum::<usize>());
    let limit = limit.min(BASE_EVENT_LIMIT + EVENTS_OVER_LIMIT);
    assert!(events.len() <= limit, "{} events of {captured} bytes", events.len());
    let mut ends = vec![pdu.length];
    for event in events {
        match *event {
            TapeEvent::Open { .. } => ends.push(ends[ends.len() - 1]),
            // What was decompressed has an end of its own.
            TapeEvent::Buffer { len, .. } => *ends.last_mut().expect("a buffer stands in something") = len,
            TapeEvent::Close => drop(ends.pop()),
            TapeEvent::Fault { at, len, .. } => {
                assert!(
                    at + len <= ends[ends.len() - 1],
                    "{event:?} is not inside what it is about"
                );
            }
            TapeEvent::Leaf { .. } => {}
        }
    }
}

/// Where a PDU of that length is cut.
fn cuts(len: usize) -> impl Iterator<Item = usize> {
    let step = 1 + len / CUT_EVERYWHERE * 7;
    (0..len).step_by(step)
}

fn begins(cut: &[TapeEvent], whole: &[TapeEvent], captured: u32) {
    let same = iter::zip(cut, whole)
        .take_while(|(cut, whole)| lengthless(cut) == lengthless(whole))
        .count();
    let is_raw = |event: &TapeEvent| matches!(*event, TapeEvent::Leaf { field: header::UNDECODED, at, len, .. } if at + len == captured);
    let rest = match &cut[same..] {
        [raw, rest @ ..] if is_raw(raw) => rest,
        rest => rest,
    };
    assert!(
        rest.iter().all(|event| *event == TapeEvent::Close),
        "of {captured} bytes: {rest:?}"
    );
}

/// An event without what later bytes decide: the length of something opened, whether a message refuses anything, and whether a text
/// is secret.
fn lengthless(event: &TapeEvent) -> TapeEvent {
    match *event {
        TapeEvent::Open {
            field,
            at,
            prefix,
            count,
            ..
        } => {
            let count = if field.ord == 0 { 0 } else { count };
            TapeEvent::Open {
                field,
                at,
                len: 0,
                prefix,
                count,
                events: 0,
            }
        }
        TapeEvent::Leaf {
            field,
            at,
            len,
            value: FieldValue::Text { prefix },
        } => TapeEvent::Leaf {
            field,
            at,
            len,
            value: FieldValue::Hidden { prefix },
        },
        other => other,
    }
}

/// Dissects a PDU as if nothing else had been captured but, for a response, the header of its request.
fn alone(read: &CapturedPdu, original: &Summary) -> (Tape, Summary) {
    let mut analysis = analysis_with_connections_of([read]);
    let mut tape = Tape::new();
    if let (Direction::Response, Some((key, version)), Some(id)) =
        (original.direction, original.api, read.bytes.get(4..8))
    {
        let bytes = [
            &[0, 0, 0, 10][..],
            &key.to_be_bytes(),
            &version.to_be_bytes(),
            id,
            &[0, 0],
        ]
        .concat();
        let source = read.destination;
        let destination = read.source;
        let length = bytes.len() as u32;
        let request = CapturedPdu {
            bytes,
            length,
            source,
            destination,
            ..read.clone()
        };
        dissect_pdu(&request, Pass::First, &mut analysis, &mut tape);
    }
    let summary = dissect_pdu(read, Pass::First, &mut analysis, &mut tape);
    (tape, summary)
}

fn show(pdu: &Pdu, tape: &Tape, summary: &Summary) {
    let mut text = String::new();
    summary.write_info(pdu.captured, tape, &mut text);
    dump::tree(pdu, tape, summary, &mut text);
    assert!(!text.is_empty());
}

/// The tape of a request of 100 MiB, the most that Kafka accepts by default: it begins so, all else is zeros.
fn flooded(beginning: &str) -> Tape {
    let beginning = data_encoding::HEXLOWER
        .decode(beginning.replace(' ', "").as_bytes())
        .expect("bytes in hex");
    let size = 100 << 20;
    let mut captured = vec![0; 4 + size];
    captured[..4].copy_from_slice(&(size as u32).to_be_bytes());
    captured[4..4 + beginning.len()].copy_from_slice(&beginning);
    let read = CapturedPdu {
        frame: 1,
        time: Timestamp(0),
        connection: ConnectionId(0),
        source: ([127, 0, 0, 1], 40000).into(),
        destination: ([127, 0, 0, 1], 9093).into(),
        server: Some(Side::A),
        length: captured.len() as u32,
        bytes: captured,
    };
    let mut tape = Tape::new();
    dissect_pdu(
        &read,
        Pass::First,
        &mut analysis_with_connections_of([&read]),
        &mut tape,
    );
    sound(&as_pdu(&read), &tape);
    tape
}
