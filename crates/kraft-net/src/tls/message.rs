//! The types, the header and the fields of handshake messages.

/// The types of handshake messages.
pub mod handshake_type {
    /// The client's first message.
    pub const CLIENT_HELLO: u8 = 1;
    /// The server's first message.
    pub const SERVER_HELLO: u8 = 2;
    /// A ticket with which the client can resume the session.
    pub const NEW_SESSION_TICKET: u8 = 4;
    /// In TLS 1.3: the server's extensions that are not needed for the keys.
    pub const ENCRYPTED_EXTENSIONS: u8 = 8;
    /// The certificate chain of a side.
    pub const CERTIFICATE: u8 = 11;
    /// In TLS 1.2: the server's signed public key.
    pub const SERVER_KEY_EXCHANGE: u8 = 12;
    /// The server asks for the client's certificate.
    pub const CERTIFICATE_REQUEST: u8 = 13;
    /// The signature that proves that a side has the key of its certificate.
    pub const CERTIFICATE_VERIFY: u8 = 15;
    /// In TLS 1.2: the client's public key, or the premaster secret encrypted with RSA.
    pub const CLIENT_KEY_EXCHANGE: u8 = 16;
    /// An OCSP response for the server's certificate (RFC 6066).
    pub const CERTIFICATE_STATUS: u8 = 22;
    /// In TLS 1.3: the sender switches to its next key.
    pub const KEY_UPDATE: u8 = 24;
    /// A compressed certificate chain (RFC 8879).
    pub const COMPRESSED_CERTIFICATE: u8 = 25;
}

/// The types of extensions.
pub mod extension_type {
    /// The host name that the client wants (SNI, RFC 6066).
    pub const SERVER_NAME: usize = 0;
    /// The application protocols (RFC 7301).
    pub const ALPN: usize = 16;
    /// Zeros that lengthen a ClientHello (RFC 7685).
    pub const PADDING: usize = 21;
    /// In TLS 1.2: the ticket of an earlier session (RFC 5077).
    pub const SESSION_TICKET: usize = 35;
    /// In TLS 1.3: the tickets of earlier sessions, or the index of the one that the server selects.
    pub const PRE_SHARED_KEY: usize = 41;
    /// From TLS 1.3 on: the versions that the client offers, or the one that the server selects.
    pub const SUPPORTED_VERSIONS: usize = 43;
    /// The authorities whose certificates a side accepts.
    pub const CERTIFICATE_AUTHORITIES: usize = 47;
}

/// The start of a handshake message.
#[derive(Clone, Copy, Debug)]
pub struct MessageHeader {
    /// One of the constants in [`handshake_type`], or any other number.
    pub message_type: u8,
    /// The length of the body in bytes.
    pub length: usize,
}

impl MessageHeader {
    /// The length of the header in bytes.
    pub const LENGTH: usize = 4;

    /// Parses the header at the start of `bytes`. Returns `None` if it is cut off.
    pub fn parse(bytes: &[u8]) -> Option<MessageHeader> {
        let [message_type, length @ ..] = bytes.first_chunk::<{ Self::LENGTH }>()?;
        Some(MessageHeader {
            message_type: *message_type,
            length: big_endian(length),
        })
    }

    /// Whether the length is below 64 KiB, as that of real messages is. Ciphertext rarely passes this test.
    pub const fn is_plausible(self) -> bool {
        self.length <= u16::MAX as usize
    }
}

/// The unsigned number in a few big-endian bytes.
pub fn big_endian(bytes: &[u8]) -> usize {
    bytes.iter().fold(0, |number, byte| number << 8 | usize::from(*byte))
}

/// Reads the fields of a handshake message. Each method returns `None` if the bytes end too early.
pub(super) struct HandshakeReader<'a>(pub(super) &'a [u8]);

impl<'a> HandshakeReader<'a> {
    /// A reader positioned after the fields that start both hellos: version, random bytes and session id.
    pub(super) fn after_session_id(hello: &'a [u8]) -> Option<HandshakeReader<'a>> {
        let mut reader = HandshakeReader(hello);
        let _version_and_random = reader.take(2 + 32)?;
        let _session_id = reader.vector(1)?;
        Some(reader)
    }

    /// Reads `length` bytes.
    pub(super) fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }

    /// Reads a big-endian integer of `size` bytes.
    pub(super) fn uint(&mut self, size: usize) -> Option<usize> {
        self.take(size).map(big_endian)
    }

    /// Reads a variable-length vector whose length prefix has `prefix_size` bytes.
    pub(super) fn vector(&mut self, prefix_size: usize) -> Option<&'a [u8]> {
        let length = self.uint(prefix_size)?;
        self.take(length)
    }

    /// Reads the extension list that ends both hellos, and returns a reader for the data of one extension.
    pub(super) fn find_extension(&mut self, wanted_type: usize) -> Option<HandshakeReader<'a>> {
        let mut extensions = HandshakeReader(self.vector(2)?);
        loop {
            let extension_type = extensions.uint(2)?;
            let data = extensions.vector(2)?;
            if extension_type == wanted_type {
                return Some(HandshakeReader(data));
            }
        }
    }
}
