//! Finds out whether bytes are a part of a message, which part, and whether the length of its field precedes it.

use kraft_protocol::bytes::{ByteReader, Fault, Tape};
use kraft_protocol::decode::records::{record_size, starts_like_batch, starts_with_intact_batch};
use kraft_protocol::decode::{decode_consumer_part, decode_part_length, sasl};
use kraft_protocol::schema::MessageSpec;
use kraft_protocol::schema::messages::{CONSUMER_PROTOCOL_ASSIGNMENT, CONSUMER_PROTOCOL_SUBSCRIPTION};

use super::guess;

/// Kafka's maximum length of a topic name.
const MAX_TOPIC_LENGTH: usize = 249;
/// The highest version of a subscription or an assignment that is recognized without being named.
const MAX_CONSUMER_VERSION: u8 = 9;

/// A part of a message that a [`Decoder`](crate::Decoder) can read alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum MessagePart {
    /// Record batches or a message set (magic 0 and 1), as in a `records` field or a log segment.
    Batches,
    /// Uncompressed records of magic 2, without the header of their batch.
    Records,
    /// The metadata of a consumer in JoinGroup (Kafka's `ConsumerProtocolSubscription`), from its version on.
    Subscription,
    /// The assignment of a consumer in SyncGroup (Kafka's `ConsumerProtocolAssignment`), from its version on.
    Assignment,
}

/// How the length of the field that holds a part is written before it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PartPrefix {
    Absent,
    Int32,
    /// A varint of the length plus one, as in flexible versions.
    Compact,
}

/// What the input is taken for.
#[derive(Clone, Copy)]
pub(crate) struct PartGuess {
    pub part: MessagePart,
    pub prefix: PartPrefix,
    /// Whether a subscription may as well be an assignment, or the other way round.
    pub is_ambiguous: bool,
}

/// Recognizes a part. Returns `None` if the input is more likely a request or a response.
pub(crate) fn detect_part(input: &[u8]) -> Option<PartGuess> {
    let is_request =
        guess::starts_with_request(input) || guess::starts_with_secret_request(input) || shows_token(input);
    for (prefix, content) in readings(input) {
        let certain = |part| PartGuess {
            part,
            prefix,
            is_ambiguous: false,
        };
        if starts_with_intact_batch(content) {
            return Some(certain(MessagePart::Batches));
        }
        if is_request {
            continue;
        }
        if starts_like_batch(content) {
            return Some(certain(MessagePart::Batches));
        }
        // A version and a topic are too little evidence after a length that is wrong.
        let is_length_exact = prefix == PartPrefix::Absent || declared_end(input, prefix) == Some(input.len());
        if let (Some(guess), true) = (detect_consumer_part(content, prefix), is_length_exact) {
            return Some(guess);
        }
        if prefix == PartPrefix::Absent && is_chain_of_records(content) {
            return Some(certain(MessagePart::Records));
        }
    }
    None
}

/// Finds the prefix of a part that the user has named. `has_prefix` is what the user has said about it.
pub(crate) fn detect_prefix(input: &[u8], part: MessagePart, has_prefix: Option<bool>) -> PartGuess {
    let is_part = |content: &[u8]| match part {
        MessagePart::Batches => starts_with_intact_batch(content) || starts_like_batch(content),
        MessagePart::Records => record_size(content).is_some(),
        MessagePart::Subscription | MessagePart::Assignment => {
            after_first_topic(content).is_some() || consumer_fit(content, part) == ConsumerFit::Exact
        }
    };
    let mut prefix = if has_prefix == Some(true) {
        PartPrefix::Int32
    } else {
        PartPrefix::Absent
    };
    for (candidate, content) in readings(input) {
        let is_allowed = has_prefix.is_none_or(|has_prefix| has_prefix == (candidate != PartPrefix::Absent));
        if is_allowed && is_part(content) {
            prefix = candidate;
            break;
        }
    }
    PartGuess {
        part,
        prefix,
        is_ambiguous: false,
    }
}

/// The bytes after each prefix that the input may have.
fn readings(input: &[u8]) -> Vec<(PartPrefix, &[u8])> {
    let mut readings = vec![(PartPrefix::Absent, input)];
    for prefix in [PartPrefix::Int32, PartPrefix::Compact] {
        let mut reader = ByteReader::from_slice(input);
        if let Some(length @ 1..) = decode_part_length(&mut reader, prefix == PartPrefix::Compact, &mut Tape::new()) {
            let rest = reader.rest();
            readings.push((prefix, &rest[..rest.len().min(length as usize)]));
        }
    }
    readings
}

/// The offset in `input` at which the part ends according to its `prefix`.
fn declared_end(input: &[u8], prefix: PartPrefix) -> Option<usize> {
    let mut reader = ByteReader::from_slice(input);
    let length = decode_part_length(&mut reader, prefix == PartPrefix::Compact, &mut Tape::new())?;
    (reader.pos() as usize).checked_add(length as usize)
}

fn is_chain_of_records(mut input: &[u8]) -> bool {
    while let Some(size) = record_size(input) {
        input = &input[size..];
        if input.is_empty() {
            return true;
        }
    }
    false
}

/// How well bytes match a subscription or an assignment, from bad to good.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ConsumerFit {
    /// Decoding fails at this offset.
    Fails(u32),
    LeavesBytes,
    Exact,
}

/// The definition of a subscription, or else of an assignment.
pub(crate) fn consumer_spec(part: MessagePart) -> &'static MessageSpec {
    if part == MessagePart::Subscription {
        &CONSUMER_PROTOCOL_SUBSCRIPTION
    } else {
        &CONSUMER_PROTOCOL_ASSIGNMENT
    }
}

fn consumer_fit(content: &[u8], part: MessagePart) -> ConsumerFit {
    let mut tape = Tape::new();
    decode_consumer_part(consumer_spec(part), ByteReader::from_slice(content), &mut tape);
    let mut fit = ConsumerFit::Exact;
    for located in tape.faults() {
        match located.fault {
            Fault::OlderLayout { .. } => {}
            Fault::TrailingBytes { .. } => fit = ConsumerFit::LeavesBytes,
            _ => return ConsumerFit::Fails(located.range.at),
        }
    }
    fit
}

fn detect_consumer_part(content: &[u8], prefix: PartPrefix) -> Option<PartGuess> {
    let has_topic = after_first_topic(content).is_some();
    // Many short responses are nothing but zeros.
    let may_be_empty =
        matches!(content, [0, 0..=MAX_CONSUMER_VERSION, 0, 0, 0, 0, ..]) && content.iter().any(|byte| *byte != 0);
    if !has_topic && !may_be_empty {
        return None;
    }
    let as_subscription = consumer_fit(content, MessagePart::Subscription);
    let as_assignment = consumer_fit(content, MessagePart::Assignment);
    let is_exact = as_subscription.max(as_assignment) == ConsumerFit::Exact;
    if !has_topic && !is_exact {
        return None;
    }
    // A member subscribes to something, but it may be assigned nothing. After a topic, a small number is more likely a
    // count of partitions than the size of user data.
    let favors_assignment = matches!(after_first_topic(content), None | Some([0, 0, 0, 1..=0xff, ..]));
    let is_subscription = as_subscription > as_assignment || (as_subscription == as_assignment && !favors_assignment);
    Some(PartGuess {
        part: if is_subscription {
            MessagePart::Subscription
        } else {
            MessagePart::Assignment
        },
        prefix,
        is_ambiguous: as_subscription == as_assignment || !is_exact,
    })
}

/// The bytes after a version, a number of topics and a legal topic name, with which both parts of a consumer start.
/// Returns `None` if `content` starts with something else.
fn after_first_topic(content: &[u8]) -> Option<&[u8]> {
    let [
        0,
        0..=MAX_CONSUMER_VERSION,
        0,
        0,
        count_high,
        count_low,
        0,
        length,
        rest @ ..,
    ] = content
    else {
        return None;
    };
    let (name, after) = rest.split_at(rest.len().min(usize::from(*length)));
    let is_legal = |byte: &u8| byte.is_ascii_alphanumeric() || b"._-".contains(byte);
    let is_name = (1..=MAX_TOPIC_LENGTH).contains(&name.len()) && name.iter().all(is_legal);
    if is_name && (*count_high, *count_low) != (0, 0) {
        Some(after)
    } else {
        None
    }
}

/// Whether `input` has a SASL token where a part would show it. Without its API key, a SaslAuthenticate request reads as
/// a version, a number of topics and a topic, and its token as the fields after them.
pub(crate) fn shows_token(input: &[u8]) -> bool {
    let is_token = |bytes: &[u8]| sasl::token_info(bytes).is_some() || bytes.starts_with(b"n,");
    readings(input).into_iter().any(|(_, content)| {
        let after_header = match after_first_topic(content) {
            Some([0, 0, _, _, token @ ..]) => token,
            // In a flexible version, the token has a compact length, and tagged fields around it.
            Some([0, 0x80..=0xff, _, token @ ..] | [0, _, token @ ..]) => token.strip_suffix(&[0]).unwrap_or(token),
            _ => &[],
        };
        // Small numbers also have the two zeros of a PLAIN token.
        let is_text = after_header.iter().filter(|byte| byte.is_ascii_control()).count() <= after_header.len() / 2;
        is_token(content) || (is_text && is_token(after_header))
    })
}
