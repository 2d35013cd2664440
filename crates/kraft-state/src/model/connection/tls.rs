//! The encryption of a connection.

use kraft_net::tls::{DecryptionStatus, TlsReader};
use kraft_net::{BySide, Side, TcpEvent, TcpFrame, seen};

/// The TLS records of a connection, and whether their content is known.
#[derive(Debug, Default)]
pub struct Encryption {
    /// The reader of the connection's TLS records.
    pub reader: TlsReader,
    /// Whether the messages were decrypted from TLS.
    pub is_decrypted: bool,
    /// Whether decryption still works, indexed by sender.
    pub decryption: BySide<DecryptionStatus>,
    /// The number of bytes that were decrypted, indexed by sender. Wireshark passes the bytes of an incomplete message
    /// again, so they may count more than once.
    plaintext_bytes: BySide<u32>,
    /// The number of bytes from its peer that the sender of the first TLS alert had not acknowledged when it sent the
    /// alert.
    pub unacknowledged_at_alert: Option<u32>,
}

impl Encryption {
    /// The state of TCP as it would be without TLS, as far as that is known. Checks only get this view.
    pub fn plaintext_view(&self, frame: &TcpFrame) -> TcpFrame {
        let mut view = *frame;
        let is_close = frame.event == Some(TcpEvent::Closed);

        // After a close_notify, the peer's FIN or RST may overtake the FIN of its sender.
        if is_close && self.reader.closer() == Some(frame.sender.other()) {
            view.sender = frame.sender.other();
            view.completeness = (frame.completeness & !seen::RST) | seen::FIN;
            view.unacknowledged[frame.sender] = self.unacknowledged_at_alert;
        }
        if !self.is_decrypted {
            return view;
        }

        view.is_tls = false;
        for (sent, plaintext) in view.sent.iter_mut().zip(self.plaintext_bytes) {
            *sent = sent.and(Some(plaintext));
        }
        let fin_length = u32::from(is_close && view.has(seen::FIN));
        if let Some(sent) = &mut view.sent[view.sender] {
            *sent = sent.wrapping_add(fin_length);
        }
        view
    }

    /// Counts `length` bytes from `sender` that were decrypted, whether or not they are Kafka.
    pub fn count_plaintext(&mut self, sender: Side, length: u32) {
        let count = &mut self.plaintext_bytes[sender];
        *count = count.wrapping_add(length);
    }

    /// Whether any data from `sender` was decrypted.
    pub(crate) fn has_plaintext(&self, sender: Side) -> bool {
        self.plaintext_bytes[sender] > 0
    }

    /// Whether messages were decrypted, but only up to a gap.
    pub fn has_stopped_decrypting(&self) -> bool {
        self.is_decrypted && self.decryption.contains(&DecryptionStatus::Stopped)
    }
}
