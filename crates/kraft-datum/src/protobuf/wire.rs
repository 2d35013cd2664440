//! Splits the bytes of a Protobuf message into its fields, without a schema.

use kraft_protocol::bytes::{ByteRange, ByteReader};

use crate::problem::DatumDefect;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum WireType {
    Varint,
    Fixed64,
    LengthDelimited,
    StartGroup,
    EndGroup,
    Fixed32,
}

/// One occurrence of a field.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct WireField {
    pub(super) number: u32,
    /// `None` for a field that was not sent.
    pub(super) wire_type: Option<WireType>,
    /// All bytes, including the tag.
    pub(super) range: ByteRange,
    /// The bytes without the tag, the length, and the end of a group.
    pub(super) payload: ByteRange,
    /// The bits of a varint or of a fixed-size value.
    pub(super) bits: u64,
}

/// Reads a tag and its value. The content of a group is not read.
#[inline]
pub(super) fn read_tagged(input: &mut ByteReader) -> Result<WireField, DatumDefect> {
    let at = input.pos();
    let tag = u32::try_from(read_varint(input)?).map_err(|_| DatumDefect::InvalidTag)?;
    let number = tag >> 3;
    let wire_type = match tag & 7 {
        _ if number == 0 => return Err(DatumDefect::InvalidTag),
        0 => WireType::Varint,
        1 => WireType::Fixed64,
        2 => WireType::LengthDelimited,
        3 => WireType::StartGroup,
        4 => WireType::EndGroup,
        5 => WireType::Fixed32,
        _ => return Err(DatumDefect::InvalidTag),
    };
    let value = read_value(input, wire_type)?;
    let range = ByteRange {
        at,
        len: input.pos() - at,
    };
    Ok(WireField { number, range, ..value })
}

/// Reads a value without a tag. The start and the end of a group have no bytes.
#[inline]
pub(super) fn read_value(input: &mut ByteReader, wire_type: WireType) -> Result<WireField, DatumDefect> {
    let start = input.pos();
    let (mut bits, len) = match wire_type {
        WireType::Varint => (read_varint(input)?, 0),
        WireType::Fixed32 => (0, 4),
        WireType::Fixed64 => (0, 8),
        WireType::LengthDelimited => (0, read_varint(input)?),
        WireType::StartGroup | WireType::EndGroup => (0, 0),
    };
    let at = input.pos();
    let bytes = input.bytes(len).map_err(|_| DatumDefect::Truncated)?;
    if matches!(wire_type, WireType::Fixed32 | WireType::Fixed64) {
        bits = bytes.iter().rfold(0, |bits, byte| bits << 8 | u64::from(*byte));
    }
    Ok(WireField {
        number: 0,
        wire_type: Some(wire_type),
        range: ByteRange {
            at: start,
            len: input.pos() - start,
        },
        payload: ByteRange { at, len: len as u32 },
        bits,
    })
}

/// Reads the 64 bits of a varint. Kafka's varlong is the same, but in zigzag encoding.
#[inline]
fn read_varint(input: &mut ByteReader) -> Result<u64, DatumDefect> {
    let number = input.varlong().map_err(DatumDefect::of_varlong)?;
    Ok((number << 1 ^ number >> 63) as u64)
}
