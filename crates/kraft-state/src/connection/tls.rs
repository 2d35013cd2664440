//! The encryption of a connection.

use crate::net::tls::TlsReader;
use crate::net::{DecryptionStatus, Side};

/// The TLS records of a connection, and whether their content is known.
#[derive(Debug, Default)]
pub struct Encryption {
    /// The reader of the connection's TLS records.
    pub reader: TlsReader,
    /// Whether the messages were decrypted from TLS.
    pub is_decrypted: bool,
    /// Whether decryption still works, indexed by sender.
    pub decryption: [DecryptionStatus; 2],
}

impl Encryption {
    /// Records that data from `sender` was decrypted from TLS.
    pub fn on_decrypted_data(&mut self, sender: Side) {
        self.is_decrypted = true;
        self.decryption[sender as usize] = DecryptionStatus::Working;
    }

    /// Whether messages were decrypted, but only up to a gap.
    pub fn has_stopped_decrypting(&self) -> bool {
        self.is_decrypted && self.decryption.contains(&DecryptionStatus::Stopped)
    }
}
