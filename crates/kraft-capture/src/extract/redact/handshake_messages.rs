//! Keeps the structure and the parameters of TLS handshake messages, and replaces the names in them.
//!
//! Zeros replace all other bytes, because filler would be an invalid length for Wireshark. Sources: RFC 5246, RFC 5077
//! (tickets), RFC 6066 (extensions), RFC 8422 (curves) and RFC 8446.

use kraft_net::tls::{big_endian, extension_type, handshake_type};
use kraft_protocol::redact::{CleanCopy, Pseudonyms, TextKind};

use super::der;
use crate::stream::tls::rename_handshake;

/// The algorithm and the length that precede a signature.
const SIGNATURE_HEADER_LENGTH: usize = 4;

/// A cursor that copies the fields of a message or a vector. It also enters those that are cut off.
struct Fields<'a> {
    copy: CleanCopy<'a>,
    at: usize,
    /// The length on the wire.
    length: usize,
}

impl Fields<'_> {
    /// Moves past some bytes, and returns them.
    fn take(&mut self, length: usize) -> Fields<'_> {
        self.at += length;
        Fields {
            copy: self.copy.part(self.at - length..self.at),
            at: 0,
            length,
        }
    }

    /// Copies some bytes, and moves past them.
    fn keep(&mut self, length: usize) {
        self.take(length).copy.keep(0..length);
    }

    fn keep_rest(&mut self) {
        self.keep(self.length.saturating_sub(self.at));
    }

    /// Copies a number, and returns it.
    fn number(&mut self, size: usize) -> Option<usize> {
        let bytes = self.copy.source.get(self.at..self.at + size)?;
        self.keep(size);
        Some(big_endian(bytes))
    }

    /// Copies the length of a vector, and returns its content.
    fn vector(&mut self, prefix_size: usize) -> Option<Fields<'_>> {
        let length = self.number(prefix_size)?;
        Some(self.take(length))
    }

    /// Replaces the words of a text. One that is cut off may end within an address, and is left out.
    fn replace_text(&mut self, kind: TextKind, pseudonyms: &mut Pseudonyms) {
        if self.copy.source.len() == self.length {
            pseudonyms.clean_text(&mut self.copy, kind);
        }
    }
}

/// Cleans the captured part of the body of a message of `length` bytes.
pub(super) fn clean_body(kind: u8, length: usize, copy: CleanCopy, pseudonyms: &mut Pseudonyms) {
    copy.clean.fill(0);
    let mut body = Fields { copy, at: 0, length };
    clean_fields(kind, &mut body, pseudonyms);
}

/// Like all functions below, this stops where the bytes end.
fn clean_fields(kind: u8, body: &mut Fields, pseudonyms: &mut Pseudonyms) -> Option<()> {
    match kind {
        handshake_type::CLIENT_HELLO | handshake_type::SERVER_HELLO => clean_hello(kind, body, pseudonyms)?,
        handshake_type::NEW_SESSION_TICKET => put_ticket_length(body),
        // The length of the key has one byte or two.
        handshake_type::CLIENT_KEY_EXCHANGE => body.keep(2),
        handshake_type::ENCRYPTED_EXTENSIONS => clean_extensions(body, pseudonyms)?,
        handshake_type::CERTIFICATE => clean_certificates(body, pseudonyms)?,
        handshake_type::SERVER_KEY_EXCHANGE => keep_key_lengths(body)?,
        handshake_type::CERTIFICATE_REQUEST => clean_certificate_request(body, pseudonyms)?,
        handshake_type::CERTIFICATE_VERIFY => body.keep(SIGNATURE_HEADER_LENGTH),
        handshake_type::CERTIFICATE_STATUS => {
            body.keep(1);
            der::clean(&mut body.vector(3)?.copy, pseudonyms);
        }
        handshake_type::KEY_UPDATE => body.keep(1),
        // Without its algorithm, nobody tries to decompress the zeros.
        handshake_type::COMPRESSED_CERTIFICATE => {
            body.take(2);
            body.keep(6);
        }
        _ => {}
    }
    Some(())
}

fn clean_hello(kind: u8, hello: &mut Fields, pseudonyms: &mut Pseudonyms) -> Option<()> {
    const RANDOM_LENGTH: usize = 32;

    let is_client = kind == handshake_type::CLIENT_HELLO;
    let _version = hello.number(2)?;
    let mut random = hello.take(RANDOM_LENGTH);
    if random.copy.source.len() == RANDOM_LENGTH {
        random.keep_rest();
        if is_client {
            rename_handshake(random.copy.clean);
        }
    }
    let mut session_id = hello.vector(1)?;
    if session_id.copy.source.len() == session_id.length {
        session_id.keep_rest();
        rename_handshake(session_id.copy.clean);
    }

    // The cipher suites and the compression methods.
    if is_client {
        hello.vector(2)?.keep_rest();
        hello.vector(1)?.keep_rest();
    } else {
        hello.keep(3);
    }
    clean_extensions(hello, pseudonyms)
}

/// Cleans the list of extensions that comes next.
fn clean_extensions(message: &mut Fields, pseudonyms: &mut Pseudonyms) -> Option<()> {
    use extension_type::{ALPN, CERTIFICATE_AUTHORITIES, PADDING, PRE_SHARED_KEY, SERVER_NAME, SESSION_TICKET};

    /// The extensions with nothing but versions, algorithms, limits, and keys for a single connection.
    const PARAMETERS: [usize; 14] = [1, 10, 11, 13, 15, 19, 20, 27, 28, 42, 43, 45, 50, 51];
    /// `status_request`, its second version, and `renegotiation_info`. Short ones have only a type and empty lists.
    const USUALLY_EMPTY: [usize; 3] = [5, 17, 0xff01];
    const MAX_EMPTY_LENGTH: usize = 9;

    let mut list = message.vector(2)?;
    loop {
        let type_at = list.at;
        let extension = list.number(2)?;
        let mut data = list.vector(2)?;
        let _ = match extension {
            SERVER_NAME => clean_server_names(&mut data, pseudonyms),
            ALPN => clean_protocols(&mut data, pseudonyms),
            CERTIFICATE_AUTHORITIES => data.vector(2).and_then(|names| clean_authorities(names, pseudonyms)),
            // A server only sends the index of the ticket.
            PRE_SHARED_KEY if data.length > 2 => keep_offer_lengths(&mut data),
            SESSION_TICKET => None,
            _ if data.length == 0
                || extension == PRE_SHARED_KEY
                || PARAMETERS.contains(&extension)
                || (USUALLY_EMPTY.contains(&extension) && data.length <= MAX_EMPTY_LENGTH) =>
            {
                data.keep_rest();
                None
            }
            // Zeros would be malformed in most other extensions.
            _ => {
                list.copy.put(type_at, &(PADDING as u16).to_be_bytes());
                None
            }
        };
    }
}

fn clean_server_names(extension: &mut Fields, pseudonyms: &mut Pseudonyms) -> Option<()> {
    let mut names = extension.vector(2)?;
    loop {
        let _name_type = names.number(1)?;
        names.vector(2)?.replace_text(TextKind::Name, pseudonyms);
    }
}

fn clean_protocols(extension: &mut Fields, pseudonyms: &mut Pseudonyms) -> Option<()> {
    let mut protocols = extension.vector(2)?;
    loop {
        protocols.vector(1)?.replace_text(TextKind::Keyword, pseudonyms);
    }
}

/// Cleans the distinguished names of the authorities whose certificates a peer accepts.
fn clean_authorities(mut names: Fields, pseudonyms: &mut Pseudonyms) -> Option<()> {
    loop {
        der::clean(&mut names.vector(2)?.copy, pseudonyms);
    }
}

/// Keeps the lengths in the extension `pre_shared_key`: a list of tickets with their ages, and a list of binders.
fn keep_offer_lengths(offer: &mut Fields) -> Option<()> {
    const AGE_LENGTH: usize = 4;

    let mut tickets = offer.vector(2)?;
    while tickets.vector(2).is_some() {
        tickets.take(AGE_LENGTH);
    }
    let mut binders = offer.vector(2)?;
    loop {
        binders.vector(1)?;
    }
}

/// In TLS 1.2, the ticket follows its lifetime. TLS 1.3 has five more bytes before it, and two after it.
fn put_ticket_length(body: &mut Fields) {
    const LIFETIME_LENGTH: usize = 4;

    let length = body.length as u16;
    let length_in_tls_1_2 = length.wrapping_sub(6).to_be_bytes();
    if body.copy.skip(LIFETIME_LENGTH).source.starts_with(&length_in_tls_1_2) {
        body.copy.put(LIFETIME_LENGTH, &length_in_tls_1_2);
    } else {
        body.copy
            .put(LIFETIME_LENGTH + 5, &length.wrapping_sub(13).to_be_bytes());
    }
}

fn clean_certificates(body: &mut Fields, pseudonyms: &mut Pseudonyms) -> Option<()> {
    // In TLS 1.3, a context precedes the list, and extensions follow each certificate.
    let list_length = (body.length as u32).wrapping_sub(3).to_be_bytes();
    let is_tls_1_3 = !body.copy.source.starts_with(&list_length[1..]);
    if is_tls_1_3 {
        body.vector(1)?;
    }
    let mut list = body.vector(3)?;
    loop {
        der::clean(&mut list.vector(3)?.copy, pseudonyms);
        if is_tls_1_3 {
            clean_extensions(&mut list, pseudonyms);
        }
    }
}

fn clean_certificate_request(body: &mut Fields, pseudonyms: &mut Pseudonyms) -> Option<()> {
    let mut types = body.vector(1)?;
    // TLS 1.3 has an empty context in their place.
    if types.length == 0 {
        return clean_extensions(body, pseudonyms);
    }
    types.keep_rest();
    let rest = body.length.saturating_sub(body.at + 2);
    let mut list = body.vector(2)?;
    // Before TLS 1.2, no signature algorithms precede the authorities.
    if list.length >= rest {
        return clean_authorities(list, pseudonyms);
    }
    list.keep_rest();
    clean_authorities(body.vector(2)?, pseudonyms)
}

/// Keeps the curve, and the lengths of the key and of its signature. The signature would reveal the key of the certificate.
fn keep_key_lengths(body: &mut Fields) -> Option<()> {
    const NAMED_CURVE: u8 = 3;
    /// The prime, the generator and the public value of Diffie-Hellman.
    const NUMBERS_WITHOUT_CURVE: usize = 3;

    if body.copy.source.starts_with(&[NAMED_CURVE, 0]) {
        body.keep(3);
        body.vector(1)?;
    } else {
        for _ in 0..NUMBERS_WITHOUT_CURVE {
            body.vector(2)?;
        }
    }
    body.keep(SIGNATURE_HEADER_LENGTH);
    Some(())
}
