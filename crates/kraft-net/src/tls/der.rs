//! Reads the values of DER, in which certificates are encoded (X.690).

use time::{Date, Month, Time};

use super::message::big_endian;

/// The tags of X.690, and those that RFC 5280 gives to the alternative names and the optional fields of a certificate.
#[allow(missing_docs, reason = "the names are those of the standards")]
pub mod tag {
    pub const BOOLEAN: u8 = 0x01;
    pub const INTEGER: u8 = 0x02;
    pub const BIT_STRING: u8 = 0x03;
    pub const OCTET_STRING: u8 = 0x04;
    pub const OBJECT_ID: u8 = 0x06;
    pub const UTF8_STRING: u8 = 0x0c;
    pub const PRINTABLE_STRING: u8 = 0x13;
    pub const TELETEX_STRING: u8 = 0x14;
    pub const IA5_STRING: u8 = 0x16;
    pub const UTC_TIME: u8 = 0x17;
    pub const GENERALIZED_TIME: u8 = 0x18;
    pub const SEQUENCE: u8 = 0x30;
    pub const EMAIL_ADDRESS: u8 = 0x81;
    pub const DNS_NAME: u8 = 0x82;
    pub const URI: u8 = 0x86;
    pub const IP_ADDRESS: u8 = 0x87;
    pub const VERSION: u8 = 0xa0;
    pub const EXTENSIONS: u8 = 0xa3;
    /// The bit of a value that consists of other values.
    pub const CONSTRUCTED: u8 = 0x20;
}

/// The start of a value.
#[derive(Clone, Copy, Debug)]
pub struct DerHeader {
    /// One of the constants in [`tag`], or any other number.
    pub tag: u8,
    /// The length of the header in bytes.
    pub length: usize,
    /// The length in bytes of the content that follows it.
    pub content_length: usize,
}

impl DerHeader {
    /// Parses the header at the start of `bytes`. Returns `None` if it is cut off or invalid.
    pub fn parse(bytes: &[u8]) -> Option<DerHeader> {
        let (&[tag, length_byte], rest) = bytes.split_first_chunk()?;
        // A length up to 127 fits into one byte. Otherwise, that byte holds the number of length bytes that follow.
        let (length, content_length) = match length_byte {
            0..=0x7f => (2, length_byte.into()),
            0x81..=0x83 => {
                let length_bytes = rest.get(..usize::from(length_byte - 0x80))?;
                (2 + length_bytes.len(), big_endian(length_bytes))
            }
            _ => return None,
        };
        Some(DerHeader {
            tag,
            length,
            content_length,
        })
    }

    /// The length in bytes of the header and the content.
    pub const fn value_length(self) -> usize {
        self.length + self.content_length
    }
}

/// A DER value, without its length.
#[derive(Clone, Copy)]
pub(super) struct DerValue<'a> {
    pub(super) tag: u8,
    pub(super) content: &'a [u8],
}

/// Iterates over consecutive DER values. The iteration ends at the first malformed one.
pub(super) struct DerReader<'a>(pub(super) &'a [u8]);

impl<'a> DerReader<'a> {
    /// Consumes the next value and returns a reader for its content. Returns `None` if it has another tag.
    pub(super) fn enter(&mut self, tag: u8) -> Option<DerReader<'a>> {
        let value = self.next()?;
        if value.tag == tag {
            Some(DerReader(value.content))
        } else {
            None
        }
    }
}

impl<'a> Iterator for DerReader<'a> {
    type Item = DerValue<'a>;

    fn next(&mut self) -> Option<DerValue<'a>> {
        let header = DerHeader::parse(self.0)?;
        let (content, rest) = self.0[header.length..].split_at_checked(header.content_length)?;
        self.0 = rest;
        Some(DerValue {
            tag: header.tag,
            content,
        })
    }
}

/// Parses `YYMMDDhhmmssZ` or `YYYYMMDDhhmmssZ` into seconds since the Unix epoch.
pub fn parse_time(tag: u8, content: &[u8]) -> Option<i64> {
    let text = std::str::from_utf8(content).ok()?;
    let (year, rest) = match tag {
        tag::UTC_TIME => {
            let year: i32 = text.get(..2)?.parse().ok()?;
            let century = if year < 50 { 2000 } else { 1900 };
            (century + year, text.get(2..)?)
        }
        tag::GENERALIZED_TIME => (text.get(..4)?.parse().ok()?, text.get(4..)?),
        _ => return None,
    };

    let two_digits = |offset: usize| rest.get(offset..offset + 2)?.parse::<u8>().ok();
    let month = Month::try_from(two_digits(0)?).ok()?;
    let date = Date::from_calendar_date(year, month, two_digits(2)?).ok()?;
    let time = Time::from_hms(two_digits(4)?, two_digits(6)?, two_digits(8)?).ok()?;
    Some(date.with_time(time).assume_utc().unix_timestamp())
}
