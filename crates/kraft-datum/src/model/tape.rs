//! The tape of a datum: a flat list of its values, in depth-first order.

use kraft_protocol::util::limits;

use super::types::DatumTypeId;
use kraft_protocol::bytes::ByteRange;

/// The maximum number of records, arrays and maps around a value. Many parsers of JSON accept 128 levels.
pub(crate) const MAX_DEPTH: u8 = limits::DATUM_DEPTH;

/// All attempts to read one datum with one schema may together read this many times [`max_values`].
pub(crate) const MAX_EFFORT: usize = 16;

/// The maximum number of values in a datum of `len` bytes. Nulls and records take no bytes, so the length alone is no
/// bound.
pub fn max_values(len: usize) -> usize {
    len.saturating_mul(8).saturating_add(256).min(250_000)
}

/// The position of a value in its parent.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DatumSlot {
    Root,
    Field {
        record: DatumTypeId,
        index: u32,
    },
    Element {
        index: u32,
    },
    Entry {
        key: ByteRange,
    },
    /// In Protobuf: an entry whose key is not a string, or a field that the schema does not have.
    Number {
        type_id: DatumTypeId,
        number: i64,
    },
}

/// The data of a value, which its type gives a meaning.
#[derive(Clone, Copy, Debug)]
pub(crate) enum DatumContent {
    Nothing,
    /// A boolean, an integer, the index of a symbol, or the number of elements.
    Number(i64),
    /// Bytes without their length prefix.
    Bytes(ByteRange),
}

/// One value on a tape.
#[derive(Clone, Copy, Debug)]
pub(crate) struct DatumEvent {
    pub(crate) slot: DatumSlot,
    /// The type, which is neither a union nor a reference.
    pub(crate) type_id: DatumTypeId,
    pub(crate) depth: u8,
    /// All bytes of the value, including its key in a map and its index in a union.
    pub(crate) range: ByteRange,
    pub(crate) content: DatumContent,
}

/// The bytes of a range on the tape of `datum`.
pub(crate) fn bytes_in(datum: &[u8], range: ByteRange) -> &[u8] {
    &datum[range.at as usize..][..range.len as usize]
}
