//! Recognizes Protobuf without a schema.

use kraft_protocol::bytes::ByteReader;
use kraft_protocol::decode::schema_registry::{Framed, MessageType, split_message_type};

use super::wire::{WireType, read_tagged};

/// Few schemas have larger field numbers, but the bytes of other formats often look as if they had.
const MAX_USUAL_NUMBER: u32 = 1000;
/// Few files have more messages, or more levels of them.
const MAX_USUAL_INDEX: u32 = 50;
const MAX_USUAL_DEPTH: usize = 3;

/// The message in the uncompressed `data` of a key or value, if it is likely to be Protobuf.
pub(crate) fn likely_message<'a>(framed: &Framed<'a>, data: &'a [u8]) -> Option<&'a [u8]> {
    let (message_type, message) = split_message_type(framed, data)?;
    let is_likely = match message_type {
        // Only Protobuf has a name, or a header that is so long.
        MessageType::Name(_) => true,
        MessageType::Indexes(_) if framed.framing.is_header() => true,
        MessageType::Indexes(indexes) => {
            let are_usual = indexes.len() <= MAX_USUAL_DEPTH && indexes.iter().all(|index| *index <= MAX_USUAL_INDEX);
            are_usual && looks_like_message(message)
        }
        MessageType::Position(position) => position <= MAX_USUAL_INDEX && looks_like_message(message),
        MessageType::Unnamed => false,
    };
    if is_likely && framed.is_clear {
        Some(message)
    } else {
        None
    }
}

/// Whether bytes are fields as serializers write them: at least one, with usual numbers, in the order of those.
pub(super) fn looks_like_message(bytes: &[u8]) -> bool {
    let mut input = ByteReader::from_slice(bytes);
    let mut previous = 1;
    while input.remaining() > 0 {
        let Ok(field) = read_tagged(&mut input) else {
            return false;
        };
        let is_group = matches!(field.wire_type, Some(WireType::StartGroup | WireType::EndGroup));
        if is_group || !(previous..=MAX_USUAL_NUMBER).contains(&field.number) {
            return false;
        }
        previous = field.number;
    }
    !bytes.is_empty()
}
