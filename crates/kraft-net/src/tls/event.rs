//! The outcomes of a TLS handshake, and the other observations about an encrypted connection.

use super::certificate::Certificate;

/// An observation about a TLS connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TlsEvent {
    /// The handshake has succeeded.
    Established,
    /// The handshake has failed.
    Failed(TlsFailure),
    /// On a connection that cannot be decrypted, the client sends another request although the last one is overdue.
    RequestRetried,
    /// Requests and responses were exchanged, but could not be decrypted.
    Undecrypted {
        /// Whether the handshake was captured. Without it, keys do not help.
        has_start: bool,
    },
}

/// The details of a failed handshake.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFailure {
    /// Why the handshake failed.
    pub cause: TlsFailureCause,
    /// Whether the client has ended the handshake, with the first alert or else the first FIN or RST.
    pub is_ended_by_client: bool,
    /// The description of the fatal alert. `None` if there was none, or if it was encrypted.
    pub alert: Option<u8>,
    /// The rejected certificate, if it was sent in plaintext.
    pub certificate: Option<Certificate>,
    /// The server name in the ClientHello (SNI).
    pub host: Option<Box<str>>,
}

impl TlsFailure {
    /// Whether the client has left without rejecting anything, as it also does if its program exits.
    pub const fn is_abandoned(&self) -> bool {
        let is_unexplained = matches!(
            self.cause,
            TlsFailureCause::AfterPeerCertificate | TlsFailureCause::Unknown
        );
        self.is_ended_by_client && self.alert.is_none() && is_unexplained
    }
}

/// The cause of a failed handshake, or else the step at which it has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TlsFailureCause {
    /// The client rejects the server's certificate.
    ServerCertificate,
    /// The server rejects the client's certificate.
    ClientCertificate,
    /// The server requires a client certificate, and the client sends none.
    NoClientCertificate,
    /// The sides have no protocol version or cipher suite in common.
    NoCommonVersionOrCipher,
    /// The server sends an alert in place of its certificate.
    BeforeServerCertificate,
    /// A side closes the connection right after its peer's Certificate message, and gives no reason.
    AfterPeerCertificate,
    /// The client gives no reason, and the server has kept it waiting.
    ServerLate,
    /// The handshake ends at another step, or after a pause.
    Unknown,
}

/// Alert descriptions (RFC 8446, section 6).
pub mod alert {
    /// The sides have no cipher suite in common. Some servers also use this alert to reject a certificate.
    pub const HANDSHAKE_FAILURE: u8 = 40;
    /// The certificate authority is unknown.
    pub const UNKNOWN_CA: u8 = 48;
    /// The sides have no protocol version in common.
    pub const PROTOCOL_VERSION: u8 = 70;
    pub(in crate::tls) const INSUFFICIENT_SECURITY: u8 = 71;

    /// Whether an alert rejects a certificate as bad, unsupported, revoked, expired, unknown, or from an unknown CA.
    pub(in crate::tls) const fn rejects_certificate(alert: u8) -> bool {
        matches!(alert, 42..=46 | UNKNOWN_CA)
    }
}
