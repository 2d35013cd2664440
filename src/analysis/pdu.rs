//! The input of dissection, and its result.

use crate::bytes::pdu::{ConnectionId, FrameRef, PduId};
use crate::bytes::tape::FieldId;
use crate::bytes::time::TimeDelta;
use crate::decode::message::{ForwardedMessage, RecordsWanted};
use crate::net::pdus::PduKind;
use crate::net::recognize::Side;
use crate::schema::messages::{SASL_AUTHENTICATE_REQUEST, SASL_AUTHENTICATE_RESPONSE};
use crate::schema::{self, Direction, MessageSpec, header};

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
    /// The connection.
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
pub struct Summary {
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
    /// The message inside an Envelope.
    pub inner: Option<ForwardedMessage>,
    /// For a response: its request, if that was captured.
    pub request: Option<PduId>,
    /// The frame of the matching request or response. In the first pass, the response to a request is not known yet.
    pub counterpart: Option<FrameRef>,
    /// For a response: the time since its request.
    pub response_time: Option<TimeDelta>,
}

impl Summary {
    /// Kafka's name of the API, or `None` if the key is unknown.
    pub fn api_name(&self) -> Option<&'static str> {
        let (key, _) = self.api?;
        Some(schema::api(key)?.name)
    }

    /// The side of the client, given the side that has sent this PDU.
    pub(crate) fn client_side(&self, sender: Side) -> Side {
        match self.direction {
            Direction::Request => sender,
            Direction::Response => sender.other(),
        }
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
