//! Hides a text of a server that repeats a secret of its request: `Invalid value hunter2 for configuration ...`.
//!
//! The secrets of a request are kept until its response comes. The response is searched once, in the first pass. Later looks only
//! need to know which of its values were hidden.

use std::collections::BTreeMap;

use foldhash::HashSet;

use super::sasl;
use crate::bytes::pdu::PduId;
use crate::bytes::tape::{FieldId, FieldValue, Tape, TapeEvent};
use crate::schema;

/// The memory for the secrets of all waiting requests, in bytes. The oldest ones make room for new ones.
const MAX_KEPT: usize = 1 << 20;
/// What a request or a secret costs in addition to its bytes.
const OVERHEAD: usize = 64;
/// This many bytes of a secret count as a repetition, because a server may shorten what it quotes.
const ENOUGH: usize = 12;
/// Fewer bytes only count as a word of their own, or the password `pass` would hide every text about passwords.
const SHORT: usize = 6;
/// The minimum length of a word in a secret.
const LEAST_WORD: usize = 3;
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

/// The secrets of a request; `None` if they are not known. All texts of its response are then hidden.
type RequestSecrets = Option<Vec<Box<[u8]>>>;

/// The secrets that servers may repeat, and the places where they did.
#[derive(Debug, Default)]
pub(crate) struct EchoedSecrets {
    /// The requests with secrets that have no response yet.
    pending: BTreeMap<PduId, RequestSecrets>,
    /// Their size in bytes.
    pending_bytes: usize,
    /// The last request that had to make room. The secrets of this one and of all earlier ones are not known.
    last_evicted: Option<PduId>,
    /// The hidden values, each as its response and its offset, in ascending order.
    hidden: Vec<(PduId, u32)>,
}

impl EchoedSecrets {
    /// Remembers the hidden values of a request. `token` is the field with a SASL token.
    pub(crate) fn record_request(
        &mut self,
        request: PduId,
        tape: &Tape,
        pdu: &[u8],
        is_captured: bool,
        token: Option<FieldId>,
    ) {
        let secrets = tape.events().iter().filter_map(|event| match *event {
            TapeEvent::Leaf {
                field,
                at,
                len,
                value: value @ FieldValue::Hidden { .. },
            } => {
                let bytes = payload(pdu, at, len, value);
                Some(if Some(field) == token {
                    sasl::secret_part(bytes)
                } else {
                    bytes
                })
                .filter(|bytes| !bytes.is_empty())
            }
            _ => None,
        });
        let fits = secrets.clone().map(cost).sum::<usize>() <= MAX_KEPT / 2;
        let secrets: RequestSecrets = (is_captured && fits).then(|| secrets.map(Box::from).collect());
        if secrets.as_ref().is_some_and(Vec::is_empty) {
            return;
        }
        self.pending_bytes += size(&secrets);
        self.pending.insert(request, secrets);
        while self.pending_bytes > MAX_KEPT {
            let Some((oldest, secrets)) = self.pending.pop_first() else {
                break;
            };
            self.pending_bytes -= size(&secrets);
            self.last_evicted = Some(oldest);
        }
    }

    /// Finds the values of a response that repeat a secret of its request, and forgets the secrets. Only for the first pass.
    pub(crate) fn scan_response(&mut self, request: PduId, response: PduId, tape: &Tape, pdu: &[u8]) {
        let secrets = match self.pending.remove(&request) {
            Some(secrets) => {
                self.pending_bytes -= size(&secrets);
                secrets
            }
            None if Some(request) <= self.last_evicted => None,
            None => return,
        };
        let mut parts = None;
        for (at, text) in tape.events().iter().filter_map(|event| free_text(event, pdu)) {
            let repeats = |secrets: _| has_any(text, parts.get_or_insert_with(|| parts_of(secrets)));
            if secrets.as_deref().is_none_or(repeats) {
                self.hidden.push((response, at));
            }
        }
    }

    /// Forgets what only later looks at a response need.
    pub(crate) fn clear_responses(&mut self) {
        self.hidden.clear();
    }

    /// Hides what [`search`](Echoes::search) has found in a response.
    pub(crate) fn hide(&self, response: PduId, tape: &mut Tape) {
        for position in 0..tape.len() {
            if matches!(tape.events()[position], TapeEvent::Leaf { at, .. } if self.hidden.binary_search(&(response, at)).is_ok())
            {
                tape.hide(position);
            }
        }
    }
}

fn cost(secret: &[u8]) -> usize {
    OVERHEAD + secret.len()
}

fn size(secrets: &RequestSecrets) -> usize {
    OVERHEAD + secrets.iter().flatten().map(|secret| cost(secret)).sum::<usize>()
}

fn payload(pdu: &[u8], at: u32, len: u32, value: FieldValue) -> &[u8] {
    pdu.get(at as usize + usize::from(value.prefix())..(at + len) as usize)
        .unwrap_or_default()
}

/// The offset and the content of an error message, or of undecoded bytes, which may contain one.
fn free_text<'a>(event: &TapeEvent, pdu: &'a [u8]) -> Option<(u32, &'a [u8])> {
    let TapeEvent::Leaf { field, at, len, value } = *event else {
        return None;
    };
    let is_free = match value {
        FieldValue::Text { .. } => schema::field(field)?.name.ends_with("ErrorMessage"),
        _ => matches!(value, FieldValue::Bytes { .. }),
    };
    is_free
        .then(|| (at, payload(pdu, at, len, value)))
        .filter(|(_, text)| !text.is_empty())
}

/// The parts of secrets that must not be in a text, each of at most [`ENOUGH`] bytes. Words count on their own, because a server
/// that cannot parse a JAAS config quotes only the word at which it stops.
fn parts_of(secrets: &[Box<[u8]>]) -> HashSet<&[u8]> {
    let mut parts = HashSet::default();
    for secret in secrets {
        // Its end stands for the whole secret. The start of a JAAS config is the same for everybody.
        parts.insert(&secret[secret.len().saturating_sub(ENOUGH)..]);
        let words = secret.split(|byte| *byte <= b' ' || b"\"'\\=;,".contains(byte));
        let is_common = |word: &[u8]| COMMON_WORDS.contains(&word) || word.ends_with(b"LoginModule");
        for word in words.filter(|word| word.len() >= LEAST_WORD && !is_common(word)) {
            parts.extend(word.windows(word.len().min(ENOUGH)));
        }
    }
    parts
}

/// Whether a text contains one of the parts. The time does not depend on their number.
fn has_any(text: &[u8], parts: &HashSet<&[u8]>) -> bool {
    let is_letter = |at: Option<usize>| at.and_then(|at| text.get(at)).is_some_and(u8::is_ascii_alphanumeric);
    (1..=ENOUGH).any(|len| {
        text.windows(len).enumerate().any(|(at, part)| {
            (len >= SHORT || !is_letter(at.checked_sub(1)) && !is_letter(Some(at + len))) && parts.contains(part)
        })
    })
}
