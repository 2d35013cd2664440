//! Determines whether a TLS handshake succeeds, and if not, which side rejects what. No keys are needed.
//!
//! Up to TLS 1.2, the handshake and its alerts are in plaintext. In TLS 1.3, everything after the ServerHello is
//! encrypted, but the record lengths give it away: an alert has two bytes, and an empty certificate list has eight.
//!
//! A TLS 1.3 server that rejects a client sends an alert and closes the connection. Only both together count, because
//! a short response has the same length as an alert. Any other handshake has failed if the server has responded, and the
//! connection ends before it is complete.

use kraft_protocol::util::Timestamp;

use super::certificate::Certificate;
use super::event::{TlsEvent, TlsFailure, TlsFailureCause, alert};
use super::hello::{offers_other_protocol, selected_version, server_name};
use super::message::{HandshakeReader, MessageHeader, handshake_type};
use super::record::{TlsRecord, content_type};
use super::session::TlsSession;
use crate::side::{BySide, Side};
use crate::thresholds::{LATE_RESPONSE, SHORTEST_CONNECT_TIMEOUT};

/// The client's Certificate message. In TLS 1.3 it is inferred from the length of the client's first encrypted record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClientCertificate {
    /// No such message was sent so far.
    Nothing,
    /// The server has asked for a certificate, and the client has none.
    EmptyList,
    /// The client has sent a certificate.
    Certificate,
}

/// A handshake in progress. Arrays are indexed by [`Side`].
#[derive(Debug)]
pub(super) struct TlsHandshake {
    client: Side,
    /// The server name in the ClientHello (SNI).
    pub(super) host: Option<Box<str>>,
    /// Whether the client offers an application protocol that is not Kafka (ALPN).
    pub(super) is_other_protocol: bool,
    /// Whether the server has selected TLS 1.3.
    is_tls_1_3: bool,
    /// Whether a side has switched to encryption, up to TLS 1.2.
    is_encrypting: BySide<bool>,
    has_finished: BySide<bool>,
    /// The certificates that were sent in plaintext.
    certificates: BySide<Option<Certificate>>,
    client_certificate: ClientCertificate,
    /// Whether the server has sent a certificate. It sends none if a session is resumed.
    has_server_certificate: bool,
    /// Whether a TLS 1.3 server has sent an encrypted record.
    has_encrypted_server_record: bool,
    /// The first side that has sent an alert, or a record of that length, and nothing else since.
    alerted_by: Option<Side>,
    /// Whether the server's only record after the client's Certificate message may be an encrypted alert.
    server_may_have_alerted: bool,
    /// The number of bytes of a handshake message that continue in the next record.
    pub(super) pending_bytes: BySide<usize>,
    /// The time of the last record that was no alert.
    advanced_at: Timestamp,
}

impl TlsHandshake {
    pub(super) fn new(client: Side, now: Timestamp) -> TlsHandshake {
        TlsHandshake {
            client,
            host: None,
            is_other_protocol: false,
            is_tls_1_3: false,
            is_encrypting: BySide::both(false),
            has_finished: BySide::both(false),
            certificates: BySide::default(),
            client_certificate: ClientCertificate::Nothing,
            has_server_certificate: false,
            has_encrypted_server_record: false,
            alerted_by: None,
            server_may_have_alerted: false,
            pending_bytes: BySide::both(0),
            advanced_at: now,
        }
    }

    /// Processes a record. Returns the outcome of the handshake, if the record shows it.
    pub(super) fn on_record(&mut self, sender: Side, record: &TlsRecord) -> Option<TlsEvent> {
        let from_client = sender == self.client;
        if record.content_type == content_type::ALERT || record.looks_like_alert() {
            self.alerted_by.get_or_insert(sender);
        } else if self.alerted_by == Some(sender) {
            self.alerted_by = None;
        }

        match record.content_type {
            content_type::APPLICATION_DATA if !self.is_tls_1_3 => Some(TlsEvent::Established),
            content_type::APPLICATION_DATA if from_client => self.on_encrypted_client_record(record),
            content_type::APPLICATION_DATA => self.on_encrypted_server_record(record),
            content_type::CHANGE_CIPHER_SPEC => {
                self.is_encrypting[sender] = !self.is_tls_1_3;
                None
            }
            content_type::ALERT if !self.is_encrypting[sender] => self.on_plaintext_alert(sender, record),
            content_type::HANDSHAKE if self.is_encrypting[sender] => {
                self.has_finished[sender] = true;
                if self.has_finished == BySide::both(true) {
                    Some(TlsEvent::Established)
                } else {
                    None
                }
            }
            content_type::HANDSHAKE => {
                self.on_plaintext_handshake(sender, record);
                None
            }
            _ => None,
        }
    }

    /// Notes the time of the last record, unless it was an alert.
    pub(super) const fn note_progress(&mut self, now: Timestamp) {
        if self.alerted_by.is_none() {
            self.advanced_at = now;
        }
    }

    /// Whether the server's next records may be session tickets.
    pub(super) fn may_send_tickets(&self) -> bool {
        self.is_tls_1_3 && self.client_certificate == ClientCertificate::Nothing
    }

    /// Processes an encrypted TLS 1.3 record from the client.
    fn on_encrypted_client_record(&mut self, record: &TlsRecord) -> Option<TlsEvent> {
        // Some clients respond to the server's alert with `close_notify`.
        if record.looks_like_alert() && self.alerted_by != Some(self.client) {
            return None;
        }
        if self.client_certificate != ClientCertificate::Nothing {
            // An alert at this point is the client's `close_notify`, so nothing has failed.
            return if record.looks_like_alert() {
                Some(TlsEvent::Established)
            } else {
                None
            };
        }
        if record.looks_like_alert() {
            let cause = if self.has_server_certificate {
                TlsFailureCause::ServerCertificate
            } else {
                TlsFailureCause::Unknown
            };
            return Some(self.fail(cause, self.client, None));
        }
        if record.looks_like_finished() {
            return Some(TlsEvent::Established);
        }
        self.client_certificate = if record.looks_like_empty_certificate_list() {
            ClientCertificate::EmptyList
        } else {
            ClientCertificate::Certificate
        };
        None
    }

    /// Processes an encrypted TLS 1.3 record from the server.
    fn on_encrypted_server_record(&mut self, record: &TlsRecord) -> Option<TlsEvent> {
        /// The other messages of the server are shorter than this, even in one record.
        const SHORTEST_CERTIFICATE: usize = 256;

        self.has_encrypted_server_record = true;
        if self.client_certificate == ClientCertificate::Nothing {
            self.has_server_certificate |= record.length >= SHORTEST_CERTIFICATE;
            return None;
        }
        // The server has accepted the client, unless a single record with the length of an alert is all that it sends.
        let is_accepted = self.server_may_have_alerted || !record.looks_like_alert();
        self.server_may_have_alerted = true;
        if is_accepted { Some(TlsEvent::Established) } else { None }
    }

    /// The failure if the connection ends after a TLS 1.3 server has responded to the client's certificate with an alert.
    pub(super) fn rejection_at_close(&mut self) -> Option<TlsEvent> {
        if !self.server_may_have_alerted {
            return None;
        }
        let cause = self.client_rejection_cause()?;
        Some(self.fail(cause, self.client.other(), None))
    }

    /// The failure if the connection ends without a rejection. `is_prompt` is true if it ends right after a record.
    /// Returns `None` if the handshake may be complete.
    pub(super) fn failure_at_close(&mut self, closer: Side, is_prompt: bool) -> Option<TlsEvent> {
        let ended_by = self.alerted_by.unwrap_or(closer);
        let by_client = ended_by == self.client;
        let has_client_certificate = self.client_certificate != ClientCertificate::Nothing;
        // In TLS 1.3, the client sends the last messages, and a server that accepts them need not respond.
        if self.is_tls_1_3 && has_client_certificate && (by_client || !is_prompt) {
            return None;
        }

        let follows_certificate = if by_client {
            self.has_server_certificate && !self.has_finished[self.client]
        } else {
            has_client_certificate
        };
        let is_server_alert = self.is_tls_1_3 && !by_client && self.alerted_by.is_some();
        let cause = if follows_certificate && is_prompt {
            TlsFailureCause::AfterPeerCertificate
        } else if is_server_alert && !self.has_server_certificate {
            TlsFailureCause::BeforeServerCertificate
        } else {
            TlsFailureCause::Unknown
        };
        Some(self.fail(cause, ended_by, None))
    }

    /// Whether the next message is known to be the server's.
    fn awaits_server(&self) -> bool {
        if self.is_tls_1_3 {
            return !self.has_encrypted_server_record;
        }
        let is_clients_turn = self.has_server_certificate && !self.has_finished[self.client];
        !is_clients_turn && !self.has_finished[self.client.other()]
    }

    /// Sets the cause of an abandoned handshake, if the client was waiting for the server or got a late ServerHello.
    pub(super) fn mark_late_server(&self, event: &mut Option<TlsEvent>, session: &TlsSession, now: Timestamp) {
        let Some(TlsEvent::Failed(failure)) = event else { return };
        let is_waiting = self.awaits_server() && now - self.advanced_at >= SHORTEST_CONNECT_TIMEOUT;
        if failure.is_abandoned() && (is_waiting || session.hello_latency >= Some(LATE_RESPONSE)) {
            failure.cause = TlsFailureCause::ServerLate;
        }
    }

    /// The cause that applies if the server rejects the client. Returns `None` if no client certificate was requested.
    const fn client_rejection_cause(&self) -> Option<TlsFailureCause> {
        match self.client_certificate {
            ClientCertificate::Nothing => None,
            ClientCertificate::EmptyList => Some(TlsFailureCause::NoClientCertificate),
            ClientCertificate::Certificate => Some(TlsFailureCause::ClientCertificate),
        }
    }

    fn on_plaintext_alert(&mut self, sender: Side, record: &TlsRecord) -> Option<TlsEvent> {
        const FATAL: u8 = 2;
        let &[FATAL, alert] = record.body else {
            return None;
        };
        let from_client = sender == self.client;
        let rejects_certificate = alert::rejects_certificate(alert);
        let rejects_parameters = matches!(
            alert,
            alert::HANDSHAKE_FAILURE | alert::PROTOCOL_VERSION | alert::INSUFFICIENT_SECURITY
        );
        let rejects_client = !from_client && (rejects_certificate || alert == alert::HANDSHAKE_FAILURE);

        let cause = match self.client_rejection_cause() {
            Some(cause) if rejects_client => cause,
            _ if from_client && rejects_certificate => TlsFailureCause::ServerCertificate,
            _ if rejects_parameters && !self.has_server_certificate => TlsFailureCause::NoCommonVersionOrCipher,
            _ => TlsFailureCause::Unknown,
        };
        Some(self.fail(cause, sender, Some(alert)))
    }

    fn fail(&mut self, cause: TlsFailureCause, ended_by: Side, alert: Option<u8>) -> TlsEvent {
        let certificate = match cause {
            TlsFailureCause::ServerCertificate => self.certificates[self.client.other()].take(),
            TlsFailureCause::ClientCertificate => self.certificates[self.client].take(),
            _ => None,
        };
        TlsEvent::Failed(TlsFailure {
            cause,
            is_ended_by_client: ended_by == self.client,
            alert,
            certificate,
            host: self.host.take(),
        })
    }

    /// Processes the handshake messages that start in a record.
    fn on_plaintext_handshake(&mut self, sender: Side, record: &TlsRecord) {
        // Skip the rest of a message that started in an earlier record.
        let skipped = self.pending_bytes[sender].min(record.length);
        self.pending_bytes[sender] -= skipped;
        let mut bytes = record.body.get(skipped..).unwrap_or_default();
        let mut remaining = record.length - skipped;

        while let Some(MessageHeader { message_type, length }) = MessageHeader::parse(bytes) {
            remaining = remaining.saturating_sub(MessageHeader::LENGTH);
            let (message, rest) = bytes.split_at(bytes.len().min(MessageHeader::LENGTH + length));
            bytes = rest;
            self.on_message(sender, message_type, &message[MessageHeader::LENGTH..]);
            if length > remaining {
                self.pending_bytes[sender] = length - remaining;
                return;
            }
            remaining -= length;
        }
    }

    /// Processes a plaintext handshake message. Fields beyond the end of `body` count as absent.
    fn on_message(&mut self, sender: Side, message_type: u8, body: &[u8]) {
        let from_client = sender == self.client;
        match message_type {
            handshake_type::CLIENT_HELLO if from_client => {
                self.is_other_protocol |= offers_other_protocol(body);
                if let Some(host) = server_name(body) {
                    self.host = Some(host);
                }
            }
            handshake_type::SERVER_HELLO if !from_client => {
                const TLS_1_3: usize = 0x0304;
                self.is_tls_1_3 = selected_version(body).is_some_and(|version| version >= TLS_1_3);
            }
            handshake_type::CERTIFICATE => {
                let mut reader = HandshakeReader(body);
                let is_empty = reader.uint(3) == Some(0);
                if from_client {
                    self.client_certificate = if is_empty {
                        ClientCertificate::EmptyList
                    } else {
                        ClientCertificate::Certificate
                    };
                } else {
                    self.has_server_certificate = true;
                }
                self.certificates[sender] = reader.vector(3).and_then(Certificate::parse);
            }
            _ => {}
        }
    }
}
