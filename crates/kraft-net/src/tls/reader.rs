//! Follows the records of one connection, first through its handshake and then through its session.

use kraft_protocol::util::Timestamp;

use super::event::TlsEvent;
use super::handshake::TlsHandshake;
use super::message::handshake_type;
use super::record::{ALERT_LENGTH, JAVA_PADDING, TlsRecord, content_type};
use super::session::TlsSession;
use crate::framing::Segment;
use crate::side::Side;
use crate::thresholds::LATE_RESPONSE;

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
        handshake.note_progress(now);
        session.on_handshake_record(sender, now);
        if session.host.is_none() {
            session.host = handshake.host.clone();
        }
        session.may_send_tickets = handshake.may_send_tickets();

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
        if length != ALERT_LENGTH && length != ALERT_LENGTH + JAVA_PADDING {
            return;
        }
        if let TlsState::Active { session, .. } = &mut self.state {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tls::{TlsFailure, TlsFailureCause};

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
        assert_eq!(*handshake.pending_bytes, [0; 2]);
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
