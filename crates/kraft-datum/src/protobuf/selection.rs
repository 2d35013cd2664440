//! Chooses the message of a file with which a key or value is read.

use std::sync::Arc;

use kraft_protocol::decode::schema_registry::MessageType;
use smallvec::SmallVec;

use super::reader::{ProtobufReader, UnknownFields};
use super::types::{FileId, MessageId, MessageRole, ProtobufTypes};
use crate::model::types::TypeTable;
use crate::problem::{DatumCause, DatumDefect};

/// Reads the bytes of `reader` as the message that `message_type` names in `file`. `of_topic` is the message that the user
/// has named for the topic. It applies where the wire leaves a choice.
pub(crate) fn read_message(
    reader: &mut ProtobufReader,
    file: FileId,
    message_type: &MessageType,
    of_topic: Option<&str>,
    table: &TypeTable,
) -> Result<(), DatumCause> {
    let types = reader.types;
    let message = match (message_type, of_topic) {
        (MessageType::Indexes(indexes), _) => return read_by_indexes(reader, file, indexes, of_topic),
        (MessageType::Unnamed, None) => return read_best_fit(reader, &types[file].top_level, table),
        (&MessageType::Name(name), _) | (MessageType::Unnamed, Some(name)) => {
            find_by_name(types, file, name).ok_or_else(|| DatumCause::UnknownMessage(name.into()))?
        }
        (&MessageType::Position(position), _) => {
            let message = types[file].sorted.get(position as usize);
            *message.ok_or(DatumDefect::UnknownMessage)?
        }
    };
    reader.read(message).map(|_| ())
}

fn find_by_name(types: &ProtobufTypes, file: FileId, name: &str) -> Option<MessageId> {
    let by_full_name = types.find(name, &[file]).and_then(|symbol| symbol.as_value());
    by_full_name.or_else(|| *types[file].by_short_name.get(name)?)
}

/// Confluent's serializer for Java counts the messages that are written in the schema. Those for other languages also count
/// the entries of maps. Nothing on the wire says which one was used. So the message that fits better applies.
/// If both fit equally well, it is the one named by `of_topic`, or else Java's.
fn read_by_indexes(
    reader: &mut ProtobufReader,
    file: FileId,
    indexes: &[u32],
    of_topic: Option<&str>,
) -> Result<(), DatumCause> {
    let types = reader.types;
    let [written, counted] = [false, true].map(|counts_implied| follow(types, file, indexes, counts_implied));
    let mut first = written.or(counted).ok_or(DatumDefect::UnknownMessage)?;
    let Some(mut second) = counted.filter(|second| *second != first) else {
        return reader.read(first).map(|_| ());
    };
    if of_topic.and_then(|name| find_by_name(types, file, name)) == Some(second) {
        std::mem::swap(&mut first, &mut second);
    }

    let result = reader.read(first);
    if result == Ok(UnknownFields::NONE) {
        return Ok(());
    }
    match (result, reader.read(second)) {
        (Ok(unknown), Ok(other)) if other < unknown => Ok(()),
        (Ok(_), _) => reader.read(first).map(|_| ()),
        (Err(_), Ok(_)) => Ok(()),
        (Err(cause), Err(_)) => Err(cause),
    }
}

/// The message at the end of a path of indexes.
fn follow(types: &ProtobufTypes, file: FileId, indexes: &[u32], counts_implied: bool) -> Option<MessageId> {
    let mut candidates = &types[file].top_level;
    let mut selected = None;
    for index in indexes {
        let mut counted = candidates.iter().filter(|id| counts_implied || !types[**id].is_implied);
        let id = *counted.nth(*index as usize)?;
        candidates = &types[id].nested;
        selected = Some(id);
    }
    selected.filter(|id| types[*id].role != MessageRole::MapEntry)
}

/// Reads the first message if it knows all fields, and otherwise the only one that knows the most.
fn read_best_fit(reader: &mut ProtobufReader, messages: &[MessageId], table: &TypeTable) -> Result<(), DatumCause> {
    let [first, others @ ..] = messages else {
        return Err(DatumCause::InvalidSchema("it has no message".into()));
    };
    let of_first = reader.read(*first);
    if others.is_empty() || of_first == Ok(UnknownFields::NONE) {
        return of_first.map(|_| ());
    }

    let mut fewest = of_first.clone().unwrap_or(UnknownFields::MAX);
    let mut best = SmallVec::<MessageId, 2>::from_iter(of_first.is_ok().then_some(*first));
    for (at_least, message) in reader.rank(others)? {
        if at_least > fewest {
            break;
        }
        let unknown = match reader.read(message) {
            Ok(unknown) if unknown <= fewest => unknown,
            Ok(_) | Err(DatumCause::Mismatch { .. }) => continue,
            Err(limit) => return Err(limit),
        };
        if unknown < fewest {
            best.clear();
        }
        fewest = unknown;
        best.push(message);
    }

    let name = |id: MessageId| Arc::from(table[reader.types[id].record].name());
    match best[..] {
        [] => of_first.map(|_| ()),
        [only] => reader.read(only).map(|_| ()),
        [one, another, ..] => Err(DatumCause::AmbiguousMessage([name(one), name(another)])),
    }
}
