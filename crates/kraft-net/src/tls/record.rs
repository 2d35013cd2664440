//! Finds TLS records, and tells from their lengths what encrypted ones may contain.

use super::message::handshake_type;
use crate::framing::{PduLength, Segment};

/// The content types of records.
pub mod content_type {
    /// The switch to encrypted records.
    pub const CHANGE_CIPHER_SPEC: u8 = 20;
    /// A warning, or the reason why a side gives up.
    pub const ALERT: u8 = 21;
    /// Handshake messages. One message may continue in the next record.
    pub const HANDSHAKE: u8 = 22;
    /// Encrypted data. In TLS 1.3, all encrypted records have this type (RFC 8446, section 5.2).
    pub const APPLICATION_DATA: u8 = 23;
}

/// The length in bytes of the content type, the version and the length that start each record.
pub const RECORD_HEADER_LENGTH: usize = 5;

/// The length in bytes of an alert: its level and its description.
pub(super) const ALERT_LENGTH: usize = 2;

/// The number of bytes with which Java pads each TLS 1.3 record.
pub(super) const JAVA_PADDING: usize = 16;

/// The possible lengths of a TLS 1.3 Finished message: a header and a SHA-256 or SHA-384 hash.
const FINISHED_LENGTHS: [usize; 2] = [4 + 32, 4 + 48];

/// The start of a record.
#[derive(Clone, Copy, Debug)]
pub struct RecordHeader {
    /// One of the constants in [`content_type`].
    pub content_type: u8,
    minor_version: u8,
    /// The length of the body in bytes.
    pub length: usize,
}

impl RecordHeader {
    /// 16 KiB of plaintext and 2 KiB of encryption overhead.
    const MAX_LENGTH: usize = (16 + 2) * 1024;
    /// The first byte of each version from SSL 3.0 on.
    const MAJOR_VERSION: u8 = 3;
    /// The second byte of the version of TLS 1.2, which the records of TLS 1.3 have, too.
    const TLS_1_2: u8 = 3;
    const TLS_1_3: u8 = 4;

    /// Parses the header at the start of `bytes`. Returns `None` if it is cut off, or if its content type or its major
    /// version is unknown. That test suffices where a record is expected.
    #[inline]
    fn parse(bytes: &[u8]) -> Option<RecordHeader> {
        use content_type::{APPLICATION_DATA, CHANGE_CIPHER_SPEC};

        let [
            content_type @ CHANGE_CIPHER_SPEC..=APPLICATION_DATA,
            Self::MAJOR_VERSION,
            minor_version,
            high,
            low,
        ] = *bytes.first_chunk()?
        else {
            return None;
        };
        Some(RecordHeader {
            content_type,
            minor_version,
            length: u16::from_be_bytes([high, low]).into(),
        })
    }

    /// Parses the header at the start of bytes that may be anything. Its version and its length must be possible, too.
    #[inline]
    pub fn recognize(bytes: &[u8]) -> Option<RecordHeader> {
        RecordHeader::parse(bytes).filter(|header| header.minor_version <= Self::TLS_1_3 && !header.is_too_long())
    }

    const fn is_too_long(self) -> bool {
        self.length > Self::MAX_LENGTH
    }
}

/// A record that ends in a segment.
#[derive(Clone, Copy, Debug)]
pub(super) struct TlsRecord<'a> {
    pub(super) content_type: u8,
    /// The length of the body on the wire.
    pub(super) length: usize,
    /// The captured part of the body.
    pub(super) body: &'a [u8],
}

impl<'a> TlsRecord<'a> {
    /// The records that end in a segment. A record that continues in the next segment is passed again once it is
    /// reassembled.
    pub(super) fn iter(segment: &Segment<'a>) -> impl Iterator<Item = TlsRecord<'a>> + use<'a> {
        let segment = *segment;
        let mut offset = 0;
        std::iter::from_fn(move || {
            let record = TlsRecord::parse(&segment, offset)?;
            offset += RECORD_HEADER_LENGTH + record.length;
            Some(record)
        })
    }

    /// Parses the record at `offset`. Returns `None` if its header is invalid, or if it does not end in the segment.
    fn parse(segment: &Segment<'a>, offset: usize) -> Option<TlsRecord<'a>> {
        let bytes = segment.captured.get(offset..)?;
        let header = RecordHeader::parse(bytes)?;
        let length = RECORD_HEADER_LENGTH + header.length;
        if header.is_too_long() || offset + length > segment.length as usize {
            return None;
        }
        Some(TlsRecord {
            content_type: header.content_type,
            length: header.length,
            body: &bytes[RECORD_HEADER_LENGTH..length.min(bytes.len())],
        })
    }

    /// Whether this is an encrypted TLS 1.3 record whose plaintext has this length. Encryption adds the content type
    /// and an authentication tag. Java also adds 16 bytes of padding.
    fn has_plaintext_length(&self, plaintext: usize) -> bool {
        const OVERHEAD: usize = 1 + 16;
        self.content_type == content_type::APPLICATION_DATA
            && (self.length == plaintext + OVERHEAD || self.length == plaintext + OVERHEAD + JAVA_PADDING)
    }

    /// Whether the record has the length of an encrypted TLS 1.3 alert.
    pub(super) fn looks_like_alert(&self) -> bool {
        self.has_plaintext_length(ALERT_LENGTH)
    }

    /// Whether the record has the length of a TLS 1.3 Finished message without a certificate.
    pub(super) fn looks_like_finished(&self) -> bool {
        FINISHED_LENGTHS
            .iter()
            .any(|finished| self.has_plaintext_length(*finished))
    }

    /// Whether the record has the length of an empty TLS 1.3 certificate list, alone or with a Finished message.
    pub(super) fn looks_like_empty_certificate_list(&self) -> bool {
        const EMPTY_LIST: usize = 8;
        self.has_plaintext_length(EMPTY_LIST)
            || FINISHED_LENGTHS
                .iter()
                .any(|finished| self.has_plaintext_length(EMPTY_LIST + finished))
    }
}

/// Whether `bytes` start with a valid TLS record header.
pub fn starts_with_record(bytes: &[u8]) -> bool {
    RecordHeader::recognize(bytes).is_some()
}

/// Whether `bytes` start with a ClientHello.
pub fn starts_with_client_hello(bytes: &[u8]) -> bool {
    RecordHeader::recognize(bytes).is_some_and(|header| header.content_type == content_type::HANDSHAKE)
        && bytes.get(RECORD_HEADER_LENGTH) == Some(&handshake_type::CLIENT_HELLO)
}

/// Whether `bytes` start with a record of application data.
pub fn starts_with_application_data(bytes: &[u8]) -> bool {
    RecordHeader::recognize(bytes).is_some_and(|header| {
        header.content_type == content_type::APPLICATION_DATA && header.minor_version == RecordHeader::TLS_1_2
    })
}

/// Whether a segment has application data, not counting encrypted alerts. A segment without a complete record counts.
pub fn has_application_data(segment: &Segment) -> bool {
    let mut records = TlsRecord::iter(segment).peekable();
    if records.peek().is_none() {
        return true;
    }
    records.any(|record| record.content_type == content_type::APPLICATION_DATA && !record.looks_like_alert())
}

/// The length of the TLS record at the start of a segment, including its header. If the header is invalid, the rest of
/// the segment counts as one record.
pub fn record_length(segment: &Segment) -> PduLength {
    if segment.captured.len() < RECORD_HEADER_LENGTH {
        return segment.missing_header();
    }
    match RecordHeader::parse(segment.captured) {
        Some(header) => PduLength::Known((RECORD_HEADER_LENGTH + header.length) as u32),
        None => PduLength::Known(segment.length),
    }
}

/// Like [`record_length`], but bytes without a valid header only count up to the next record of application data.
pub fn record_or_junk_length(segment: &Segment) -> PduLength {
    let bytes = segment.captured;
    if bytes.len() < RECORD_HEADER_LENGTH || starts_with_record(bytes) {
        return record_length(segment);
    }
    let mut candidates = memchr::memchr_iter(content_type::APPLICATION_DATA, bytes);
    let next = candidates.find(|offset| starts_with_application_data(&bytes[*offset..]));
    PduLength::Known(next.map_or(segment.length, |offset| offset as u32))
}
