//! Reads the offsets that a consumer commits, and those at which it is told to start.

use super::errors::TopicPartition;
use super::metadata::resolve_topic;
use crate::bytes::name::{Name, NameKind, NameTable};
use crate::bytes::tape::StructView;
use crate::schema::MessageSpec;
use crate::schema::messages::{
    LIST_OFFSETS_REQUEST, OFFSET_COMMIT_REQUEST, OFFSET_FETCH_RESPONSE, TXN_OFFSET_COMMIT_REQUEST,
};

/// The `ord`s of an array of topics, and of the fields in it that matter here.
struct OffsetFields {
    topics: u16,
    name: u16,
    id: Option<u16>,
    partitions: u16,
    number: u16,
    offset: u16,
}

macro_rules! fields {
    ($message:ident, $topics:literal, $offset:literal $(, $id:literal)?) => {
        OffsetFields {
            topics: $message.ord($topics),
            name: $message.ord(concat!($topics, ".Topic.Name")),
            id: [$(Some($message.ord(concat!($topics, ".Topic.", $id))),)? None][0],
            partitions: $message.ord(concat!($topics, ".Topic.Partitions")),
            number: $message.ord(concat!($topics, ".Topic.Partitions.Partition.PartitionIndex")),
            offset: $message.ord(concat!($topics, ".Topic.Partitions.Partition.", $offset)),
        }
    };
}

impl OffsetFields {
    fn read(&self, view: &StructView, names: &NameTable) -> Vec<(TopicPartition, i64)> {
        let topics = view.structs(self.topics).filter_map(|of| {
            let topic = of.find(self.name).or_else(|| of.find(self.id?))?;
            Some((resolve_topic(&topic, names)?, of))
        });
        let partitions =
            topics.flat_map(|(topic, of)| of.structs(self.partitions).map(move |partition| (topic, partition)));
        let read = |(topic, partition): (Name, StructView)| {
            Some((
                TopicPartition {
                    topic,
                    partition: Some(partition.int(self.number)?.try_into().ok()?),
                },
                partition.int(self.offset)?,
            ))
        };
        partitions.filter_map(read).collect()
    }
}

/// The offsets that a request commits.
#[derive(Clone, Debug)]
pub(crate) struct OffsetCommit {
    /// The group.
    pub(crate) group: Name,
    /// Each partition, and the next offset that the group wants to read there.
    pub(crate) offsets: Vec<(TopicPartition, i64)>,
    /// Whether they only count if a transaction succeeds.
    pub(crate) is_transactional: bool,
}

impl OffsetCommit {
    /// Reads an OffsetCommit or TxnOffsetCommit request.
    pub(crate) fn read(message: &MessageSpec, view: &StructView, names: &NameTable) -> Option<OffsetCommit> {
        let fields = match message.id {
            id if id == OFFSET_COMMIT_REQUEST.id => {
                const { fields!(OFFSET_COMMIT_REQUEST, "Topics", "CommittedOffset", "TopicId") }
            }
            id if id == TXN_OFFSET_COMMIT_REQUEST.id => {
                const { fields!(TXN_OFFSET_COMMIT_REQUEST, "Topics", "CommittedOffset", "TopicId") }
            }
            _ => return None,
        };
        Some(OffsetCommit {
            group: names.intern(NameKind::Group, view.text(message.top_level("GroupId")?)?),
            offsets: fields.read(view, names),
            is_transactional: message.id == TXN_OFFSET_COMMIT_REQUEST.id,
        })
    }
}

/// The offsets in an OffsetFetch response for one group. They are negative where the group has committed none.
pub(crate) fn committed_offsets(view: &StructView, names: &NameTable) -> Vec<(TopicPartition, i64)> {
    match view.structs(const { OFFSET_FETCH_RESPONSE.ord("Groups") }).next() {
        Some(group) => const {
            fields!(
                OFFSET_FETCH_RESPONSE,
                "Groups.Group.Topics",
                "CommittedOffset",
                "TopicId"
            )
        }
        .read(&group, names),
        None => const { fields!(OFFSET_FETCH_RESPONSE, "Topics", "CommittedOffset") }.read(view, names),
    }
}

/// The partitions in a ListOffsets request, each with whether it asks for the end.
pub(crate) fn list_offsets_partitions(
    view: &StructView,
    names: &NameTable,
) -> impl Iterator<Item = (TopicPartition, bool)> + use<> {
    const LATEST: i64 = -1;
    let all = const { fields!(LIST_OFFSETS_REQUEST, "Topics", "Timestamp") }.read(view, names);
    all.into_iter().map(|(target, time)| (target, time == LATEST))
}
