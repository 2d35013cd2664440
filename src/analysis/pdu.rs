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
    /// Its captured bytes, starting with the size prefix.
    pub captured: &'a [u8],
    /// Its length on the wire: 4 plus the size prefix. If the size prefix is implausible, the length up to the end of the
    /// segment.
    pub length: u32,
    /// The frame that completes it.
    pub frame: FrameRef,
    /// The connection it belongs to.
    pub connection: ConnectionId,
    /// The side that sent it.
    pub sender: Side,
    /// The side that is the server according to its port, if known.
    pub server: Option<Side>,
    /// On the first look: whether framing is lost, so that the bytes cannot be assigned to a message.
    pub is_stray: bool,
    /// Returns which records are needed. It is called only for PDUs with records or undecoded bytes.
    pub wanted_records: fn() -> RecordsWanted,
}

/// Whether the PDU is seen for the first time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pass {
    /// The first pass over the capture. Each PDU is seen once, in order, and recorded.
    First,
    /// A later look, in any order. Contains the id from the first pass, if it is known.
    Again(Option<PduId>),
}

/// The result of dissection, in addition to the events on the tape.
#[derive(Clone, Copy, Debug)]
pub struct Summary {
    /// The id of the PDU for later looks; `None` if a later look does not know it.
    pub id: Option<PduId>,
    /// The direction.
    pub direction: Direction,
    /// The kind of data.
    pub kind: PduKind,
    /// API key and version. For a response, they come from its request.
    pub api: Option<(i16, i16)>,
    /// The decoded message; `None` if the body was not decoded.
    pub body: Option<&'static MessageSpec>,
    /// The version that the body was decoded with.
    pub body_version: i16,
    /// The message inside an Envelope.
    pub inner: Option<ForwardedMessage>,
    /// The request of a response.
    pub request: Option<PduId>,
    /// The frame and time of the request or response that belongs to the PDU. In the first pass, the response to a request is
    /// not known yet.
    pub partner: Option<FrameRef>,
    /// For a response, the time since its request.
    pub response_time: Option<TimeDelta>,
}

impl Summary {
    /// Kafka's name of the API, if the key is known.
    pub fn api_name(&self) -> Option<&'static str> {
        schema::api(self.api?.0).map(|api| api.name)
    }

    /// The field that contains a SASL token, if there is one.
    pub fn sasl_token_field(&self) -> Option<FieldId> {
        const ASKED: FieldId = SASL_AUTHENTICATE_REQUEST.id_of("AuthBytes");
        const ANSWERED: FieldId = SASL_AUTHENTICATE_RESPONSE.id_of("AuthBytes");
        match self.body {
            _ if self.kind == PduKind::SaslToken => Some(header::UNDECODED),
            Some(body) => [ASKED, ANSWERED].into_iter().find(|field| field.message == body.id),
            None => None,
        }
    }

    /// Whether bytes that cannot be decoded may be secret: those of an unknown API, of no known message, and of a message that
    /// has secrets in its known versions.
    pub(crate) fn may_hide_secrets(&self) -> bool {
        let api = self
            .api
            .filter(|_| self.kind == PduKind::Message)
            .and_then(|(key, _)| schema::api(key));
        api.is_none_or(|api| api.message(self.direction).secret)
    }
}
