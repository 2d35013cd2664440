//! Keeps just enough of other protocols to recognize them: a PROXY header with other addresses, the first word of HTTP, and TLS
//! without its data.

use kraft_net::tls::{RECORD_HEADER_LENGTH, RecordHeader};
use kraft_net::{ForeignProtocol, detect_foreign_protocol, proxy, starts_with_http_request};
use kraft_protocol::redact::{CleanCopy, Pseudonyms, TextKind};

use super::handshake;

/// Keeps the signatures at the start of some bytes. Any bytes may be passed, also from the middle of a record.
pub(super) fn keep(copy: &mut CleanCopy, pseudonyms: &mut Pseudonyms) {
    let mut at = proxy::header_length(copy.source) as usize;
    if at > 0 {
        clean_proxy_header(&mut copy.part(0..at), pseudonyms);
    }

    let payload = &copy.source[at..];
    if is_http(payload) {
        let word_length = (0..).take_while(|length| !is_http(&payload[..*length])).count();
        copy.keep(at..at + word_length);
    }
    while let Some(header) = copy.source.get(at..).and_then(RecordHeader::recognize) {
        let end = at + RECORD_HEADER_LENGTH + header.length;
        handshake::clean_record(&mut copy.part(at..end), &[], pseudonyms);
        at = end;
    }
}

fn is_http(bytes: &[u8]) -> bool {
    starts_with_http_request(bytes) || detect_foreign_protocol(bytes) == Some(ForeignProtocol::Http)
}

/// Cleans a header of HAProxy's PROXY protocol. In version 2, any data may follow the addresses.
fn clean_proxy_header(header: &mut CleanCopy, pseudonyms: &mut Pseudonyms) {
    const FAMILY_AT: usize = 13;
    const ADDRESSES_AT: usize = 16;
    /// The type of a TLV that receivers ignore, and the length of its type and its length.
    const NOOP: u8 = 4;
    const TLV_HEADER_LENGTH: usize = 3;

    if let Some(line) = header.source.strip_prefix(b"PROXY ") {
        let is_address = |byte: &u8| byte.is_ascii_hexdigit() || b".: \r\n".contains(byte);
        if line == b"UNKNOWN\r\n" {
            header.keep(0..usize::MAX);
        } else if line
            .strip_prefix(b"TCP4 ")
            .or(line.strip_prefix(b"TCP6 "))
            .is_some_and(|rest| rest.iter().all(is_address))
        {
            header.keep(0..usize::MAX);
            for field in line.split(|byte| *byte == b' ').skip(1) {
                pseudonyms.clean_text(&mut header.part(header.range_of(field)), TextKind::Text);
            }
        }
        return;
    }
    let (address_length, ports_length) = match header.source[FAMILY_AT] >> 4 {
        1 => (4, 4),
        2 => (16, 4),
        _ => (0, 0),
    };
    header.keep(0..ADDRESSES_AT);
    for at in [ADDRESSES_AT, ADDRESSES_AT + address_length] {
        pseudonyms.clean_address(&mut header.part(at..at + address_length));
    }
    let ports_at = ADDRESSES_AT + 2 * address_length;
    let end = ports_at + ports_length;
    header.keep(ports_at..end);
    if let Some(length) = header.source.len().checked_sub(end + TLV_HEADER_LENGTH) {
        header.put(end, &[NOOP, (length >> 8) as u8, length as u8]);
    }
}
