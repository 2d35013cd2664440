//! Typed views of decoded messages: a type for each message and struct, with a method for each field.
//!
//! `codegen/views.rs` generates them from Kafka's definitions. The structs of a message are in a module of its name, and
//! are named as in the protocol tree: [`FetchRequest`] has [`fetch_request::Topic`]. If one function reads several
//! messages, `codegen/common_views.rs` declares a view of what they have in common.
//!
//! ```
//! use kraft_protocol::bytes::StructView;
//! use kraft_protocol::views::{BrokerRegistrationRequest, View};
//!
//! fn first_port(message: StructView) -> Option<u16> {
//!     let request: BrokerRegistrationRequest = message.cast()?;
//!     request.listeners().next()?.port()
//! }
//! ```
//!
//! A method returns `None` if the version lacks the field, if decoding has stopped before it, or if the value is null
//! or a secret string. The method with the suffix `_field`, such as `port_field`, also finds null and secrets, and has
//! the position in the PDU.
//!
//! The method of a bytes field works like a `_field` method. A bytes field whose content was decoded is not a value:
//! then `assignment_content` has that content. `assignment_bytes` has the bytes in either case, **even those of a
//! secret**. Like the method of a records field, it returns no bytes for null.

use std::marker::PhantomData;
use std::ops::Deref;

use self::sealed::Element;
use crate::bytes::{ArrayElements, ByteRange, BytesField, FieldId, FoundValue, StructView, TapeEvent, node_events};

include!(concat!(env!("OUT_DIR"), "/views.rs"));

mod sealed {
    use crate::bytes::StructView;

    /// A type that an array can contain. The trait is private, because it does not check the type of a struct.
    pub trait Element<'a>: Copy {
        fn read(element: StructView<'a>) -> Option<Self>;
    }
}

/// A view of a message or struct.
pub trait View<'a>: Element<'a> {
    /// Whether this type is a view of the message or struct with this id.
    fn accepts(id: FieldId) -> bool;

    /// The view for code that handles any struct.
    fn untyped(self) -> StructView<'a>;

    /// The same message or struct as a `T`, or `None` if it is not one.
    #[inline]
    fn cast<T: View<'a>>(self) -> Option<T> {
        let view = self.untyped();
        if T::accepts(view.id()) { T::read(view) } else { None }
    }

    /// The first `T` at any depth, such as a message in a bytes field.
    fn find_nested<T: View<'a>>(self) -> Option<T> {
        let view = self.untyped();
        for (position, event) in view.events().iter().enumerate() {
            match *event {
                TapeEvent::Open { field, .. } if T::accepts(field) => {
                    let events = node_events(&view.events()[position..]);
                    return T::read(StructView::new(events, view.pdu(), field.message));
                }
                _ => {}
            }
        }
        None
    }
}

impl<'a> View<'a> for StructView<'a> {
    #[inline]
    fn accepts(_: FieldId) -> bool {
        true
    }

    #[inline]
    fn untyped(self) -> StructView<'a> {
        self
    }
}

macro_rules! elements {
    ($($type:ty = |$element:ident| $read:expr;)*) => {$(
        impl<'a> Element<'a> for $type {
            #[inline]
            fn read($element: StructView<'a>) -> Option<Self> {
                $read
            }
        }
    )*};
}

elements! {
    StructView<'a> = |element| Some(element);
    FoundValue<'a> = |element| element.as_value();
    &'a [u8] = |element| element.as_value()?.text();
    [u8; 16] = |element| element.as_value()?.uuid();
    i64 = |element| element.as_value()?.int();
    i32 = |element| Some(i64::read(element)? as i32);
    i16 = |element| Some(i64::read(element)? as i16);
    i8 = |element| Some(i64::read(element)? as i8);
}

/// An array field. Iterates over the elements that were decoded, of which a null or absent array has none.
#[derive(Clone, Debug)]
pub struct Array<'a, T> {
    /// The first event of the field.
    start: Option<&'a TapeEvent>,
    elements: ArrayElements<'a>,
    element_type: PhantomData<T>,
}

impl<'a, T> Array<'a, T> {
    #[inline]
    fn new(field: Option<StructView<'a>>) -> Self {
        Array {
            start: field.and_then(|field| field.events().first()),
            elements: field.map(StructView::elements).unwrap_or_default(),
            element_type: PhantomData,
        }
    }

    /// Whether the message has the field, and it is null.
    pub fn is_null(&self) -> bool {
        matches!(self.start, Some(TapeEvent::Leaf { .. }))
    }

    /// The number of elements according to the count on the wire; `None` if the array is null or absent.
    pub fn declared_len(&self) -> Option<u32> {
        match self.start? {
            TapeEvent::Open { count, .. } => Some(*count),
            _ => None,
        }
    }

    /// The bytes of the count and the elements; `None` if the array is null or absent.
    pub fn range(&self) -> Option<ByteRange> {
        match *self.start? {
            TapeEvent::Open { at, len, .. } => Some(ByteRange { at, len }),
            _ => None,
        }
    }

    /// The same array, with a common view of its structs.
    pub fn into_common<U: View<'a> + From<T>>(self) -> Array<'a, U> {
        Array {
            start: self.start,
            elements: self.elements,
            element_type: PhantomData,
        }
    }

    /// The elements of an array of plain values, with their positions.
    pub fn fields(self) -> Array<'a, FoundValue<'a>> {
        Array {
            start: self.start,
            elements: self.elements,
            element_type: PhantomData,
        }
    }
}

impl<'a, T: Element<'a>> Iterator for Array<'a, T> {
    type Item = T;

    #[inline]
    fn next(&mut self) -> Option<T> {
        self.elements.find_map(T::read)
    }
}

/// A topic with an array of partitions. Kafka's messages have many names for these fields.
pub trait TopicView<'a>: View<'a> {
    /// The view of a partition.
    type Partition: View<'a>;

    /// The name and the id of the topic. Most versions have only one of them.
    fn name_and_id(self) -> [Option<FoundValue<'a>>; 2];

    /// The partitions of the topic.
    fn partition_array(self) -> Array<'a, Self::Partition>;

    /// The index of a partition.
    fn index_of(partition: Self::Partition) -> Option<i32>;
}

/// A partition with its topic. Dereferences to the view of the partition.
#[derive(Clone, Copy)]
pub struct PartitionOf<'a, T: TopicView<'a>> {
    /// The topic that contains the partition.
    pub topic: T,
    partition: T::Partition,
}

impl<'a, T: TopicView<'a>> PartitionOf<'a, T> {
    /// The partition index.
    pub fn index(&self) -> Option<i32> {
        T::index_of(self.partition)
    }
}

impl<'a, T: TopicView<'a>> Deref for PartitionOf<'a, T> {
    type Target = T::Partition;

    fn deref(&self) -> &T::Partition {
        &self.partition
    }
}

impl<'a, T: TopicView<'a>> Array<'a, T> {
    /// The partitions of all these topics.
    pub fn partitions(self) -> impl Iterator<Item = PartitionOf<'a, T>> + Clone {
        self.flat_map(|topic| {
            let partitions = topic.partition_array();
            partitions.map(move |partition| PartitionOf { topic, partition })
        })
    }
}
