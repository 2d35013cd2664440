//! Summaries of Fetch and FetchSnapshot.

use std::fmt::Write;

use super::generic::write_errors;
use super::partitions::PartitionFields;
use super::{phrases, records};
use crate::bytes::tape::StructView;
use crate::schema::messages::{
    FETCH_REQUEST as REQUEST, FETCH_RESPONSE as RESPONSE, FETCH_SNAPSHOT_REQUEST as SNAPSHOT_REQUEST,
    FETCH_SNAPSHOT_RESPONSE as SNAPSHOT_RESPONSE,
};

const ASKED: PartitionFields = PartitionFields {
    topics: REQUEST.ord("Topics"),
    names: &[REQUEST.ord("Topics.Topic.Topic"), REQUEST.ord("Topics.Topic.TopicId")],
    partitions: REQUEST.ord("Topics.Topic.Partitions"),
    index: REQUEST.ord("Topics.Topic.Partitions.Partition.Partition"),
};

/// `, replica 2, __cluster_metadata-0 at 4000 epoch 3`. If the fetch session has not changed: `, session 77 epoch 5`.
pub(crate) fn request(request: &StructView, out: &mut String) {
    const REPLICA: u16 = REQUEST.ord("ReplicaId");
    const STATE: u16 = REQUEST.ord("ReplicaState");
    const STATE_REPLICA: u16 = REQUEST.ord("ReplicaState.ReplicaId");
    const OFFSET: u16 = REQUEST.ord("Topics.Topic.Partitions.Partition.FetchOffset");
    const EPOCH: u16 = REQUEST.ord("Topics.Topic.Partitions.Partition.LastFetchedEpoch");
    let replica = request
        .int(REPLICA)
        .or_else(|| request.nested_struct(STATE)?.int(STATE_REPLICA));
    phrases::number("replica", replica, out);
    let Some(first) = ASKED.write_first(request, out) else {
        return session(request, out);
    };
    if let Some(offset) = first.int(OFFSET) {
        let _ = write!(out, " at {offset}");
    }
    if let Some(epoch) = first.int(EPOCH).filter(|epoch| *epoch >= 0) {
        let _ = write!(out, " epoch {epoch}");
    }
    ASKED.write_more(request, out);
}

/// A request without partitions fetches those that its session already has.
fn session(request: &StructView, out: &mut String) {
    const SESSION: u16 = REQUEST.ord("SessionId");
    const EPOCH: u16 = REQUEST.ord("SessionEpoch");
    if let (Some(session @ 1..), Some(epoch)) = (request.int(SESSION), request.int(EPOCH)) {
        let _ = match epoch {
            -1 => write!(out, ", closes session {session}"),
            _ => write!(out, ", session {session} epoch {epoch}"),
        };
    }
}

const ANSWERED: PartitionFields = PartitionFields {
    topics: RESPONSE.ord("Responses"),
    names: &[
        RESPONSE.ord("Responses.Response.Topic"),
        RESPONSE.ord("Responses.Response.TopicId"),
    ],
    partitions: RESPONSE.ord("Responses.Response.Partitions"),
    index: RESPONSE.ord("Responses.Response.Partitions.Partition.PartitionIndex"),
};

/// `, __cluster_metadata-0 from 4000: 12 records (RegisterBroker, 11 Partition)`; `, orders-0, high watermark 4012, 1234
/// bytes`; `, 3 partitions, 1234 bytes`; or the error.
pub(crate) fn response(response: &StructView, out: &mut String) {
    const SESSION: u16 = RESPONSE.ord("SessionId");
    let failed = write_errors(&RESPONSE, response, out);
    match ANSWERED.count(response) {
        0 if failed => {}
        0 if response.int(SESSION).is_some_and(|session| session > 0) => out.push_str(", nothing new"),
        0 => out.push_str(", no partitions"),
        1 => answer(response, out),
        _ if failed => {}
        many => {
            let _ = write!(out, ", {many} partitions, {} bytes", bytes_in(response));
        }
    }
}

/// The only partition of a response: its state, or where to fetch instead.
fn answer(response: &StructView, out: &mut String) {
    const HIGH_WATERMARK: u16 = RESPONSE.ord("Responses.Response.Partitions.Partition.HighWatermark");
    const DIVERGING: u16 = RESPONSE.ord("Responses.Response.Partitions.Partition.DivergingEpoch");
    const DIVERGING_EPOCH: u16 = RESPONSE.ord("Responses.Response.Partitions.Partition.DivergingEpoch.Epoch");
    const DIVERGING_END: u16 = RESPONSE.ord("Responses.Response.Partitions.Partition.DivergingEpoch.EndOffset");
    const LEADER: u16 = RESPONSE.ord("Responses.Response.Partitions.Partition.CurrentLeader");
    const LEADER_ID: u16 = RESPONSE.ord("Responses.Response.Partitions.Partition.CurrentLeader.LeaderId");
    const LEADER_EPOCH: u16 = RESPONSE.ord("Responses.Response.Partitions.Partition.CurrentLeader.LeaderEpoch");
    const SNAPSHOT: u16 = RESPONSE.ord("Responses.Response.Partitions.Partition.SnapshotId");
    const SNAPSHOT_END: u16 = RESPONSE.ord("Responses.Response.Partitions.Partition.SnapshotId.EndOffset");
    const SNAPSHOT_EPOCH: u16 = RESPONSE.ord("Responses.Response.Partitions.Partition.SnapshotId.Epoch");
    const ERROR: u16 = RESPONSE.ord("Responses.Response.Partitions.Partition.ErrorCode");
    let Some(partition) = ANSWERED.write_first(response, out) else {
        return;
    };
    let tagged = |part, first, second| {
        let part = partition.nested_struct(part)?;
        Some((part.int(first)?, part.int(second)?)).filter(|(first, _)| *first >= 0)
    };
    if let Some((end, epoch)) = tagged(SNAPSHOT, SNAPSHOT_END, SNAPSHOT_EPOCH) {
        let _ = write!(out, ", fetch snapshot {end}-{epoch} first");
    } else if let Some((epoch, end)) = tagged(DIVERGING, DIVERGING_EPOCH, DIVERGING_END) {
        let _ = write!(out, ", diverges: epoch {epoch} ends at {end}");
    } else if partition.int(ERROR) == Some(0) {
        if records::write_log(&partition, out) {
            return;
        }
        phrases::number("high watermark", partition.int(HIGH_WATERMARK), out);
        match bytes_of(&partition) {
            0 => out.push_str(", no records"),
            bytes => {
                let _ = write!(out, ", {bytes} bytes");
            }
        }
        return;
    }
    // After an error, the client needs to know the leader.
    if let Some((leader, epoch)) = tagged(LEADER, LEADER_ID, LEADER_EPOCH) {
        phrases::leader(Some(leader), Some(epoch), out);
    }
}

fn bytes_of(partition: &StructView) -> u64 {
    const RECORDS: u16 = RESPONSE.ord("Responses.Response.Partitions.Partition.Records");
    phrases::length(partition, RECORDS)
}

fn bytes_in(response: &StructView) -> u64 {
    let partitions = response
        .structs(ANSWERED.topics)
        .flat_map(|topic| topic.structs(ANSWERED.partitions));
    partitions.map(|partition| bytes_of(&partition)).sum()
}

const SNAPSHOTS_ASKED: PartitionFields = PartitionFields {
    topics: SNAPSHOT_REQUEST.ord("Topics"),
    names: &[SNAPSHOT_REQUEST.ord("Topics.Topic.Name")],
    partitions: SNAPSHOT_REQUEST.ord("Topics.Topic.Partitions"),
    index: SNAPSHOT_REQUEST.ord("Topics.Topic.Partitions.Partition.Partition"),
};

/// `, replica 2, __cluster_metadata-0 snapshot 4000-3 from byte 0`.
pub(crate) fn snapshot_request(request: &StructView, out: &mut String) {
    const REPLICA: u16 = SNAPSHOT_REQUEST.ord("ReplicaId");
    const ID: u16 = SNAPSHOT_REQUEST.ord("Topics.Topic.Partitions.Partition.SnapshotId");
    const END: u16 = SNAPSHOT_REQUEST.ord("Topics.Topic.Partitions.Partition.SnapshotId.EndOffset");
    const EPOCH: u16 = SNAPSHOT_REQUEST.ord("Topics.Topic.Partitions.Partition.SnapshotId.Epoch");
    const POSITION: u16 = SNAPSHOT_REQUEST.ord("Topics.Topic.Partitions.Partition.Position");
    phrases::number("replica", request.int(REPLICA), out);
    let Some(first) = SNAPSHOTS_ASKED.write_first(request, out) else {
        return;
    };
    if let Some((end, epoch)) = first
        .nested_struct(ID)
        .and_then(|id| Some((id.int(END)?, id.int(EPOCH)?)))
    {
        let _ = write!(out, " snapshot {end}-{epoch}");
    }
    if let Some(position) = first.int(POSITION) {
        let _ = write!(out, " from byte {position}");
    }
    SNAPSHOTS_ASKED.write_more(request, out);
}

const SNAPSHOTS: PartitionFields = PartitionFields {
    topics: SNAPSHOT_RESPONSE.ord("Topics"),
    names: &[SNAPSHOT_RESPONSE.ord("Topics.Topic.Name")],
    partitions: SNAPSHOT_RESPONSE.ord("Topics.Topic.Partitions"),
    index: SNAPSHOT_RESPONSE.ord("Topics.Topic.Partitions.Partition.Index"),
};

/// `, __cluster_metadata-0 snapshot 4000-3, 1234 of 5678 bytes from 0`; or the error and the leader.
pub(crate) fn snapshot_response(response: &StructView, out: &mut String) {
    const ID: u16 = SNAPSHOT_RESPONSE.ord("Topics.Topic.Partitions.Partition.SnapshotId");
    const END: u16 = SNAPSHOT_RESPONSE.ord("Topics.Topic.Partitions.Partition.SnapshotId.EndOffset");
    const EPOCH: u16 = SNAPSHOT_RESPONSE.ord("Topics.Topic.Partitions.Partition.SnapshotId.Epoch");
    const SIZE: u16 = SNAPSHOT_RESPONSE.ord("Topics.Topic.Partitions.Partition.Size");
    const POSITION: u16 = SNAPSHOT_RESPONSE.ord("Topics.Topic.Partitions.Partition.Position");
    const RECORDS: u16 = SNAPSHOT_RESPONSE.ord("Topics.Topic.Partitions.Partition.UnalignedRecords");
    const LEADER: u16 = SNAPSHOT_RESPONSE.ord("Topics.Topic.Partitions.Partition.CurrentLeader");
    const LEADER_ID: u16 = SNAPSHOT_RESPONSE.ord("Topics.Topic.Partitions.Partition.CurrentLeader.LeaderId");
    const LEADER_EPOCH: u16 = SNAPSHOT_RESPONSE.ord("Topics.Topic.Partitions.Partition.CurrentLeader.LeaderEpoch");
    let failed = write_errors(&SNAPSHOT_RESPONSE, response, out);
    let Some(first) = SNAPSHOTS.write_first(response, out) else {
        return;
    };
    if let Some((end, epoch)) = first
        .nested_struct(ID)
        .and_then(|id| Some((id.int(END)?, id.int(EPOCH)?)))
    {
        let _ = write!(out, " snapshot {end}-{epoch}");
    }
    if let (false, Some(size), Some(position)) = (failed, first.int(SIZE), first.int(POSITION)) {
        let _ = write!(
            out,
            ", {} of {size} bytes from {position}",
            phrases::length(&first, RECORDS)
        );
        records::write_summary(&first, out);
    }
    if let Some(leader) = first.nested_struct(LEADER) {
        phrases::leader(leader.int(LEADER_ID), leader.int(LEADER_EPOCH), out);
    }
    SNAPSHOTS.write_more(response, out);
}
