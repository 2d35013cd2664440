//! Decodes an input that is a part of a message. Each batch and each record becomes a [`DecodedMessage`] of its own.

use kraft_export::{Decoded, DecodedKind, DecodedMessage, Diagnostic};
use kraft_net::MAX_SIZE;
use kraft_protocol::bytes::{ByteRange, ByteReader, Severity, Tape};
use kraft_protocol::decode::records::{batch_magic, batch_size, record_size};
use kraft_protocol::decode::{
    RecordsWanted, add_undecoded, decode_consumer_part, decode_lone_batches, decode_lone_record, decode_part_length,
};

use super::foreign_bytes::hide_foreign_bytes;
use super::guess;
use super::part_guess::{MessagePart, PartGuess, PartPrefix, consumer_spec, shows_token};

/// Decodes all of `input` as `guess` says. `budget` is the memory in bytes that the trees may take.
pub(crate) fn decode_parts(input: &[u8], guess: PartGuess, budget: usize) -> Decoded {
    let mut decoder = PartDecoder {
        guess,
        tape: Tape::new(),
        is_metadata_log: false,
        budget,
    };
    if let Some(text) = reason_to_refuse(input) {
        return Decoded::new(vec![decoder.unknown(input, text)]);
    }

    let mut reader = ByteReader::from_slice(input);
    let declared = decoder.decode_prefix(&mut reader);
    let prefix_size = reader.pos() as usize;
    let present = input.len() - prefix_size;
    let end = prefix_size + declared.map_or(present, |declared| present.min(declared as usize));

    let mut messages = vec![decoder.decode_next(&input[..end], prefix_size)];
    if guess.prefix != PartPrefix::Absent && declared.is_none_or(|declared| declared as usize > present) {
        let text = format!("size: is not the number of bytes that follow, which is {present}");
        let range = byte_range(0, prefix_size);
        messages[0].add(Diagnostic::new(Severity::Error, "missing_bytes", range, text));
    }
    let mut offset = messages[0].size as usize;
    while offset < end && decoder.budget > 0 && !is_preallocated(&input[offset..end]) {
        let mut message = decoder.decode_later(&input[offset..end]);
        message.input_offset = offset;
        offset += message.size as usize;
        messages.push(message);
    }
    if let (Some(last), rest @ [_, ..]) = (messages.last_mut(), &input[offset..]) {
        add_rest(rest, last);
    }
    Decoded::new(messages)
}

/// Why a part is not even tried. Its numbers would show the bytes of a password.
fn reason_to_refuse(input: &[u8]) -> Option<&'static str> {
    if input.is_empty() {
        Some("The input is empty")
    } else if guess::starts_with_secret_request(input) {
        Some("These bytes are a request. Leave out --part")
    } else if shows_token(input) {
        Some("These bytes have a SASL token")
    } else {
        None
    }
}

/// Whether `rest` is the zeros at the end of a segment with `log.preallocate`. A few may be a base offset that is cut.
fn is_preallocated(rest: &[u8]) -> bool {
    batch_magic(rest).is_some() && rest.iter().all(|byte| *byte == 0)
}

/// Accounts for the bytes after the last message.
fn add_rest(rest: &[u8], last: &mut DecodedMessage) {
    let count = rest.len();
    if is_preallocated(rest) {
        let text = format!("{count} zero bytes follow, as in a preallocated segment");
        last.add(Diagnostic::new(
            Severity::Note,
            "trailing_bytes",
            ByteRange::WHOLE_PDU,
            text,
        ));
    } else {
        last.add_undecoded_rest(count);
    }
}

fn byte_range(at: usize, len: usize) -> ByteRange {
    ByteRange {
        at: at as u32,
        len: len as u32,
    }
}

/// The state while one input is decoded.
struct PartDecoder {
    guess: PartGuess,
    tape: Tape,
    /// Whether a batch so far had metadata records.
    is_metadata_log: bool,
    /// The memory in bytes that further trees may take.
    budget: usize,
}

impl PartDecoder {
    /// Puts the prefix on the tape, if the input has one, and returns the length that it declares.
    fn decode_prefix(&mut self, reader: &mut ByteReader) -> Option<u32> {
        match self.guess.prefix {
            PartPrefix::Absent => None,
            prefix => decode_part_length(reader, prefix == PartPrefix::Compact, &mut self.tape),
        }
    }

    /// Decodes what follows the first batch or record, unless it is something else.
    fn decode_later(&mut self, rest: &[u8]) -> DecodedMessage {
        let is_batch = match batch_magic(rest) {
            Some(magic) => magic <= 2 && batch_size(rest).is_some(),
            None => true,
        };
        // No offset is large enough to use its first byte. A broker pads converted messages with the offset -1.
        if self.guess.part == MessagePart::Batches && !(is_batch && matches!(rest[0], 0 | 0xff)) {
            return self.unknown(
                rest,
                "These bytes are not a batch. Check the length of the one before them",
            );
        }
        self.decode_next(rest, 0)
    }

    /// Decodes the part that follows the first `prefix_size` bytes of `rest`.
    fn decode_next(&mut self, rest: &[u8], prefix_size: usize) -> DecodedMessage {
        let content = &rest[prefix_size..rest.len().min(MAX_SIZE as usize)];
        let (kind, size) = match self.guess.part {
            MessagePart::Batches if is_legacy(content) => (DecodedKind::MessageSet, message_set_size(content)),
            MessagePart::Batches => (DecodedKind::RecordBatch, batch_size(content)),
            MessagePart::Records => (DecodedKind::Record, record_size(content)),
            MessagePart::Subscription => (DecodedKind::Subscription, None),
            MessagePart::Assignment => (DecodedKind::Assignment, None),
        };
        let bytes = &rest[..prefix_size + size.map_or(content.len(), |size| size.min(content.len()))];
        let mut reader = ByteReader::from_slice(bytes);
        self.tape.begin_message(bytes.len());
        if prefix_size > 0 {
            self.decode_prefix(&mut reader);
        }

        let mut layout = None;
        match self.guess.part {
            MessagePart::Batches => decode_lone_batches(reader, &mut self.is_metadata_log, &mut self.tape),
            MessagePart::Records => decode_lone_record(reader, &mut self.tape),
            part => layout = Some(decode_consumer_part(consumer_spec(part), reader, &mut self.tape)),
        }
        hide_foreign_bytes(&mut self.tape, bytes);
        let mut message = DecodedMessage::from_part(kind, bytes, &self.tape, prefix_size > 0, &mut self.budget);
        if let Some(layout) = layout {
            self.add_consumer_notes(layout, content, prefix_size, &mut message);
        }
        message
    }

    /// Adds what the fields of a subscription or an assignment do not show. `layout` is the version of these fields.
    fn add_consumer_notes(&self, layout: i16, content: &[u8], at: usize, message: &mut DecodedMessage) {
        let declared = content.first_chunk().copied().map_or(layout, i16::from_be_bytes);
        if layout < declared.min(consumer_spec(self.guess.part).versions.last) {
            let text = format!("Version: is {declared}, but only the fields of version {layout} follow");
            message.add(Diagnostic::new(
                Severity::Warn,
                "consumer_protocol",
                byte_range(at, 2),
                text,
            ));
        }
        if self.guess.is_ambiguous {
            let text = if self.guess.part == MessagePart::Subscription {
                "These bytes may be an assignment instead. If so, add --part assignment"
            } else {
                "These bytes may be a subscription instead. If so, add --part subscription"
            };
            message.add(Diagnostic::new(
                Severity::Note,
                "ambiguous_part",
                ByteRange::WHOLE_PDU,
                text.to_owned(),
            ));
        }
    }

    /// A message that hides all of `bytes`, and has the error `text`.
    fn unknown(&mut self, bytes: &[u8], text: &str) -> DecodedMessage {
        self.tape.clear();
        add_undecoded(&mut ByteReader::from_slice(bytes), &mut self.tape, true, || {
            RecordsWanted::Nothing
        });
        let mut message = DecodedMessage::from_part(DecodedKind::Unknown, bytes, &self.tape, false, &mut self.budget);
        message.add(Diagnostic::new(
            Severity::Error,
            "not_a_message",
            ByteRange::WHOLE_PDU,
            text.to_owned(),
        ));
        message
    }
}

fn is_legacy(bytes: &[u8]) -> bool {
    matches!(batch_magic(bytes), Some(0 | 1))
}

/// The size of the messages of magic 0 and 1 at the start of `bytes`. Returns `None` if the first has an impossible one.
fn message_set_size(bytes: &[u8]) -> Option<usize> {
    let mut size = batch_size(bytes)?;
    while let Some(rest) = bytes.get(size..).filter(|rest| is_legacy(rest)) {
        let Some(next) = batch_size(rest) else { break };
        size += next;
    }
    Some(size)
}
