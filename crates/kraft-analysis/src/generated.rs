//! Generated fields: values that are shown with a message, but are not in its bytes. Wireshark's protocol tree and the
//! messages of the library show the same ones.

use kraft_protocol::bytes::FieldId;
use kraft_protocol::decode::records::{RECORD_KEY, RECORD_VALUE, SET_KEY, SET_VALUE};
use kraft_protocol::decode::{METADATA_TOPIC, METADATA_TOPIC_ID};
use kraft_protocol::schema::messages::FIND_COORDINATOR_REQUEST;
use kraft_protocol::schema::{self, FieldSubject, header};
use kraft_protocol::util::{ConnectionId, Direction, Name, NameKind};
use kraft_state::Timing;
use kraft_state::net::NamedBroker;

use super::Analysis;
use super::pdu::Summary;

/// For the key or value of a message of magic 0 or 1: the field of magic 2 under which it is repeated.
pub const fn current_format_field(id: FieldId) -> Option<FieldId> {
    match id {
        SET_KEY => Some(RECORD_KEY),
        SET_VALUE => Some(RECORD_VALUE),
        _ => None,
    }
}

impl Summary {
    /// For a response: the API key and version fields of its request, with their values.
    ///
    /// Returns `None` for a request, or if the request was not captured.
    #[inline]
    pub fn api_of_request(&self) -> Option<[(FieldId, i16); 2]> {
        if self.direction != Direction::Response {
            return None;
        }
        let (key, version) = self.api?;
        Some([(header::API_KEY, key), (header::API_VERSION, version)])
    }
}

impl Analysis {
    /// For a response: the field of its request that names a broker, and the broker id.
    ///
    /// Returns `None` for a request, or if the request names no broker or was not captured.
    #[inline]
    pub fn broker_of_request(&self, response: &Summary) -> Option<(FieldId, i32)> {
        if response.direction != Direction::Response {
            return None;
        }
        let (key, _) = response.api?;
        let NamedBroker::Id(broker) = self.state.capture.pdus.named_broker(response.id?)? else {
            return None;
        };
        let request = schema::api(key)?.request;
        Some((request.field_id(schema::broker_id_ord(request)?), broker))
    }

    /// For a response: the client id of its request, or `None` if that has none or was not captured.
    #[inline]
    pub fn client_of_request(&self, response: &Summary, connection: ConnectionId) -> Option<Name> {
        let request = response.request?;
        self.state.connection(connection).client_id(request)
    }

    /// The group ids and transactional ids that a message is about, but does not have under their common filter names.
    /// These are the ids in the request of a response, and the keys of a FindCoordinator request.
    pub fn implied_ids(&self, summary: &Summary) -> impl Iterator<Item = (FieldSubject, Name)> {
        let is_lookup = summary.body.is_some_and(|body| body.id == FIND_COORDINATOR_REQUEST.id);
        let request = if is_lookup { summary.id } else { summary.request };
        let ids = request
            .into_iter()
            .flat_map(|request| self.state.connections.request_ids.of_request(request));
        ids.map(|id| match id.kind() {
            NameKind::Group => (FieldSubject::Group, id),
            _ => (FieldSubject::Transaction, id),
        })
    }

    /// For a response: the timing of its exchange. Returns `None` for a request, or if the request was not captured.
    pub fn timing_of(&self, response: &Summary) -> Option<Timing> {
        let (Some(id), Some(_)) = (response.id, response.request) else {
            return None;
        };
        self.state.latency.timings.get(id)
    }

    /// Calls `read` with the name of a topic id, which the name table only lends. Returns `None` if the name is unknown.
    pub fn read_topic_name<T>(&self, id: [u8; 16], read: impl FnOnce(&[u8]) -> T) -> Option<T> {
        match self.state.names.topic_name(id) {
            Some((name, _)) => Some(read(&self.state.names.bytes(name))),
            None if id == METADATA_TOPIC_ID => Some(read(METADATA_TOPIC)),
            None => None,
        }
    }

    /// The number of the frame that gives the name of a topic id, or `None` if no frame does.
    pub fn frame_of_topic_name(&self, id: [u8; 16]) -> Option<u32> {
        let (_, pdu) = self.state.names.topic_name(id)?;
        self.state.capture.pdus.frame(pdu)
    }
}
