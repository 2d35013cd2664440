//! How far readers are behind: for each partition of a Fetch response, its high watermark less the offset that was asked for.
//!
//! A client does not repeat offsets that have not changed since its last request (KIP-227), so the last ones of each connection are
//! kept.

use std::collections::hash_map::Entry;
use std::hash::BuildHasher;

use foldhash::HashMap;

use crate::bytes::pdu::{ConnectionId, PduId};
use crate::bytes::tape::{FieldId, View};
use crate::schema::messages::{FETCH_REQUEST, FETCH_RESPONSE, SHARE_FETCH_REQUEST};
use crate::schema::{self, Message};

/// Where a Fetch response has the high watermark of a partition.
pub const HIGH_WATERMARK: FieldId = FETCH_RESPONSE.id_of("Responses.Response.Partitions.Partition.HighWatermark");

/// The maximum number of partitions whose last offset is kept, over all connections.
const MAX_PARTITIONS: usize = 1_000_000;
/// The maximum number of partitions in responses whose lag is known.
const MAX_LAGS: usize = 10_000_000;

/// The `ord`s of the fields that name a partition, and of the offset that matters.
struct OffsetFields {
    topics: u16,
    name: u16,
    id: u16,
    partitions: u16,
    number: u16,
    offset: u16,
}

const ASKED: OffsetFields = OffsetFields {
    topics: FETCH_REQUEST.ord("Topics"),
    name: FETCH_REQUEST.ord("Topics.Topic.Topic"),
    id: FETCH_REQUEST.ord("Topics.Topic.TopicId"),
    partitions: FETCH_REQUEST.ord("Topics.Topic.Partitions"),
    number: FETCH_REQUEST.ord("Topics.Topic.Partitions.Partition.Partition"),
    offset: FETCH_REQUEST.ord("Topics.Topic.Partitions.Partition.FetchOffset"),
};
const ANSWERED: OffsetFields = OffsetFields {
    topics: FETCH_RESPONSE.ord("Responses"),
    name: FETCH_RESPONSE.ord("Responses.Response.Topic"),
    id: FETCH_RESPONSE.ord("Responses.Response.TopicId"),
    partitions: FETCH_RESPONSE.ord("Responses.Response.Partitions"),
    number: FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.PartitionIndex"),
    offset: HIGH_WATERMARK.ord,
};

/// How long a client lets the server wait for new records.
const WAITS: [FieldId; 2] = [FETCH_REQUEST.id_of("MaxWaitMs"), SHARE_FETCH_REQUEST.id_of("MaxWaitMs")];

/// A partition, by a hash of its topic, on a connection.
type PartitionKey = (ConnectionId, u64, i64);

/// The offsets of all readers.
#[derive(Debug, Default)]
pub struct Offsets {
    asked: HashMap<PartitionKey, i64>,
    /// For each connection up to the last one with Fetch requests: how long the server may wait for new records before it answers, in
    /// milliseconds. Clients do not change this.
    waits: Vec<i32>,
    /// For each response with known partitions, where they start in `lags`.
    firsts: Vec<(PduId, usize)>,
    /// The place of the high watermark in the response, and the lag.
    lags: Vec<(u32, i64)>,
}

impl Offsets {
    /// Reads a message in the first pass. Most are not Fetch messages.
    pub fn read<'a>(&mut self, message: &Message, connection: ConnectionId, id: PduId, view: impl Fn() -> View<'a>) {
        if let Some(wait) = WAITS.iter().find(|wait| wait.message == message.id) {
            let (ms, place) = (view().int(wait.ord).and_then(|ms| i32::try_from(ms).ok()), connection.0 as usize);
            self.waits.resize(self.waits.len().max(place + 1), 0);
            self.waits[place] = ms.unwrap_or(self.waits[place]);
        }
        if message.id == FETCH_REQUEST.id {
            ASKED.read(&view(), self.asked.hasher().clone(), |topic, partition, _, offset| {
                let has_room = self.asked.len() < MAX_PARTITIONS;
                match self.asked.entry((connection, topic, partition)) {
                    Entry::Occupied(mut known) => *known.get_mut() = offset,
                    Entry::Vacant(place) if has_room => _ = place.insert(offset),
                    Entry::Vacant(_) => {}
                }
            });
        } else if message.id == FETCH_RESPONSE.id && self.lags.len() < MAX_LAGS {
            let first = self.lags.len();
            ANSWERED.read(&view(), self.asked.hasher().clone(), |topic, partition, at, high_watermark| {
                let asked = self.asked.get(&(connection, topic, partition)).filter(|_| high_watermark >= 0);
                self.lags.extend(asked.map(|asked| (at, high_watermark.saturating_sub(*asked))));
            });
            if self.lags.len() > first {
                self.firsts.push((id, first));
            }
        }
    }

    /// How long the server may wait before it answers a Fetch request, in nanoseconds. 0 for other APIs.
    pub fn wait_ns(&self, connection: ConnectionId, key: i16) -> i64 {
        let may_wait = WAITS.iter().any(|wait| schema::api(key).is_some_and(|api| api.request.id == wait.message));
        let ms = self.waits.get(connection.0 as usize).copied().filter(|ms| may_wait && *ms > 0);
        i64::from(ms.unwrap_or(0)) * 1_000_000
    }

    /// The lag of the partition whose high watermark is at this place of a response.
    pub fn lag(&self, response: PduId, at: u32) -> Option<i64> {
        let place = self.firsts.binary_search_by_key(&response, |(id, _)| *id).ok()?;
        let end = self.firsts.get(place + 1).map_or(self.lags.len(), |(_, next)| *next);
        let lags = &self.lags[self.firsts[place].1..end];
        Some(lags[lags.binary_search_by_key(&at, |(at, _)| *at).ok()?].1)
    }
}

impl OffsetFields {
    /// Calls `take` for each partition: with a hash of its topic, its number, and the place and value of the offset.
    fn read(&self, view: &View, hasher: impl BuildHasher, mut take: impl FnMut(u64, i64, u32, i64)) {
        for topic in view.structs(self.topics) {
            let name = topic.find(self.id).or_else(|| topic.find(self.name));
            let hash = hasher.hash_one(name.map(|name| name.payload()));
            for partition in topic.structs(self.partitions) {
                if let Some((number, offset)) = partition.int(self.number).zip(partition.find(self.offset)) {
                    take(hash, number, offset.at, offset.int().unwrap_or(-1));
                }
            }
        }
    }
}
