//! Writes bytes by hand.

/// Decodes lowercase hex digits. Spaces are ignored.
pub fn from_hex(hex: &str) -> Vec<u8> {
    data_encoding::HEXLOWER
        .decode(hex.replace(' ', "").as_bytes())
        .expect("the text should be hex")
}

/// Puts Kafka's size prefix of four bytes before a message.
pub fn with_size_prefix(message: impl AsRef<[u8]>) -> Vec<u8> {
    let message = message.as_ref();
    [&(message.len() as u32).to_be_bytes()[..], message].concat()
}
