//! Reads the ClientHello and the ServerHello.

use super::certificate::parse_host_name;
use super::decryption::CipherSuite;
use super::message::{HandshakeReader, MessageHeader, extension_type, handshake_type};
use super::record::{RECORD_HEADER_LENGTH, content_type};

/// The random bytes of a hello, or a session id.
pub type Random = [u8; 32];

/// The values of a handshake that decryption needs. Each is `None` unless it was captured.
#[derive(Debug, Default)]
pub struct Hellos {
    /// The random value in the ClientHello, by which a key log names the session.
    pub client_random: Option<Random>,
    /// The random value in the ServerHello.
    pub server_random: Option<Random>,
    /// The session id in the ServerHello.
    pub session_id: Option<Random>,
    suite: Option<CipherSuite>,
    /// Whether the client offers an application protocol that is not Kafka (ALPN).
    pub is_other_protocol: bool,
}

impl Hellos {
    /// Reads a record, if it starts with a ClientHello or a ServerHello.
    pub fn read(&mut self, record: &[u8]) {
        let Some((&[content_type::HANDSHAKE, ..], message)) = record.split_first_chunk::<RECORD_HEADER_LENGTH>() else {
            return;
        };
        // The length and the version tell a hello from an encrypted Finished message.
        let Some(header) = MessageHeader::parse(message).filter(|header| header.is_plausible()) else {
            return;
        };
        let hello = &message[MessageHeader::LENGTH..];
        let [3, 1..=3, after_version @ ..] = hello else { return };
        let Some((random, rest)) = after_version.split_first_chunk() else {
            return;
        };
        match header.message_type {
            handshake_type::CLIENT_HELLO => {
                self.client_random = Some(*random);
                self.is_other_protocol |= offers_other_protocol(hello);
            }
            handshake_type::SERVER_HELLO => {
                let mut reader = HandshakeReader(rest);
                self.server_random = Some(*random);
                let Some(session_id) = reader.vector(1) else { return };
                self.session_id = session_id.try_into().ok();
                self.suite = reader.uint(2).map(|number| CipherSuite(number as u16));
            }
            _ => {}
        }
    }

    /// Whether all values of a ServerHello were captured.
    pub const fn has_server_hello(&self) -> bool {
        self.suite.is_some()
    }

    /// Whether the server has selected a cipher suite of TLS 1.2 that the offline reader can decrypt.
    pub fn is_readable_tls_1_2(&self) -> bool {
        self.suite
            .is_some_and(|suite| suite.is_supported() && !suite.is_of_tls_1_3())
    }

    /// The cipher suite that the server has selected, if the offline reader cannot decrypt it.
    pub fn unsupported_suite(&self) -> Option<CipherSuite> {
        self.suite.filter(|suite| !suite.is_supported())
    }
}

/// Whether a ClientHello is for another protocol. Kafka has no registered ALPN id. Istio offers its own ALPN ids for
/// any protocol that it carries, so they do not count.
pub(super) fn offers_other_protocol(client_hello: &[u8]) -> bool {
    first_alpn_protocol(client_hello).is_some_and(|protocol| !protocol.starts_with(b"istio") && protocol != b"kafka")
}

/// The first application protocol that a ClientHello offers (RFC 7301).
fn first_alpn_protocol(client_hello: &[u8]) -> Option<&[u8]> {
    let mut extension = client_hello_extension(client_hello, extension_type::ALPN)?;
    let mut protocols = HandshakeReader(extension.vector(2)?);
    protocols.vector(1)
}

/// The host name in the `server_name` extension of a ClientHello (RFC 6066, section 3).
pub(super) fn server_name(client_hello: &[u8]) -> Option<Box<str>> {
    const HOST_NAME: usize = 0;
    let mut extension = client_hello_extension(client_hello, extension_type::SERVER_NAME)?;
    let mut names = HandshakeReader(extension.vector(2)?);
    let name_type = names.uint(1)?;
    if name_type != HOST_NAME {
        return None;
    }
    parse_host_name(names.vector(2)?)
}

fn client_hello_extension(client_hello: &[u8], wanted_type: usize) -> Option<HandshakeReader<'_>> {
    let mut reader = HandshakeReader::after_session_id(client_hello)?;
    let _cipher_suites = reader.vector(2)?;
    let _compression_methods = reader.vector(1)?;
    reader.find_extension(wanted_type)
}

/// The version in the `supported_versions` extension of a ServerHello. Before TLS 1.3 there is no such extension.
pub(super) fn selected_version(server_hello: &[u8]) -> Option<usize> {
    let mut reader = HandshakeReader::after_session_id(server_hello)?;
    let _cipher_suite_and_compression = reader.take(3)?;
    reader.find_extension(extension_type::SUPPORTED_VERSIONS)?.uint(2)
}
