//! Reads the offsets in OffsetCommit, TxnOffsetCommit, OffsetFetch and ListOffsets messages.

use kraft_protocol::bytes::StructView;
use kraft_protocol::schema::messages::{
    LIST_OFFSETS_REQUEST, LIST_OFFSETS_RESPONSE, OFFSET_COMMIT_REQUEST, OFFSET_FETCH_RESPONSE,
    TXN_OFFSET_COMMIT_REQUEST,
};
use kraft_protocol::schema::{self, MessageSpec};
use kraft_protocol::util::{Name, NameKind, NameTable};

use super::errors::TopicPartition;
use super::metadata::resolve_topic;

/// The timestamp with which a ListOffsets request asks for the end of a partition.
pub const LATEST_TIMESTAMP: i64 = -1;

/// The timestamp with which a ListOffsets request asks for the start of a partition.
pub const EARLIEST_TIMESTAMP: i64 = -2;

/// The ordinals of an array of topics that has one offset or timestamp for each partition.
struct OffsetFields {
    topics: u16,
    topic_name: u16,
    /// The topic id, which newer versions of some messages have in place of the name.
    topic_id: Option<u16>,
    partitions: u16,
    partition_index: u16,
    value: u16,
}

/// Builds the [`OffsetFields`] of a message from the path of its topics, the name of the value in each partition, and
/// optionally the name of the topic id.
macro_rules! offset_fields {
    ($message:ident, $topics:literal, $value:literal) => {
        OffsetFields {
            topics: $message.ord($topics),
            topic_name: $message.ord(concat!($topics, ".Topic.Name")),
            topic_id: None,
            partitions: $message.ord(concat!($topics, ".Topic.Partitions")),
            partition_index: $message.ord(concat!($topics, ".Topic.Partitions.Partition.PartitionIndex")),
            value: $message.ord(concat!($topics, ".Topic.Partitions.Partition.", $value)),
        }
    };
    ($message:ident, $topics:literal, $value:literal, $id:literal) => {
        OffsetFields {
            topic_id: Some($message.ord(concat!($topics, ".Topic.", $id))),
            ..offset_fields!($message, $topics, $value)
        }
    };
}

const COMMIT: OffsetFields = offset_fields!(OFFSET_COMMIT_REQUEST, "Topics", "CommittedOffset", "TopicId");
const TXN_COMMIT: OffsetFields = offset_fields!(TXN_OFFSET_COMMIT_REQUEST, "Topics", "CommittedOffset", "TopicId");
const FETCH_SINGLE_GROUP: OffsetFields = offset_fields!(OFFSET_FETCH_RESPONSE, "Topics", "CommittedOffset");
const FETCH_BATCHED: OffsetFields = offset_fields!(
    OFFSET_FETCH_RESPONSE,
    "Groups.Group.Topics",
    "CommittedOffset",
    "TopicId"
);
const LIST_OFFSETS: OffsetFields = offset_fields!(LIST_OFFSETS_REQUEST, "Topics", "Timestamp");
const LISTED_OFFSETS: OffsetFields = offset_fields!(LIST_OFFSETS_RESPONSE, "Topics", "Offset");

impl OffsetFields {
    /// Reads the value of each partition. Partitions that were not captured completely are skipped.
    fn read(&self, view: &StructView, names: &NameTable) -> Vec<(TopicPartition, i64)> {
        let mut values = Vec::new();
        for topic_view in view.structs(self.topics) {
            let name_or_id = topic_view
                .find(self.topic_name)
                .or_else(|| topic_view.find(self.topic_id?));
            let Some(topic) = name_or_id.and_then(|value| resolve_topic(&value, names)) else {
                continue;
            };
            for partition in topic_view.structs(self.partitions) {
                let index = partition
                    .int(self.partition_index)
                    .and_then(|index| index.try_into().ok());
                if let (Some(index), Some(value)) = (index, partition.int(self.value)) {
                    values.push((
                        TopicPartition {
                            topic,
                            partition: Some(index),
                        },
                        value,
                    ));
                }
            }
        }
        values
    }
}

/// The offsets that a request commits.
#[derive(Clone, Debug)]
pub(crate) struct OffsetCommit {
    /// The group id.
    pub(crate) group: Name,
    /// Each partition, and the next offset that the group will consume from it.
    pub(crate) offsets: Vec<(TopicPartition, i64)>,
    /// Whether the offsets only take effect if a transaction commits.
    pub(crate) is_transactional: bool,
}

impl OffsetCommit {
    /// Reads an OffsetCommit or TxnOffsetCommit request. Returns `None` for other messages.
    pub(crate) fn read(message: &MessageSpec, view: &StructView, names: &NameTable) -> Option<OffsetCommit> {
        let is_transactional = message.id == TXN_OFFSET_COMMIT_REQUEST.id;
        if !is_transactional && message.id != OFFSET_COMMIT_REQUEST.id {
            return None;
        }
        let fields = if is_transactional { &TXN_COMMIT } else { &COMMIT };
        let group = view.text(schema::group_id_ord(message)?)?;
        Some(OffsetCommit {
            group: names.intern(NameKind::Group, group),
            offsets: fields.read(view, names),
            is_transactional,
        })
    }
}

/// The groups in an OffsetFetch response, each with its fields. Before version 8, it has one group and does not name it.
pub(crate) fn fetched_groups<'a>(
    view: &StructView<'a>,
    names: &NameTable,
) -> impl Iterator<Item = (Name, StructView<'a>)> {
    const GROUPS: u16 = OFFSET_FETCH_RESPONSE.ord("Groups");
    const GROUP_ID: u16 = OFFSET_FETCH_RESPONSE.ord("Groups.Group.GroupId");
    view.structs(GROUPS)
        .filter_map(|group| Some((names.intern(NameKind::Group, group.text(GROUP_ID)?), group)))
}

/// The committed offsets of each group in an OffsetFetch response. An offset is negative if there is no commit, or if its
/// partition has an error. `requested` is the group of a request that names exactly one.
pub fn committed_offsets(
    view: &StructView,
    requested: Option<Name>,
    names: &NameTable,
) -> Vec<(Name, Vec<(TopicPartition, i64)>)> {
    let batched = fetched_groups(view, names).map(|(name, group)| (name, FETCH_BATCHED.read(&group, names)));
    let mut groups: Vec<_> = batched.collect();
    if let (true, Some(name)) = (groups.is_empty(), requested) {
        groups.push((name, FETCH_SINGLE_GROUP.read(view, names)));
    }
    groups
}

/// Whether the latest offsets that a ListOffsets request asks for are high watermarks. With `read_committed`, they are
/// last stable offsets, and a follower gets the ends of the logs.
pub(crate) fn asks_for_high_watermarks(request: &StructView) -> bool {
    const REPLICA_ID: u16 = LIST_OFFSETS_REQUEST.ord("ReplicaId");
    const ISOLATION_LEVEL: u16 = LIST_OFFSETS_REQUEST.ord("IsolationLevel");
    request.int(REPLICA_ID) == Some(-1) && request.int(ISOLATION_LEVEL).is_none_or(|level| level == 0)
}

/// The offsets in a ListOffsets response from version 1 on. An offset is negative if its partition has an error.
pub fn listed_offsets(view: &StructView, names: &NameTable) -> Vec<(TopicPartition, i64)> {
    LISTED_OFFSETS.read(view, names)
}

/// The partitions in a ListOffsets request, each with the requested timestamp, such as [`LATEST_TIMESTAMP`].
pub fn list_offsets_partitions(view: &StructView, names: &NameTable) -> Vec<(TopicPartition, i64)> {
    LIST_OFFSETS.read(view, names)
}
