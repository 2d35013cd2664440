//! How the producers of each topic number the messages of a Protobuf schema. Fetched records do not tell who has written them.

use std::hash::BuildHasher;

use foldhash::quality::FixedState;
use kraft_protocol::decode::schema_registry::MessageNumbering;
use kraft_protocol::util::{Cache, limits};

/// By the hash of a topic's name. `None` if its producers disagree, or if the library of one is unknown.
#[derive(Debug, Default)]
pub struct TopicWriters(Cache<u64, Option<MessageNumbering>, { limits::PARTICIPANTS }>);

impl TopicWriters {
    /// Adds a producer of a topic.
    pub(crate) fn add(&mut self, topic: &[u8], numbering: Option<MessageNumbering>) {
        let common = self.0.get_or_insert_with(hash_of(topic), || numbering);
        if *common != numbering {
            *common = None;
        }
    }

    /// The numbering of all producers that the topic has had so far, if that is known.
    pub fn numbering_of(&self, topic: &[u8]) -> Option<MessageNumbering> {
        *self.0.get(&hash_of(topic))?
    }
}

fn hash_of(topic: &[u8]) -> u64 {
    FixedState::default().hash_one(topic)
}
