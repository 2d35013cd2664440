//! The topics of a cluster, with the state of each partition.

use std::collections::hash_map::Entry;
use std::hash::Hash;

use foldhash::HashMap;
use kraft_protocol::util::{Name, limits};

use crate::facts::image::Placement;

/// The state of a partition, and the frames that have first shown its parts.
#[derive(Clone, Debug, Default)]
pub(crate) struct PlacedPartition {
    /// The state.
    pub(crate) placement: Placement,
    /// The frame of the last change.
    pub(crate) frame: u32,
    /// The frame of the last election.
    pub(crate) leader_frame: u32,
    /// The frame since which no replica has moved to another directory.
    pub(crate) directories_frame: u32,
    /// The number of gaps in the log before the leader epoch was last known.
    pub(crate) gaps: u32,
}

/// A topic.
#[derive(Clone, Debug, Default)]
pub(crate) struct PlacedTopic {
    pub(crate) name: Option<Name>,
    pub(crate) id: Option<[u8; 16]>,
    /// The last frame that has described it.
    pub(crate) frame: u32,
    /// A hash of its last description in a response.
    pub(crate) digest: u64,
    pub(crate) partitions: HashMap<i32, PlacedPartition>,
}

/// Topics by their name or their id, up to [`limits::PARTITIONS`] of them and as many partitions.
#[derive(Clone, Debug)]
pub(crate) struct PlacedTopics<K> {
    topics: HashMap<K, PlacedTopic>,
    partition_count: usize,
    /// How often a topic or a partition did not fit.
    pub(crate) overflows: u64,
}

impl<K> Default for PlacedTopics<K> {
    fn default() -> Self {
        PlacedTopics {
            topics: HashMap::default(),
            partition_count: 0,
            overflows: 0,
        }
    }
}

impl<K: Copy + Eq + Hash> PlacedTopics<K> {
    /// A topic, which is added if it is new. Returns `None` if it does not fit.
    pub(crate) fn topic(&mut self, key: K) -> Option<&mut PlacedTopic> {
        if self.topics.len() >= limits::PARTITIONS && !self.topics.contains_key(&key) {
            self.overflows += 1;
            return None;
        }
        Some(self.topics.entry(key).or_default())
    }

    /// A partition of a known topic, which is added if it is new. Returns `None` if it does not fit.
    pub(crate) fn partition(&mut self, key: K, index: i32) -> Option<&mut PlacedPartition> {
        match self.topics.get_mut(&key)?.partitions.entry(index) {
            Entry::Occupied(known) => Some(known.into_mut()),
            Entry::Vacant(_) if self.partition_count >= limits::PARTITIONS => {
                self.overflows += 1;
                None
            }
            Entry::Vacant(new) => {
                self.partition_count += 1;
                Some(new.insert(PlacedPartition::default()))
            }
        }
    }

    pub(crate) fn get(&self, key: K) -> Option<&PlacedTopic> {
        self.topics.get(&key)
    }

    pub(crate) fn remove(&mut self, key: K) -> Option<PlacedTopic> {
        let topic = self.topics.remove(&key)?;
        self.partition_count -= topic.partitions.len();
        Some(topic)
    }

    /// All topics, in no particular order.
    pub(crate) fn all(&self) -> impl Iterator<Item = &PlacedTopic> {
        self.topics.values()
    }
}
