//! The bytes of a message: a reader for Kafka's primitive types, the tape of events that decoding produces, and the
//! faults that it finds. They do not depend on any particular message, so the schema can refer to them.

mod budget;
mod expert;
mod fault;
mod node;
mod reader;
mod tape;

pub use budget::WorkBudget;
pub use expert::{ExpertGroup, ExpertInfo, Severity};
pub use fault::{BatchDefect, BatchPart, FAULT_EXPERT_INFOS, Fault, RecordMismatch, StopReason};
pub use node::{FieldNode, TapeNode, TapeNodes};
pub use reader::ByteReader;
pub use tape::{
    BASE_EVENT_LIMIT, BASE_MESSAGE_LENGTH, ByteRange, BytesField, DecodeStop, FieldId, FieldIndex, FieldValue,
    FoundValue, IncompleteValue, LocatedFault, MAX_EVENT_LIMIT, StructView, Tape, TapeEvent, contains_hidden, is_sound,
    node_events, payload,
};

pub(crate) use reader::{HasReader, zigzag_decode};
pub(crate) use tape::ArrayElements;
