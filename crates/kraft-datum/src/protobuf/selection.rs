//! Chooses the message of a file with which a key or value is read.

use std::sync::Arc;

use kraft_protocol::decode::schema_registry::{MessageNumbering, MessageType};
use smallvec::SmallVec;

use super::reader::{ProtobufReader, UnknownFields};
use super::types::{FileId, LinkedFile, MessageId, MessageRole, ProtobufTypes};
use crate::model::types::TypeTable;
use crate::problem::{DatumCause, DatumDefect};

/// What decides between messages where the wire leaves a choice.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct MessageHints<'a> {
    /// The message that the user has named for the topic.
    pub(crate) name: Option<&'a str>,
    /// That of the producer's library, if the capture shows it.
    pub(crate) numbering: Option<MessageNumbering>,
}

/// Reads the bytes of `reader` as the message that `message_type` names in `file`.
pub(crate) fn read_message(
    reader: &mut ProtobufReader,
    file: FileId,
    message_type: &MessageType,
    hints: MessageHints,
    table: &TypeTable,
) -> Result<(), DatumCause> {
    let types = reader.types;
    let message = match (message_type, hints.name) {
        (MessageType::Indexes(indexes), _) => return read_by_indexes(reader, file, indexes, hints, table),
        (MessageType::Unnamed, None) => return read_best_fit(reader, &types[file], table),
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

/// If the indexes lead to two messages, depending on the [`MessageNumbering`], the one that fits better applies. If both fit
/// equally well, only the hints decide.
fn read_by_indexes(
    reader: &mut ProtobufReader,
    file: FileId,
    indexes: &[u32],
    hints: MessageHints,
    table: &TypeTable,
) -> Result<(), DatumCause> {
    let types = reader.types;
    let (written, counted) = match [false, true].map(|counts_implied| follow(types, file, indexes, counts_implied)) {
        [Some(written), Some(counted)] if written != counted => (written, counted),
        [written, counted] => {
            let only = written.or(counted).ok_or(DatumDefect::UnknownMessage)?;
            return reader.read(only).map(|_| ());
        }
    };

    let named = hints.name.and_then(|name| find_by_name(types, file, name));
    let chosen = match (reader.read(written), reader.read(counted)) {
        (Err(cause), Err(_)) => return Err(cause),
        (Ok(_), Err(_)) => written,
        (Err(_), Ok(_)) => counted,
        (Ok(of_written), Ok(of_counted)) if of_written < of_counted => written,
        (Ok(of_written), Ok(of_counted)) if of_counted < of_written => counted,
        _ => match (named.filter(|id| [written, counted].contains(id)), hints.numbering) {
            (Some(named), _) => named,
            (None, Some(MessageNumbering::Written)) => written,
            (None, Some(MessageNumbering::WithMapEntries)) => counted,
            (None, None) => return Err(ambiguity([written, counted], types, table)),
        },
    };
    if chosen == written {
        reader.read(written)?;
    }
    Ok(())
}

fn ambiguity(messages: [MessageId; 2], types: &ProtobufTypes, table: &TypeTable) -> DatumCause {
    DatumCause::AmbiguousMessage(messages.map(|id| Arc::from(table[types[id].record].name())))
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

/// Reads the only message that knows the most fields. If the first one knows all, it only competes with those that are no part of
/// another message.
fn read_best_fit(reader: &mut ProtobufReader, file: &LinkedFile, table: &TypeTable) -> Result<(), DatumCause> {
    let [first, others @ ..] = &file.top_level[..] else {
        return Err(DatumCause::InvalidSchema("it has no message".into()));
    };
    let of_first = reader.read(*first);
    let others = match of_first {
        Ok(UnknownFields::NONE) => file.roots.strip_prefix(&[*first]).unwrap_or(&file.roots),
        _ => others,
    };
    if others.is_empty() {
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

    match best[..] {
        [] => of_first.map(|_| ()),
        [only] => reader.read(only).map(|_| ()),
        [one, another, ..] => Err(ambiguity([one, another], reader.types, table)),
    }
}
