//! Remembers when records were first sent, for the delays of their retries and deliveries.
//!
//! A delivery is recognized by its offset. An attempt without an offset is recognized by the timestamp that its producer
//! has given to the record, which a retry keeps. Both also need the same partition, key and value.

use std::hash::BuildHasher;

use foldhash::HashMap;
use foldhash::quality::FixedState;
use kraft_protocol::util::{TimeDelta, Timestamp};

use super::record::{Record, RecordDirection};

/// At least this many of the latest produced records are remembered, and at most twice as many.
const MIN_REMEMBERED: usize = 900_000;

/// What tells a record from others with the same content.
#[derive(Clone, Copy, Hash)]
enum RecordMark {
    Offset(i64),
    CreatedAt(i64),
}

/// The time of the first attempt for each recent record, by a hash.
#[derive(Debug, Default)]
pub(super) struct FirstSends {
    recent: HashMap<u64, Timestamp>,
    older: HashMap<u64, Timestamp>,
}

/// What identifies one attempt to send a record, or one delivery.
#[derive(Clone, Copy, Debug)]
pub(super) struct RecordSend {
    by_offset: Option<u64>,
    by_time: Option<u64>,
    time: Timestamp,
    direction: RecordDirection,
    /// A producer only retries a record if it expects a response.
    expects_response: bool,
}

impl RecordSend {
    pub(super) fn of(record: &Record, expects_response: bool) -> RecordSend {
        let hasher = FixedState::default();
        let place = (&record.topic, &record.topic_id, record.partition);
        let content = hasher.hash_one((place, record.key.as_bytes(), record.payload.as_bytes()));
        let hash_of = |mark: RecordMark| hasher.hash_one((content, mark));
        RecordSend {
            by_offset: record.offset.map(RecordMark::Offset).map(hash_of),
            by_time: record.created_at.map(RecordMark::CreatedAt).map(hash_of),
            time: record.time,
            direction: record.direction,
            expects_response,
        }
    }
}

impl FirstSends {
    /// Returns the time since a record was first sent; `None` for its first attempt, and if none was seen.
    pub(super) fn delay_of(&mut self, send: RecordSend) -> Option<TimeDelta> {
        let RecordSend { by_offset, by_time, .. } = send;
        let first = match send.direction {
            RecordDirection::Fetch => self.get(by_offset).or_else(|| self.get(by_time)),
            // If the broker drops a retry as a duplicate, it answers with the same offset.
            RecordDirection::Produce if send.expects_response => self.get(by_time).or_else(|| self.get(by_offset)),
            RecordDirection::Produce => None,
        };
        if let (RecordDirection::Produce, Some(hash)) = (send.direction, by_offset.or(by_time)) {
            self.insert(hash, first.unwrap_or(send.time));
        }
        // Two equal records in one request are not each other's retries.
        let earlier = first.filter(|first| *first != send.time || send.direction == RecordDirection::Fetch);
        earlier.map(|first| send.time - first)
    }

    fn get(&self, hash: Option<u64>) -> Option<Timestamp> {
        let hash = hash?;
        self.recent.get(&hash).or_else(|| self.older.get(&hash)).copied()
    }

    fn insert(&mut self, hash: u64, time: Timestamp) {
        if self.recent.len() >= MIN_REMEMBERED {
            std::mem::swap(&mut self.recent, &mut self.older);
            self.recent.clear();
        }
        self.recent.entry(hash).or_insert(time);
    }
}
