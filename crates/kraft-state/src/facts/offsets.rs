//! Reads the offsets in OffsetCommit, TxnOffsetCommit, OffsetFetch and ListOffsets messages.

use kraft_protocol::bytes::StructView;
use kraft_protocol::util::{Name, NameKind, NameTable};
use kraft_protocol::views::{
    Array, Body, ListOffsetsRequest, ListOffsetsResponse, OffsetFetchResponse, TopicView, offset_fetch_response,
};

use super::errors::TopicPartition;
use super::metadata::named_partitions;

/// The timestamp with which a ListOffsets request asks for the end of a partition.
pub const LATEST_TIMESTAMP: i64 = -1;

/// The timestamp with which a ListOffsets request asks for the start of a partition.
pub const EARLIEST_TIMESTAMP: i64 = -2;

/// Reads one offset or timestamp of each partition. Partitions that were not captured completely are skipped.
fn read_values<'a, T: TopicView<'a>>(
    topics: Array<'a, T>,
    names: &NameTable,
    value_of: fn(T::Partition) -> Option<i64>,
) -> Vec<(TopicPartition, i64)> {
    named_partitions(topics, names)
        .filter_map(|(target, partition)| Some((target, value_of(partition)?)))
        .collect()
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
    pub(crate) fn read(message: StructView, names: &NameTable) -> Option<OffsetCommit> {
        match Body::new(message) {
            Body::OffsetCommitRequest(request) => Some(OffsetCommit {
                group: names.intern(NameKind::Group, request.group_id()?),
                offsets: read_values(request.topics(), names, |partition| partition.committed_offset()),
                is_transactional: false,
            }),
            Body::TxnOffsetCommitRequest(request) => Some(OffsetCommit {
                group: names.intern(NameKind::Group, request.group_id()?),
                offsets: read_values(request.topics(), names, |partition| partition.committed_offset()),
                is_transactional: true,
            }),
            _ => None,
        }
    }
}

/// The groups in an OffsetFetch response, each with its fields. Before version 8, it has one group and does not name it.
pub(crate) fn fetched_groups<'a>(
    response: OffsetFetchResponse<'a>,
    names: &NameTable,
) -> impl Iterator<Item = (Name, offset_fetch_response::Group<'a>)> {
    response
        .groups()
        .filter_map(|group| Some((names.intern(NameKind::Group, group.group_id()?), group)))
}

/// The committed offsets of each group in an OffsetFetch response. An offset is negative if there is no commit, or if its
/// partition has an error. `requested` is the group of a request that names exactly one.
pub fn committed_offsets(
    response: OffsetFetchResponse,
    requested: Option<Name>,
    names: &NameTable,
) -> Vec<(Name, Vec<(TopicPartition, i64)>)> {
    let mut groups = Vec::new();
    for (name, group) in fetched_groups(response, names) {
        let offsets = read_values(group.topics(), names, |partition| partition.committed_offset());
        groups.push((name, offsets));
    }
    if groups.is_empty()
        && let Some(name) = requested
    {
        let offsets = read_values(response.topics(), names, |partition| partition.committed_offset());
        groups.push((name, offsets));
    }
    groups
}

/// Whether the latest offsets that a ListOffsets request asks for are high watermarks. With `read_committed`, they are
/// last stable offsets, and a follower gets the ends of the logs.
pub(crate) fn asks_for_high_watermarks(request: ListOffsetsRequest) -> bool {
    request.replica_id() == Some(-1) && request.isolation_level().is_none_or(|level| level == 0)
}

/// The offsets in a ListOffsets response from version 1 on. An offset is negative if its partition has an error.
pub fn listed_offsets(response: ListOffsetsResponse, names: &NameTable) -> Vec<(TopicPartition, i64)> {
    read_values(response.topics(), names, |partition| partition.offset())
}

/// The partitions in a ListOffsets request, each with the requested timestamp, such as [`LATEST_TIMESTAMP`].
pub fn list_offsets_partitions(request: ListOffsetsRequest, names: &NameTable) -> Vec<(TopicPartition, i64)> {
    read_values(request.topics(), names, |partition| partition.timestamp())
}
