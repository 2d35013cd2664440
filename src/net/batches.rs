//! The sizes of large batches in recent Produce requests. A response that refuses one does not repeat its size.

use foldhash::HashMap;

use crate::bytes::pdu::{ConnectionId, PduId};
use crate::bytes::tape::View;
use crate::schema::messages::PRODUCE_REQUEST as PRODUCE;

/// The maximum number of connections.
const MAX_CONNECTIONS: usize = 10_000;
/// The number of requests per connection. Producers send at most five before they wait for a response.
const MOST: usize = 5;
/// No topic refuses smaller requests because of their size, unless somebody wants it to.
const LARGE: u32 = 10_000;

/// The largest batch of each recent request.
#[derive(Debug, Default)]
pub struct LargestBatches(HashMap<ConnectionId, [(PduId, u32); MOST]>);

impl LargestBatches {
    /// Whether a request may contain a large batch.
    pub fn may_matter(message: u16, length: u32) -> bool {
        message == PRODUCE.id && length >= LARGE
    }

    /// Reads a Produce request.
    pub fn read(&mut self, connection: ConnectionId, request: PduId, view: &View) {
        const TOPICS: u16 = PRODUCE.ord("TopicData");
        const PARTITIONS: u16 = PRODUCE.ord("TopicData.TopicProduceData.PartitionData");
        const RECORDS: u16 = PRODUCE.ord("TopicData.TopicProduceData.PartitionData.PartitionProduceData.Records");
        let partitions = view.structs(TOPICS).flat_map(|topic| topic.structs(PARTITIONS));
        let largest = partitions.map(|partition| partition.length(RECORDS)).max().unwrap_or(0);
        if self.0.len() < MAX_CONNECTIONS || self.0.contains_key(&connection) {
            let recent = self.0.entry(connection).or_insert([(PduId(u32::MAX), 0); MOST]);
            recent.rotate_right(1);
            recent[0] = (request, largest);
        }
    }

    /// The size of the largest batch in a request, in bytes.
    pub fn largest(&self, connection: ConnectionId, request: PduId) -> Option<u32> {
        let recent = self.0.get(&connection)?;
        recent.iter().find(|(of, _)| *of == request).map(|(_, size)| *size)
    }
}
