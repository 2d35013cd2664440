//! Hides error messages in which a server echoes a secret from the request: `Invalid value hunter2 for configuration
//! ...`.
//!
//! The secrets of a request are kept until its response arrives. The response is scanned once, in the first pass. Later
//! passes only need to know which of its values were hidden.

use std::collections::BTreeMap;

use foldhash::HashSet;

use super::sasl;
use crate::bytes::{FieldId, FieldValue, Tape, TapeEvent, payload};
use crate::schema;
use crate::util::PduId;

/// The memory budget for the secrets of all pending requests, in bytes. Beyond it, the oldest requests are evicted.
const MAX_PENDING_BYTES: usize = 1 << 20;
/// The memory that a request or a secret is assumed to take in addition to its bytes.
const OVERHEAD: usize = 64;
/// This many bytes of a secret count as an echo, because a server may shorten what it quotes.
const FRAGMENT_LEN: usize = 12;
/// A shorter fragment only matches as a whole word, or the password `pass` would hide every text about passwords.
const MIN_SUBSTRING_LEN: usize = 6;
/// The minimum length of a word in a secret.
const MIN_WORD_LEN: usize = 3;
/// Words in JAAS configs and PEM files that are the same for everybody.
const COMMON_WORDS: [&[u8]; 7] = [
    b"required",
    b"optional",
    b"username",
    b"password",
    b"true",
    b"false",
    b"PRIVATE",
];

/// The secrets of a request; `None` if they are not known. All free text in its response is then hidden.
type RequestSecrets = Option<Vec<Box<[u8]>>>;

/// The secrets that servers may echo, and the values in which they did.
#[derive(Debug, Default)]
pub struct EchoedSecrets {
    /// The requests with secrets that have no response yet.
    pending: BTreeMap<PduId, RequestSecrets>,
    /// The memory that `pending` takes.
    pending_bytes: usize,
    /// The last request that was evicted. Its secrets and those of all earlier requests are not known.
    last_evicted: Option<PduId>,
    /// The hidden values, each as its response and its offset, in ascending order.
    hidden: Vec<(PduId, u32)>,
}

impl EchoedSecrets {
    /// Remembers the hidden values of a request. `is_captured` says whether all of its bytes were captured, and `token`
    /// is the field with a SASL token, if it has one.
    pub fn record_request(
        &mut self,
        request: PduId,
        tape: &Tape,
        pdu: &[u8],
        is_captured: bool,
        token: Option<FieldId>,
    ) {
        let found = tape.events().iter().filter_map(|event| secret_bytes(event, pdu, token));
        let cost: usize = found.clone().map(secret_cost).sum();
        let secrets: RequestSecrets = if is_captured && cost <= MAX_PENDING_BYTES / 2 {
            Some(found.map(Box::from).collect())
        } else {
            None
        };
        if secrets.as_ref().is_some_and(Vec::is_empty) {
            return;
        }

        self.pending_bytes += request_cost(&secrets);
        self.pending.insert(request, secrets);
        while self.pending_bytes > MAX_PENDING_BYTES {
            let Some((oldest, secrets)) = self.pending.pop_first() else {
                break;
            };
            self.pending_bytes -= request_cost(&secrets);
            self.last_evicted = Some(oldest);
        }
    }

    /// Finds the values of a response that echo a secret of its request, and drops the secrets. Only for the first
    /// pass.
    pub fn scan_response(&mut self, request: PduId, response: PduId, tape: &Tape, pdu: &[u8]) {
        let was_evicted = self.last_evicted.is_some_and(|last_evicted| request <= last_evicted);
        let secrets = match self.pending.remove(&request) {
            Some(secrets) => {
                self.pending_bytes -= request_cost(&secrets);
                secrets
            }
            None if was_evicted => None,
            None => return,
        };

        // Most responses have no free text, so the fragments are only computed when needed.
        let mut fragments = None;
        for (at, text) in tape.events().iter().filter_map(|event| free_text(event, pdu)) {
            let may_be_echo = match &secrets {
                Some(secrets) => contains_fragment(text, fragments.get_or_insert_with(|| fragments_of(secrets))),
                None => true,
            };
            if may_be_echo {
                self.hidden.push((response, at));
            }
        }
    }

    /// Drops the results of earlier scans, which only later passes need.
    pub fn clear_responses(&mut self) {
        self.hidden.clear();
    }

    /// Hides the values that [`scan_response`](Self::scan_response) has found in a response.
    pub fn hide(&self, response: PduId, tape: &mut Tape) {
        for position in 0..tape.len() {
            let TapeEvent::Leaf { at, .. } = tape.events()[position] else {
                continue;
            };
            if self.hidden.binary_search(&(response, at)).is_ok() {
                tape.hide(position);
            }
        }
    }
}

fn secret_cost(secret: &[u8]) -> usize {
    OVERHEAD + secret.len()
}

fn request_cost(secrets: &RequestSecrets) -> usize {
    let Some(secrets) = secrets else {
        return OVERHEAD;
    };
    OVERHEAD + secrets.iter().map(|secret| secret_cost(secret)).sum::<usize>()
}

/// The secret bytes of a hidden value, or `None` if the event has none. `token` is the field with a SASL token.
fn secret_bytes<'a>(event: &TapeEvent, pdu: &'a [u8], token: Option<FieldId>) -> Option<&'a [u8]> {
    let TapeEvent::Leaf {
        field,
        at,
        len,
        value: FieldValue::Hidden { prefix },
    } = *event
    else {
        return None;
    };
    let bytes = payload(pdu, at, len, prefix);
    let secret = if Some(field) == token {
        sasl::secret_part(bytes)
    } else {
        bytes
    };
    if secret.is_empty() { None } else { Some(secret) }
}

/// The offset and the content of an error message, or of undecoded bytes, which may contain one.
fn free_text<'a>(event: &TapeEvent, pdu: &'a [u8]) -> Option<(u32, &'a [u8])> {
    let TapeEvent::Leaf { field, at, len, value } = *event else {
        return None;
    };
    let text = match value {
        FieldValue::Text { prefix } if schema::field(field)?.name.ends_with("ErrorMessage") => {
            payload(pdu, at, len, prefix)
        }
        FieldValue::Bytes { prefix } => payload(pdu, at, len, prefix),
        _ => return None,
    };
    if text.is_empty() { None } else { Some((at, text)) }
}

/// The fragments of secrets that must not appear in a text, each of at most [`FRAGMENT_LEN`] bytes. Words count on
/// their own, because a server that cannot parse a JAAS config quotes only the word at which it stops.
fn fragments_of(secrets: &[Box<[u8]>]) -> HashSet<&[u8]> {
    let is_separator = |byte: &u8| *byte <= b' ' || b"\"'\\=;,".contains(byte);
    let is_common = |word: &[u8]| COMMON_WORDS.contains(&word) || word.ends_with(b"LoginModule");

    let mut fragments = HashSet::default();
    for secret in secrets {
        // The end stands for the whole secret, because the start of a JAAS config is the same for everybody.
        fragments.insert(&secret[secret.len().saturating_sub(FRAGMENT_LEN)..]);
        for word in secret.split(is_separator) {
            if word.len() >= MIN_WORD_LEN && !is_common(word) {
                fragments.extend(word.windows(word.len().min(FRAGMENT_LEN)));
            }
        }
    }
    fragments
}

/// Whether a text contains one of the fragments. The running time does not depend on their number.
fn contains_fragment(text: &[u8], fragments: &HashSet<&[u8]>) -> bool {
    for len in 1..=FRAGMENT_LEN {
        for (at, window) in text.windows(len).enumerate() {
            let may_match = len >= MIN_SUBSTRING_LEN || is_whole_word(text, at, len);
            if may_match && fragments.contains(window) {
                return true;
            }
        }
    }
    false
}

/// Whether `text[at..at + len]` has no letter or digit on either side.
fn is_whole_word(text: &[u8], at: usize, len: usize) -> bool {
    let continues_left = at > 0 && text[at - 1].is_ascii_alphanumeric();
    let continues_right = text.get(at + len).is_some_and(u8::is_ascii_alphanumeric);
    !continues_left && !continues_right
}
