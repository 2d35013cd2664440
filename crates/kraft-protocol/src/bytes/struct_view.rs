//! Reads the values of a message or struct from its events.

use super::event::{ByteRange, FieldId, FieldValue, TapeEvent, node_events};

/// Read access to the values of a message or struct on a tape. Fields are addressed by their ordinal
/// ([`FieldId::ord`]), which is for code that handles any message. To read a known field, use [`crate::views`].
#[derive(Clone, Copy, Debug, Default)]
pub struct StructView<'a> {
    events: &'a [TapeEvent],
    pdu: &'a [u8],
    message: u16,
    index: Option<&'a FieldIndex>,
}

/// The position of the first event of each direct field of a struct, so that a view does not have to search.
#[derive(Debug)]
pub struct FieldIndex([u32; FieldIndex::FIELDS]);

impl FieldIndex {
    /// The number of fields in the index. Fields with a higher `ord` are searched for.
    const FIELDS: usize = 64;

    /// Builds the index of a view.
    pub fn new(view: &StructView) -> FieldIndex {
        let mut positions = [u32::MAX; FieldIndex::FIELDS];
        for (position, ord) in view.direct_fields() {
            if let Some(first) = positions.get_mut(usize::from(ord)) {
                *first = (*first).min(position as u32);
            }
        }
        FieldIndex(positions)
    }
}

/// The direct fields of a message or struct, as pairs of event position and `ord`. The content of arrays and structs is
/// skipped, but tagged fields are included.
#[derive(Clone, Debug)]
struct DirectFields<'a> {
    events: &'a [TapeEvent],
    message: u16,
    position: usize,
}

impl Iterator for DirectFields<'_> {
    type Item = (usize, u16);

    fn next(&mut self) -> Option<(usize, u16)> {
        loop {
            let position = self.position;
            match *self.events.get(position)? {
                // The struct itself.
                TapeEvent::Open { .. } if position == 0 => self.position += 1,
                TapeEvent::Open { field, events, .. } if field.message == self.message && field.ord > 0 => {
                    self.position += events as usize;
                    return Some((position, field.ord));
                }
                TapeEvent::Leaf { field, .. } if field.message == self.message => {
                    self.position += 1;
                    return Some((position, field.ord));
                }
                _ => self.position += 1,
            }
        }
    }
}

/// The elements of an array. The view covers the remaining ones.
#[derive(Clone, Debug, Default)]
pub(crate) struct ArrayElements<'a>(StructView<'a>);

impl<'a> Iterator for ArrayElements<'a> {
    type Item = StructView<'a>;

    #[inline]
    fn next(&mut self) -> Option<StructView<'a>> {
        loop {
            let event_count = match *self.0.events.first()? {
                TapeEvent::Open { events, .. } => events as usize,
                _ => 1,
            };
            let (element, rest) = self.0.events.split_at_checked(event_count)?;
            self.0.events = rest;

            let is_element = !matches!(
                element,
                [TapeEvent::Close | TapeEvent::Fault { .. } | TapeEvent::Buffer { .. }]
            );
            if is_element {
                return Some(StructView {
                    events: element,
                    ..self.0
                });
            }
        }
    }
}

/// A value that a [`StructView`] has found, with its bytes and its position in the PDU.
#[derive(Clone, Copy, Debug)]
pub struct FoundValue<'a> {
    /// Offset of its first byte.
    pub at: u32,
    /// The encoded bytes, including the length prefix.
    bytes: &'a [u8],
    /// The value as it is on the tape.
    pub value: FieldValue,
}

/// The content of a bytes field, without its length prefix. It is empty if the field is null.
#[derive(Clone, Copy, Debug, Default)]
pub struct BytesField<'a> {
    /// The length on the wire, in bytes.
    pub length: u32,
    /// The bytes that were captured.
    pub captured: &'a [u8],
}

impl<'a> StructView<'a> {
    /// A view of message number `message` in `events`, which were decoded from `pdu`.
    pub fn new(events: &'a [TapeEvent], pdu: &'a [u8], message: u16) -> StructView<'a> {
        StructView {
            events: message_events(events, message),
            pdu,
            message,
            index: None,
        }
    }

    /// A view of a message that is nested in another one, or `None` if `events` does not contain it.
    pub fn nested(events: &'a [TapeEvent], pdu: &'a [u8], message: u16) -> Option<StructView<'a>> {
        let root = FieldId { message, ord: 0 };
        let start = events
            .iter()
            .position(|event| matches!(event, TapeEvent::Open { field, .. } if *field == root))?;
        Some(StructView {
            events: node_events(&events[start..]),
            pdu,
            message,
            index: None,
        })
    }

    /// Returns this view with an index of its fields, which pays off if many fields are read.
    pub fn indexed(self, index: &'a FieldIndex) -> StructView<'a> {
        StructView {
            index: Some(index),
            ..self
        }
    }

    /// The events from the field `ord` on, or `None` if the field is absent.
    #[inline(always)]
    fn events_from(&self, ord: u16) -> Option<&'a [TapeEvent]> {
        let position = match self.index.and_then(|index| index.0.get(usize::from(ord))) {
            Some(position) => *position as usize,
            None => self.search(ord)?,
        };
        self.events.get(position..)
    }

    /// Finds a field without a search. That works if all fields before it in its struct are present and are leaves.
    #[inline]
    fn guess_position(&self, ord: u16) -> Option<usize> {
        let Some(TapeEvent::Open { field: parent, .. }) = self.events.first() else {
            return None;
        };
        let position = usize::from(ord.checked_sub(parent.ord)?);
        let wanted = FieldId {
            message: self.message,
            ord,
        };
        match *self.events.get(position)? {
            TapeEvent::Open { field, .. } | TapeEvent::Leaf { field, .. } if field == wanted => Some(position),
            _ => None,
        }
    }

    #[inline(never)]
    fn search(&self, ord: u16) -> Option<usize> {
        if let Some(position) = self.guess_position(ord) {
            return Some(position);
        }
        // This is `direct_fields().find(..)`, without making a view of each field that it passes.
        let wanted = FieldId {
            message: self.message,
            ord,
        };
        let mut position = usize::from(matches!(self.events.first()?, TapeEvent::Open { .. }));
        loop {
            position += match *self.events.get(position)? {
                TapeEvent::Leaf { field, .. } if field == wanted => return Some(position),
                TapeEvent::Open { field, events, .. } if field.message == self.message && field.ord > 0 => {
                    if field.ord == ord {
                        return Some(position);
                    }
                    events as usize
                }
                _ => 1,
            };
        }
    }

    fn direct_fields(&self) -> DirectFields<'a> {
        DirectFields {
            events: self.events,
            message: self.message,
            position: 0,
        }
    }

    /// Whether this is a message with a nonzero error code or throttle time, at any depth. The decoder counts these, so
    /// that the many messages without one need not be searched.
    pub fn has_error_or_throttle(&self) -> bool {
        match self.events.first() {
            Some(TapeEvent::Open { field, count, .. }) => field.is_root() && *count > 0,
            _ => false,
        }
    }

    /// The id of the message that the view belongs to.
    #[inline]
    pub fn message(&self) -> u16 {
        self.message
    }

    /// The id of the message or struct.
    #[inline]
    pub fn id(&self) -> FieldId {
        match self.events.first() {
            Some(TapeEvent::Open { field, .. }) if field.message == self.message => *field,
            // Decoding has stopped before the message.
            _ => FieldId {
                message: self.message,
                ord: 0,
            },
        }
    }

    /// The events that the view covers.
    pub fn events(&self) -> &'a [TapeEvent] {
        self.events
    }

    /// The bytes that the offsets refer to.
    pub fn pdu(&self) -> &'a [u8] {
        self.pdu
    }

    /// The direct values in wire order, each with its `ord`. Values in nested arrays and structs are not included.
    pub(crate) fn leaves(&self) -> impl Iterator<Item = (u16, FoundValue<'a>)> + use<'a> {
        let view = StructView { index: None, ..*self };
        self.direct_fields().filter_map(move |(position, ord)| {
            let value = view.value_of(view.events.get(position)?)?;
            Some((ord, value))
        })
    }

    /// Whether the field `ord` is there. It is not if the version lacks it, or if decoding has stopped before it.
    pub fn has(&self, ord: u16) -> bool {
        self.events_from(ord).is_some()
    }

    /// The value of the field `ord`, or `None` if it is absent or not a leaf.
    #[inline(always)]
    pub fn find(&self, ord: u16) -> Option<FoundValue<'a>> {
        self.value_of(self.events_from(ord)?.first()?)
    }

    #[inline]
    fn value_of(&self, event: &TapeEvent) -> Option<FoundValue<'a>> {
        match *event {
            TapeEvent::Leaf { at, len, value, .. } => Some(FoundValue {
                at,
                bytes: self.pdu.get(at as usize..(at + len) as usize)?,
                value,
            }),
            _ => None,
        }
    }

    /// The value of a view that covers a single leaf.
    #[inline]
    pub(crate) fn as_value(&self) -> Option<FoundValue<'a>> {
        self.value_of(self.events.first()?)
    }

    /// A view of the field `ord`, whatever its type is, or `None` if it is absent.
    #[inline]
    pub(crate) fn child(&self, ord: u16) -> Option<StructView<'a>> {
        Some(StructView {
            events: node_events(self.events_from(ord)?),
            index: None,
            ..*self
        })
    }

    /// The elements of a view that covers an array.
    #[inline]
    pub(crate) fn elements(self) -> ArrayElements<'a> {
        let events = self.events.get(1..).unwrap_or_default();
        ArrayElements(StructView { events, ..self })
    }

    /// All values at any depth, in wire order. Each has the id of its field.
    pub fn all_values(&self) -> impl Iterator<Item = (FieldId, FoundValue<'a>)> + use<'a> {
        let view = *self;
        self.events.iter().filter_map(move |event| match event {
            TapeEvent::Leaf { field, .. } => Some((*field, view.value_of(event)?)),
            _ => None,
        })
    }

    /// The elements of the array `ord`, if they are plain values.
    pub fn values(&self, ord: u16) -> impl Iterator<Item = FoundValue<'a>> + Clone + use<'a> {
        self.structs(ord).filter_map(|element| element.as_value())
    }

    /// The elements of the array `ord`, if they are structs.
    pub fn structs(&self, ord: u16) -> impl Iterator<Item = StructView<'a>> + Clone + use<'a> {
        self.child(ord).unwrap_or_default().elements()
    }

    /// A view of the struct `ord`, or `None` if it is null or absent.
    pub fn nested_struct(&self, ord: u16) -> Option<StructView<'a>> {
        self.child(ord)
            .filter(|child| matches!(child.events, [TapeEvent::Open { .. }, ..]))
    }

    /// The direct arrays in wire order: the `ord` and the declared number of elements.
    pub(crate) fn arrays(&self) -> impl Iterator<Item = (u16, u32)> + use<'a> {
        let events = self.events;
        self.direct_fields()
            .filter_map(move |(position, ord)| match events.get(position)? {
                // This excludes plain structs. Nullable structs and decoded bytes fields pass, with a count of 0.
                TapeEvent::Open { count, prefix: 1.., .. } => Some((ord, *count)),
                _ => None,
            })
    }

    /// The declared number of elements of the array `ord`, or `None` if it is null or absent.
    pub fn count(&self, ord: u16) -> Option<u32> {
        match *self.events_from(ord)?.first()? {
            TapeEvent::Open { count, .. } => Some(count),
            _ => None,
        }
    }

    /// The bytes field `ord`, whether its content was decoded or not. Returns `None` if the field is absent.
    pub fn bytes_field(&self, ord: u16) -> Option<BytesField<'a>> {
        let (at, len, prefix) = match *self.events_from(ord)?.first()? {
            TapeEvent::Open { at, len, prefix, .. } => (at, len, prefix),
            TapeEvent::Leaf { at, len, value, .. } if value != FieldValue::Null => (at, len, value.prefix()),
            _ => return Some(BytesField::default()),
        };
        let end = (at as usize).saturating_add(len as usize).min(self.pdu.len());
        Some(BytesField {
            length: len.saturating_sub(prefix.into()),
            captured: self.pdu.get(at as usize + usize::from(prefix)..end).unwrap_or_default(),
        })
    }

    /// The bytes that the view covers.
    pub fn range(&self) -> ByteRange {
        match self.events.first() {
            Some(&TapeEvent::Open { at, len, .. }) => ByteRange { at, len },
            _ => ByteRange::WHOLE_PDU,
        }
    }

    /// The integer in the field `ord`, or `None` if the field is absent or has another type.
    #[inline(always)]
    pub(crate) fn int(&self, ord: u16) -> Option<i64> {
        match self.events_from(ord)?.first()? {
            TapeEvent::Leaf {
                value: FieldValue::Int(value),
                ..
            } => Some(*value),
            _ => None,
        }
    }

    /// The boolean in the field `ord`, or `None` if the field is absent or has another type.
    pub(crate) fn boolean(&self, ord: u16) -> Option<bool> {
        match self.events_from(ord)?.first()? {
            TapeEvent::Leaf {
                value: FieldValue::Bool(byte),
                ..
            } => Some(*byte != 0),
            _ => None,
        }
    }

    /// The string in the field `ord` without its length prefix, or `None` if it is absent, null, hidden or of another
    /// type.
    #[inline(always)]
    pub(crate) fn text(&self, ord: u16) -> Option<&'a [u8]> {
        match *self.events_from(ord)?.first()? {
            TapeEvent::Leaf {
                at,
                len,
                value: FieldValue::Text { prefix },
                ..
            } => self.pdu.get((at + u32::from(prefix)) as usize..(at + len) as usize),
            _ => None,
        }
    }

    /// The UUID in the field `ord`, or `None` if the field is absent or has another type.
    pub fn uuid(&self, ord: u16) -> Option<[u8; 16]> {
        self.find(ord)?.uuid()
    }
}

impl<'a> FoundValue<'a> {
    /// A string that is not in the PDU.
    pub const fn of_text(text: &'a [u8]) -> FoundValue<'a> {
        FoundValue {
            at: 0,
            bytes: text,
            value: FieldValue::Text { prefix: 0 },
        }
    }

    /// The bytes that the value covers.
    pub fn range(&self) -> ByteRange {
        ByteRange {
            at: self.at,
            len: self.bytes.len() as u32,
        }
    }

    /// The value as an integer, or `None` if it has another type.
    pub fn int(&self) -> Option<i64> {
        if let FieldValue::Int(value) = self.value {
            Some(value)
        } else {
            None
        }
    }

    /// The value as a string without its length prefix, or `None` if it is null, hidden or of another type.
    pub fn text(&self) -> Option<&'a [u8]> {
        match self.value {
            FieldValue::Text { prefix } => self.bytes.get(usize::from(prefix)..),
            _ => None,
        }
    }

    /// The bytes after the length prefix; empty if they are hidden.
    pub fn payload(&self) -> &'a [u8] {
        if let FieldValue::Hidden { .. } = self.value {
            &[]
        } else {
            self.bytes_even_if_hidden()
        }
    }

    /// The bytes after the length prefix, even if they are secret. Only for code that knows which part of a secret may
    /// be shown.
    pub fn bytes_even_if_hidden(&self) -> &'a [u8] {
        self.bytes.get(usize::from(self.value.prefix())..).unwrap_or_default()
    }

    /// The number of bytes after the length prefix.
    pub fn size(&self) -> usize {
        self.bytes_even_if_hidden().len()
    }

    /// The value as a UUID, or `None` if it has another type.
    pub fn uuid(&self) -> Option<[u8; 16]> {
        match self.value {
            FieldValue::Uuid => self.bytes.first_chunk().copied(),
            _ => None,
        }
    }
}

/// The events of a message in its PDU, without those of the size prefix and the header.
fn message_events(events: &[TapeEvent], message: u16) -> &[TapeEvent] {
    let mut rest = events;
    while let Some(TapeEvent::Open { field, .. }) = rest.first() {
        if *field == (FieldId { message, ord: 0 }) {
            return rest;
        }
        rest = &rest[node_events(rest).len()..];
    }
    events
}
