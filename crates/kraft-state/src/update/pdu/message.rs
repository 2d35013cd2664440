//! Reads the [`Facts`] of a message, with what the state knows about its connection.

use kraft_protocol::bytes::{ByteRange, StructView, Tape};
use kraft_protocol::schema::messages::*;
use kraft_protocol::views::{AnyMessage, Body};

use super::{DecodedPdu, Dissection, MessageBody, Pdu};
use crate::facts::image::LogFetch;
use crate::facts::{
    ApiVersions, ClientKey, Facts, FetchedPartition, ForwardedClient, GroupRequest, GroupResponse, HeartbeatRequest,
    HeartbeatResponse, MessageContent, QuorumMessage, Registration, RequestInfo, ResponseErrors, SaslStep, group,
    metadata, quorum,
};
use crate::model::connection::PendingRequest;
use crate::query::raft;
use crate::state::State;

/// The owner of the values that the [`Facts`] of a message borrow.
#[derive(Debug)]
pub struct MessageParts<'a> {
    client: ClientKey,
    quorum_message: Option<QuorumMessage<'a>>,
    content: MessageContent<'a>,
}

impl<'a> DecodedPdu<'a> {
    /// Reads the parts of a message that both the checks and the state need.
    #[inline]
    pub fn read_parts(&self, body: &MessageBody<'a>, state: &State) -> MessageParts<'a> {
        let client = match body.forwarded {
            Some(forwarded) => forwarded.client,
            None => self.client(state.connection(self.pdu.connection)),
        };
        MessageParts {
            client,
            quorum_message: quorum::read(body.view, self.request_info().quorum_request().is_some()),
            content: self.read_content(body, client, state).unwrap_or(MessageContent::Other),
        }
    }

    /// Combines a message with what was read from it, its position and its parties.
    #[inline]
    pub fn facts(
        &self,
        body: &MessageBody<'a>,
        parts: &'a MessageParts,
        errors: &'a ResponseErrors,
        state: &State,
    ) -> Facts<'a> {
        let pdu = self.pdu;
        let connection = state.connection(pdu.connection);
        Facts {
            kind: body.kind,
            message: body.view,
            partitions: self.partitions,
            direction: self.dissection.direction,
            version: body.version,
            id: self.new_pdu.id,
            now: pdu.frame.time,
            frame: pdu.frame.frame,
            connection: pdu.connection,
            client: parts.client,
            user: body
                .forwarded
                .map_or(connection.session.user, |forwarded| forwarded.user),
            server: self.server(connection),
            is_local: connection.is_local,
            is_complete: self.tape.stop().is_none(),
            is_too_late: pdu.is_too_late(connection),
            request: self.dissection.request,
            request_info: self.request_info(),
            is_forwarded: body.forwarded.is_some(),
            length: pdu.length,
            error: read_error_code(body.view.into()),
            errors,
            correlation_id: self.new_pdu.correlation_id,
            content: &parts.content,
            log: None,
            quorum_message: parts
                .quorum_message
                .as_ref()
                .map(|message| (message, raft::cluster_of_message(message, pdu.connection, state))),
        }
    }

    /// Returns the message inside an Envelope, and stores its original sender in `pending`. Returns `None` for any other
    /// message.
    #[inline]
    pub fn open_envelope(
        &self,
        envelope: &MessageBody,
        pending: &mut PendingRequest,
        state: &State,
    ) -> Option<MessageBody<'a>> {
        let inner = self.dissection.inner?;
        pending.forwarded = match &self.new_pdu.exchange {
            Some(exchange) => exchange.fact.forwarded,
            None if self.is_request() => Some(ForwardedClient::read(&envelope.view, &state.names)),
            None => None,
        };
        let version = inner.api.version;
        Some(MessageBody {
            kind: inner.message,
            version: inner.older_layout().unwrap_or(version),
            view: StructView::nested(self.tape.events(), self.pdu.captured, inner.message.id)?,
            forwarded: pending.forwarded,
        })
    }

    /// For a response: the data that was kept of its request.
    fn request_info(&self) -> &'a RequestInfo {
        match &self.new_pdu.exchange {
            Some(exchange) => &exchange.fact.info,
            None => &RequestInfo::Other,
        }
    }

    /// Reads the content that is specific to an API. Returns `None` if the message has none.
    fn read_content(&self, body: &MessageBody<'a>, client: ClientKey, state: &State) -> Option<MessageContent<'a>> {
        let content = match Body::new(body.view) {
            Body::FetchResponse(_) => MessageContent::Fetched(self.read_fetched_partitions(state)?),
            // This is a shortcut for very common messages.
            Body::FetchRequest(_) | Body::ProduceRequest(_) | Body::ProduceResponse(_) => return None,
            Body::BrokerHeartbeatRequest(request) => {
                let cluster = state.cluster_of_heartbeats(self.pdu.connection);
                MessageContent::Heartbeat(HeartbeatRequest::read(request, cluster)?)
            }
            Body::BrokerHeartbeatResponse(response) => {
                MessageContent::HeartbeatResponse(HeartbeatResponse::read(response))
            }
            Body::BrokerRegistrationRequest(request) => {
                let is_complete = self.tape.stop().is_none();
                MessageContent::Registration(Registration::read(request, client.host, is_complete, &state.names)?)
            }
            Body::ApiVersionsResponse(response) => {
                MessageContent::ApiVersions(ApiVersions::read(response, self.new_pdu.id))
            }
            _ if group::REQUESTS.contains(&body.kind.id) => {
                MessageContent::GroupRequest(GroupRequest::read(body.view)?)
            }
            _ if group::RESPONSES.contains(&body.kind.id) => {
                MessageContent::GroupResponse(GroupResponse::read(body.view, self.tape.stop().is_none())?)
            }
            _ => MessageContent::Sasl(SaslStep::read(
                body.view,
                self.dissection.hides_strings(),
                &state.names,
            )?),
        };
        Some(content)
    }

    /// Reads the partitions of a Fetch response whose position is known. Returns `None` if a replica gets them.
    fn read_fetched_partitions(&self, state: &State) -> Option<Vec<FetchedPartition<'a>>> {
        let connection = state.connection(self.pdu.connection);
        let config = connection.fetch.config;
        if connection.is_from_node() {
            return None;
        }

        let with_high_watermark = self.partitions.iter().filter(|partition| partition.offset >= 0);
        let partitions = with_high_watermark.filter_map(|partition| {
            let position = connection.fetch.position(partition)?;
            partition.to_fetched(position, config.is_read_committed, &state.names)
        });
        Some(partitions.collect())
    }
}

/// Whether the decoding of other messages may depend on a PDU. It may announce a secret SASL token, give topic ids their
/// names, or name the broker that its response is about.
pub fn affects_other_messages(dissection: &Dissection, pdu: &Pdu, tape: &Tape) -> bool {
    const OF_SESSION: [i16; 3] = [
        API_VERSIONS_REQUEST.key,
        SASL_HANDSHAKE_REQUEST.key,
        SASL_AUTHENTICATE_REQUEST.key,
    ];

    let Some((kind, view)) = dissection.body.zip(dissection.evidence(pdu.captured, tape)) else {
        return true;
    };
    OF_SESSION.contains(&kind.key)
        || dissection.inner.is_some()
        || metadata::names_topic_ids(kind)
        || AnyMessage::from(view).broker_id().is_some()
        || kind.id == FETCH_SNAPSHOT_RESPONSE.id
        || LogFetch::read(view).is_some_and(|fetch| !fetch.batches.is_empty())
}

/// Reads the top-level error code of a response, and its bytes in the PDU.
fn read_error_code(message: AnyMessage) -> Option<(i64, ByteRange)> {
    let error = message.error_code_field()?;
    Some((error.int()?, error.range()))
}
