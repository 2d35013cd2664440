//! Properties that every tape must have. Tested with all captures, all prefixes of their messages, and damaged copies.

use std::collections::HashMap;
use std::iter;

use kraft_analysis::{Dissection, Pass, Pdu, write_info};
use kraft_export::DecodedMessage;
use kraft_net::Side;
use kraft_protocol::bytes::{BASE_EVENT_LIMIT, Fault, FieldValue, StopReason, Tape, TapeEvent};
use kraft_protocol::schema::{ApiVersion, header};
use kraft_protocol::util::{ConnectionId, Direction, Timestamp};
use kraft_state::State;
use kraft_testing::captured::{CapturedPdu, as_pdu};
use kraft_testing::corpus::{captures, name};
use kraft_testing::damage::damaged;
use kraft_testing::dissection::{
    DissectedCapture, DissectedPdu, analysis_with_connections_of, dissect_capture, dissect_pdu, pdus_of,
};
use kraft_testing::fuzz::invariants::without_assigned_offsets;
use kraft_testing::random::Random;
use kraft_testing::tiling::assert_contiguous;

/// The maximum number of events per byte. An unknown tagged field of two bytes produces an open, three leaves, a fault
/// for its tag order, and a close.
const EVENTS_PER_BYTE: usize = 3;
/// The events that no byte causes: the containers of the message, a fault where decoding stops, and the undecoded rest.
const EVENTS_PER_PDU: usize = 8;
/// The allowed excess over the event limit, which is checked before each element: the events of one element and of its
/// enclosing containers.
const EVENTS_OVER_LIMIT: usize = 32;

/// How many PDUs with the same API version, direction and length are truncated. Most of them differ only in a few
/// numbers.
const MAX_SIMILAR: usize = 2;
/// PDUs up to this length are cut at every byte, longer ones at some bytes only.
const CUT_EVERYWHERE: usize = 2000;
/// The number of damaged copies.
const ROUNDS: u32 = 30_000;

#[test]
#[ignore = "slow"]
fn every_pdu_of_every_capture_has_a_valid_tape() {
    for capture in captures() {
        for DissectedPdu { captured, tape, .. } in pdus_of(&capture) {
            check_tape(&as_pdu(captured), tape);
        }
    }
}

#[test]
#[ignore = "slow"]
fn decoding_a_message_again_gives_the_same_tape() {
    for capture in captures() {
        let DissectedCapture { pdus, mut analysis } = dissect_capture(&capture);
        let mut fresh_analysis = analysis_with_connections_of(pdus.iter().map(|dissected| &dissected.captured));
        let mut tape = Tape::new();
        for DissectedPdu {
            captured, tape: later, ..
        } in &pdus
        {
            dissect_pdu(captured, Pass::First, &mut fresh_analysis, &mut tape);
            assert_eq!(
                without_assigned_offsets(tape.events()),
                without_assigned_offsets(later.events()),
                "{} frame {}, first pass",
                name(&capture),
                captured.frame
            );
        }
        for DissectedPdu {
            captured,
            tape: before,
            dissection,
        } in pdus.iter().rev()
        {
            dissect_pdu(captured, Pass::Again(dissection.id), &mut analysis, &mut tape);
            assert_eq!(
                tape.events(),
                before.events(),
                "{} frame {}, backwards",
                name(&capture),
                captured.frame
            );
        }
    }
}

/// The tape of a truncated PDU is a prefix of the tape of the complete one, except for the lengths of the open
/// containers. One undecoded leaf up to the end of the captured bytes may follow, and then the containers are closed.
#[test]
#[ignore = "slow"]
fn the_tape_of_a_truncated_message_is_a_prefix_of_its_full_tape() {
    let mut counts = HashMap::new();
    for capture in captures() {
        let DissectedCapture { pdus, mut analysis } = dissect_capture(&capture);
        for dissected in &pdus {
            let is_request = dissected.dissection.direction == Direction::Request;
            let count = counts
                .entry((dissected.dissection.api, is_request, dissected.captured.length))
                .or_insert(0);
            *count += 1;
            if *count > MAX_SIMILAR {
                continue;
            }
            let again = Pass::Again(dissected.dissection.id);
            for cut in cuts(dissected.captured.bytes.len()) {
                let whole = as_pdu(&dissected.captured);
                let pdu = Pdu {
                    captured: &whole.captured[..cut],
                    ..whole
                };
                let mut tape = Tape::new();
                analysis.dissect(&pdu, again, &mut tape);
                check_tape(&pdu, &tape);
                assert_is_prefix(tape.events(), dissected.tape.events(), cut as u32);
            }
        }
    }
}

#[test]
#[ignore = "slow"]
fn damaged_pdus_have_valid_tapes_and_can_be_rendered() {
    let mut random = Random::new();
    let originals: Vec<&DissectedPdu> = captures().iter().flat_map(|capture| pdus_of(capture)).collect();
    for _ in 0..ROUNDS {
        let dissected = &originals[random.below(originals.len())];
        let (bytes, length) = damaged(&dissected.captured.bytes, &dissected.tape, &mut random);
        let captured = CapturedPdu {
            bytes,
            length,
            ..dissected.captured.clone()
        };
        let (tape, dissection) = dissect_alone(&captured, &dissected.dissection);
        check_tape(&as_pdu(&captured), &tape);
        render(&as_pdu(&captured), &tape, &dissection);
    }
}

#[test]
#[ignore = "slow"]
fn a_flood_of_tagged_fields_gives_a_limited_number_of_events() {
    // Every pair of zeros is a tagged field: tag 0, size 0.
    let tape = dissect_flood("003e0004 00000000 0000 ffffffff0f");
    assert!(
        tape.events().len() > BASE_EVENT_LIMIT,
        "only {} events",
        tape.events().len()
    );
}

#[test]
#[ignore = "slow"]
fn a_flood_of_elements_gives_a_limited_number_of_events() {
    // Seven zeros are a listener: null for its name and host, port 0, protocol 0, no tagged fields.
    let tape = dissect_flood("003e0004 00000000 0000 00 00000001 01 00000000000000000000000000000000 8080801e");
    assert!(
        tape.events().len() > BASE_EVENT_LIMIT,
        "only {} events",
        tape.events().len()
    );
}

/// Checks the invariants of the tape of a single PDU.
fn check_tape(pdu: &Pdu, tape: &Tape) {
    let captured = pdu.captured.len() as u32;
    let events = tape.events();
    let end = assert_contiguous(events);
    match tape.stop().map(|stop| (stop.at, stop.reason)) {
        Some((at, StopReason::NotCaptured { needs })) => {
            assert_eq!(end, at, "the tape does not end where decoding stopped");
            assert!(
                at <= captured && captured < at + needs,
                "{needs} bytes at {at} were captured"
            );
        }
        _ => assert_eq!(end, captured, "the tape does not end with the captured bytes"),
    }

    // Decompressed bytes may cause events, too.
    let mut total_bytes = captured as usize;
    for event in events {
        if let TapeEvent::Buffer { len, .. } = event {
            total_bytes += *len as usize;
        }
    }
    let limit = EVENTS_PER_PDU + EVENTS_PER_BYTE * total_bytes;
    let limit = limit.min(BASE_EVENT_LIMIT + EVENTS_OVER_LIMIT);
    assert!(events.len() <= limit, "{} events of {captured} bytes", events.len());

    let mut ends = vec![pdu.length];
    for event in events {
        match *event {
            TapeEvent::Open { .. } => ends.push(ends[ends.len() - 1]),
            // Decompressed bytes have their own offsets.
            TapeEvent::Buffer { len, .. } => *ends.last_mut().expect("a buffer should be inside a container") = len,
            TapeEvent::Close => drop(ends.pop()),
            TapeEvent::Fault { at, len, .. } => {
                assert!(at + len <= ends[ends.len() - 1], "{event:?} is outside its data source");
            }
            TapeEvent::Leaf { .. } => {}
        }
    }
}

/// The lengths to which a PDU of `len` bytes is truncated.
fn cuts(len: usize) -> impl Iterator<Item = usize> {
    let step = 1 + len / CUT_EVERYWHERE * 7;
    (0..len).step_by(step)
}

fn assert_is_prefix(cut: &[TapeEvent], whole: &[TapeEvent], captured: u32) {
    let same = iter::zip(cut, whole)
        .take_while(|(cut, whole)| normalized(cut) == normalized(whole))
        .count();
    // An older layout is only used for a whole message, so a cut one has the tape of an unknown version.
    let is_older_layout = |event: &TapeEvent| {
        matches!(
            event,
            TapeEvent::Fault {
                fault: Fault::OlderLayout { .. },
                ..
            }
        )
    };
    if let Some(TapeEvent::Fault {
        fault: Fault::UnknownVersion { .. },
        ..
    }) = cut.get(same)
    {
        assert!(whole.iter().any(is_older_layout), "of {captured} bytes: {cut:?}");
        assert!(
            !cut[same..].iter().any(|event| matches!(event, TapeEvent::Open { .. })),
            "{cut:?}"
        );
        return;
    }
    let is_raw = |event: &TapeEvent| match *event {
        TapeEvent::Leaf { field, at, len, .. } => field == header::UNDECODED && at + len == captured,
        _ => false,
    };
    let rest = match &cut[same..] {
        [raw, rest @ ..] if is_raw(raw) => rest,
        rest => rest,
    };
    assert!(
        rest.iter().all(|event| *event == TapeEvent::Close),
        "of {captured} bytes: {rest:?}"
    );
}

/// Removes from an event what depends on later bytes: the length of a container, whether a message has an error,
/// whether a string is secret, and whether an older layout fits.
fn normalized(event: &TapeEvent) -> TapeEvent {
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
        TapeEvent::Fault {
            field,
            at,
            len,
            fault: Fault::UnknownVersion { version, last, .. },
        } => TapeEvent::Fault {
            field,
            at,
            len,
            fault: Fault::OlderLayout { version, layout: last },
        },
        other => other,
    }
}

/// Dissects a PDU as if nothing else had been captured but, for a response, the header of its request.
fn dissect_alone(captured: &CapturedPdu, original: &Dissection) -> (Tape, Dissection) {
    let mut analysis = analysis_with_connections_of([captured]);
    let mut tape = Tape::new();
    if let (Direction::Response, Some(ApiVersion { key, version }), Some(id)) =
        (original.direction, original.api, captured.bytes.get(4..8))
    {
        let bytes = [
            &[0, 0, 0, 10][..],
            &key.to_be_bytes(),
            &version.to_be_bytes(),
            id,
            &[0, 0],
        ]
        .concat();
        let source = captured.destination;
        let destination = captured.source;
        let length = bytes.len() as u32;
        let request = CapturedPdu {
            bytes,
            length,
            source,
            destination,
            ..captured.clone()
        };
        dissect_pdu(&request, Pass::First, &mut analysis, &mut tape);
    }
    let dissection = dissect_pdu(captured, Pass::First, &mut analysis, &mut tape);
    (tape, dissection)
}

fn render(pdu: &Pdu, tape: &Tape, dissection: &Dissection) {
    let mut text = String::new();
    write_info(dissection, pdu.captured, tape, &State::default(), &mut text);
    text.push_str(&DecodedMessage::from_pdu(dissection, pdu, tape).to_string());
    assert!(!text.is_empty());
}

/// The tape of a request of 100 MiB, the largest that Kafka accepts by default. It starts with `prefix`, in hex, and
/// the rest is zeros.
fn dissect_flood(prefix: &str) -> Tape {
    let prefix = data_encoding::HEXLOWER
        .decode(prefix.replace(' ', "").as_bytes())
        .expect("the prefix should be hex");
    let size = 100 << 20;
    let mut bytes = vec![0; 4 + size];
    bytes[..4].copy_from_slice(&(size as u32).to_be_bytes());
    bytes[4..4 + prefix.len()].copy_from_slice(&prefix);
    let captured = CapturedPdu {
        frame: 1,
        time: Timestamp(0),
        connection: ConnectionId(0),
        source: ([127, 0, 0, 1], 40000).into(),
        destination: ([127, 0, 0, 1], 9093).into(),
        server: Some(Side::A),
        length: bytes.len() as u32,
        bytes,
    };
    let mut tape = Tape::new();
    dissect_pdu(
        &captured,
        Pass::First,
        &mut analysis_with_connections_of([&captured]),
        &mut tape,
    );
    check_tape(&as_pdu(&captured), &tape);
    tape
}
