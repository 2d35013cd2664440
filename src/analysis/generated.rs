//! Values that are shown with a message, but are not in its bytes. Wireshark's tree and the messages of the library have the same.

use super::Analysis;
use super::pdu::Summary;
use crate::bytes::name::Name;
use crate::bytes::pdu::ConnectionId;
use crate::bytes::tape::FieldId;
use crate::decode::message::{METADATA_TOPIC, METADATA_TOPIC_ID};
use crate::net::pdus::NamedBroker;
use crate::schema::{self, Direction, header};
use crate::state::latency::tracker::Timing;

impl Summary {
    /// The header fields of a request that are also shown in its response, with their values.
    #[inline]
    pub(crate) fn api_of_request(&self) -> Option<[(FieldId, i16); 2]> {
        let (key, version) = self.api.filter(|_| self.direction == Direction::Response)?;
        Some([(header::API_KEY, key), (header::API_VERSION, version)])
    }
}

impl Analysis {
    /// For a response: the field of its request that names a broker, and the broker id.
    #[inline]
    pub(crate) fn broker_of_request(&self, response: &Summary) -> Option<(FieldId, i32)> {
        let (key, _) = response.api.filter(|_| response.direction == Direction::Response)?;
        let NamedBroker::Id(broker) = self.state.pdus.named_broker(response.id?)? else {
            return None;
        };
        let request = schema::api(key)?.request;
        Some((request.field_id(schema::broker_id_ord(request)?), broker))
    }

    /// For a response: the client id of its request.
    #[inline]
    pub(crate) fn client_of_request(&self, response: &Summary, connection: ConnectionId) -> Option<Name> {
        let request = response.request?;
        self.state.connection(connection).client_id(request)
    }

    /// For a response: the times of its call.
    pub fn timing_of(&self, response: &Summary) -> Option<Timing> {
        self.state.latency.timings.get(response.request.and(response.id)?)
    }

    /// Reads the name of a topic id, if it is known. The state shares the name, so it is only lent.
    pub(crate) fn read_topic_name<T>(&self, id: [u8; 16], read: impl FnOnce(&[u8]) -> T) -> Option<T> {
        match self.state.names.topic_name(id) {
            Some((name, _)) => Some(read(&self.state.names.bytes(name))),
            None => (id == METADATA_TOPIC_ID).then(|| read(METADATA_TOPIC)),
        }
    }

    /// The frame that has the name of a topic id.
    pub(crate) fn frame_of_topic_name(&self, id: [u8; 16]) -> Option<u32> {
        self.state.pdus.frame(self.state.names.topic_name(id)?.1)
    }
}
