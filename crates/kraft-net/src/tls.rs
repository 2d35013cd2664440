//! Determines whether a TLS handshake succeeds, and if not, which side rejects what. No keys are needed.
//!
//! Up to TLS 1.2, the handshake and its alerts are in plaintext. In TLS 1.3, everything after the ServerHello is
//! encrypted, but the record lengths give it away: an alert has two bytes, and an empty certificate list has eight.
//!
//! A TLS 1.3 server that rejects a client sends an alert and closes the connection. Only both together count, because
//! a short response has the same length as an alert. Any other handshake has failed if the server has responded, and the
//! connection ends before it is complete. Sources: RFC 5246 and RFC 8446.

use kraft_protocol::util::Timestamp;

use super::certificate::{Certificate, parse_host_name};
use super::decryption::CipherSuite;
use super::framing::{PduLength, Segment};
use super::recognize::Side;
use super::tls_session::TlsSession;
use crate::thresholds::{LATE_RESPONSE, SHORTEST_CONNECT_TIMEOUT};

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
    pub(super) const INSUFFICIENT_SECURITY: u8 = 71;

    /// Whether an alert rejects a certificate as bad, unsupported, revoked, expired, unknown, or from an unknown CA.
    pub(super) const fn rejects_certificate(alert: u8) -> bool {
        matches!(alert, 42..=46 | UNKNOWN_CA)
    }
}

/// The content types of records.
pub mod content_type {
    /// The switch to encrypted records.
    pub const CHANGE_CIPHER_SPEC: u8 = 20;
    /// A warning, or the reason why a side gives up.
    pub const ALERT: u8 = 21;
    /// Handshake messages. One message may continue in the next record.
    pub const HANDSHAKE: u8 = 22;
    /// Encrypted data. In TLS 1.3, all encrypted records have this type (RFC 8446, section 5.2).
    pub const APPLICATION_DATA: u8 = 23;

    pub(crate) const fn is_valid(content_type: u8) -> bool {
        matches!(content_type, CHANGE_CIPHER_SPEC..=APPLICATION_DATA)
    }
}

/// The types of handshake messages.
pub mod handshake_type {
    /// The client's first message.
    pub const CLIENT_HELLO: u8 = 1;
    /// The server's first message.
    pub const SERVER_HELLO: u8 = 2;
    /// A ticket with which the client can resume the session.
    pub const NEW_SESSION_TICKET: u8 = 4;
    pub(crate) const CERTIFICATE: u8 = 11;
    /// In TLS 1.2: the client's public key, or the premaster secret encrypted with RSA.
    pub const CLIENT_KEY_EXCHANGE: u8 = 16;
}

/// The length in bytes of the content type, the version and the length that start each record.
pub const RECORD_HEADER_LENGTH: usize = 5;

/// The length in bytes of an alert: its level and its description.
const ALERT_LENGTH: usize = 2;

/// The number of bytes with which Java pads each TLS 1.3 record.
const JAVA_PADDING: usize = 16;

/// The possible lengths of a TLS 1.3 Finished message: a header and a SHA-256 or SHA-384 hash.
const FINISHED_LENGTHS: [usize; 2] = [4 + 32, 4 + 48];

#[derive(Clone, Copy, Debug)]
struct TlsRecord<'a> {
    content_type: u8,
    /// The length of the body on the wire.
    length: usize,
    /// The captured part of the body.
    body: &'a [u8],
}

impl<'a> TlsRecord<'a> {
    /// 16 KiB of plaintext and 2 KiB of encryption overhead.
    const MAX_LENGTH: usize = (16 + 2) * 1024;

    /// The records that end in a segment. A record that continues in the next segment is passed again once it is
    /// reassembled.
    fn iter(segment: &Segment<'a>) -> impl Iterator<Item = TlsRecord<'a>> + use<'a> {
        let segment = *segment;
        let mut offset = 0;
        std::iter::from_fn(move || {
            let record = TlsRecord::parse(&segment, offset)?;
            offset += RECORD_HEADER_LENGTH + record.length;
            Some(record)
        })
    }

    /// Parses the record at `offset`. Returns `None` if its header is invalid, or if it does not end in the segment.
    fn parse(segment: &Segment<'a>, offset: usize) -> Option<TlsRecord<'a>> {
        let (&[content_type, 3, _, high, low], rest) = segment.captured.get(offset..)?.split_first_chunk()? else {
            return None;
        };
        let length = usize::from(u16::from_be_bytes([high, low]));
        let end = offset + RECORD_HEADER_LENGTH + length;
        if !content_type::is_valid(content_type) || length > TlsRecord::MAX_LENGTH || end > segment.length as usize {
            return None;
        }
        let body = &rest[..length.min(rest.len())];
        Some(TlsRecord {
            content_type,
            length,
            body,
        })
    }

    /// Whether this is an encrypted TLS 1.3 record whose plaintext has this length. Encryption adds the content type
    /// and an authentication tag. Java also adds 16 bytes of padding.
    fn has_plaintext_length(&self, plaintext: usize) -> bool {
        const OVERHEAD: usize = 1 + 16;
        self.content_type == content_type::APPLICATION_DATA
            && (self.length == plaintext + OVERHEAD || self.length == plaintext + OVERHEAD + JAVA_PADDING)
    }

    /// Whether the record has the length of an encrypted TLS 1.3 alert.
    fn looks_like_alert(&self) -> bool {
        self.has_plaintext_length(ALERT_LENGTH)
    }

    /// Whether the record has the length of a TLS 1.3 Finished message without a certificate.
    fn looks_like_finished(&self) -> bool {
        FINISHED_LENGTHS
            .iter()
            .any(|finished| self.has_plaintext_length(*finished))
    }

    /// Whether the record has the length of an empty TLS 1.3 certificate list, alone or with a Finished message.
    fn looks_like_empty_certificate_list(&self) -> bool {
        const EMPTY_LIST: usize = 8;
        self.has_plaintext_length(EMPTY_LIST)
            || FINISHED_LENGTHS
                .iter()
                .any(|finished| self.has_plaintext_length(EMPTY_LIST + finished))
    }
}

/// Whether `bytes` start with a valid TLS record header.
pub fn starts_with_record(bytes: &[u8]) -> bool {
    let [content_type, 3, 0..=4, high, low, ..] = *bytes else {
        return false;
    };
    let length = usize::from(u16::from_be_bytes([high, low]));
    content_type::is_valid(content_type) && length <= TlsRecord::MAX_LENGTH
}

/// Whether `bytes` start with a ClientHello.
pub fn starts_with_client_hello(bytes: &[u8]) -> bool {
    matches!(
        bytes,
        [content_type::HANDSHAKE, _, _, _, _, handshake_type::CLIENT_HELLO, ..]
    ) && starts_with_record(bytes)
}

/// Whether `bytes` start with a record of application data.
pub fn starts_with_application_data(bytes: &[u8]) -> bool {
    bytes.starts_with(&[content_type::APPLICATION_DATA, 3, 3]) && starts_with_record(bytes)
}

/// Whether a segment has application data, not counting encrypted alerts. A segment without a complete record counts.
pub fn has_application_data(segment: &Segment) -> bool {
    let mut records = TlsRecord::iter(segment).peekable();
    if records.peek().is_none() {
        return true;
    }
    records.any(|record| record.content_type == content_type::APPLICATION_DATA && !record.looks_like_alert())
}

/// The length of the TLS record at the start of a segment, including its header. If the header is invalid, the rest of
/// the segment counts as one record.
pub fn record_length(segment: &Segment) -> PduLength {
    let [content_type, major_version, _, high, low, ..] = *segment.captured else {
        return segment.missing_header();
    };
    if !content_type::is_valid(content_type) || major_version != 3 {
        return PduLength::Known(segment.length);
    }
    let body_length = u16::from_be_bytes([high, low]);
    PduLength::Known(RECORD_HEADER_LENGTH as u32 + u32::from(body_length))
}

/// Like [`record_length`], but bytes without a valid header only count up to the next record of application data.
pub fn record_or_junk_length(segment: &Segment) -> PduLength {
    let bytes = segment.captured;
    if bytes.len() < RECORD_HEADER_LENGTH || starts_with_record(bytes) {
        return record_length(segment);
    }
    let mut candidates = memchr::memchr_iter(content_type::APPLICATION_DATA, bytes);
    let next = candidates.find(|offset| starts_with_application_data(&bytes[*offset..]));
    PduLength::Known(next.map_or(segment.length, |offset| offset as u32))
}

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
        // The length and the version tell a hello from an encrypted Finished message.
        let [content_type::HANDSHAKE, _, _, _, _, message_type, 0, _, _, hello @ ..] = record else {
            return;
        };
        let [3, 1..=3, after_version @ ..] = hello else { return };
        let Some((random, rest)) = after_version.split_first_chunk() else {
            return;
        };
        match *message_type {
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

    /// The cipher suite that the server has selected, if the offline reader cannot decrypt it.
    pub fn unsupported_suite(&self) -> Option<CipherSuite> {
        self.suite.filter(|suite| !suite.is_supported())
    }
}

#[derive(Debug, Default)]
enum TlsState {
    /// No record was captured yet.
    #[default]
    New,
    Active {
        session: Box<TlsSession>,
        /// `None` once the handshake has succeeded, or if it was not captured.
        handshake: Option<Box<TlsHandshake>>,
    },
    /// Further records cannot reveal anything.
    Done,
}

impl TlsState {
    /// The state in which the first captured record is processed.
    fn for_first_record(record: &TlsRecord, sender: Side, now: Timestamp, client: Option<Side>) -> TlsState {
        let is_client_hello = record.content_type == content_type::HANDSHAKE
            && record.body.first() == Some(&handshake_type::CLIENT_HELLO);
        if is_client_hello {
            return TlsState::Active {
                session: Box::new(TlsSession::new(sender, true, now)),
                handshake: Some(Box::new(TlsHandshake::new(sender, now))),
            };
        }
        match client {
            Some(client) => TlsState::Active {
                session: Box::new(TlsSession::new(client, false, now)),
                handshake: None,
            },
            None => TlsState::Done,
        }
    }
}

/// Follows the TLS records of one connection.
#[derive(Debug, Default)]
pub struct TlsReader {
    state: TlsState,
}

impl TlsReader {
    /// Processes a segment that starts with a record. `client` is the side that opened the connection, if known.
    /// `is_decrypted` is true if data of the client was decrypted.
    ///
    /// Returns the side of the client and the event that the segment causes, if it causes one.
    pub fn read(
        &mut self,
        segment: &Segment,
        (sender, now): (Side, Timestamp),
        client: Option<Side>,
        is_decrypted: bool,
    ) -> Option<(Side, TlsEvent)> {
        // A segment never causes two events: after the handshake, the next event needs data from both sides.
        let mut last_event = None;
        for record in TlsRecord::iter(segment) {
            if matches!(self.state, TlsState::New) {
                self.state = TlsState::for_first_record(&record, sender, now, client);
            }
            if let Some(event) = self.on_record(&record, sender, now, is_decrypted) {
                last_event = Some(event);
            }
        }
        if let TlsState::Active { session, .. } = &mut self.state {
            session.is_truncated |= segment.captured.len() < segment.length as usize;
        }
        last_event
    }

    fn on_record(
        &mut self,
        record: &TlsRecord,
        sender: Side,
        now: Timestamp,
        is_decrypted: bool,
    ) -> Option<(Side, TlsEvent)> {
        let TlsState::Active {
            session,
            handshake: pending_handshake,
        } = &mut self.state
        else {
            return None;
        };
        let client = session.client;
        let Some(handshake) = pending_handshake else {
            let event = on_record_after_handshake(session, record, sender, now)?;
            return if is_decrypted { None } else { Some((client, event)) };
        };

        let mut event = handshake.on_record(sender, record);
        handshake.mark_late_server(&mut event, session, now);
        if handshake.alerted_by.is_none() {
            handshake.advanced_at = now;
        }
        session.on_handshake_record(sender, now);
        if session.host.is_none() {
            session.host = handshake.host.clone();
        }
        session.may_send_tickets = handshake.is_tls_1_3 && handshake.client_certificate == ClientCertificate::Nothing;

        if matches!(event, Some(TlsEvent::Established)) {
            *pending_handshake = None;
        } else if event.is_some() || handshake.is_other_protocol {
            self.state = TlsState::Done;
        }
        Some((client, event?))
    }

    /// Whether any TLS record was captured on the connection.
    pub const fn has_started(&self) -> bool {
        !matches!(self.state, TlsState::New)
    }

    /// The traffic pattern of the connection. Returns `None` before the first record, if the handshake has failed, and
    /// if the connection carries another protocol.
    pub fn session(&self) -> Option<&TlsSession> {
        match &self.state {
            TlsState::Active { session, .. } => Some(session),
            TlsState::New | TlsState::Done => None,
        }
    }

    /// Processes `length` bytes of decrypted data. If their record has the length of an alert, it was mistaken for one,
    /// and that alert is withdrawn.
    pub fn on_plaintext(&mut self, sender: Side, length: usize) {
        let looks_like_alert = length == ALERT_LENGTH || length == ALERT_LENGTH + JAVA_PADDING;
        if let (TlsState::Active { session, .. }, true) = (&mut self.state, looks_like_alert) {
            session.alert.take_if(|(alert_sender, _)| *alert_sender == sender);
        }
    }

    /// The sender of the first alert after the handshake, which is a `close_notify` or fatal.
    pub fn closer(&self) -> Option<Side> {
        let (sender, _) = self.session()?.alert?;
        Some(sender)
    }

    /// Stops following a connection whose plaintext shows another protocol.
    pub fn release(&mut self) {
        self.state = TlsState::Done;
    }

    /// Whether further records can reveal anything.
    pub fn needs_more(&self) -> bool {
        !matches!(self.state, TlsState::Done)
    }

    /// Processes the end of the connection. If that shows a failed handshake, returns the client's side and the event.
    /// `has_gaps` is true if the capture may lack records.
    pub fn on_close(&mut self, closer: Side, now: Timestamp, has_gaps: bool) -> Option<(Side, TlsEvent)> {
        let TlsState::Active {
            session,
            handshake: Some(handshake),
        } = &mut self.state
        else {
            return None;
        };
        let client = session.client;
        let mut event = handshake.rejection_at_close();
        if event.is_none() && !has_gaps && session.hello_latency.is_some() {
            let is_prompt = now - session.last_record_at < LATE_RESPONSE;
            event = handshake.failure_at_close(closer, is_prompt);
            handshake.mark_late_server(&mut event, session, now);
        }
        self.state = TlsState::Done;
        Some((client, event?))
    }
}

/// Passes a record to the session. Returns the event that applies if the connection cannot be decrypted.
fn on_record_after_handshake(
    session: &mut TlsSession,
    record: &TlsRecord,
    sender: Side,
    now: Timestamp,
) -> Option<TlsEvent> {
    if record.content_type == content_type::ALERT || record.looks_like_alert() {
        session.on_alert(sender, now);
        return None;
    }
    if record.content_type != content_type::APPLICATION_DATA {
        return None;
    }

    let starts_response = session.on_application_data(sender, record.length, now);
    if starts_response && session.responses == 1 {
        Some(TlsEvent::Undecrypted {
            has_start: session.has_client_hello,
        })
    } else if !starts_response && session.is_overdue(now) {
        Some(TlsEvent::RequestRetried)
    } else {
        None
    }
}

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
struct TlsHandshake {
    client: Side,
    /// The server name in the ClientHello (SNI).
    host: Option<Box<str>>,
    /// Whether the client offers an application protocol that is not Kafka (ALPN).
    is_other_protocol: bool,
    /// Whether the server has selected TLS 1.3.
    is_tls_1_3: bool,
    /// Whether a side has switched to encryption, up to TLS 1.2.
    is_encrypting: [bool; 2],
    has_finished: [bool; 2],
    /// The certificates that were sent in plaintext.
    certificates: [Option<Certificate>; 2],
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
    pending_bytes: [usize; 2],
    /// The time of the last record that was no alert.
    advanced_at: Timestamp,
}

impl TlsHandshake {
    fn new(client: Side, now: Timestamp) -> TlsHandshake {
        TlsHandshake {
            client,
            host: None,
            is_other_protocol: false,
            is_tls_1_3: false,
            is_encrypting: [false; 2],
            has_finished: [false; 2],
            certificates: [None, None],
            client_certificate: ClientCertificate::Nothing,
            has_server_certificate: false,
            has_encrypted_server_record: false,
            alerted_by: None,
            server_may_have_alerted: false,
            pending_bytes: [0; 2],
            advanced_at: now,
        }
    }

    fn on_record(&mut self, sender: Side, record: &TlsRecord) -> Option<TlsEvent> {
        let from_client = sender == self.client;
        let side = sender as usize;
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
                self.is_encrypting[side] = !self.is_tls_1_3;
                None
            }
            content_type::ALERT if !self.is_encrypting[side] => self.on_plaintext_alert(sender, record),
            content_type::HANDSHAKE if self.is_encrypting[side] => {
                self.has_finished[side] = true;
                if self.has_finished == [true; 2] {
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
    fn rejection_at_close(&mut self) -> Option<TlsEvent> {
        if !self.server_may_have_alerted {
            return None;
        }
        let cause = self.client_rejection_cause()?;
        Some(self.fail(cause, self.client.other(), None))
    }

    /// The failure if the connection ends without a rejection. `is_prompt` is true if it ends right after a record.
    /// Returns `None` if the handshake may be complete.
    fn failure_at_close(&mut self, closer: Side, is_prompt: bool) -> Option<TlsEvent> {
        let ended_by = self.alerted_by.unwrap_or(closer);
        let by_client = ended_by == self.client;
        let has_client_certificate = self.client_certificate != ClientCertificate::Nothing;
        // In TLS 1.3, the client sends the last messages, and a server that accepts them need not respond.
        if self.is_tls_1_3 && has_client_certificate && (by_client || !is_prompt) {
            return None;
        }

        let follows_certificate = if by_client {
            self.has_server_certificate && !self.has_finished[self.client as usize]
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
    const fn awaits_server(&self) -> bool {
        if self.is_tls_1_3 {
            return !self.has_encrypted_server_record;
        }
        let is_clients_turn = self.has_server_certificate && !self.has_finished[self.client as usize];
        !is_clients_turn && !self.has_finished[self.client.other() as usize]
    }

    /// Sets the cause of an abandoned handshake, if the client was waiting for the server or got a late ServerHello.
    fn mark_late_server(&self, event: &mut Option<TlsEvent>, session: &TlsSession, now: Timestamp) {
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
            TlsFailureCause::ServerCertificate => self.certificates[self.client.other() as usize].take(),
            TlsFailureCause::ClientCertificate => self.certificates[self.client as usize].take(),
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
        const MESSAGE_HEADER_LENGTH: usize = 4;

        // Skip the rest of a message that started in an earlier record.
        let side = sender as usize;
        let skipped = self.pending_bytes[side].min(record.length);
        self.pending_bytes[side] -= skipped;
        let mut reader = HandshakeReader(record.body.get(skipped..).unwrap_or_default());
        let mut remaining = record.length - skipped;

        while let (Some(message_type), Some(length)) = (reader.uint(1), reader.uint(3)) {
            remaining = remaining.saturating_sub(MESSAGE_HEADER_LENGTH);
            let captured = reader.take(length.min(reader.0.len())).unwrap_or_default();
            self.on_message(sender, message_type as u8, captured);
            if length > remaining {
                self.pending_bytes[side] = length - remaining;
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
                self.certificates[sender as usize] = reader.vector(3).and_then(Certificate::parse);
            }
            _ => {}
        }
    }
}

/// Whether a ClientHello is for another protocol. Kafka has no registered ALPN id. Istio offers its own ALPN ids for
/// any protocol that it carries, so they do not count.
fn offers_other_protocol(client_hello: &[u8]) -> bool {
    first_alpn_protocol(client_hello).is_some_and(|protocol| !protocol.starts_with(b"istio") && protocol != b"kafka")
}

/// The first application protocol that a ClientHello offers (RFC 7301).
fn first_alpn_protocol(client_hello: &[u8]) -> Option<&[u8]> {
    const ALPN: usize = 16;
    let mut extension = client_hello_extension(client_hello, ALPN)?;
    let mut protocols = HandshakeReader(extension.vector(2)?);
    protocols.vector(1)
}

/// The host name in the `server_name` extension of a ClientHello (RFC 6066, section 3).
fn server_name(client_hello: &[u8]) -> Option<Box<str>> {
    const SERVER_NAME: usize = 0;
    const HOST_NAME: usize = 0;
    let mut extension = client_hello_extension(client_hello, SERVER_NAME)?;
    let mut names = HandshakeReader(extension.vector(2)?);
    let name_type = names.uint(1)?;
    if name_type != HOST_NAME {
        return None;
    }
    parse_host_name(names.vector(2)?)
}

fn client_hello_extension(client_hello: &[u8], extension_type: usize) -> Option<HandshakeReader<'_>> {
    let mut reader = HandshakeReader::after_session_id(client_hello)?;
    let _cipher_suites = reader.vector(2)?;
    let _compression_methods = reader.vector(1)?;
    reader.find_extension(extension_type)
}

/// The version in the `supported_versions` extension of a ServerHello. Before TLS 1.3 there is no such extension.
fn selected_version(server_hello: &[u8]) -> Option<usize> {
    const SUPPORTED_VERSIONS: usize = 43;
    let mut reader = HandshakeReader::after_session_id(server_hello)?;
    let _cipher_suite_and_compression = reader.take(3)?;
    reader.find_extension(SUPPORTED_VERSIONS)?.uint(2)
}

/// Reads the fields of a handshake message. Each method returns `None` if the bytes end too early.
pub struct HandshakeReader<'a>(pub &'a [u8]);

impl<'a> HandshakeReader<'a> {
    /// A reader positioned after the fields that start both hellos: version, random bytes and session id.
    fn after_session_id(hello: &'a [u8]) -> Option<HandshakeReader<'a>> {
        let mut reader = HandshakeReader(hello);
        let _version_and_random = reader.take(2 + 32)?;
        let _session_id = reader.vector(1)?;
        Some(reader)
    }

    /// Reads `length` bytes.
    pub fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }

    /// Reads a big-endian integer of `size` bytes.
    pub fn uint(&mut self, size: usize) -> Option<usize> {
        let bytes = self.take(size)?;
        Some(bytes.iter().fold(0, |number, byte| number << 8 | usize::from(*byte)))
    }

    /// Reads a variable-length vector whose length prefix has `prefix_size` bytes.
    pub fn vector(&mut self, prefix_size: usize) -> Option<&'a [u8]> {
        let length = self.uint(prefix_size)?;
        self.take(length)
    }

    /// Reads the extension list that ends both hellos, and returns a reader for the data of one extension.
    fn find_extension(&mut self, wanted_type: usize) -> Option<HandshakeReader<'a>> {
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

#[cfg(test)]
mod tests {
    use super::*;

    const CLIENT: Side = Side::B;
    const SERVER: Side = Side::A;

    /// A record of this type.
    fn record(kind: u8, body: &[u8]) -> Vec<u8> {
        [&[kind, 3, 3], &(body.len() as u16).to_be_bytes()[..], body].concat()
    }

    /// An encrypted record of this length in TLS 1.3.
    fn encrypted(length: usize) -> Vec<u8> {
        record(content_type::APPLICATION_DATA, &vec![0; length])
    }

    fn fatal(alert: u8) -> Vec<u8> {
        record(content_type::ALERT, &[2, alert])
    }

    /// A handshake message in a record of its own.
    fn message(kind: u8, body: &[u8]) -> Vec<u8> {
        record(
            content_type::HANDSHAKE,
            &[&[kind], &(body.len() as u32).to_be_bytes()[1..], body].concat(),
        )
    }

    /// A hello with one extension. `parameters` are the fields between the session id and the extensions.
    fn hello(kind: u8, parameters: &[u8], (extension, content): (u8, &[u8])) -> Vec<u8> {
        let extension = [&[0, extension, 0, content.len() as u8], content].concat();
        message(
            kind,
            &[&[3; 34][..], &[0], parameters, &[0, extension.len() as u8], &extension].concat(),
        )
    }

    fn client_hello() -> Vec<u8> {
        hello(
            handshake_type::CLIENT_HELLO,
            &[0, 2, 0x13, 1, 1, 0],
            (0, b"\0\x07\0\0\x04host"),
        )
    }

    fn server_hello(is_1_3: bool) -> Vec<u8> {
        hello(
            handshake_type::SERVER_HELLO,
            &[0x13, 1, 0],
            if is_1_3 { (43, &[3, 4]) } else { (23, &[]) },
        )
    }

    fn segment(bytes: &[u8]) -> Segment<'_> {
        Segment {
            captured: bytes,
            length: bytes.len() as u32,
            sequence: None,
            max_size: 0,
        }
    }

    /// The events from both hellos, these segments, and the client's FIN.
    fn after_hellos(is_1_3: bool, segments: &[(Side, Vec<u8>)]) -> Vec<TlsEvent> {
        until_close(is_1_3, segments, CLIENT, 0)
    }

    /// The events from both hellos, these segments, and a FIN of `closer` some seconds later.
    fn until_close(is_1_3: bool, segments: &[(Side, Vec<u8>)], closer: Side, seconds: i64) -> Vec<TlsEvent> {
        let mut reader = TlsReader::default();
        let hellos = [(CLIENT, client_hello()), (SERVER, server_hello(is_1_3))];
        let read = |(sender, bytes): &(Side, Vec<u8>)| {
            reader.read(&segment(bytes), (*sender, Timestamp(0)), Some(CLIENT), false)
        };
        let mut events: Vec<_> = hellos.iter().chain(segments).filter_map(read).collect();
        events.extend(reader.on_close(closer, Timestamp::from_secs(seconds), false));
        assert!(events.iter().all(|(client, _)| *client == CLIENT));
        events.into_iter().map(|(_, event)| event).collect()
    }

    fn causes(is_1_3: bool, segments: &[(Side, Vec<u8>)]) -> Vec<Option<TlsFailureCause>> {
        let cause = |event| match event {
            TlsEvent::Failed(failure) => Some(failure.cause),
            _ => None,
        };
        after_hellos(is_1_3, segments).into_iter().map(cause).collect()
    }

    #[test]
    fn a_client_that_rejects_the_certificate_sends_an_alert_first() {
        let flight = (SERVER, encrypted(1327));
        for alert in [19, 35] {
            let failure = TlsFailure {
                cause: TlsFailureCause::ServerCertificate,
                is_ended_by_client: true,
                alert: None,
                certificate: None,
                host: Some("host".into()),
            };
            assert_eq!(
                after_hellos(true, &[flight.clone(), (CLIENT, encrypted(alert))]),
                [TlsEvent::Failed(failure)]
            );
        }
        assert_eq!(
            causes(true, &[flight.clone(), (CLIENT, fatal(45))]),
            [Some(TlsFailureCause::ServerCertificate)]
        );
        assert_eq!(
            after_hellos(true, &[flight, (CLIENT, encrypted(53))]),
            [TlsEvent::Established]
        );
    }

    /// The cause of a failure after encrypted TLS 1.3 records of these lengths, and whether the client has ended it.
    fn ending(records: &[(Side, usize)], closer: Side, seconds: i64) -> Option<(TlsFailureCause, bool)> {
        let segments: Vec<_> = records
            .iter()
            .map(|&(side, length)| (side, encrypted(length)))
            .collect();
        match until_close(true, &segments, closer, seconds).pop()? {
            TlsEvent::Failed(failure) => Some((failure.cause, failure.is_ended_by_client)),
            _ => None,
        }
    }

    #[test]
    fn a_handshake_that_ends_before_it_is_complete_has_failed() {
        use TlsFailureCause::{AfterPeerCertificate, BeforeServerCertificate, NoClientCertificate, Unknown};
        let flight = (SERVER, 2041);
        assert_eq!(ending(&[flight], CLIENT, 0), Some((AfterPeerCertificate, true)));
        assert_eq!(ending(&[flight], CLIENT, 10), Some((Unknown, true)));
        assert_eq!(ending(&[flight], SERVER, 0), Some((Unknown, false)));
        assert_eq!(
            ending(&[flight, (CLIENT, 25)], SERVER, 0),
            Some((AfterPeerCertificate, false))
        );

        let no_key = [(SERVER, 55), (SERVER, 35), (CLIENT, 19)];
        assert_eq!(ending(&no_key, CLIENT, 0), Some((BeforeServerCertificate, false)));
        let rejected = [flight, (CLIENT, 25), (SERVER, 35), (CLIENT, 19)];
        assert_eq!(ending(&rejected, CLIENT, 0), Some((NoClientCertificate, false)));
        let resumed = [(SERVER, 23), (SERVER, 69), (CLIENT, 19)];
        assert_eq!(ending(&resumed, SERVER, 0), Some((Unknown, true)));
    }

    #[test]
    fn a_complete_handshake_without_data_has_not_failed() {
        let resumed = [(SERVER, 35), (SERVER, 69), (CLIENT, 69)];
        assert_eq!(ending(&resumed, SERVER, 0), None);
        let mutual = [(SERVER, 2041), (CLIENT, 900), (CLIENT, 69)];
        assert_eq!(ending(&mutual, CLIENT, 0), None);
        assert_eq!(ending(&mutual, SERVER, 600), None);
    }

    #[test]
    fn a_server_rejects_a_client_only_if_it_closes_the_connection() {
        let flight = (SERVER, encrypted(1327));
        let after = |client_record, rest: &[(Side, Vec<u8>)]| {
            causes(
                true,
                &[&[flight.clone(), (CLIENT, encrypted(client_record))], rest].concat(),
            )
        };
        let alert = (SERVER, encrypted(35));
        for empty in [25, 41, 61, 93] {
            assert_eq!(
                after(empty, std::slice::from_ref(&alert)),
                [Some(TlsFailureCause::NoClientCertificate)]
            );
        }
        assert_eq!(
            after(900, &[(CLIENT, encrypted(86)), alert.clone()]),
            [Some(TlsFailureCause::ClientCertificate)]
        );
        assert_eq!(
            after(900, &[alert.clone(), (SERVER, encrypted(200))]),
            [None],
            "a short response"
        );
        assert_eq!(
            after(900, &[(SERVER, encrypted(200)), alert.clone()]),
            [None],
            "it ends later"
        );
        assert_eq!(
            after(93, &[(CLIENT, encrypted(35)), alert]),
            [None],
            "the client ends it"
        );
    }

    #[test]
    fn plaintext_alerts_show_the_cause() {
        let certificate = |list: &[u8]| message(handshake_type::CERTIFICATE, list);
        let empty = certificate(&[0, 0, 0]);
        let full = certificate(&[0, 0, 4, 0, 0, 1, 9]);
        let finished = |sender| {
            (
                sender,
                [
                    record(content_type::CHANGE_CIPHER_SPEC, &[1]),
                    record(content_type::HANDSHAKE, &[7; 40]),
                ]
                .concat(),
            )
        };
        let rejected =
            |client_record: &[u8], alert| causes(false, &[(CLIENT, client_record.to_vec()), (SERVER, fatal(alert))]);
        assert_eq!(rejected(&empty, 42), [Some(TlsFailureCause::NoClientCertificate)]);
        assert_eq!(rejected(&full, 48), [Some(TlsFailureCause::ClientCertificate)]);
        assert_eq!(
            causes(false, &[(SERVER, full), (CLIENT, fatal(46))]),
            [Some(TlsFailureCause::ServerCertificate)]
        );
        assert_eq!(
            causes(false, &[(SERVER, fatal(40))]),
            [Some(TlsFailureCause::NoCommonVersionOrCipher)]
        );
        assert_eq!(
            after_hellos(false, &[finished(CLIENT), finished(SERVER)]),
            [TlsEvent::Established]
        );
        assert_eq!(
            causes(false, &[(CLIENT, record(content_type::ALERT, &[1, 0]))]),
            [Some(TlsFailureCause::Unknown)],
            "close_notify"
        );
    }

    #[test]
    fn undecrypted_responses_are_reported() {
        let request = (CLIENT, encrypted(200));
        let response = (SERVER, encrypted(300));
        let close_notify = encrypted(19);
        let last = |segments: &[(Side, Vec<u8>)], is_decrypted| {
            let mut reader = TlsReader::default();
            let read = |(sender, bytes): &(Side, Vec<u8>)| {
                reader.read(&segment(bytes), (*sender, Timestamp(0)), Some(CLIENT), is_decrypted)
            };
            segments.iter().filter_map(read).map(|(_, event)| event).next()
        };
        let undecrypted = |has_start| Some(TlsEvent::Undecrypted { has_start });
        assert_eq!(last(&[request.clone(), response.clone()], false), undecrypted(false));
        assert_eq!(last(&[request, response.clone()], true), None);
        assert_eq!(last(&[(CLIENT, close_notify), response], false), None);
        let works = [
            (SERVER, encrypted(1327)),
            (CLIENT, encrypted(53)),
            (CLIENT, encrypted(200)),
            (SERVER, encrypted(300)),
        ];
        assert_eq!(
            after_hellos(true, &works),
            [TlsEvent::Established, TlsEvent::Undecrypted { has_start: true }]
        );
    }

    #[test]
    fn a_message_may_continue_in_the_next_record() {
        let hello = client_hello();
        let (first, rest) = hello[5..].split_at(40);
        let split = [
            record(content_type::HANDSHAKE, first),
            record(content_type::HANDSHAKE, &[rest, &[1, 0, 0, 1, 9]].concat()),
        ];
        let mut handshake = TlsHandshake::new(CLIENT, Timestamp(0));
        for record in TlsRecord::iter(&segment(&split.concat())) {
            assert_eq!(handshake.on_record(CLIENT, &record), None);
        }
        assert_eq!(handshake.pending_bytes, [0; 2]);
    }

    #[test]
    fn damaged_records_do_not_panic() {
        let whole = [client_hello(), server_hello(true), encrypted(20), fatal(42)].concat();
        for at in 0..whole.len() {
            for value in [0, 1, 0x7f, 0xff] {
                let mut damaged = whole.clone();
                damaged[at] = value;
                let mut reader = TlsReader::default();
                for (side, end) in [
                    (CLIENT, at + 1),
                    (SERVER, at + 1),
                    (CLIENT, whole.len()),
                    (SERVER, whole.len()),
                ] {
                    reader.read(&segment(&damaged[..end]), (side, Timestamp(0)), Some(CLIENT), false);
                }
                reader.on_close(CLIENT, Timestamp(0), false);
            }
        }
    }
}
