//! Follows the requests and answers of a TLS connection by the times and lengths of their records. This needs no secrets.
//!
//! A request is what the client sends until the server sends something, and that is its answer. So requests that are sent together count
//! as one. With acks=0 none is answered, and the session ticket of TLS 1.3 may look like the first answer.

use super::recognize::Side;
use crate::bytes::time::{TimeDelta, Timestamp};

/// Kafka has requests and answers whose record is at most this long. Those of HTTP are longer, unless they have hardly any headers.
pub(crate) const MAX_SHORT_RECORD: usize = 90;
/// A broker answers within this time, also a Fetch request that waits for records.
const PROMPT: TimeDelta = TimeDelta::from_secs(1);
/// A client at work sends its next request within this time.
const PAUSE: TimeDelta = TimeDelta::from_secs(2);

/// A request that has no answer yet.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingTlsRequest {
    /// When it began.
    pub(crate) started_at: Timestamp,
    /// For how long nothing was sent before.
    pub(crate) idle_before: TimeDelta,
}

/// The answer to a request.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TlsResponse {
    /// When it began.
    pub(crate) started_at: Timestamp,
    /// How much longer it took than the fastest one before it, which is about the time of the network.
    pub(crate) delay: TimeDelta,
    /// The length of its records.
    pub(crate) length: usize,
}

/// What both sides of a TLS connection have sent.
#[derive(Debug)]
pub(crate) struct TlsSession {
    /// The side of the client.
    pub(crate) client: Side,
    /// The name of the server that the client looks for (SNI).
    pub(crate) host: Option<Box<str>>,
    /// Whether the client's hello was captured.
    pub(crate) has_client_hello: bool,
    /// How long the server took to answer that.
    pub(crate) hello_latency: Option<TimeDelta>,
    /// The number of requests that were answered after the handshake.
    pub(crate) responses: u32,
    /// The hello or the request that waits.
    pub(crate) pending_request: Option<PendingTlsRequest>,
    /// The last answer.
    pub(crate) last_response: Option<TlsResponse>,
    /// The side that has sent the first alert, and when. The first FIN tells less: a broker often sends it after the client's goodbye.
    pub(crate) alert: Option<(Side, Timestamp)>,
    /// Whether a request or an answer was too short for HTTP.
    pub(crate) has_short_record: bool,
    /// Whether the capture has only the beginning of a segment, so that records may be missing.
    pub(crate) is_truncated: bool,
    /// Whether the server may send a session ticket as its first encrypted record.
    pub(crate) may_send_tickets: bool,
    /// Whether the client has sent a record after the handshake.
    has_client_data: bool,
    /// The number of the server's records after the handshake.
    server_records: u32,
    min_latency: TimeDelta,
    /// The number of requests in a row that came and were answered without a pause, and when the first one came.
    steady: (u32, Timestamp),
    last_record_at: Timestamp,
}

impl TlsSession {
    /// The first record of a connection comes.
    pub(crate) fn new(client: Side, has_start: bool, now: Timestamp) -> TlsSession {
        TlsSession {
            client,
            host: None,
            has_client_hello: has_start,
            hello_latency: None,
            responses: 0,
            pending_request: has_start.then_some(PendingTlsRequest {
                started_at: now,
                idle_before: TimeDelta::ZERO,
            }),
            last_response: None,
            alert: None,
            has_short_record: false,
            is_truncated: false,
            may_send_tickets: false,
            has_client_data: false,
            server_records: 0,
            min_latency: TimeDelta::MAX,
            steady: (0, now),
            last_record_at: now,
        }
    }

    /// A side sends a record of the handshake.
    pub(crate) fn on_handshake_record(&mut self, sender: Side, now: Timestamp) {
        self.last_record_at = now;
        if let Some(hello) = self.pending_request.take_if(|_| sender != self.client) {
            self.hello_latency = Some(now - hello.started_at);
            self.min_latency = now - hello.started_at;
        }
    }

    /// A side sends a record that is an alert, or has the length of one.
    pub(crate) fn on_alert(&mut self, sender: Side, now: Timestamp) {
        self.alert.get_or_insert((sender, now));
    }

    /// A side sends a record with data. Returns whether an answer begins with it.
    pub(crate) fn on_application_data(&mut self, sender: Side, length: usize, now: Timestamp) -> bool {
        // Nothing follows a real alert.
        self.alert.take_if(|(by, _)| *by == sender);
        let silence = now - std::mem::replace(&mut self.last_record_at, now);
        if sender == self.client {
            self.has_client_data = true;
            self.has_short_record |= self.pending_request.is_none() && length <= MAX_SHORT_RECORD;
            self.pending_request.get_or_insert(PendingTlsRequest {
                started_at: now,
                idle_before: silence,
            });
            return false;
        }
        self.server_records = self.server_records.saturating_add(1);
        let Some(question) = self.pending_request.take() else {
            self.last_response
                .iter_mut()
                .for_each(|reply| reply.length = reply.length.saturating_add(length));
            return false;
        };
        let took = now - question.started_at;
        self.responses = self.responses.saturating_add(1);
        self.has_short_record |= length <= MAX_SHORT_RECORD && !self.may_be_ticket();
        self.min_latency = self.min_latency.min(took);
        self.steady = match took <= PROMPT && question.idle_before <= PAUSE {
            true => (self.steady.0.saturating_add(1), self.steady.1),
            false => (0, now),
        };
        self.last_response = Some(TlsResponse {
            started_at: now,
            delay: TimeDelta(took.0.saturating_sub(self.min_latency.0)),
            length,
        });
        true
    }

    /// Whether a request has waited for as long as clients do (30 s), after many that were answered at once. With acks=0, only the few
    /// at the start are.
    pub(crate) fn is_overdue(&self, now: Timestamp) -> bool {
        const MANY: u32 = 12;
        const START: TimeDelta = TimeDelta::from_secs(4);
        const TIMEOUT: TimeDelta = TimeDelta::from_secs(25);
        let (count, since) = self.steady;
        count >= MANY
            && self
                .pending_request
                .is_some_and(|request| request.started_at - since >= START && now - request.started_at >= TIMEOUT)
    }

    /// Whether messages may have passed although no answer was seen: with acks=0, in one direction, or in packets that are cut.
    pub(crate) const fn may_hide_messages(&self) -> bool {
        /// OpenSSL sends two session tickets without being asked.
        const TICKETS: u32 = 2;
        self.responses == 0 && (self.has_client_data || self.server_records > TICKETS || self.is_truncated)
    }

    /// Whether all that the server has sent after the handshake may be its session ticket.
    pub(crate) const fn may_be_ticket(&self) -> bool {
        self.may_send_tickets && self.server_records == 1
    }
}

/// Notices that the decryption of a direction has stopped. Each record depends on the number of those before it, so it cannot go on
/// behind a missing one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum DecryptionStatus {
    /// Something was decrypted since the last gap, or there was none.
    #[default]
    Working,
    /// The connection has had a gap, in this direction or the other one.
    AfterGap,
    /// Data has come since, and nothing was decrypted.
    Stopped,
}

impl DecryptionStatus {
    /// TCP shows a gap.
    pub(crate) fn on_gap(&mut self) {
        if *self == DecryptionStatus::Working {
            *self = DecryptionStatus::AfterGap;
        }
    }

    /// Encrypted data comes. If it can be decrypted, that happens next.
    pub(crate) fn on_encrypted_data(&mut self) {
        if *self == DecryptionStatus::AfterGap {
            *self = DecryptionStatus::Stopped;
        }
    }
}
