//! Strings that are made without an allocation.

use std::borrow::Cow;
use std::net::SocketAddr;

use data_encoding::BASE64;
use serde::{Serialize, Serializer};
use smallvec::SmallVec;

/// An address with its port. `Display` would take a tenth of the time for a small record.
pub(crate) struct Address(pub(crate) SocketAddr);

impl Serialize for Address {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let SocketAddr::V4(address) = self.0 else {
            return serializer.collect_str(&self.0);
        };
        let mut text = SmallVec::<u8, 24>::new();
        let mut number = itoa::Buffer::new();
        for (octet, separator) in address.ip().octets().into_iter().zip(*b"...:") {
            text.extend(number.format(octet).as_bytes());
            text.push(separator);
        }
        text.extend(number.format(address.port()).as_bytes());
        serializer.serialize_str(&lossy_text(&text))
    }
}

/// Bytes as a string in base64.
pub(crate) struct Base64<'a>(pub(crate) &'a [u8]);

impl Serialize for Base64<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&BASE64.encode_display(self.0))
    }
}

/// Like [`String::from_utf8_lossy`], but faster for valid text.
#[inline]
pub(crate) fn lossy_text(bytes: &[u8]) -> Cow<'_, str> {
    std::str::from_utf8(bytes).map_or_else(|_| String::from_utf8_lossy(bytes), Cow::Borrowed)
}

#[cfg(test)]
mod tests {
    use super::super::writer::tests::line_of;
    use super::*;

    #[test]
    fn an_address_is_written_as_it_is_displayed() {
        for text in ["0.0.0.0:0", "10.0.20.1:9092", "255.255.255.255:65535", "[fe80::1]:9092"] {
            let address = Address(text.parse().expect("it is an address"));
            assert_eq!(line_of(|json| json.value(&address)), format!("\"{text}\""));
        }
    }
}
