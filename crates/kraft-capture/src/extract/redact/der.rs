//! Keeps the structure of a certificate, a distinguished name or an OCSP response, and replaces the names and dates in
//! it. Keys, serial numbers, key ids and signatures become zeros. Sources: X.690 and RFC 5280.

use kraft_net::tls::der::{DerHeader, tag};
use kraft_protocol::redact::{CleanCopy, FILLER, Pseudonyms, TextKind};

use super::dates;

/// The starts of the object ids that standards define. Others may have the number of a company, or of one of its servers.
const STANDARD_IDS: [&[u8]; 8] = [
    b"\x55",                             // 2.5, X.500
    b"\x2a\x86\x48\x86\xf7\x0d\x01",     // 1.2.840.113549.1, PKCS
    b"\x2a\x86\x48\xce",                 // 1.2.840.10040 and 10045, DSA and elliptic curves
    b"\x2b\x65",                         // 1.3.101, Edwards curves
    b"\x2b\x81\x04",                     // 1.3.132, more curves
    b"\x2b\x06\x01\x05\x05\x07",         // 1.3.6.1.5.5.7, PKIX
    b"\x60\x86\x48\x01\x65\x03\x04",     // 2.16.840.1.101.3.4, the algorithms of NIST
    b"\x09\x92\x26\x89\x93\xf2\x2c\x64", // 0.9.2342.19200300.100, domain components
];

/// A certificate has about ten levels.
const MAX_DEPTH: u32 = 32;

/// Cleans consecutive DER values, up to the first one with an invalid header. The copy must consist of zeros.
pub(super) fn clean(values: &mut CleanCopy, pseudonyms: &mut Pseudonyms) {
    clean_at_depth(values, pseudonyms, 0);
}

fn clean_at_depth(values: &mut CleanCopy, pseudonyms: &mut Pseudonyms, depth: u32) {
    let mut at = 0;
    let mut follows_date = false;
    while let Some(header) = values.source.get(at..).and_then(DerHeader::parse) {
        let DerHeader {
            tag,
            content_length: length,
            ..
        } = header;
        values.keep(at..at + header.length);
        let mut content = values.part(at + header.length..at + header.value_length());
        at += header.value_length();
        match (tag, content.source) {
            (tag::VERSION, [tag::INTEGER, 1, _]) => content.keep(0..length),
            _ if depth >= MAX_DEPTH => {}
            _ if tag & tag::CONSTRUCTED != 0 => clean_at_depth(&mut content, pseudonyms, depth + 1),
            // The start of a name that is cut off may be the start of an address.
            _ if content.source.len() < length => {}
            (tag::UTC_TIME | tag::GENERALIZED_TIME, _) => dates::clean(tag, follows_date, &mut content, pseudonyms.now),
            // The flags of `keyUsage`.
            (tag::BIT_STRING, [_, _] | [_, _, _]) => content.keep(0..length),
            (tag::BIT_STRING, [0, inner @ ..]) if is_one_value(inner) => {
                clean_at_depth(&mut content.skip(1), pseudonyms, depth + 1);
            }
            (tag::OCTET_STRING, inner) if is_one_value(inner) => clean_at_depth(&mut content, pseudonyms, depth + 1),
            _ => clean_primitive(tag, &mut content, pseudonyms),
        }
        follows_date = matches!(tag, tag::UTC_TIME | tag::GENERALIZED_TIME);
    }
}

/// Whether the content of a string is DER again, as that of an extension and an RSA key is. Wireshark expects it to stay so.
fn is_one_value(bytes: &[u8]) -> bool {
    DerHeader::parse(bytes).is_some_and(|header| {
        let is_usual = matches!(
            header.tag,
            tag::SEQUENCE | tag::INTEGER..=tag::OBJECT_ID | tag::IA5_STRING
        );
        is_usual && header.value_length() == bytes.len()
    })
}

fn clean_primitive(tag: u8, content: &mut CleanCopy, pseudonyms: &mut Pseudonyms) {
    let source = content.source;
    match (tag, source.len()) {
        (tag::BOOLEAN, 1) => content.keep(0..source.len()),
        (tag::OBJECT_ID, _) if STANDARD_IDS.iter().any(|start| source.starts_with(start)) => {
            content.keep(0..source.len());
        }
        (tag::OBJECT_ID, _) => content.clean.fill(FILLER),
        // DER allows no leading zeros.
        (tag::INTEGER, _) => content.put(0, &[1]),
        (tag::IP_ADDRESS, _) => pseudonyms.clean_address(content),
        // The serial number of the issuer has the same tag, but no such length and letters.
        (tag::DNS_NAME, 3..) if source.iter().all(u8::is_ascii_graphic) => {
            pseudonyms.clean_text(content, TextKind::Name);
        }
        (
            tag::UTF8_STRING
            | tag::PRINTABLE_STRING
            | tag::TELETEX_STRING
            | tag::IA5_STRING
            | tag::EMAIL_ADDRESS
            | tag::URI,
            _,
        ) => pseudonyms.clean_text(content, TextKind::Id),
        _ => {}
    }
}
