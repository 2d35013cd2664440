//! Writes a [row](crate::decode::row).

use super::varint::write_varint;
use crate::decode::row::{RowOrigin, VERSION};
use crate::decode::schema_registry::MessageNumbering;

/// The length in bytes beyond which a text of the origin is cut, so that the origin always fits into a frame.
const MAX_TEXT_LEN: usize = 4096;

/// Appends the start of a row. [`write_content`] adds the rest.
pub fn write_origin(mut origin: RowOrigin, out: &mut Vec<u8>) {
    let numbering = match origin.numbering {
        None => 0,
        Some(MessageNumbering::Written) => 1,
        Some(MessageNumbering::WithMapEntries) => 2,
    };
    let flags = to_bits(&origin.flags().map(|flag| *flag));
    let present = to_bits(&origin.numbers().map(|number| number.is_some()));
    out.extend([VERSION, flags, numbering, present]);
    for number in origin.numbers().into_iter().flatten() {
        write_varint(*number, out);
    }
    for text in origin.texts() {
        write_bytes(text.map(|text| &text[..text.len().min(MAX_TEXT_LEN)]), out);
    }
}

/// The first flag is the lowest bit.
fn to_bits(flags: &[bool]) -> u8 {
    flags.iter().rfold(0, |bits, flag| (bits << 1) | u8::from(*flag))
}

/// Appends the headers, the key and the value of a record, each as in a batch. A secret has to be given as null.
pub fn write_content<'a>(
    headers: impl ExactSizeIterator<Item = (&'a [u8], Option<&'a [u8]>)>,
    key: Option<&[u8]>,
    value: Option<&[u8]>,
    out: &mut Vec<u8>,
) {
    write_varint(headers.len() as i64, out);
    for (name, value) in headers {
        write_bytes(Some(name), out);
        write_bytes(value, out);
    }
    write_bytes(key, out);
    write_bytes(value, out);
}

#[inline]
fn write_bytes(bytes: Option<&[u8]>, out: &mut Vec<u8>) {
    write_varint(bytes.map_or(-1, |bytes| bytes.len() as i64), out);
    out.extend_from_slice(bytes.unwrap_or_default());
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bytes::ByteReader;
    use crate::decode::row::RowError;

    #[test]
    fn an_origin_is_read_as_it_was_written_and_no_part_of_it_is_read() {
        let origin = RowOrigin {
            hides_value: true,
            is_resent: true,
            numbering: Some(MessageNumbering::WithMapEntries),
            partition: Some(-1),
            offset: Some(i64::MAX),
            error: Some(6),
            source: Some(b"shop.pcap"),
            client_id: Some(b""),
            summary: Some(b"last"),
            ..RowOrigin::default()
        };
        let mut bytes = Vec::new();
        write_origin(origin, &mut bytes);
        let read = |bytes| RowOrigin::read(&mut ByteReader::from_slice(bytes));
        assert_eq!(read(&bytes), Ok(origin));
        for length in 0..bytes.len() {
            assert_eq!(read(&bytes[..length]), Err(RowError::Incomplete));
        }
        assert_eq!(read(&[VERSION + 1]), Err(RowError::UnknownVersion));
    }
}
