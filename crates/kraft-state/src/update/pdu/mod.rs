//! A PDU, and the steps with which the first pass enters it into the state. `kraft-analysis` calls them in their order.

mod conversation;
mod copies;
mod exchange;
mod idle;
mod message;
mod offsets;
mod parties;
mod records;
mod settle;
mod validation;

pub use conversation::{identify, is_expected_response};
pub use copies::classify_client_hello;
pub use message::affects_other_messages;
pub use parties::record_hosts;

use kraft_net::{Exchange, PduKind, Side};
use kraft_protocol::bytes::{Fault, FieldId, LocatedFault, StructView, Tape};
use kraft_protocol::decode::schema_registry::MessageNumbering;
use kraft_protocol::decode::{ForwardedMessage, RecordsWanted};
use kraft_protocol::schema::messages::{METADATA_REQUEST, SASL_AUTHENTICATE_REQUEST, SASL_AUTHENTICATE_RESPONSE};
use kraft_protocol::schema::{self, ApiVersion, MessageSpec, header};
use kraft_protocol::util::{ConnectionId, Direction, Endpoint, FrameRef, PduId, PduRef, TimeDelta};
use kraft_protocol::views::{ApiVersionsResponse, View};

use crate::facts::{ClientKey, ForwardedClient, PartitionEntry, produce};
use crate::model::connection::validation::ThrottleDoubt;
use crate::model::connection::{Connection, PendingRequest};
use crate::state::State;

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
    /// The id that [`State::add_connection`] has returned.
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
    /// Whether the PDU comes after its receiver has closed the `connection`. The result is the same in each pass,
    /// unless the PDU follows an RST that both ends turn out to have ignored.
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
    pub api: Option<ApiVersion>,
    /// The type of the decoded message; `None` if the body was not decoded.
    pub body: Option<&'static MessageSpec>,
    /// The version that the body was decoded with.
    pub body_version: i16,
    /// Whether the API version is unknown, and the body exactly fits `body_version`.
    pub has_older_layout: bool,
    /// Whether the header or the body cannot be parsed. Then no value in the message proves anything.
    pub is_malformed: bool,
    /// Whether an extract has overwritten the bytes that have made it malformed.
    pub is_overwritten: bool,
    /// Whether it is a request of another API that has come where SaslAuthenticate was due.
    pub is_in_place_of_token: bool,
    /// The message inside an Envelope.
    pub inner: Option<ForwardedMessage>,
    /// The API key and version of the message inside an Envelope, if it could not be decoded.
    pub undecoded_inner: Option<ApiVersion>,
    /// For a response: its request, if that was captured.
    pub request: Option<PduId>,
    /// The frame of the matching request or response. In the first pass, the response to a request is not known yet.
    pub counterpart: Option<FrameRef>,
    /// For a response: the time since its request.
    pub response_time: Option<TimeDelta>,
}

impl Dissection {
    /// How the records of a topic in this message number the messages of a Protobuf schema. That depends on the sender of a request,
    /// or on the producers of a fetched topic. `None` if the capture does not tell.
    pub fn message_numbering(&self, pdu: &Pdu, topic: &[u8], state: &State) -> Option<MessageNumbering> {
        if self.direction == Direction::Response {
            return state.partitions.writers.numbering_of(topic);
        }
        let producer = state.connection(pdu.connection).client_key(pdu.sender, self.id?);
        state.numbering_of(producer)
    }

    /// Kafka's name of the API, or `None` if the key is unknown.
    pub fn api_name(&self) -> Option<&'static str> {
        let key = self.api?.key;
        Some(schema::api(key)?.name)
    }

    /// The version whose layout was used in place of an unknown one; `None` for all other messages.
    pub fn older_layout(&self) -> Option<i16> {
        self.has_older_layout.then_some(self.body_version)
    }

    /// Whether all strings and bytes of the body are hidden, because it has an older layout in an API with secrets.
    pub fn hides_strings(&self) -> bool {
        self.has_older_layout && self.api.is_some_and(schema::hides_strings)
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
        let (Some(id), Some(ApiVersion { key, .. })) = (self.id, self.api) else {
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
    #[inline]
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
        if let ThrottleDoubt::ConfirmedBy(request) = connection.validation.throttle_doubt
            && self.id > Some(request)
        {
            return true;
        }
        let is_trailing = |fault| matches!(fault, Fault::TrailingBytes { .. });
        tape.find_fault(schema::holds_records, is_trailing).is_none()
    }

    /// The field that contains a SASL token, or `None` if the PDU has no token whose user may be shown.
    pub fn sasl_token_field(&self) -> Option<FieldId> {
        const IN_REQUEST: FieldId = SASL_AUTHENTICATE_REQUEST.id_of("AuthBytes");
        const IN_RESPONSE: FieldId = SASL_AUTHENTICATE_RESPONSE.id_of("AuthBytes");
        if self.kind == PduKind::SaslToken {
            return Some(header::UNDECODED);
        }
        if self.has_older_layout {
            return None;
        }
        let body = self.body?;
        [IN_REQUEST, IN_RESPONSE]
            .into_iter()
            .find(|field| field.message == body.id)
    }

    /// Whether undecodable bytes of the PDU may be secret. They may be if they belong to no known message, to an unknown
    /// API, to a message that has secrets in its known versions, or to one that may be a SASL token.
    pub fn may_hide_secrets(&self) -> bool {
        if self.kind != PduKind::Message || self.is_in_place_of_token {
            return true;
        }
        match self.api.and_then(|api| schema::api(api.key)) {
            Some(api) => api.message(self.direction).secret,
            None => true,
        }
    }
}

/// The first fault that keeps a real peer from parsing the message on a tape. Faults inside of records do not.
#[inline]
pub fn first_fatal_fault(tape: &Tape) -> Option<LocatedFault> {
    tape.find_fault(schema::holds_records, Fault::is_rejected)
}

/// The data about a PDU that is only available in the first pass.
#[derive(Debug)]
pub struct NewPdu {
    /// The id that the PDU was given.
    pub id: PduId,
    /// The correlation id; `None` if the PDU ends before it.
    pub correlation_id: Option<i32>,
    /// For a response: the exchange that it completes, if its request was captured.
    pub exchange: Option<Exchange<PendingRequest>>,
    /// Whether this is the first request on its connection.
    is_first_request: bool,
    /// Whether this is the first workload request on its connection.
    begins_work: bool,
}

/// The body of a request or response that may be used as evidence.
#[derive(Clone, Copy, Debug)]
pub struct MessageBody<'a> {
    kind: &'static MessageSpec,
    version: i16,
    view: StructView<'a>,
    /// The original sender, if the message is inside an Envelope.
    forwarded: Option<ForwardedClient>,
}

/// A PDU that the first pass has just decoded.
#[derive(Debug)]
pub struct DecodedPdu<'a> {
    /// The direction, the API and the counterpart.
    pub dissection: &'a Dissection,
    /// The id, and the exchange that the PDU completes.
    pub new_pdu: &'a NewPdu,
    /// The bytes, and their position in the capture.
    pub pdu: &'a Pdu<'a>,
    /// The decoded fields and faults.
    pub tape: &'a Tape,
    /// The message; `None` if it is malformed or was not decoded.
    pub body: Option<MessageBody<'a>>,
    /// The partitions in a Produce or Fetch message, which are read once for all checks and updates.
    pub partitions: &'a [PartitionEntry<'a>],
    /// False only for a Produce request with `acks=0`.
    expects_response: bool,
}

impl<'a> DecodedPdu<'a> {
    /// Combines the results of decoding. `view` is the [evidence](Dissection::evidence) of the PDU.
    #[inline]
    pub fn new(
        dissection: &'a Dissection,
        new_pdu: &'a NewPdu,
        pdu: &'a Pdu<'a>,
        tape: &'a Tape,
        view: Option<StructView<'a>>,
        partitions: &'a [PartitionEntry<'a>],
    ) -> Self {
        let body = dissection.body.zip(view).map(|(kind, view)| MessageBody {
            kind,
            version: dissection.body_version,
            view,
            forwarded: None,
        });
        DecodedPdu {
            dissection,
            new_pdu,
            pdu,
            tape,
            body,
            partitions,
            expects_response: view.is_none_or(produce::expects_response),
        }
    }

    /// A reference to the PDU, for citing it as evidence.
    #[inline]
    pub fn pdu_ref(&self) -> PduRef {
        PduRef::new(self.new_pdu.id, self.pdu.frame)
    }

    /// The sender of the request. `connection` must be that of the PDU.
    #[inline]
    pub fn client(&self, connection: &Connection) -> ClientKey {
        connection.client_key(self.client_side(), self.request_id())
    }

    /// The receiver of the request. `connection` must be that of the PDU.
    #[inline]
    pub fn server(&self, connection: &Connection) -> Endpoint {
        connection.endpoints[self.client_side().other()]
    }

    fn client_side(&self) -> Side {
        self.dissection.client_side(self.pdu.sender)
    }

    fn is_request(&self) -> bool {
        self.dissection.direction == Direction::Request
    }

    /// The request of a response if that was captured, and otherwise the PDU itself.
    fn request_id(&self) -> PduId {
        self.dissection.request.unwrap_or(self.new_pdu.id)
    }
}
