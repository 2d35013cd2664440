//! The encryption of a connection.

use crate::net::recognize::Side;
use crate::net::tls::TlsReader;
use crate::net::tls_session::DecryptionStatus;

/// The TLS records of a connection, and whether their content is known.
#[derive(Debug, Default)]
pub struct Encryption {
    /// The reader of the connection's TLS records.
    pub(crate) reader: TlsReader,
    /// Whether the messages were decrypted from TLS.
    pub(crate) is_decrypted: bool,
    /// Whether decryption still works, indexed by sender.
    pub(crate) decryption: [DecryptionStatus; 2],
}

impl Encryption {
    /// Records that data from `sender` was decrypted from TLS.
    pub fn on_decrypted_data(&mut self, sender: Side) {
        self.is_decrypted = true;
        self.decryption[sender as usize] = DecryptionStatus::Working;
    }

    /// Whether messages were decrypted, but only up to a gap.
    pub(crate) fn has_stopped_decrypting(&self) -> bool {
        self.is_decrypted && self.decryption.contains(&DecryptionStatus::Stopped)
    }
}
