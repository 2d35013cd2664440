//! The input of dissection, and its result.

use kraft_net::{PduKind, Side};
use kraft_protocol::bytes::{Fault, FieldId, LocatedFault, StructView, Tape};
use kraft_protocol::decode::{ForwardedMessage, RecordsWanted};
use kraft_protocol::schema::messages::{METADATA_REQUEST, SASL_AUTHENTICATE_REQUEST, SASL_AUTHENTICATE_RESPONSE};
use kraft_protocol::schema::{self, MessageSpec, header};
use kraft_protocol::util::{ConnectionId, Direction, FrameRef, PduId, TimeDelta};
use kraft_protocol::views::{ApiVersionsResponse, View};
use kraft_state::{Connection, State, ThrottleDoubt};

/// A PDU and its position in the capture.
#[derive(Clone, Copy, Debug)]
pub struct Pdu<'a> {
    /// The captured bytes, starting with the size prefix.
    pub captured: &'a [u8],
    /// The length on the wire in bytes: 4 plus the size prefix. If the size prefix is implausible, the length up to the
    /// end of the segment.
    pub length: u32,
    /// The frame that completes the PDU.
    pub frame: FrameRef,
    /// The id that [`State::add_connection`](kraft_state::State::add_connection) has returned.
    pub connection: ConnectionId,
    /// The side that sent the PDU.
    pub sender: Side,
    /// The side that is the server according to its port, if known.
    pub server: Option<Side>,
    /// In the first pass: whether framing is lost, so that the bytes cannot be assigned to a message.
    pub is_stray: bool,
    /// Returns which records have to be decoded. Only called for PDUs with records or undecoded bytes.
    pub wanted_records: fn() -> RecordsWanted,
}

impl Pdu<'_> {
    /// Whether the PDU comes after its receiver has closed the `connection`. The result is the same in each pass.
    ///
    /// Such a request is never processed. Such a response does not reach the client, and may have been under way for
    /// long: it shows what the server has done, but not its current state.
    pub fn is_too_late(&self, connection: &Connection) -> bool {
        let closed_in = connection.closing_frame_of(self.sender.other());
        closed_in.is_some_and(|frame| frame < self.frame.frame)
    }
}

/// The pass over the capture in which a PDU is dissected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pass {
    /// The first pass. Each PDU is seen once, in order, and is recorded.
    First,
    /// A later pass, in any order. Contains the id from the first pass. Without one, the bytes are not decoded.
    Again(Option<PduId>),
}

/// The result of dissection, in addition to the events on the tape.
#[derive(Clone, Copy, Debug)]
pub struct Dissection {
    /// The id of the PDU, for later passes; `None` if a later pass does not know it.
    pub id: Option<PduId>,
    /// Whether the PDU is a request or a response.
    pub direction: Direction,
    /// The kind of data in the PDU.
    pub kind: PduKind,
    /// The API key and version. For a response, they come from its request.
    pub api: Option<(i16, i16)>,
    /// The type of the decoded message; `None` if the body was not decoded.
    pub body: Option<&'static MessageSpec>,
    /// The version that the body was decoded with.
    pub body_version: i16,
    /// Whether the header or the body cannot be parsed. Then no value in the message proves anything.
    pub is_malformed: bool,
    /// The message inside an Envelope.
    pub inner: Option<ForwardedMessage>,
    /// For a response: its request, if that was captured.
    pub request: Option<PduId>,
    /// The frame of the matching request or response. In the first pass, the response to a request is not known yet.
    pub counterpart: Option<FrameRef>,
    /// For a response: the time since its request.
    pub response_time: Option<TimeDelta>,
}

impl Dissection {
    /// Kafka's name of the API, or `None` if the key is unknown.
    pub fn api_name(&self) -> Option<&'static str> {
        let (key, _) = self.api?;
        Some(schema::api(key)?.name)
    }

    /// The side of the client, given the side that has sent this PDU.
    pub fn client_side(&self, sender: Side) -> Side {
        match self.direction {
            Direction::Request => sender,
            Direction::Response => sender.other(),
        }
    }

    /// Tells the name table which cluster the names in this PDU belong to. A response uses the cluster of its request,
    /// except for a Metadata response, which contains the cluster id.
    pub fn set_name_origin(&self, connection: ConnectionId, state: &State) {
        let (Some(id), Some((key, _))) = (self.id, self.api) else {
            return;
        };
        let decisive = if key == METADATA_REQUEST.key {
            id
        } else {
            self.request.unwrap_or(id)
        };
        state.set_name_origin(connection, decisive, key);
    }

    /// The fields of the body that may be used as evidence. Returns `None` if the body is malformed or was not decoded.
    ///
    /// Servers disagree about the layout of an ApiVersions response with an error, so only its error code counts.
    pub fn evidence<'a>(&self, pdu: &'a [u8], tape: &'a Tape) -> Option<StructView<'a>> {
        let body = self.body?;
        if self.is_malformed {
            return None;
        }
        let view = StructView::new(tape.body(), pdu, body.id);
        let api_versions = view.cast::<ApiVersionsResponse>();
        let error = api_versions.and_then(|response| response.error_code());
        if error.is_some_and(|code| code != 0) {
            // The error code is the first field, so its event follows the one that opens the message.
            return Some(StructView::new(&tape.body()[..2], pdu, body.id));
        }
        Some(view)
    }

    /// Whether the throttle time of this response may be used as evidence. If the response has trailing bytes, the
    /// throttle time may have been misread. It then only counts if the client has paused for an earlier throttle time
    /// on this connection.
    pub fn has_credible_throttle(&self, tape: &Tape, connection: &Connection) -> bool {
        if let ThrottleDoubt::ConfirmedBy(request) = connection.validation.throttle_doubt {
            if self.id > Some(request) {
                return true;
            }
        }
        let is_trailing = |fault| matches!(fault, Fault::TrailingBytes { .. });
        tape.find_fault(schema::holds_records, is_trailing).is_none()
    }

    /// The field that contains a SASL token, or `None` if the PDU has no token.
    pub fn sasl_token_field(&self) -> Option<FieldId> {
        const IN_REQUEST: FieldId = SASL_AUTHENTICATE_REQUEST.id_of("AuthBytes");
        const IN_RESPONSE: FieldId = SASL_AUTHENTICATE_RESPONSE.id_of("AuthBytes");
        if self.kind == PduKind::SaslToken {
            return Some(header::UNDECODED);
        }
        let body = self.body?;
        [IN_REQUEST, IN_RESPONSE]
            .into_iter()
            .find(|field| field.message == body.id)
    }

    /// Whether undecodable bytes of the PDU may be secret. They may be if they belong to no known message, to an unknown
    /// API, or to a message that has secrets in its known versions.
    pub(crate) fn may_hide_secrets(&self) -> bool {
        if self.kind != PduKind::Message {
            return true;
        }
        match self.api.and_then(|(key, _)| schema::api(key)) {
            Some(api) => api.message(self.direction).secret,
            None => true,
        }
    }
}

/// The first fault that keeps a real peer from parsing the message on a tape. Faults inside of records do not.
#[inline]
pub(crate) fn first_fatal_fault(tape: &Tape) -> Option<LocatedFault> {
    tape.find_fault(schema::holds_records, Fault::is_rejected)
}
