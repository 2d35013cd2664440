//! Tells whether a TLS handshake works, and if not, who refuses what. This needs no secrets.
//!
//! Up to TLS 1.2, the handshake and its alerts are readable. In TLS 1.3, everything after the server's choice is encrypted, but the
//! lengths of the records give it away: an alert has two bytes, and an empty list of certificates has eight.
//!
//! A server that refuses a client in TLS 1.3 sends an alert and closes the connection. Only both together count, because a short
//! answer has the same length. Sources: RFC 5246 and RFC 8446.

use super::certificate::{Certificate, parse_host_name};
use super::framing::{PduLength, Segment};
use super::recognize::Side;
use super::tls_session::TlsSession;
use crate::bytes::time::Timestamp;

/// What becomes clear on a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TlsEvent {
    /// The handshake works.
    Established,
    /// The handshake fails.
    Failed(TlsFailure),
    /// Nobody can read the requests, and the client sends another one although the last is overdue.
    RequestRetried,
    /// Requests were sent and answered, but nobody could read them.
    Undecrypted {
        /// Whether the handshake was captured. Without it, secrets do not help.
        has_start: bool,
    },
}

/// Why a handshake fails.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFailure {
    /// The cause.
    pub cause: TlsFailureCause,
    /// The number of the alert, if it was readable.
    pub alert: Option<u8>,
    /// The refused certificate, if it was readable.
    pub certificate: Option<Certificate>,
    /// The name of the server that the client looks for.
    pub host: Option<Box<str>>,
}

/// The cause of a failed handshake.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum TlsFailureCause {
    /// The client refuses the server's certificate.
    ServerCertificate,
    /// The server refuses the client's certificate.
    ClientCertificate,
    /// The server requires a certificate, and the client sends none.
    NoClientCertificate,
    /// There is no common version or cipher.
    NoCommonVersionOrCipher,
}

/// Alerts that are used here (RFC 8446, 6).
pub mod alert {
    /// The sides have no cipher in common. Some servers also refuse a certificate like this.
    pub const HANDSHAKE_FAILURE: u8 = 40;
    /// The authority is unknown.
    pub const UNKNOWN_CA: u8 = 48;
    /// The sides have no version in common.
    pub const PROTOCOL_VERSION: u8 = 70;
    pub(super) const INSUFFICIENT_SECURITY: u8 = 71;

    /// Whether an alert is about a certificate: bad, unsupported, revoked, expired, unknown, or of an unknown authority.
    pub(super) const fn is_of_certificate(alert: u8) -> bool {
        matches!(alert, 42..=46 | UNKNOWN_CA)
    }
}

/// The types of records.
mod kind {
    pub(crate) const CHANGE_CIPHER: u8 = 20;
    pub(crate) const ALERT: u8 = 21;
    pub(crate) const HANDSHAKE: u8 = 22;
    pub(crate) const DATA: u8 = 23;
}

/// The types of handshake messages.
mod message {
    pub(crate) const CLIENT_HELLO: u8 = 1;
    pub(crate) const SERVER_HELLO: u8 = 2;
    pub(crate) const CERTIFICATE: u8 = 11;
}

/// A record. The body may be cut off in the capture.
#[derive(Clone, Copy, Debug)]
struct TlsRecord<'a> {
    kind: u8,
    length: usize,
    body: &'a [u8],
}

impl<'a> TlsRecord<'a> {
    const HEADER: usize = 5;
    /// The maximum length: 16 KiB of data and 2 KiB for the encryption.
    const MAX_LENGTH: usize = (16 + 2) * 1024;

    /// The complete records of a segment. One that continues in the next segment comes again as a whole.
    fn all(segment: &Segment<'a>) -> impl Iterator<Item = TlsRecord<'a>> + use<'a> {
        let captured = segment.captured;
        let mut left = segment.length as usize;
        let mut at = 0;
        std::iter::from_fn(move || {
            let &[kind, 3, _, high, low] = captured.get(at..at + TlsRecord::HEADER)?.first_chunk()? else {
                return None;
            };
            let length = usize::from(u16::from_be_bytes([high, low]));
            left = left.checked_sub(TlsRecord::HEADER + length)?;
            let start = at + TlsRecord::HEADER;
            at = start + length;
            let body = &captured[start..at.min(captured.len())];
            let is_one = (kind::CHANGE_CIPHER..=kind::DATA).contains(&kind) && length <= TlsRecord::MAX_LENGTH;
            is_one.then_some(TlsRecord { kind, length, body })
        })
    }

    /// Whether an encrypted record of TLS 1.3 has content of this length. Before the encryption, the type is added, and behind
    /// it a tag. Java also adds 16 zeros.
    fn has(&self, content: usize) -> bool {
        const ADDED: usize = 1 + 16;
        const PADDING: usize = 16;
        self.kind == kind::DATA && [content + ADDED, content + ADDED + PADDING].contains(&self.length)
    }

    /// Whether it is an encrypted alert of TLS 1.3.
    fn is_alert(&self) -> bool {
        self.has(2)
    }

    /// Whether it is the end of the client's handshake in TLS 1.3, without any certificate.
    fn is_finished(&self) -> bool {
        FINISHED.iter().any(|finished| self.has(*finished))
    }

    /// Whether it is an empty list of certificates in TLS 1.3, alone or with the end of the handshake.
    fn is_empty_list(&self) -> bool {
        const EMPTY_LIST: usize = 8;
        self.has(EMPTY_LIST) || FINISHED.iter().any(|finished| self.has(EMPTY_LIST + finished))
    }
}

/// Whether bytes begin with the header of a record.
pub(crate) fn starts_with_record(bytes: &[u8]) -> bool {
    matches!(*bytes, [kind::CHANGE_CIPHER..=kind::DATA, 3, 0..=4, high, low, ..]
        if usize::from(u16::from_be_bytes([high, low])) <= TlsRecord::MAX_LENGTH)
}

/// Whether a segment has more than alerts.
pub(crate) fn has_application_data(segment: &Segment) -> bool {
    let mut records = TlsRecord::all(segment).peekable();
    records.peek().is_none() || records.any(|record| record.kind == kind::DATA && !record.is_alert())
}

/// The length of the record that a segment starts with. If there is none, the rest of the segment counts as one.
pub(crate) fn record_length(segment: &Segment) -> PduLength {
    match *segment.captured {
        [kind::CHANGE_CIPHER..=kind::DATA, 3, _, high, low, ..] => {
            PduLength::Known(TlsRecord::HEADER as u32 + u32::from(u16::from_be_bytes([high, low])))
        }
        [_, _, _, _, _, ..] => PduLength::Known(segment.length),
        _ => segment.missing_header(),
    }
}

/// The length of the message *Finished* in TLS 1.3: a header and a hash, SHA-256 or SHA-384.
const FINISHED: [usize; 2] = [4 + 32, 4 + 48];

/// What the TLS records of a connection have revealed.
#[derive(Debug, Default)]
pub(crate) struct TlsReader(TlsState);

impl TlsReader {
    /// Reads the records of a segment that begins with one. `client` is the side that opened the connection, and `is_readable`
    /// tells whether messages were decoded on it. Returns the client, and what becomes clear.
    pub(crate) fn read(
        &mut self,
        segment: &Segment,
        (sender, now): (Side, Timestamp),
        client: Option<Side>,
        is_readable: bool,
    ) -> Option<(Side, TlsEvent)> {
        // A segment never has two events: after a handshake, both sides have to send something.
        let news = TlsRecord::all(segment)
            .filter_map(|record| self.hear(&record, (sender, now), client, is_readable))
            .last();
        if let TlsState::Active(exchange, _) = &mut self.0 {
            exchange.is_truncated |= segment.captured.len() < segment.length as usize;
        }
        news
    }

    fn hear(
        &mut self,
        record: &TlsRecord,
        (sender, now): (Side, Timestamp),
        client: Option<Side>,
        is_readable: bool,
    ) -> Option<(Side, TlsEvent)> {
        if matches!(self.0, TlsState::New) {
            self.0 = TlsState::first(record, (sender, now), client);
        }
        let TlsState::Active(exchange, unfinished) = &mut self.0 else {
            return None;
        };
        let client = exchange.client;
        let Some(handshake) = unfinished else {
            return follow(exchange, record, (sender, now))
                .filter(|_| !is_readable)
                .map(|event| (client, event));
        };
        let event = handshake.hear(sender, record);
        exchange.on_handshake_record(sender, now);
        exchange.host = exchange.host.take().or_else(|| handshake.host.clone());
        exchange.may_send_tickets = handshake.is_1_3 == Some(true) && handshake.shown == ClientCertificate::Nothing;
        match event {
            Some(TlsEvent::Established) => *unfinished = None,
            None if !handshake.is_foreign => {}
            _ => self.0 = TlsState::Done,
        }
        Some((client, event?))
    }

    /// What both sides have sent, unless the handshake has failed or is that of another protocol.
    pub(crate) fn session(&self) -> Option<&TlsSession> {
        if let TlsState::Active(exchange, _) = &self.0 {
            Some(exchange)
        } else {
            None
        }
    }

    /// Whether more records could tell something.
    pub(crate) fn needs_more(&self) -> bool {
        !matches!(self.0, TlsState::Done)
    }

    /// The connection ends. Returns the client, and what becomes clear.
    pub(crate) fn on_close(&mut self) -> Option<(Side, TlsEvent)> {
        let TlsState::Active(exchange, Some(handshake)) = &mut self.0 else {
            return None;
        };
        let news = handshake.end().map(|event| (exchange.client, event));
        self.0 = TlsState::Done;
        news
    }
}

/// Passes on a record behind the handshake. Returns what becomes clear if nobody can read it.
fn follow(exchange: &mut TlsSession, record: &TlsRecord, (sender, now): (Side, Timestamp)) -> Option<TlsEvent> {
    if record.kind == kind::ALERT || record.is_alert() {
        exchange.on_alert(sender, now);
        return None;
    }
    (record.kind == kind::DATA).then_some(())?;
    match exchange.on_application_data(sender, record.length, now) {
        true => (exchange.responses == 1).then_some(TlsEvent::Undecrypted {
            has_start: exchange.has_client_hello,
        }),
        false => exchange.is_overdue(now).then_some(TlsEvent::RequestRetried),
    }
}

#[derive(Debug, Default)]
enum TlsState {
    #[default]
    New,
    /// With the handshake, as long as that goes on.
    Active(Box<TlsSession>, Option<Box<TlsHandshake>>),
    /// Nothing more can become clear.
    Done,
}

impl TlsState {
    /// The state that the first captured record is read in.
    fn first(record: &TlsRecord, (sender, now): (Side, Timestamp), client: Option<Side>) -> TlsState {
        let is_hello = record.kind == kind::HANDSHAKE && record.body.first() == Some(&message::CLIENT_HELLO);
        let Some(client) = is_hello.then_some(sender).or(client) else {
            return TlsState::Done;
        };
        TlsState::Active(
            Box::new(TlsSession::new(client, is_hello, now)),
            is_hello.then(|| Box::new(TlsHandshake::new(client))),
        )
    }
}

/// What a client has answered to the server in TLS 1.3, or sent as its certificate before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClientCertificate {
    Nothing,
    EmptyList,
    Certificate,
}

#[derive(Debug)]
struct TlsHandshake {
    client: Side,
    host: Option<Box<str>>,
    /// Whether the client offers another protocol than Kafka's.
    is_foreign: bool,
    /// Whether the server has chosen TLS 1.3, if it has chosen.
    is_1_3: Option<bool>,
    /// Whether a side has begun to encrypt, before TLS 1.3.
    is_sealed: [bool; 2],
    has_finished: [bool; 2],
    /// The readable certificates.
    certificates: [Option<Certificate>; 2],
    shown: ClientCertificate,
    /// Whether the last record of the server can be an alert.
    is_alerted: bool,
    /// How much of a message continues in the next record.
    continues: [usize; 2],
}

impl TlsHandshake {
    fn new(client: Side) -> TlsHandshake {
        TlsHandshake {
            client,
            host: None,
            is_foreign: false,
            is_1_3: None,
            is_sealed: [false; 2],
            has_finished: [false; 2],
            certificates: [None, None],
            shown: ClientCertificate::Nothing,
            is_alerted: false,
            continues: [0; 2],
        }
    }

    fn hear(&mut self, sender: Side, record: &TlsRecord) -> Option<TlsEvent> {
        let by_client = sender == self.client;
        let side = sender as usize;
        match record.kind {
            kind::DATA if self.is_1_3 == Some(true) && by_client => self.hear_client(record),
            kind::DATA if self.is_1_3 == Some(true) => self.hear_server(record),
            kind::DATA => Some(TlsEvent::Established),
            kind::CHANGE_CIPHER => {
                self.is_sealed[side] = self.is_1_3 != Some(true);
                None
            }
            kind::ALERT if !self.is_sealed[side] => self.alerted(by_client, record),
            kind::HANDSHAKE if self.is_sealed[side] => {
                self.has_finished[side] = true;
                (self.has_finished == [true; 2]).then_some(TlsEvent::Established)
            }
            kind::HANDSHAKE => {
                self.read(sender, record.body, record.length);
                None
            }
            _ => None,
        }
    }

    /// An encrypted record of the client in TLS 1.3.
    fn hear_client(&mut self, record: &TlsRecord) -> Option<TlsEvent> {
        match self.shown {
            ClientCertificate::Nothing if record.is_alert() => {
                Some(self.fails(TlsFailureCause::ServerCertificate, None))
            }
            ClientCertificate::Nothing if record.is_finished() => Some(TlsEvent::Established),
            ClientCertificate::Nothing => {
                self.shown = if record.is_empty_list() {
                    ClientCertificate::EmptyList
                } else {
                    ClientCertificate::Certificate
                };
                None
            }
            // The client says goodbye, so nothing has failed.
            _ => record.is_alert().then_some(TlsEvent::Established),
        }
    }

    /// An encrypted record of the server in TLS 1.3.
    fn hear_server(&mut self, record: &TlsRecord) -> Option<TlsEvent> {
        let goes_on = self.shown != ClientCertificate::Nothing && (self.is_alerted || !record.is_alert());
        self.is_alerted = self.shown != ClientCertificate::Nothing;
        goes_on.then_some(TlsEvent::Established)
    }

    /// The connection ends.
    fn end(&mut self) -> Option<TlsEvent> {
        let cause = self.refused_client()?;
        self.is_alerted.then(|| self.fails(cause, None))
    }

    /// Why the server refuses the client, if it has asked for a certificate.
    const fn refused_client(&self) -> Option<TlsFailureCause> {
        match self.shown {
            ClientCertificate::Nothing => None,
            ClientCertificate::EmptyList => Some(TlsFailureCause::NoClientCertificate),
            ClientCertificate::Certificate => Some(TlsFailureCause::ClientCertificate),
        }
    }

    /// A readable alert.
    fn alerted(&mut self, by_client: bool, record: &TlsRecord) -> Option<TlsEvent> {
        const FATAL: u8 = 2;
        let &[FATAL, alert] = record.body else { return None };
        let is_of_choice = matches!(
            alert,
            alert::HANDSHAKE_FAILURE | alert::PROTOCOL_VERSION | alert::INSUFFICIENT_SECURITY
        );
        let is_of_certificate = alert::is_of_certificate(alert);
        let cause = match (by_client, self.refused_client()) {
            (true, _) if is_of_certificate => TlsFailureCause::ServerCertificate,
            (false, Some(cause)) if is_of_certificate || alert == alert::HANDSHAKE_FAILURE => cause,
            _ if is_of_choice => TlsFailureCause::NoCommonVersionOrCipher,
            _ => return None,
        };
        Some(self.fails(cause, Some(alert)))
    }

    fn fails(&mut self, cause: TlsFailureCause, alert: Option<u8>) -> TlsEvent {
        let owner = match cause {
            TlsFailureCause::ServerCertificate => Some(self.client.other()),
            TlsFailureCause::ClientCertificate => Some(self.client),
            TlsFailureCause::NoClientCertificate | TlsFailureCause::NoCommonVersionOrCipher => None,
        };
        let certificate = owner.and_then(|owner| self.certificates[owner as usize].take());
        TlsEvent::Failed(TlsFailure {
            cause,
            alert,
            certificate,
            host: self.host.take(),
        })
    }

    /// Reads the handshake messages in a record of this length.
    fn read(&mut self, sender: Side, body: &[u8], length: usize) {
        let continues = &mut self.continues[sender as usize];
        let skipped = (*continues).min(length);
        *continues -= skipped;
        let mut rest = HandshakeReader(body.get(skipped..).unwrap_or_default());
        let mut left = length - skipped;
        while let (Some(kind), Some(size)) = (rest.number(1), rest.number(3)) {
            left = left.saturating_sub(4);
            let message = rest.take(size.min(rest.0.len())).unwrap_or_default();
            self.note(sender, kind, HandshakeReader(message));
            if size > left {
                self.continues[sender as usize] = size - left;
                return;
            }
            left -= size;
        }
    }

    /// Remembers what a message says. If a part is missing, nothing is known of it.
    fn note(&mut self, sender: Side, kind: usize, mut message: HandshakeReader) {
        let by_client = sender == self.client;
        match u8::try_from(kind) {
            Ok(message::CLIENT_HELLO) if by_client => {
                self.is_foreign |= HandshakeReader(message.0).offers_other_protocol() == Some(true);
                self.host = message.host_of_hello().or(self.host.take());
            }
            Ok(message::SERVER_HELLO) if !by_client => self.is_1_3 = Some(message.chooses_1_3() == Some(true)),
            Ok(message::CERTIFICATE) => {
                let is_empty = message.number(3) == Some(0);
                if by_client {
                    self.shown = if is_empty {
                        ClientCertificate::EmptyList
                    } else {
                        ClientCertificate::Certificate
                    };
                }
                self.certificates[sender as usize] = message.list(3).and_then(Certificate::parse);
            }
            _ => {}
        }
    }
}

/// The rest of a message. Lists begin with their length.
struct HandshakeReader<'a>(&'a [u8]);

impl<'a> HandshakeReader<'a> {
    fn take(&mut self, length: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length)?;
        self.0 = rest;
        Some(taken)
    }

    fn number(&mut self, bytes: usize) -> Option<usize> {
        Some(
            self.take(bytes)?
                .iter()
                .fold(0, |number, byte| number << 8 | usize::from(*byte)),
        )
    }

    fn list(&mut self, bytes: usize) -> Option<&'a [u8]> {
        let length = self.number(bytes)?;
        self.take(length)
    }

    /// The version and the random bytes, with which both hellos begin, and the id of the session.
    fn skip_beginning(&mut self) -> Option<()> {
        self.take(2 + 32)?;
        self.list(1).map(|_| ())
    }

    /// The content of an extension. Extensions are the last part of both hellos.
    fn extension(&mut self, wanted: usize) -> Option<HandshakeReader<'a>> {
        let mut all = HandshakeReader(self.list(2)?);
        loop {
            let kind = all.number(2)?;
            let content = all.list(2)?;
            if kind == wanted {
                return Some(HandshakeReader(content));
            }
        }
    }

    /// The same, from the beginning of a client's hello.
    fn extension_of_client(&mut self, wanted: usize) -> Option<HandshakeReader<'a>> {
        self.skip_beginning()?;
        let _ciphers = self.list(2)?;
        let _compressions = self.list(1)?;
        self.extension(wanted)
    }

    /// Whether a client names an application protocol (RFC 7301). Kafka has no such name, but Istio has one for whatever it carries.
    fn offers_other_protocol(&mut self) -> Option<bool> {
        const ALPN: usize = 16;
        Some(
            !HandshakeReader(self.extension_of_client(ALPN)?.list(2)?)
                .list(1)?
                .starts_with(b"istio"),
        )
    }

    /// The name of the server that a client looks for (RFC 6066, 3).
    fn host_of_hello(&mut self) -> Option<Box<str>> {
        const SERVER_NAME: usize = 0;
        const HOST: usize = 0;
        let mut names = HandshakeReader(self.extension_of_client(SERVER_NAME)?.list(2)?);
        (names.number(1)? == HOST).then(|| parse_host_name(names.list(2)?))?
    }

    /// Whether a server chooses TLS 1.3.
    fn chooses_1_3(&mut self) -> Option<bool> {
        const SUPPORTED_VERSIONS: usize = 43;
        const TLS_1_3: usize = 0x0304;
        self.skip_beginning()?;
        let _cipher_and_compression = self.take(3)?;
        Some(self.extension(SUPPORTED_VERSIONS)?.number(2)? >= TLS_1_3)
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
    fn sealed(length: usize) -> Vec<u8> {
        record(kind::DATA, &vec![0; length])
    }

    fn fatal(alert: u8) -> Vec<u8> {
        record(kind::ALERT, &[2, alert])
    }

    /// A handshake message in a record of its own.
    fn message(kind: u8, body: &[u8]) -> Vec<u8> {
        record(
            kind::HANDSHAKE,
            &[&[kind], &(body.len() as u32).to_be_bytes()[1..], body].concat(),
        )
    }

    /// A hello with one extension. `choice` is what is between the id of the session and the extensions.
    fn hello(kind: u8, choice: &[u8], (extension, content): (u8, &[u8])) -> Vec<u8> {
        let extension = [&[0, extension, 0, content.len() as u8], content].concat();
        message(
            kind,
            &[&[3; 34][..], &[0], choice, &[0, extension.len() as u8], &extension].concat(),
        )
    }

    fn client_hello() -> Vec<u8> {
        hello(
            message::CLIENT_HELLO,
            &[0, 2, 0x13, 1, 1, 0],
            (0, b"\0\x07\0\0\x04host"),
        )
    }

    fn server_hello(is_1_3: bool) -> Vec<u8> {
        hello(
            message::SERVER_HELLO,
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

    /// What becomes clear after the hellos: with these segments, and at the end of the connection.
    fn after_hellos(is_1_3: bool, segments: &[(Side, Vec<u8>)]) -> Vec<TlsEvent> {
        let mut reader = TlsReader::default();
        let hellos = [(CLIENT, client_hello()), (SERVER, server_hello(is_1_3))];
        let read = |(sender, bytes): &(Side, Vec<u8>)| {
            reader.read(&segment(bytes), (*sender, Timestamp(0)), Some(CLIENT), false)
        };
        let mut news: Vec<_> = hellos.iter().chain(segments).filter_map(read).collect();
        news.extend(reader.on_close());
        assert!(news.iter().all(|(client, _)| *client == CLIENT));
        news.into_iter().map(|(_, event)| event).collect()
    }

    fn causes(is_1_3: bool, segments: &[(Side, Vec<u8>)]) -> Vec<Option<TlsFailureCause>> {
        let cause = |event| match event {
            TlsEvent::Failed(failure) => Some(failure.cause),
            _ => None,
        };
        after_hellos(is_1_3, segments).into_iter().map(cause).collect()
    }

    #[test]
    fn a_client_that_refuses_the_certificate_sends_an_alert_first() {
        let flight = (SERVER, sealed(1327));
        for alert in [19, 35] {
            let failure = TlsFailure {
                cause: TlsFailureCause::ServerCertificate,
                alert: None,
                certificate: None,
                host: Some("host".into()),
            };
            assert_eq!(
                after_hellos(true, &[flight.clone(), (CLIENT, sealed(alert))]),
                [TlsEvent::Failed(failure)]
            );
        }
        assert_eq!(
            causes(true, &[flight.clone(), (CLIENT, fatal(45))]),
            [Some(TlsFailureCause::ServerCertificate)]
        );
        assert_eq!(
            after_hellos(true, &[flight.clone(), (CLIENT, sealed(53))]),
            [TlsEvent::Established]
        );
        assert_eq!(after_hellos(true, &[flight]), [], "a probe that leaves");
    }

    #[test]
    fn a_server_refuses_a_client_only_if_it_closes_the_connection() {
        let flight = (SERVER, sealed(1327));
        let after = |shown, rest: &[(Side, Vec<u8>)]| {
            causes(true, &[&[flight.clone(), (CLIENT, sealed(shown))], rest].concat())
        };
        let alert = (SERVER, sealed(35));
        for empty in [25, 41, 61, 93] {
            assert_eq!(
                after(empty, std::slice::from_ref(&alert)),
                [Some(TlsFailureCause::NoClientCertificate)]
            );
        }
        assert_eq!(
            after(900, &[(CLIENT, sealed(86)), alert.clone()]),
            [Some(TlsFailureCause::ClientCertificate)]
        );
        assert_eq!(
            after(900, &[alert.clone(), (SERVER, sealed(200))]),
            [None],
            "a short answer"
        );
        assert_eq!(
            after(900, &[(SERVER, sealed(200)), alert.clone()]),
            [None],
            "it ends later"
        );
        assert_eq!(after(93, &[(CLIENT, sealed(35)), alert]), [None], "the client ends it");
    }

    #[test]
    fn alerts_before_tls_1_3_tell_who_refuses_what() {
        let certificate = |list: &[u8]| message(message::CERTIFICATE, list);
        let empty = certificate(&[0, 0, 0]);
        let full = certificate(&[0, 0, 4, 0, 0, 1, 9]);
        let finished = |sender| {
            (
                sender,
                [record(kind::CHANGE_CIPHER, &[1]), record(kind::HANDSHAKE, &[7; 40])].concat(),
            )
        };
        let refused = |shown: &[u8], alert| causes(false, &[(CLIENT, shown.to_vec()), (SERVER, fatal(alert))]);
        assert_eq!(refused(&empty, 42), [Some(TlsFailureCause::NoClientCertificate)]);
        assert_eq!(refused(&full, 48), [Some(TlsFailureCause::ClientCertificate)]);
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
            after_hellos(false, &[(CLIENT, record(kind::ALERT, &[1, 0]))]),
            [],
            "it says goodbye"
        );
    }

    #[test]
    fn answers_that_nobody_can_read_are_noticed() {
        let request = (CLIENT, sealed(200));
        let answer = (SERVER, sealed(300));
        let bye = sealed(19);
        let last = |segments: &[(Side, Vec<u8>)], is_readable| {
            let mut reader = TlsReader::default();
            let read = |(sender, bytes): &(Side, Vec<u8>)| {
                reader.read(&segment(bytes), (*sender, Timestamp(0)), Some(CLIENT), is_readable)
            };
            segments.iter().filter_map(read).map(|(_, event)| event).next()
        };
        let unreadable = |has_start| Some(TlsEvent::Undecrypted { has_start });
        assert_eq!(last(&[request.clone(), answer.clone()], false), unreadable(false));
        assert_eq!(last(&[request, answer.clone()], true), None);
        assert_eq!(last(&[(CLIENT, bye), answer], false), None);
        let works = [
            (SERVER, sealed(1327)),
            (CLIENT, sealed(53)),
            (CLIENT, sealed(200)),
            (SERVER, sealed(300)),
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
            record(kind::HANDSHAKE, first),
            record(kind::HANDSHAKE, &[rest, &[1, 0, 0, 1, 9]].concat()),
        ];
        let mut handshake = TlsHandshake::new(CLIENT);
        for record in TlsRecord::all(&segment(&split.concat())) {
            assert_eq!(handshake.hear(CLIENT, &record), None);
        }
        assert_eq!(handshake.continues, [0; 2]);
    }

    #[test]
    fn any_bytes_are_read() {
        let whole = [client_hello(), server_hello(true), sealed(20), fatal(42)].concat();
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
                reader.on_close();
            }
        }
    }
}
