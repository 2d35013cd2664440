//! Hides the secrets of Kafka Connect: the configs of connectors and tasks, and the session key of the workers.
//!
//! Their topic can have any name, so the records are recognized by key and value. A config is hidden as a whole, because each connector
//! has its own names for passwords, and some put them into URLs. Source: Kafka's `KafkaConfigBackingStore`.

use smallvec::SmallVec;

use super::records::{COMPRESSED_RECORDS, RECORD_HEADER_VALUE, RECORD_KEY, RECORD_VALUE, SET_KEY, SET_VALUE};
use crate::bytes::tape::{FieldValue, Tape, TapeEvent};

/// The start of the key of a connector's config.
const CONNECTOR: &[u8] = b"connector-";
/// The same for a task.
const TASK: &[u8] = b"task-";
/// What the value of a config starts with. Workers that write schemas have it further on.
const CONFIG: &[u8] = br#"{"properties":"#;
/// The key of the record with the session key.
const SESSION_KEY: &[u8] = b"session-key";
/// The same as [`CONFIG`] for its value.
const SESSION: &[u8] = br#"{"key":"#;

/// Hides secrets in the records of one partition, whose events start at `start` and refer to `pdu`.
pub(super) fn hide_secrets(tape: &mut Tape, start: usize, pdu: &[u8]) {
    // For each open node: the buffer that its offsets refer to.
    let mut buffers: SmallVec<[Option<u32>; 16]> = SmallVec::new();
    let mut buffer = None;
    let mut mark = None;
    let mut is_config_topic = false;
    for position in start..tape.len() {
        match tape.events()[position] {
            TapeEvent::Open { .. } => {
                buffers.push(buffer);
                mark = None;
            }
            TapeEvent::Buffer { number, .. } => buffer = Some(number),
            TapeEvent::Close => buffer = buffers.pop().flatten(),
            TapeEvent::Leaf {
                field,
                at,
                len,
                value: FieldValue::Bytes { prefix },
            } => {
                let source = buffer.map_or(pdu, |number| tape.buffer(number));
                let bytes = source
                    .get(at as usize + usize::from(prefix)..(at + len) as usize)
                    .unwrap_or_default();
                let is_secret = match field {
                    RECORD_KEY | SET_KEY => {
                        mark = mark_of_value(bytes);
                        is_config_topic |= mark.is_some();
                        // With a wrong length, a key reaches into the value.
                        mark.is_some_and(|mark| contains(bytes, mark))
                    }
                    RECORD_VALUE | SET_VALUE => mark.is_some_and(|mark| contains(bytes, mark)),
                    RECORD_HEADER_VALUE => false,
                    // Compression leaves the first key readable, and often a password, but not always the start of a value.
                    COMPRESSED_RECORDS if [CONNECTOR, TASK].iter().any(|key| contains(bytes, key)) => true,
                    // What remains of a cut or damaged batch.
                    _ => is_config_topic || may_contain_secret(bytes),
                };
                if is_secret {
                    tape.hide(position);
                }
            }
            TapeEvent::Leaf { .. } | TapeEvent::Fault { .. } => {}
        }
    }
}

/// Whether bytes that could not be decoded may contain a record with a secret.
pub(super) fn may_contain_secret(bytes: &[u8]) -> bool {
    contains(bytes, CONFIG) || contains(bytes, SESSION_KEY)
}

/// What the value contains if a record with this key has a secret.
fn mark_of_value(key: &[u8]) -> Option<&'static [u8]> {
    // A task has the name of its connector and a number.
    let is_task = key.strip_prefix(TASK).is_some_and(|rest| rest.contains(&b'-'));
    if is_task || key.starts_with(CONNECTOR) {
        return Some(CONFIG);
    }
    key.starts_with(SESSION_KEY).then_some(SESSION)
}

fn contains(bytes: &[u8], part: &[u8]) -> bool {
    bytes
        .windows(part.len())
        .any(|window| window[0] == part[0] && window == part)
}
