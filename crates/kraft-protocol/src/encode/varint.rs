//! Writes varints (Kafka's `ByteUtils`).

/// Appends an unsigned varint.
#[inline]
pub fn write_unsigned_varint(mut value: u64, out: &mut Vec<u8>) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Appends a signed varint or varlong in zigzag encoding.
#[inline]
pub fn write_varint(value: i64, out: &mut Vec<u8>) {
    write_unsigned_varint(zigzag(value), out);
}

/// The number of bytes that [`write_varint`] appends.
#[inline]
pub(super) const fn varint_size(value: i64) -> usize {
    (zigzag(value) | 1).ilog2() as usize / 7 + 1
}

const fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn varints_have_the_bytes_of_protobuf_and_their_computed_size() {
        let longest = [&[0xff; 9][..], &[1]].concat();
        let cases: [(i64, &[u8]); 6] = [
            (0, &[0]),
            (-1, &[1]),
            (63, &[126]),
            (-64, &[127]),
            (64, &[0x80, 1]),
            (i64::MIN, &longest),
        ];
        for (value, expected) in cases {
            let mut bytes = Vec::new();
            write_varint(value, &mut bytes);
            assert_eq!((&bytes[..], varint_size(value)), (expected, expected.len()));
        }
    }
}
