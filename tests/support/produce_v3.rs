//! The smallest Produce request and response, for tests that need millions of them.

use super::wire::with_size_prefix;

/// Produce v3 for partition 0 of topic t, without records.
pub fn request(id: u32) -> Vec<u8> {
    let body = b"\0\x03app\xff\xff\xff\xff\0\0\x0b\xb8\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\0\0\0\0\0";
    with_size_prefix([&[0, 0, 0, 3], &id.to_be_bytes()[..], body].concat())
}

/// The response to [`request`], with this error code.
pub fn response(id: u32, error: u8) -> Vec<u8> {
    with_size_prefix(
        [
            &id.to_be_bytes()[..],
            b"\0\0\0\x01\0\x01t\0\0\0\x01\0\0\0\0\0",
            &[error],
            &[0; 20],
        ]
        .concat(),
    )
}
