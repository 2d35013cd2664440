//! Infers the requests and responses of a TLS connection from the times and lengths of its records, without keys.
//!
//! A request is everything that the client sends until the server sends something, which is taken as the response. So
//! pipelined requests count as one. With acks=0 there are no responses, and a TLS 1.3 session ticket may look like the
//! first response.

use kraft_protocol::util::{TimeDelta, Timestamp};

use crate::side::Side;

/// Kafka has requests and responses whose TLS record has at most this many bytes. HTTP messages are longer, unless they
/// have hardly any headers.
pub const MAX_SHORT_RECORD: usize = 90;

/// A healthy broker responds within this time, even to a Fetch long poll.
const MAX_STEADY_LATENCY: TimeDelta = TimeDelta::from_secs(1);

/// A busy client sends its next request within this time.
const MAX_STEADY_IDLE: TimeDelta = TimeDelta::from_secs(2);

/// An encrypted request that has no response yet.
#[derive(Clone, Copy, Debug)]
pub struct PendingTlsRequest {
    /// The time of the first record of the request.
    pub started_at: Timestamp,
    /// How long the connection was idle before the request.
    pub idle_before: TimeDelta,
}

/// An encrypted response.
#[derive(Clone, Copy, Debug)]
pub struct TlsResponse {
    /// The time of the first record of the response.
    pub started_at: Timestamp,
    /// The latency minus the lowest latency so far, which approximates the network round trip.
    pub delay: TimeDelta,
    /// The total length of the records in bytes.
    pub length: usize,
}

/// Consecutive requests without a long idle time before them and without a slow response.
#[derive(Clone, Copy, Debug)]
struct SteadyTraffic {
    requests: u32,
    since: Timestamp,
}

/// The traffic pattern of one TLS connection.
#[derive(Debug)]
pub struct TlsSession {
    /// The side of the client.
    pub client: Side,
    /// The server name in the ClientHello (SNI).
    pub host: Option<Box<str>>,
    /// Whether the ClientHello was captured.
    pub has_client_hello: bool,
    /// The time of the first captured record.
    pub started_at: Timestamp,
    /// The time from the ClientHello to the server's first record.
    pub hello_latency: Option<TimeDelta>,
    /// The number of responses after the handshake.
    pub responses: u32,
    /// The ClientHello or request that is waiting for a response.
    pub pending_request: Option<PendingTlsRequest>,
    /// The most recent response.
    pub last_response: Option<TlsResponse>,
    /// The sender and the time of the first alert. This shows who closed the connection more reliably than the first
    /// FIN, which a broker often sends after the client's `close_notify`.
    pub alert: Option<(Side, Timestamp)>,
    /// Whether a request or a response was too short to be HTTP.
    pub has_short_record: bool,
    /// Whether a segment was captured only in part, so that records may be missing.
    pub is_truncated: bool,
    /// Whether the server's first encrypted record may be a session ticket.
    pub(crate) may_send_tickets: bool,
    /// Whether the client has sent a record after the handshake.
    has_client_data: bool,
    /// The number of records from the server after the handshake.
    server_records: u32,
    min_latency: TimeDelta,
    steady: SteadyTraffic,
    /// The time of the last record of the handshake, or of application data.
    pub(super) last_record_at: Timestamp,
}

impl TlsSession {
    /// Starts a session at the first captured record of a connection.
    pub(crate) fn new(client: Side, has_client_hello: bool, now: Timestamp) -> TlsSession {
        let hello = PendingTlsRequest {
            started_at: now,
            idle_before: TimeDelta::ZERO,
        };
        TlsSession {
            client,
            host: None,
            has_client_hello,
            started_at: now,
            hello_latency: None,
            responses: 0,
            pending_request: if has_client_hello { Some(hello) } else { None },
            last_response: None,
            alert: None,
            has_short_record: false,
            is_truncated: false,
            may_send_tickets: false,
            has_client_data: false,
            server_records: 0,
            min_latency: TimeDelta::MAX,
            steady: SteadyTraffic {
                requests: 0,
                since: now,
            },
            last_record_at: now,
        }
    }

    /// Processes a record of the handshake.
    pub(crate) fn on_handshake_record(&mut self, sender: Side, now: Timestamp) {
        self.last_record_at = now;
        if sender == self.client {
            return;
        }
        if let Some(hello) = self.pending_request.take() {
            let latency = now - hello.started_at;
            self.hello_latency = Some(latency);
            self.min_latency = latency;
        }
    }

    /// Processes an alert, or an encrypted record with the length of an alert.
    pub(crate) fn on_alert(&mut self, sender: Side, now: Timestamp) {
        self.alert.get_or_insert((sender, now));
    }

    /// Processes an application data record of `length` bytes. Returns whether the record starts a response.
    pub(crate) fn on_application_data(&mut self, sender: Side, length: usize, now: Timestamp) -> bool {
        // No data follows a real alert, so that record only had the length of one.
        if self.alert.is_some_and(|(alert_sender, _)| alert_sender == sender) {
            self.alert = None;
        }
        let idle_before = now - self.last_record_at;
        self.last_record_at = now;

        if sender == self.client {
            self.has_client_data = true;
            if self.pending_request.is_none() {
                self.has_short_record |= length <= MAX_SHORT_RECORD;
                self.pending_request = Some(PendingTlsRequest {
                    started_at: now,
                    idle_before,
                });
            }
            return false;
        }

        self.server_records = self.server_records.saturating_add(1);
        if let Some(request) = self.pending_request.take() {
            self.start_response(request, length, now);
            return true;
        }
        if let Some(response) = &mut self.last_response {
            response.length = response.length.saturating_add(length);
        }
        false
    }

    fn start_response(&mut self, request: PendingTlsRequest, length: usize, now: Timestamp) {
        let latency = now - request.started_at;
        self.responses = self.responses.saturating_add(1);
        self.has_short_record |= length <= MAX_SHORT_RECORD && !self.may_be_ticket();
        self.min_latency = self.min_latency.min(latency);

        if latency <= MAX_STEADY_LATENCY && request.idle_before <= MAX_STEADY_IDLE {
            self.steady.requests = self.steady.requests.saturating_add(1);
        } else {
            self.steady = SteadyTraffic {
                requests: 0,
                since: now,
            };
        }

        let delay = TimeDelta(latency.0.saturating_sub(self.min_latency.0));
        self.last_response = Some(TlsResponse {
            started_at: now,
            delay,
            length,
        });
    }

    /// Whether the pending request has waited almost as long as clients do (30 s), after many fast responses. A
    /// producer with acks=0 does not qualify, because it gets only a few responses at the start.
    pub fn is_overdue(&self, now: Timestamp) -> bool {
        const MIN_STEADY_REQUESTS: u32 = 12;
        const MIN_STEADY_DURATION: TimeDelta = TimeDelta::from_secs(4);
        const TIMEOUT: TimeDelta = TimeDelta::from_secs(25);

        let Some(request) = self.pending_request else {
            return false;
        };
        self.steady.requests >= MIN_STEADY_REQUESTS
            && request.started_at - self.steady.since >= MIN_STEADY_DURATION
            && now - request.started_at >= TIMEOUT
    }

    /// Whether messages may have been sent. They need no visible response: with acks=0, in a capture of one direction,
    /// or in truncated packets.
    pub const fn may_hide_messages(&self) -> bool {
        /// OpenSSL sends two unsolicited session tickets.
        const MAX_TICKETS: u32 = 2;
        self.responses > 0 || self.has_client_data || self.server_records > MAX_TICKETS || self.is_truncated
    }

    /// Whether the only record from the server after the handshake may be a session ticket.
    pub const fn may_be_ticket(&self) -> bool {
        self.may_send_tickets && self.server_records == 1
    }
}

/// Detects that Wireshark has stopped decrypting one direction. Each record is encrypted with its sequence number, so
/// decryption cannot continue after a missing record.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum DecryptionStatus {
    /// There was no gap, or something was decrypted after the last one.
    #[default]
    Working,
    /// The connection had a gap, in either direction.
    AfterGap,
    /// Encrypted data followed the gap, and none of it was decrypted.
    Stopped,
}

impl DecryptionStatus {
    /// Records a gap in the TCP sequence numbers.
    pub fn on_gap(&mut self) {
        if *self == DecryptionStatus::Working {
            *self = DecryptionStatus::AfterGap;
        }
    }

    /// Records encrypted data. If that data can be decrypted, the caller resets the status right afterwards.
    pub fn on_encrypted_data(&mut self) {
        if *self == DecryptionStatus::AfterGap {
            *self = DecryptionStatus::Stopped;
        }
    }
}
