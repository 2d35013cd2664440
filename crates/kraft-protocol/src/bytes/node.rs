//! The tape as a tree, for code that shows any message: the protocol tree and the exports.

use super::event::{ByteRange, FieldId, FieldValue, LocatedFault, TapeEvent, node_events, payload};
use super::struct_view::StructView;
use super::tape::Tape;

/// A child of a field, or of the PDU.
#[derive(Clone, Copy)]
pub enum TapeNode<'a> {
    /// A value, or a field with children.
    Field(FieldNode<'a>),
    /// A fault, next to its field or in its place.
    Fault(LocatedFault),
    /// Decompressed or reassembled bytes, which contain the remaining children.
    Buffer(&'a [u8]),
}

/// A field with its bytes.
#[derive(Clone, Copy)]
pub struct FieldNode<'a> {
    /// The position of its definition in the schema.
    pub id: FieldId,
    /// The bytes of the field, including its prefix.
    pub range: ByteRange,
    /// The size of the length or the count at its start, in bytes.
    pub prefix: u8,
    /// The value; `None` for a field with children.
    pub value: Option<FieldValue>,
    /// The declared number of elements, if it is an array or a tagged field section.
    pub count: u32,
    own_events: TapeNodes<'a>,
}

/// An iterator over the children of a field, or of the PDU.
#[derive(Clone, Copy)]
pub struct TapeNodes<'a> {
    tape: &'a Tape,
    events: &'a [TapeEvent],
    /// The bytes that the offsets of the next event refer to.
    source: &'a [u8],
    is_in_buffer: bool,
}

impl Tape {
    /// The parts of the decoded `pdu`: size prefix, header, body, and any bytes after it.
    #[inline]
    pub fn nodes<'a>(&'a self, pdu: &'a [u8]) -> TapeNodes<'a> {
        TapeNodes {
            tape: self,
            events: self.events(),
            source: pdu,
            is_in_buffer: false,
        }
    }
}

impl<'a> Iterator for TapeNodes<'a> {
    type Item = TapeNode<'a>;

    #[inline(always)]
    fn next(&mut self) -> Option<TapeNode<'a>> {
        let events = node_events(self.events);
        self.events = &self.events[events.len()..];
        let own_events = TapeNodes { events, ..*self };
        Some(match *events.first()? {
            TapeEvent::Open {
                field,
                at,
                len,
                prefix,
                count,
                ..
            } => TapeNode::Field(FieldNode {
                id: field,
                range: ByteRange { at, len },
                prefix,
                value: None,
                count,
                own_events,
            }),
            TapeEvent::Leaf { field, at, len, value } => TapeNode::Field(FieldNode {
                id: field,
                range: ByteRange { at, len },
                prefix: value.prefix(),
                value: Some(value),
                count: 0,
                own_events,
            }),
            TapeEvent::Fault { field, at, len, fault } => TapeNode::Fault(LocatedFault {
                field,
                range: ByteRange { at, len },
                fault,
            }),
            TapeEvent::Buffer { number, .. } => {
                self.source = self.tape.buffer(number);
                self.is_in_buffer = true;
                TapeNode::Buffer(self.source)
            }
            TapeEvent::Close => return None,
        })
    }
}

impl<'a> TapeNodes<'a> {
    /// Only the fields among the nodes.
    #[inline]
    pub fn fields(self) -> impl Iterator<Item = FieldNode<'a>> {
        self.filter_map(|node| match node {
            TapeNode::Field(field) => Some(field),
            TapeNode::Fault(_) | TapeNode::Buffer(_) => None,
        })
    }
}

impl<'a> FieldNode<'a> {
    /// The nodes directly inside this field.
    #[inline]
    pub fn children(&self) -> TapeNodes<'a> {
        TapeNodes {
            events: &self.events()[1..],
            ..self.own_events
        }
    }

    /// The leaf, or the events from the `Open` to its `Close`.
    #[inline]
    pub fn events(&self) -> &'a [TapeEvent] {
        self.own_events.events
    }

    /// The view of a message or struct.
    pub fn view(&self) -> StructView<'a> {
        StructView::new(self.events(), self.own_events.source, self.id.message)
    }

    /// The bytes after the prefix, even if they are secret; empty unless all were captured.
    #[inline]
    pub fn payload(&self) -> &'a [u8] {
        payload(self.own_events.source, self.range.at, self.range.len, self.prefix)
    }

    /// The position of the [`payload`](Self::payload).
    #[inline]
    pub fn payload_range(&self) -> ByteRange {
        ByteRange {
            at: self.range.at + u32::from(self.prefix),
            len: self.range.len.saturating_sub(self.prefix.into()),
        }
    }

    /// The bytes of the prefix, or those that encode null.
    pub(crate) fn prefix_bytes(&self) -> &'a [u8] {
        let len = match self.value {
            Some(FieldValue::Null) => self.range.len,
            _ => self.prefix.into(),
        };
        payload(self.own_events.source, self.range.at, len, 0)
    }

    /// Whether the range refers to a [buffer](TapeNode::Buffer), as opposed to the PDU.
    pub(crate) fn is_in_buffer(&self) -> bool {
        self.own_events.is_in_buffer
    }
}
