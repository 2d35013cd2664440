//! Keeps TLS alerts, and finds the handshake messages in records. Sources: RFC 5246 and RFC 8446.

use kraft_net::tls::{MessageHeader, RECORD_HEADER_LENGTH, RecordHeader, content_type};
use kraft_protocol::redact::{CleanCopy, Pseudonyms};

use super::handshake_messages::clean_body;

/// The original start of a handshake message that continues in a later record. It is empty if there is none.
pub(super) type UnfinishedMessage = Vec<u8>;

/// Cleans a record as it is on the wire. `previous` is what the record before it has left.
pub(super) fn clean_record(record: &mut CleanCopy, previous: &[u8], pseudonyms: &mut Pseudonyms) -> UnfinishedMessage {
    let Some(header) = RecordHeader::recognize(record.source) else {
        return Vec::new();
    };
    record.keep(0..RECORD_HEADER_LENGTH);
    clean_content(
        header.content_type,
        header.length,
        &mut record.skip(RECORD_HEADER_LENGTH),
        previous,
        pseudonyms,
    )
}

/// Cleans the captured part of `length` bytes of a content type. Ciphertext is no valid content, and stays filler.
pub(super) fn clean_content(
    kind: u8,
    length: usize,
    content: &mut CleanCopy,
    previous: &[u8],
    pseudonyms: &mut Pseudonyms,
) -> UnfinishedMessage {
    match (kind, length) {
        (content_type::HANDSHAKE, _) => {
            let joined = [previous, content.source].concat();
            let mut buffer = Vec::new();
            let mut messages = CleanCopy::new(&joined, &mut buffer);
            let unfinished = clean_messages(previous.len() + length, &mut messages, pseudonyms);
            content.put(0, &buffer[previous.len()..]);
            return unfinished;
        }
        (content_type::CHANGE_CIPHER_SPEC, 1) | (content_type::ALERT, 2) => content.keep(0..length),
        _ => {}
    }
    Vec::new()
}

fn clean_messages(length: usize, messages: &mut CleanCopy, pseudonyms: &mut Pseudonyms) -> UnfinishedMessage {
    /// Only a full record ends within a message, and none is shorter than this (RFC 6066, section 4).
    const MIN_FULL_RECORD: usize = 511;

    let mut at = 0;
    while let Some(header) = messages.source.get(at..).and_then(MessageHeader::parse) {
        let body_at = at + MessageHeader::LENGTH;
        let end = body_at + header.length;
        if !header.is_plausible() || (end > length && length < MIN_FULL_RECORD) {
            break;
        }
        messages.keep(at..body_at);
        clean_body(
            header.message_type,
            header.length,
            messages.part(body_at..end),
            pseudonyms,
        );
        if end > length {
            // Zeros stand for the bytes that were not captured, so that the next record is read in its place.
            let mut unfinished = messages.source[at..].to_vec();
            unfinished.resize(length.saturating_sub(at), 0);
            return unfinished;
        }
        at = end;
    }
    Vec::new()
}
