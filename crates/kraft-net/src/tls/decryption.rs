//! The reasons why a TLS connection was not decrypted although there are secrets. Only the offline reader knows them.

/// The reason why no record in one direction of a connection could be decrypted. The variants are ordered from the most
/// to the least informative.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum DecryptionFailure {
    /// The key log lacks a secret of the handshake.
    NoKeys,
    /// The secrets are logged, but the cipher suite has neither AES-GCM nor ChaCha20-Poly1305.
    UnsupportedSuite(CipherSuite),
    /// The secrets that are logged for the handshake open no record.
    WrongKeys,
    /// The capture lacks the handshake, and no secret opens the records without it.
    NoHandshake,
    /// The capture lacks the handshake, and there are too many secrets to try.
    SearchLimit,
    /// No record was captured whole.
    CutRecords,
}

/// The part of a connection that could not be decrypted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DecryptionOutcome {
    /// Set while a direction has encrypted records, and no key. Those may all belong to the handshake.
    pub failure: Option<DecryptionFailure>,
    /// The number of whole records that could not be opened, and are known to follow the handshake.
    pub failed_records: u32,
}

/// The number of a cipher suite in IANA's registry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct CipherSuite(pub(super) u16);

impl CipherSuite {
    /// Whether the suite encrypts with AES-GCM or ChaCha20-Poly1305.
    pub(super) const fn is_supported(self) -> bool {
        matches!(self.0, 0x1301..=0x1303 | 0x009c..=0x00ad | 0xc02b..=0xc032 | 0xcca8..=0xccae)
    }

    /// Whether only TLS 1.3 has the suite (RFC 8446, B.4).
    pub(super) const fn is_of_tls_1_3(self) -> bool {
        matches!(self.0, 0x1301..=0x1305)
    }

    /// The name of a common suite that is not supported, or else the number in hex.
    pub fn name(self) -> String {
        let name = match self.0 {
            0x002f => "TLS_RSA_WITH_AES_128_CBC_SHA",
            0x0033 => "TLS_DHE_RSA_WITH_AES_128_CBC_SHA",
            0x0035 => "TLS_RSA_WITH_AES_256_CBC_SHA",
            0x0039 => "TLS_DHE_RSA_WITH_AES_256_CBC_SHA",
            0x003c => "TLS_RSA_WITH_AES_128_CBC_SHA256",
            0x003d => "TLS_RSA_WITH_AES_256_CBC_SHA256",
            0x0067 => "TLS_DHE_RSA_WITH_AES_128_CBC_SHA256",
            0x006b => "TLS_DHE_RSA_WITH_AES_256_CBC_SHA256",
            0x1304 => "TLS_AES_128_CCM_SHA256",
            0x1305 => "TLS_AES_128_CCM_8_SHA256",
            0xc009 => "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA",
            0xc00a => "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA",
            0xc013 => "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA",
            0xc014 => "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA",
            0xc023 => "TLS_ECDHE_ECDSA_WITH_AES_128_CBC_SHA256",
            0xc024 => "TLS_ECDHE_ECDSA_WITH_AES_256_CBC_SHA384",
            0xc027 => "TLS_ECDHE_RSA_WITH_AES_128_CBC_SHA256",
            0xc028 => "TLS_ECDHE_RSA_WITH_AES_256_CBC_SHA384",
            number => return format!("{number:#06x}"),
        };
        name.to_owned()
    }
}
