//! Generates Rust code from the definitions: const tables of messages, APIs, fields and filters.

mod code;
mod filters;
mod indexes;
mod messages;
mod rules;
mod titles;

use std::fmt::Write;

use self::code::{message_reference, write_table};
use self::indexes::write_indexes;
use self::messages::MessageEmitter;
use crate::definitions::{GeneratedDef, MessageDef};
use crate::descriptions::Descriptions;
use crate::types::MessageKind;

/// Sorts the messages into the order of their ids: framing structures and headers, requests and responses by
/// API key, metadata records by number, other structures, coordinator records by topic and number.
pub(crate) fn sort(messages: &mut [MessageDef]) {
    messages.sort_by_key(|message| {
        let is_second = matches!(message.kind, MessageKind::Response | MessageKind::CoordinatorValue);
        (
            rank(message.kind),
            message.topic.clone(),
            message.key.unwrap_or(0),
            is_second,
        )
    });
}

fn rank(kind: MessageKind) -> u8 {
    match kind {
        MessageKind::Framing => 0,
        MessageKind::Header => 1,
        MessageKind::Request | MessageKind::Response => 2,
        MessageKind::Metadata => 3,
        MessageKind::Data => 4,
        MessageKind::CoordinatorKey | MessageKind::CoordinatorValue => 5,
    }
}

/// Generates the tables. The index of a message is its id.
pub(crate) fn tables(
    messages: &[MessageDef],
    generated: Vec<GeneratedDef>,
    descriptions: Descriptions,
    purposes: &[String],
) -> String {
    let emitter = MessageEmitter::emit(messages, descriptions);
    let message_rows: Vec<String> = messages.iter().map(message_reference).collect();

    let mut out = String::from("/// The messages by their names.\n");
    let _ = write!(
        out,
        "pub mod messages {{\n    use super::*;\n\n{}}}\n\n",
        emitter.messages
    );
    let _ = write!(out, "mod parts {{\n    use super::*;\n\n{}}}\n\n", emitter.parts);
    write_table(
        &mut out,
        "All messages, by their ids.",
        "MESSAGES",
        "&MessageSpec",
        &message_rows,
    );
    write_table(
        &mut out,
        "All fields, by message and ordinal.",
        "FIELDS",
        "&FieldSpec",
        &emitter.fields,
    );
    write_table(
        &mut out,
        "The meaning of each field, in the same order.",
        "DESCRIPTIONS",
        "&str",
        &emitter.meanings,
    );
    write_table(
        &mut out,
        "What the APIs and the metadata records are for.",
        "PURPOSES",
        "Purpose",
        purposes,
    );
    emitter.filters.write(&mut out, generated);
    write_indexes(&mut out, messages);
    // A missing message has a better error above.
    emitter.descriptions.check_all_used();
    out
}
