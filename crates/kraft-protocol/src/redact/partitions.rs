//! Renumbers the partitions of the coordinators' topics. The partition to which a coordinator writes is a hash of the group or the
//! transactional id, and the times of those writes would link it to a made-up name.
//!
//! The messages that describe the replicas of all partitions keep their numbers, because their order would reveal the new ones.
//! So partitions that the analysis knows to have different replicas do not trade places, and the diagnosis stays the same.

use foldhash::HashMap;

use super::copy::CleanCopy;
use super::random::Random;
use super::record_order::sort_records;
use crate::bytes::{ByteRange, FieldNode, FieldValue, Tape, TapeNodes};
use crate::schema::messages::{
    ALTER_PARTITION_REASSIGNMENTS_REQUEST, ALTER_PARTITION_REQUEST, ALTER_REPLICA_LOG_DIRS_REQUEST,
    ASSIGN_REPLICAS_TO_DIRS_REQUEST, CONTROLLED_SHUTDOWN_REQUEST, CREATE_TOPICS_REQUEST,
    DESCRIBE_TOPIC_PARTITIONS_REQUEST, ELECT_LEADERS_REQUEST, ENVELOPE_REQUEST, LEADER_AND_ISR_REQUEST,
    LIST_PARTITION_REASSIGNMENTS_REQUEST, METADATA_REQUEST, STOP_REPLICA_REQUEST, UPDATE_METADATA_REQUEST,
};
use crate::schema::{CoordinatorTopic, FilterId, holds_records};

/// The APIs that describe or change the replicas of partitions, like the metadata log.
const DESCRIBING_APIS: [i16; 14] = [
    METADATA_REQUEST.key,
    DESCRIBE_TOPIC_PARTITIONS_REQUEST.key,
    CREATE_TOPICS_REQUEST.key,
    ALTER_PARTITION_REQUEST.key,
    ALTER_PARTITION_REASSIGNMENTS_REQUEST.key,
    LIST_PARTITION_REASSIGNMENTS_REQUEST.key,
    ELECT_LEADERS_REQUEST.key,
    ALTER_REPLICA_LOG_DIRS_REQUEST.key,
    ASSIGN_REPLICAS_TO_DIRS_REQUEST.key,
    ENVELOPE_REQUEST.key,
    LEADER_AND_ISR_REQUEST.key,
    UPDATE_METADATA_REQUEST.key,
    STOP_REPLICA_REQUEST.key,
    CONTROLLED_SHUTDOWN_REQUEST.key,
];

/// The default of `offsets.topic.num.partitions`, and of its counterparts for transactions and share groups.
const DEFAULT_PARTITIONS: usize = 50;
/// Higher numbers stay. No coordinator's topic has that many partitions.
const MAX_PARTITIONS: usize = 100_000;

/// The new numbers of the partitions.
#[derive(Default)]
pub struct PartitionShuffle {
    topics: HashMap<[u8; 16], CoordinatorTopic>,
    /// For each topic, the new number of each partition, as far as it was drawn.
    numbers: [Vec<i32>; CoordinatorTopic::ALL.len()],
    random: Random,
}

impl PartitionShuffle {
    /// Records that a topic id is that of a coordinator's topic.
    pub fn add_id(&mut self, id: [u8; 16], topic: CoordinatorTopic) {
        self.topics.insert(id, topic);
    }

    /// Draws the numbers for a topic. Only partitions with an equal `placement` trade places. `count` is `None` if the capture does
    /// not show the size of the topic.
    pub fn draw<P: Ord>(&mut self, topic: CoordinatorTopic, count: Option<usize>, placement: impl Fn(i32) -> P) {
        let count = count.unwrap_or(DEFAULT_PARTITIONS).min(MAX_PARTITIONS) as i32;
        let mut partitions = Vec::from_iter((0..count).map(|index| (placement(index), index)));
        partitions.sort_unstable();

        let numbers = &mut self.numbers[topic as usize];
        *numbers = Vec::from_iter(0..count);
        for alike in partitions.chunk_by(|(one, _), (other, _)| one == other) {
            let mut drawn = Vec::from_iter(alike.iter().map(|(_, index)| *index));
            self.random.shuffle(&mut drawn);
            for ((_, old), new) in alike.iter().zip(drawn) {
                numbers[*old as usize] = new;
            }
        }
    }

    /// Renumbers the partitions in the clean copy of a message of this API, and sorts their records.
    pub fn renumber(&mut self, copy: &mut CleanCopy, tape: &Tape, api: i16) {
        if !DESCRIBING_APIS.contains(&api) {
            self.renumber_topics(copy, tape.nodes(copy.source));
        }
    }

    fn renumber_topics(&mut self, copy: &mut CleanCopy, nodes: TapeNodes) {
        let mut topic = None;
        for field in nodes.fields() {
            if field.value.is_none() {
                match topic {
                    Some(topic) => self.renumber_list(copy, &field, topic),
                    None => self.renumber_topics(copy, field.children()),
                }
                continue;
            }
            let found = match field.spec().filter {
                Some(FilterId::TOPIC) => CoordinatorTopic::from_name(field.payload()),
                Some(FilterId::TOPIC_ID) => self.topics.get(field.payload()).copied(),
                _ => continue,
            };
            topic = topic.or(found);
            // The partitions and records of another topic are most of the traffic.
            if topic.is_none() && field.payload().iter().any(|byte| *byte != 0) {
                return;
            }
        }
    }

    fn renumber_list(&mut self, copy: &mut CleanCopy, list: &FieldNode, topic: CoordinatorTopic) {
        for element in list.children().fields() {
            let is_index = |field: &FieldNode| field.spec().filter == Some(FilterId::PARTITION);
            let index = match element.value {
                Some(_) => Some(element).filter(is_index),
                None => element.children().fields().find(is_index),
            };
            let Some(FieldNode {
                range,
                value: Some(FieldValue::Int(old)),
                ..
            }) = index
            else {
                return;
            };
            let new = self.number_of(topic, old as i32);
            copy.put(range.at as usize, &new.to_be_bytes());
            if element.value.is_none()
                && let Some(records) = element.children().fields().find(|field| holds_records(field.id))
            {
                let ByteRange { at, len } = records.payload_range();
                sort_records(copy.part(at as usize..at as usize + len as usize).clean);
            }
        }
    }

    fn number_of(&mut self, topic: CoordinatorTopic, old: i32) -> i32 {
        let Ok(index @ ..MAX_PARTITIONS) = usize::try_from(old) else {
            return old;
        };
        let numbers = &mut self.numbers[topic as usize];
        if index >= numbers.len() {
            let drawn = numbers.len();
            numbers.extend(drawn as i32..(index + 1).next_multiple_of(DEFAULT_PARTITIONS) as i32);
            self.random.shuffle(&mut numbers[drawn..]);
        }
        numbers[index]
    }
}
