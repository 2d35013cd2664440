//! The events that decoding produces. They are small: strings and UUIDs are stored as ranges of the PDU.
//!
//! Offsets count from the first byte of the size prefix. A range covers exactly the bytes that encode the value,
//! including length prefixes.

use super::expert::Severity;
use super::fault::Fault;

/// The message and field that an event belongs to. [`crate::schema::field`] resolves it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FieldId {
    /// Number of the message, see [`crate::schema::MessageSpec::id`].
    pub message: u16,
    /// The ordinal of the field: its depth-first index in the message. The message itself is 0.
    pub ord: u16,
}

impl FieldId {
    /// Whether this is the message itself, as opposed to one of its fields.
    pub const fn is_root(self) -> bool {
        self.ord == 0
    }
}

/// The value of a leaf. Numbers are stored here; longer values are read from the PDU.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldValue {
    /// An integer of any width, signed or not. For a float64 field, its bits.
    Int(i64),
    /// A boolean, as the byte in the message.
    Bool(u8),
    /// A UUID: the 16 bytes of the range.
    Uuid,
    /// Text after a length prefix.
    Text {
        /// Bytes of the length prefix, 1 to 5.
        prefix: u8,
    },
    /// Bytes after a length prefix, or without one (`prefix` 0).
    Bytes {
        /// Bytes of the length prefix, 0 to 5.
        prefix: u8,
    },
    /// Text or bytes that are or may be secret. Only their length may be shown.
    Hidden {
        /// Bytes of the length prefix, 0 to 5.
        prefix: u8,
    },
    /// Null; the range is that of the length prefix.
    Null,
}

impl FieldValue {
    /// The value for undecoded bytes: [`Hidden`](Self::Hidden) if they may be secret, and [`Bytes`](Self::Bytes)
    /// otherwise.
    pub(crate) fn raw(prefix: u8, may_be_secret: bool) -> FieldValue {
        if may_be_secret {
            FieldValue::Hidden { prefix }
        } else {
            FieldValue::Bytes { prefix }
        }
    }

    /// The size of the length prefix in bytes, or 0 if the value has none.
    pub fn prefix(self) -> u8 {
        match self {
            FieldValue::Text { prefix } | FieldValue::Bytes { prefix } | FieldValue::Hidden { prefix } => prefix,
            FieldValue::Int(_) | FieldValue::Bool(_) | FieldValue::Uuid | FieldValue::Null => 0,
        }
    }
}

/// One step of a depth-first walk through a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TapeEvent {
    /// Start of a message, struct, array or tagged field section.
    Open {
        /// The message or field that starts.
        field: FieldId,
        /// Offset of its first byte, which is the start of the count.
        at: u32,
        /// The length of the node in bytes, up to its end or to where decoding stopped.
        len: u32,
        /// The size in bytes of the count or the length prefix, or of the marker before a nullable struct; otherwise 0.
        prefix: u8,
        /// For an array or section: the number of elements that it declares. For a struct in an array: its index. For a
        /// message: the number of nonzero error codes and throttle times, see
        /// [`StructView::has_error_or_throttle`](super::StructView::has_error_or_throttle).
        count: u32,
        /// The number of events up to its end, including both ends.
        events: u32,
    },
    /// A value.
    Leaf {
        /// The position of its definition in the schema.
        field: FieldId,
        /// Offset of its first byte, including the length prefix.
        at: u32,
        /// The length in bytes, including the length prefix.
        len: u32,
        /// The decoded value. The content of a text, of bytes or of a UUID is not copied.
        value: FieldValue,
    },
    /// All events up to the end of the current node refer to a buffer of the tape, not to the PDU. The buffer contains
    /// decompressed or reassembled bytes. Offsets count from its first byte.
    Buffer {
        /// The number of the buffer, see [`Tape::buffer`](super::Tape::buffer).
        number: u32,
        /// The length of the buffer in bytes.
        len: u32,
    },
    /// End of the innermost open node.
    Close,
    /// A fault. It is next to the value that it is about, or replaces that value.
    Fault {
        /// The field with the fault.
        field: FieldId,
        /// Offset of the first faulty byte.
        at: u32,
        /// Number of faulty bytes.
        len: u32,
        /// The kind of fault.
        fault: Fault,
    },
}

const _: () = assert!(size_of::<TapeEvent>() <= 32 && !std::mem::needs_drop::<TapeEvent>());

/// A range of bytes in a PDU, for example the one that a finding is about.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ByteRange {
    /// Offset of the first byte.
    pub at: u32,
    /// Number of bytes.
    pub len: u32,
}

impl ByteRange {
    /// A special value that stands for the whole PDU.
    pub const WHOLE_PDU: ByteRange = ByteRange { at: 0, len: 0 };
}

/// A fault with its place in a PDU.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LocatedFault {
    /// The field with the fault.
    pub field: FieldId,
    /// The faulty bytes.
    pub range: ByteRange,
    /// The kind of fault.
    pub fault: Fault,
}

/// The bytes of a value without its length prefix; empty if they were not all captured.
#[inline]
pub fn payload(pdu: &[u8], at: u32, len: u32, prefix: u8) -> &[u8] {
    pdu.get(at as usize + usize::from(prefix)..(at + len) as usize)
        .unwrap_or_default()
}

/// Whether the node at the start of `events` contains something hidden. Its own bytes must then be hidden, too.
pub fn contains_hidden(events: &[TapeEvent]) -> bool {
    node_events(events).iter().any(|event| {
        matches!(
            event,
            TapeEvent::Leaf {
                value: FieldValue::Hidden { .. },
                ..
            }
        )
    })
}

/// Whether the events have no fault of severity `Error`. Kafka rejects a message with such a fault.
pub fn is_sound(events: &[TapeEvent]) -> bool {
    !events
        .iter()
        .any(|event| matches!(event, TapeEvent::Fault { fault, .. } if fault.expert_info().severity == Severity::Error))
}

/// The events of the node at the start of `events`, including both ends.
#[inline]
pub fn node_events(events: &[TapeEvent]) -> &[TapeEvent] {
    let event_count = match events.first() {
        Some(TapeEvent::Open { events, .. }) => *events as usize,
        Some(_) => 1,
        None => 0,
    };
    events.get(..event_count).unwrap_or(events)
}
