//! The bytes of a message: a reader for Kafka's primitive types, the tape of events that decoding produces, and the
//! faults that it finds. They do not depend on any particular message, so the schema can refer to them.

mod budget;
mod decompressed;
mod event;
mod expert;
mod fault;
mod node;
mod reader;
mod struct_view;
mod tape;

pub use budget::WorkBudget;
pub use decompressed::DecompressedBatches;
pub use event::{
    ByteRange, FieldId, FieldValue, LocatedFault, TapeEvent, contains_hidden, is_sound, node_events, payload,
};
pub use expert::{ExpertGroup, ExpertInfo, Severity};
pub use fault::{BatchDefect, BatchPart, FAULT_EXPERT_INFOS, Fault, RecordMismatch, StopReason};
pub use node::{FieldNode, TapeNode, TapeNodes};
pub use reader::ByteReader;
pub use struct_view::{BytesField, FieldIndex, FoundValue, StructView};
pub use tape::{BASE_EVENT_LIMIT, DecodeStop, IncompleteValue, MAX_EVENT_LIMIT, Tape};

pub(crate) use reader::{HasReader, zigzag_decode};
pub(crate) use struct_view::ArrayElements;
