//! The names of topic ids, and topics that do not exist or have no leader.

use foldhash::HashMap;

use super::text::Text;
use crate::bytes::pdu::PduId;

/// The maximum number of topics.
const MAX_TOPICS: usize = 100_000;

/// A topic, or one of its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Target {
    /// The name of the topic.
    pub topic: Text,
    /// The number of the partition.
    pub partition: Option<i32>,
}

impl Target {
    /// A topic as a whole.
    pub const fn topic(topic: Text) -> Target {
        Target { topic, partition: None }
    }
}

/// The topics of a capture.
#[derive(Debug, Default)]
pub struct Topics {
    by_id: HashMap<u128, (Text, PduId)>,
    /// Topics that clients cannot use, with the error code: since when, and the first response that says so.
    failing: HashMap<(Text, i64), (i64, PduId)>,
}

impl Topics {
    /// Whether no topic is known.
    pub fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// The name of a topic, and the PDU that contained it first.
    pub fn name(&self, id: [u8; 16]) -> Option<(Text, PduId)> {
        self.by_id.get(&u128::from_be_bytes(id)).copied()
    }

    /// Since when a topic has had this error, and the response that says so.
    pub fn failing(&self, topic: Text, error: i64) -> Option<(i64, PduId)> {
        self.failing.get(&(topic, error)).copied()
    }

    /// Whether any topic has an error.
    pub fn is_any_failing(&self) -> bool {
        !self.failing.is_empty()
    }

    /// Records that a topic has an error.
    pub fn record_error(&mut self, topic: Text, error: i64, since: (i64, PduId)) {
        if self.failing.len() < MAX_TOPICS {
            self.failing.entry((topic, error)).or_insert(since);
        }
    }

    /// Records that a topic does not have an error any more.
    pub fn recover(&mut self, topic: Text, error: i64) {
        self.failing.remove(&(topic, error));
    }

    /// Records the name of a topic id. The zero id is ignored.
    pub fn learn(&mut self, id: [u8; 16], name: Text, seen: PduId) {
        if id != [0; 16] && self.by_id.len() < MAX_TOPICS {
            self.by_id.entry(u128::from_be_bytes(id)).or_insert((name, seen));
        }
    }
}
