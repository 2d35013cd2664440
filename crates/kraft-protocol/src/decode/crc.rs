//! The checksums of record batches (CRC-32C, magic 2) and of messages (CRC-32, magic 0 and 1).

/// CRC-32C (Castagnoli). The checksum of a record batch (magic 2) covers all bytes from the attributes on.
pub fn castagnoli(bytes: &[u8]) -> u32 {
    crc32c::crc32c(bytes)
}

/// CRC-32 (IEEE). The checksum of a message with magic 0 or 1 covers all bytes from the magic on.
pub(crate) fn ieee(bytes: &[u8]) -> u32 {
    crc32fast::hash(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn checksums_have_the_known_check_values() {
        assert_eq!(castagnoli(b"123456789"), 0xE306_9283);
        assert_eq!(ieee(b"123456789"), 0xCBF4_3926);
    }
}
