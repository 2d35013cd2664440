//! Tests that no number on the wire overflows the arithmetic of the state, the rules or the report. In a test build, an
//! overflow panics.

use std::collections::BTreeMap;
use std::path::Path;
use std::{fs, panic};

use kraft_protocol::bytes::{FieldValue, TapeEvent};
use kraft_protocol::schema;
use kraft_testing::corpus::{captures, in_parallel, name, sample};
use kraft_testing::dissection::pdus_of;

/// The largest capture that is used, in bytes. Each is read dozens of times.
const MAX_FILE_SIZE: u64 = 60_000;

/// The offsets in `file` of all values of each int64 field, by the name of the field. Messages that span several packets
/// are left out.
fn int64_offsets(capture: &Path, file: &[u8]) -> BTreeMap<&'static str, Vec<usize>> {
    let mut offsets: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
    let mut position = 0;
    for pdu in pdus_of(capture) {
        let bytes = &pdu.captured.bytes;
        let Some(distance) = file[position..]
            .windows(bytes.len().max(1))
            .position(|part| part == bytes)
        else {
            continue;
        };
        position += distance;
        for event in pdu.tape.events() {
            match *event {
                TapeEvent::Leaf {
                    field,
                    at,
                    len: 8,
                    value: FieldValue::Int(_),
                } => {
                    let field = schema::field(field).expect("a value should have a field");
                    offsets.entry(field.name).or_default().push(position + at as usize);
                }
                // The offsets after this refer to decompressed bytes.
                TapeEvent::Buffer { .. } => break,
                _ => {}
            }
        }
        position += bytes.len();
    }
    offsets
}

/// Gives one field at a time its lowest and its highest value: everywhere, and only in the second half of the capture.
fn try_extreme_values(capture: &Path) {
    let file = fs::read(capture).expect("the bundled capture should be readable");
    for (field, offsets) in int64_offsets(capture, &file) {
        for (value, first) in [(i64::MIN, 0), (i64::MAX, 0), (i64::MIN, offsets.len() / 2)] {
            let mut changed = file.clone();
            for &at in &offsets[first..] {
                changed[at..at + 8].copy_from_slice(&value.to_be_bytes());
            }
            let result = panic::catch_unwind(|| kraft_capture::report_from(&changed[..]).is_ok());
            assert!(matches!(result, Ok(true)), "{}: {field} = {value}", name(capture));
        }
    }
}

#[test]
fn extreme_offsets_and_timestamps_do_not_overflow() {
    let mut small = captures();
    small.retain(|path| path.metadata().is_ok_and(|file| file.len() <= MAX_FILE_SIZE));
    in_parallel(&sample(small, 0), try_extreme_values);
}
