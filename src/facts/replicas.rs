//! Reads which replicas of a partition are in sync. Metadata, AlterPartition and the metadata log all tell it.

use std::hash::BuildHasher;

use foldhash::quality::FixedState;
use smallvec::SmallVec;

use crate::bytes::reader::ByteReader;
use crate::bytes::tape::{StructView, Tape};
use crate::decode::message::decode;
use crate::decode::records::batch_headers;
use crate::schema::messages::{
    ALTER_PARTITION_RESPONSE as ALTERED, METADATA_RESPONSE as METADATA, PARTITION_CHANGE_RECORD as CHANGE,
};

/// The maximum number of replicas of a partition. Most have three.
const MAX_REPLICAS: usize = 32;

/// The ids of brokers.
pub(crate) type BrokerIds = SmallVec<[i32; 4]>;

/// What a message or a record says about the replicas of a partition.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct IsrUpdate {
    /// The id of the topic. A hash of its name stands for it in old versions.
    pub(crate) topic: [u8; 16],
    /// The number of the partition.
    pub(crate) partition: i32,
    /// All replicas, if it tells them.
    pub(crate) replicas: Option<BrokerIds>,
    /// Those that are in sync, if it tells them.
    pub(crate) isr: Option<BrokerIds>,
}

impl IsrUpdate {
    /// Reads a struct with these `ord`s.
    fn read(view: &StructView, topic: [u8; 16], [number, in_sync]: [u16; 2], all: Option<u16>) -> Option<IsrUpdate> {
        let brokers = |ord| {
            let ids = view
                .values(ord)
                .take(MAX_REPLICAS)
                .filter_map(|id| id.int()?.try_into().ok());
            view.count(ord)
                .map(|_| ids.collect::<BrokerIds>())
                .filter(|ids| !ids.is_empty())
        };
        Some(IsrUpdate {
            topic,
            partition: view.int(number)?.try_into().ok()?,
            replicas: all.and_then(brokers),
            isr: brokers(in_sync),
        })
    }

    /// Calls `each` with the changes of partitions in batches of the metadata log, from an offset on. Returns the offset after the batches.
    pub(crate) fn for_each_in_log(batches: &[u8], from: i64, mut each: impl FnMut(IsrUpdate)) -> i64 {
        /// A record starts with the version of its frame, and its type.
        const START: [u8; 2] = [1, CHANGE.key as u8];
        let mut tape = Tape::new();
        let mut next = from;
        let mut read = |value: &[u8]| {
            let (version, body) = value.strip_prefix(&START)?.split_first()?;
            let version = Some(i16::from(*version)).filter(|version| CHANGE.versions.contains(*version))?;
            tape.clear();
            decode(
                &CHANGE,
                version,
                &mut ByteReader::new(body, body.len() as u32),
                &mut tape,
            )
            .ok()?;
            let view = StructView::new(tape.events(), body, CHANGE.id);
            let topic = view.uuid(const { CHANGE.ord("TopicId") })?;
            IsrUpdate::read(
                &view,
                topic,
                const { [CHANGE.ord("PartitionId"), CHANGE.ord("Isr")] },
                Some(const { CHANGE.ord("Replicas") }),
            )
        };
        for batch in batch_headers(batches).filter(|batch| batch.next_offset > from) {
            next = batch.next_offset;
            batch.visit_values(None, |_, value| {
                read(value).into_iter().for_each(&mut each);
                true
            });
        }
        next
    }

    /// The partitions in a Metadata response, each with the name of its topic.
    pub(crate) fn from_metadata<'a>(view: &StructView<'a>) -> impl Iterator<Item = (&'a [u8], IsrUpdate)> + use<'a> {
        const NUMBER: u16 = METADATA.ord("Topics.Topic.Partitions.Partition.PartitionIndex");
        const ALL: u16 = METADATA.ord("Topics.Topic.Partitions.Partition.ReplicaNodes");
        const IN_SYNC: u16 = METADATA.ord("Topics.Topic.Partitions.Partition.IsrNodes");
        view.structs(const { METADATA.ord("Topics") }).flat_map(|of| {
            let name = of.text(const { METADATA.ord("Topics.Topic.Name") }).unwrap_or_default();
            let id = of
                .uuid(const { METADATA.ord("Topics.Topic.TopicId") })
                .filter(|id| *id != [0; 16]);
            let id = id.unwrap_or_else(|| u128::from(FixedState::default().hash_one(name)).to_be_bytes());
            let partitions = of.structs(const { METADATA.ord("Topics.Topic.Partitions") });
            partitions.filter_map(move |partition| {
                Some((name, IsrUpdate::read(&partition, id, [NUMBER, IN_SYNC], Some(ALL))?))
            })
        })
    }

    /// The changes that a controller accepts in an AlterPartition response.
    pub(crate) fn from_alter_partition<'a>(view: &StructView<'a>) -> impl Iterator<Item = IsrUpdate> + use<'a> {
        const NUMBER: u16 = ALTERED.ord("Topics.Topic.Partitions.Partition.PartitionIndex");
        const ERROR: u16 = ALTERED.ord("Topics.Topic.Partitions.Partition.ErrorCode");
        const IN_SYNC: u16 = ALTERED.ord("Topics.Topic.Partitions.Partition.Isr");
        view.structs(const { ALTERED.ord("Topics") }).flat_map(|of| {
            let id = of.uuid(const { ALTERED.ord("Topics.Topic.TopicId") });
            let accepted = of
                .structs(const { ALTERED.ord("Topics.Topic.Partitions") })
                .filter(|it| it.int(ERROR) == Some(0));
            accepted.filter_map(move |partition| IsrUpdate::read(&partition, id?, [NUMBER, IN_SYNC], None))
        })
    }
}
