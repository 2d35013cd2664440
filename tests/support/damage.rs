//! Creates damaged copies of PDUs. They are the same in every run.

use kraft_protocol::bytes::{FieldId, FieldValue, Tape, TapeEvent};
use kraft_protocol::schema::messages::{BATCHES, MESSAGE_SETS};

use super::random::Random;

/// Boundary values of the encodings.
const EDGES: [u8; 6] = [0x00, 0x01, 0x7f, 0x80, 0xfe, 0xff];
/// Extreme counts and lengths: the largest uvarint, int16 and int32, an overlong uvarint, and a padded one.
const HUGE: [&[u8]; 5] = [
    &[0xff, 0xff, 0xff, 0xff, 0x0f],
    &[0x7f, 0xff],
    &[0x7f, 0xff, 0xff, 0xff],
    &[0xff; 6],
    &[0x81, 0x80, 0x00],
];

/// Lengths that are fields of their own.
const LENGTHS: [FieldId; 3] = [
    BATCHES.id_of("RecordBatch.BatchLength"),
    BATCHES.id_of("RecordBatch.Records.Record.Length"),
    MESSAGE_SETS.id_of("RecordSet.MessageSize"),
];

/// Returns a damaged copy of a PDU and its length on the wire. The length is usually that of the copy, but larger if
/// the copy was truncated as if by a snap length.
pub fn damaged(pdu: &[u8], tape: &Tape, random: &mut Random) -> (Vec<u8>, u32) {
    let mut bytes = pdu.to_vec();
    for _ in 0..=random.below(3) {
        damage(&mut bytes, tape, random);
    }
    let sent = bytes.len();
    if random.below(8) == 0 {
        bytes.truncate(random.below(sent + 1));
    }
    // Usually keep the size prefix consistent, so that decoding gets further.
    if random.below(16) != 0
        && let Some(size) = bytes.first_chunk_mut()
    {
        *size = (sent as u32).saturating_sub(4).to_be_bytes();
    }
    (bytes, sent as u32)
}

/// Applies one random mutation.
fn damage(bytes: &mut Vec<u8>, tape: &Tape, random: &mut Random) {
    let at = random.below(bytes.len());
    let end = (at + 1 + random.below(8)).min(bytes.len());
    match random.below(7) {
        0 => {
            if let Some(byte) = bytes.get_mut(at) {
                *byte ^= 1 << random.below(8);
            }
        }
        1 => {
            if let Some(byte) = bytes.get_mut(at) {
                *byte = EDGES[random.below(EDGES.len())];
            }
        }
        2 => bytes.truncate(at),
        3 => {
            bytes.drain(at..end);
        }
        4 => bytes.extend_from_within(at..end),
        5 => {
            let count = random.below(8);
            let inserted: Vec<u8> = (0..count).map(|_| random.below(256) as u8).collect();
            bytes.splice(at..at, inserted);
        }
        _ => inflate_length(bytes, tape, random),
    }
}

/// Replaces a random count or length with a huge number.
fn inflate_length(bytes: &mut Vec<u8>, tape: &Tape, random: &mut Random) {
    let prefixes: Vec<(u32, u8)> = tape.events().iter().filter_map(prefix).collect();
    if let Some(&(at, len)) = prefixes.get(random.below(prefixes.len())) {
        let at = at as usize;
        let end = at + usize::from(len);
        if end <= bytes.len() {
            bytes.splice(at..end, HUGE[random.below(HUGE.len())].iter().copied());
        }
    }
}

/// The offset and size of the count or length in an event, if it has one.
fn prefix(event: &TapeEvent) -> Option<(u32, u8)> {
    match *event {
        TapeEvent::Open { at, prefix, .. } if prefix > 0 => Some((at, prefix)),
        TapeEvent::Leaf { at, value, .. } if value.prefix() > 0 => Some((at, value.prefix())),
        TapeEvent::Leaf { field, at, len, .. } if LENGTHS.contains(&field) => Some((at, len as u8)),
        TapeEvent::Leaf {
            at,
            len,
            value: FieldValue::Null,
            ..
        } => Some((at, len as u8)),
        _ => None,
    }
}
