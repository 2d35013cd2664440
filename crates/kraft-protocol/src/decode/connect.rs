//! Hides the secrets of Kafka Connect: the configs of connectors and tasks, and the session key of the workers.
//!
//! The config topic can have any name, so the records are recognized by key and value. A config is hidden as a whole,
//! because each connector has its own names for passwords, and some put them into URLs. Source: Kafka's
//! `KafkaConfigBackingStore`.

use smallvec::SmallVec;

use super::records::{COMPRESSED_RECORDS, RECORD_HEADER_VALUE, RECORD_KEY, RECORD_VALUE, SET_KEY, SET_VALUE};
use crate::bytes::{FieldValue, Tape, TapeEvent, payload};

/// The start of the key of a connector's config.
const CONNECTOR_KEY_PREFIX: &[u8] = b"connector-";
/// The start of the key of a task's config.
const TASK_KEY_PREFIX: &[u8] = b"task-";
/// The start of the value of a config. If the worker writes schemas, these bytes come later in the value.
const CONFIG_SIGNATURE: &[u8] = br#"{"properties":"#;
/// The key of the record with the session key.
const SESSION_KEY: &[u8] = b"session-key";
/// The start of the value of the record with the session key, or bytes further on if the worker writes schemas.
const SESSION_KEY_SIGNATURE: &[u8] = br#"{"key":"#;

/// Hides secrets in the records of one partition, whose events start at `first_event` and refer to `pdu`.
pub(super) fn hide_secrets(tape: &mut Tape, first_event: usize, pdu: &[u8]) {
    // The buffer that offsets refer to, or `None` for the PDU. The stack has that of each surrounding node.
    let mut buffer = None;
    let mut outer_buffers: SmallVec<Option<u32>, 16> = SmallVec::new();
    // The bytes that make the current record secret, according to its key.
    let mut signature = None;
    let mut is_config_topic = false;

    for position in first_event..tape.len() {
        match tape.events()[position] {
            TapeEvent::Open { .. } => {
                outer_buffers.push(buffer);
                signature = None;
            }
            TapeEvent::Buffer { number, .. } => buffer = Some(number),
            TapeEvent::Close => buffer = outer_buffers.pop().flatten(),
            TapeEvent::Leaf {
                field,
                at,
                len,
                value: FieldValue::Bytes { prefix },
            } => {
                let source = buffer.map_or(pdu, |number| tape.buffer(number));
                let bytes = payload(source, at, len, prefix);
                if matches!(field, RECORD_KEY | SET_KEY) {
                    signature = value_signature(bytes);
                    is_config_topic |= signature.is_some();
                }

                let is_secret = match field {
                    // The key is checked, too: with a wrong length, it extends into the value.
                    RECORD_KEY | SET_KEY | RECORD_VALUE | SET_VALUE => {
                        signature.is_some_and(|signature| contains(bytes, signature))
                    }
                    RECORD_HEADER_VALUE => false,
                    // Compression leaves the first key readable, and often a password, but not always the start of a
                    // value.
                    COMPRESSED_RECORDS if batch_may_contain_secret(bytes) => true,
                    // The remains of a truncated or damaged batch.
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

/// Whether `bytes`, the key or the value of a record with this `key`, are secret.
pub fn is_secret(key: &[u8], bytes: &[u8]) -> bool {
    value_signature(key).is_some_and(|signature| contains(bytes, signature))
}

/// Whether bytes that could not be decoded may contain a record with a secret.
pub(super) fn may_contain_secret(bytes: &[u8]) -> bool {
    contains(bytes, CONFIG_SIGNATURE) || contains(bytes, SESSION_KEY)
}

/// Whether the bytes of a batch that could not be decoded to its end, which may be compressed, may contain a secret.
pub fn batch_may_contain_secret(bytes: &[u8]) -> bool {
    may_contain_secret(bytes) || contains(bytes, CONNECTOR_KEY_PREFIX) || contains(bytes, TASK_KEY_PREFIX)
}

/// The bytes by which a secret value is recognized in a record with this key; `None` if the key is not one of
/// Connect's.
fn value_signature(key: &[u8]) -> Option<&'static [u8]> {
    // The key of a task is `task-<connector>-<number>`.
    let is_task = key
        .strip_prefix(TASK_KEY_PREFIX)
        .is_some_and(|rest| rest.contains(&b'-'));
    if is_task || key.starts_with(CONNECTOR_KEY_PREFIX) {
        Some(CONFIG_SIGNATURE)
    } else if key.starts_with(SESSION_KEY) {
        Some(SESSION_KEY_SIGNATURE)
    } else {
        None
    }
}

fn contains(bytes: &[u8], needle: &[u8]) -> bool {
    memchr::memmem::find(bytes, needle).is_some()
}
