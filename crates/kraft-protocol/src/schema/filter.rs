//! Fields as display filters and exports see them: a filter name and a value.

use super::model::{FieldSpec, FieldStyle, FieldType, FilterId, FilterSpec};
use super::{FIELDS, FILTER_NAMES, FILTERS, TITLES, field_index, generated};
use crate::bytes::{FieldId, FieldNode, FieldValue, TapeEvent, contains_hidden};
use crate::util::TimeDelta;
use crate::util::text::bytes_equal;

impl FilterId {
    /// Any error code.
    pub const ERROR_CODE: FilterId = FilterId::named("kraft.error_code");
    /// Any name of a topic.
    pub const TOPIC: FilterId = FilterId::named("kraft.topic");
    /// Any id of a topic.
    pub const TOPIC_ID: FilterId = FilterId::named("kraft.topic_id");
    /// Any index of a partition.
    pub const PARTITION: FilterId = FilterId::named("kraft.partition");
    /// A partition with its topic.
    pub const TOPIC_PARTITION: FilterId = FilterId::named("kraft.topic_partition");
    /// Any group id.
    pub const GROUP_ID: FilterId = FilterId::named("kraft.group_id");
    /// Any transactional id.
    pub const TRANSACTIONAL_ID: FilterId = FilterId::named("kraft.transactional_id");

    /// The first filter with this name. In a constant, the build fails if there is none.
    pub const fn named(name: &str) -> FilterId {
        let mut index = 0;
        while !bytes_equal(FILTER_NAMES[index].as_bytes(), name.as_bytes()) {
            index += 1;
        }
        FilterId(index as u16)
    }

    /// The filter of a field, which must have one.
    pub const fn of(field: FieldId) -> FilterId {
        FIELDS[field_index(field)].filter.expect("a field has a filter")
    }

    /// The index in [`FILTERS`].
    #[inline]
    pub const fn index(self) -> usize {
        self.0 as usize
    }

    /// The definition of the filter.
    #[inline]
    pub fn spec(self) -> &'static FilterSpec {
        &FILTERS[self.index()]
    }

    /// The filter name, such as `kraft.broker_id`.
    #[inline]
    pub const fn name(self) -> &'static str {
        FILTER_NAMES[self.index()]
    }

    /// The name in the protocol tree, such as `Broker ID`.
    #[inline]
    pub fn title(self) -> &'static str {
        TITLES[self.index()]
    }
}

/// The value of a decoded or generated field. It never contains a secret.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum FilterValue<'a> {
    /// A struct, or a field that is only present or absent.
    Present,
    /// Null.
    Null,
    /// A secret, or bytes that contain one.
    Hidden,
    /// An integer, or the declared number of elements of an array.
    Int(i64),
    /// A double.
    Float(f64),
    /// A boolean, as the byte in the message.
    Bool(u8),
    /// A UUID.
    Uuid([u8; 16]),
    /// A string, which may be invalid UTF-8.
    Text(&'a [u8]),
    /// Bytes without their length prefix.
    Bytes(&'a [u8]),
    /// The number of a frame in the file.
    Frame(u32),
    /// A relative time.
    Duration(TimeDelta),
}

impl<'a> FieldNode<'a> {
    /// The definition of the field.
    #[inline]
    pub fn spec(&self) -> &'static FieldSpec {
        FIELDS[field_index(self.id)]
    }

    /// The filter under which the field is shown; `None` for a message other than a header.
    #[inline]
    pub fn filter(&self) -> Option<FilterId> {
        let spec = self.spec();
        match (self.value, spec.kind) {
            (Some(FieldValue::Null), _) => Some(generated::NULL),
            // An empty string in its own field would look like a real value to filters and exports.
            (Some(FieldValue::Hidden { .. }), FieldType::String) if spec.style != FieldStyle::Secret => {
                Some(generated::SECRET)
            }
            _ => spec.filter,
        }
    }

    /// The value that may be shown.
    #[inline]
    pub fn filter_value(&self) -> FilterValue<'a> {
        let kind = self.spec().kind;
        let Some(value) = self.value else {
            return match kind {
                FieldType::Struct(_) => FilterValue::Present,
                FieldType::Bytes | FieldType::Records if contains_hidden(self.events()) => FilterValue::Hidden,
                FieldType::Bytes | FieldType::Records => FilterValue::Bytes(self.payload()),
                _ => FilterValue::Int(self.count.into()),
            };
        };
        match value {
            FieldValue::Int(bits) if matches!(kind, FieldType::Float64) => {
                FilterValue::Float(f64::from_bits(bits as u64))
            }
            FieldValue::Int(number) => FilterValue::Int(number),
            FieldValue::Bool(byte) => FilterValue::Bool(byte),
            FieldValue::Uuid => FilterValue::Uuid(self.payload().try_into().expect("a UUID on a tape has 16 bytes")),
            FieldValue::Text { .. } => FilterValue::Text(self.payload()),
            FieldValue::Bytes { .. } => FilterValue::Bytes(self.payload()),
            FieldValue::Hidden { .. } => FilterValue::Hidden,
            FieldValue::Null => FilterValue::Null,
        }
    }
}

/// Iterates over the values of a message, each as `(field, at, len, value)` like a [`TapeEvent::Leaf`].
/// Records are skipped, because they are only the payload.
#[inline]
pub fn values_outside_records(mut events: &[TapeEvent]) -> impl Iterator<Item = (FieldId, u32, u32, FieldValue)> {
    std::iter::from_fn(move || {
        loop {
            let (first, rest) = events.split_first()?;
            match *first {
                TapeEvent::Open {
                    field,
                    events: event_count,
                    ..
                } if super::holds_records(field) => {
                    events = events.get(event_count as usize..)?;
                }
                TapeEvent::Leaf { field, at, len, value } => {
                    events = rest;
                    return Some((field, at, len, value));
                }
                _ => events = rest,
            }
        }
    })
}
