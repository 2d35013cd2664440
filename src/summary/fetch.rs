//! Summaries of Fetch and FetchSnapshot.

use std::fmt::Write;

use super::errors::write_errors;
use super::partitions::PartitionFields;
use super::{phrases, records};
use crate::bytes::tape::StructView;
use crate::schema::messages::{
    FETCH_REQUEST as REQUEST, FETCH_RESPONSE as RESPONSE, FETCH_SNAPSHOT_REQUEST as SNAPSHOT_REQUEST,
    FETCH_SNAPSHOT_RESPONSE as SNAPSHOT_RESPONSE,
};

const REQUEST_PARTITIONS: PartitionFields = PartitionFields {
    topics: REQUEST.ord("Topics"),
    names: &[REQUEST.ord("Topics.Topic.Topic"), REQUEST.ord("Topics.Topic.TopicId")],
    partitions: REQUEST.ord("Topics.Topic.Partitions"),
    index: REQUEST.ord("Topics.Topic.Partitions.Partition.Partition"),
};

/// Summarizes a Fetch request: `, replica 2, __cluster_metadata-0 at 4000 epoch 3`. If the fetch session has not
/// changed: `, session 77 epoch 5`.
pub(crate) fn request(request: &StructView, out: &mut String) {
    const REPLICA: u16 = REQUEST.ord("ReplicaId");
    const STATE: u16 = REQUEST.ord("ReplicaState");
    const STATE_REPLICA: u16 = REQUEST.ord("ReplicaState.ReplicaId");
    const OFFSET: u16 = REQUEST.ord("Topics.Topic.Partitions.Partition.FetchOffset");
    const EPOCH: u16 = REQUEST.ord("Topics.Topic.Partitions.Partition.LastFetchedEpoch");

    let replica = request
        .int(REPLICA)
        .or_else(|| request.nested_struct(STATE)?.int(STATE_REPLICA));
    phrases::write_number("replica", replica, out);
    let Some(first) = REQUEST_PARTITIONS.write_first(request, out) else {
        write_session(request, out);
        return;
    };
    if let Some(offset) = first.int(OFFSET) {
        let _ = write!(out, " at {offset}");
    }
    if let Some(epoch) = first.int(EPOCH).filter(|epoch| *epoch >= 0) {
        let _ = write!(out, " epoch {epoch}");
    }
    REQUEST_PARTITIONS.write_more(request, out);
}

/// Writes the fetch session of a request without partitions, which fetches those that the session has (KIP-227).
fn write_session(request: &StructView, out: &mut String) {
    const SESSION: u16 = REQUEST.ord("SessionId");
    const EPOCH: u16 = REQUEST.ord("SessionEpoch");

    if let (Some(session @ 1..), Some(epoch)) = (request.int(SESSION), request.int(EPOCH)) {
        let _ = match epoch {
            -1 => write!(out, ", closes session {session}"),
            _ => write!(out, ", session {session} epoch {epoch}"),
        };
    }
}

const RESPONSE_PARTITIONS: PartitionFields = PartitionFields {
    topics: RESPONSE.ord("Responses"),
    names: &[
        RESPONSE.ord("Responses.Response.Topic"),
        RESPONSE.ord("Responses.Response.TopicId"),
    ],
    partitions: RESPONSE.ord("Responses.Response.Partitions"),
    index: RESPONSE.ord("Responses.Response.Partitions.Partition.PartitionIndex"),
};

/// Summarizes a Fetch response: `, __cluster_metadata-0 from 4000: 12 records (RegisterBroker, 11 Partition)`; `,
/// orders-0, high watermark 4012, 1234 bytes`; `, 3 partitions, 1234 bytes`; or the error.
pub(crate) fn response(response: &StructView, out: &mut String) {
    const SESSION: u16 = RESPONSE.ord("SessionId");

    let failed = write_errors(&RESPONSE, response, out);
    match RESPONSE_PARTITIONS.count(response) {
        0 if failed => {}
        0 if response.int(SESSION).is_some_and(|session| session > 0) => out.push_str(", nothing new"),
        0 => out.push_str(", no partitions"),
        1 => write_only_partition(response, out),
        _ if failed => {}
        count => {
            let _ = write!(out, ", {count} partitions, {} bytes", total_record_bytes(response));
        }
    }
}

/// Writes the only partition of a response: its records, or what the fetcher has to do instead.
fn write_only_partition(response: &StructView, out: &mut String) {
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

    let Some(partition) = RESPONSE_PARTITIONS.write_first(response, out) else {
        return;
    };
    // Reads two fields of a tagged struct. The struct counts as absent if the first field has its default of -1.
    let tagged = |struct_ord, first_ord, second_ord| {
        let fields = partition.nested_struct(struct_ord)?;
        let first = fields.int(first_ord)?;
        let second = fields.int(second_ord)?;
        if first >= 0 { Some((first, second)) } else { None }
    };

    if let Some((end, epoch)) = tagged(SNAPSHOT, SNAPSHOT_END, SNAPSHOT_EPOCH) {
        let _ = write!(out, ", fetch snapshot {end}-{epoch} first");
    } else if let Some((epoch, end)) = tagged(DIVERGING, DIVERGING_EPOCH, DIVERGING_END) {
        let _ = write!(out, ", diverges: epoch {epoch} ends at {end}");
    } else if partition.int(ERROR) == Some(0) {
        if records::write_offset_and_types(&partition, out) {
            return;
        }
        phrases::write_number("high watermark", partition.int(HIGH_WATERMARK), out);
        match record_bytes(&partition) {
            0 => out.push_str(", no records"),
            bytes => {
                let _ = write!(out, ", {bytes} bytes");
            }
        }
        return;
    }
    // After an error, the client needs to know the leader.
    if let Some((leader, epoch)) = tagged(LEADER, LEADER_ID, LEADER_EPOCH) {
        phrases::write_leader(Some(leader), Some(epoch), out);
    }
}

fn record_bytes(partition: &StructView) -> u64 {
    const RECORDS: u16 = RESPONSE.ord("Responses.Response.Partitions.Partition.Records");

    phrases::bytes_length(partition, RECORDS)
}

fn total_record_bytes(response: &StructView) -> u64 {
    let partitions = response
        .structs(RESPONSE_PARTITIONS.topics)
        .flat_map(|topic| topic.structs(RESPONSE_PARTITIONS.partitions));
    partitions.map(|partition| record_bytes(&partition)).sum()
}

const SNAPSHOT_REQUEST_PARTITIONS: PartitionFields = PartitionFields {
    topics: SNAPSHOT_REQUEST.ord("Topics"),
    names: &[SNAPSHOT_REQUEST.ord("Topics.Topic.Name")],
    partitions: SNAPSHOT_REQUEST.ord("Topics.Topic.Partitions"),
    index: SNAPSHOT_REQUEST.ord("Topics.Topic.Partitions.Partition.Partition"),
};

/// Summarizes a FetchSnapshot request: `, replica 2, __cluster_metadata-0 snapshot 4000-3 from byte 0`.
pub(crate) fn snapshot_request(request: &StructView, out: &mut String) {
    const REPLICA: u16 = SNAPSHOT_REQUEST.ord("ReplicaId");
    const ID: u16 = SNAPSHOT_REQUEST.ord("Topics.Topic.Partitions.Partition.SnapshotId");
    const END: u16 = SNAPSHOT_REQUEST.ord("Topics.Topic.Partitions.Partition.SnapshotId.EndOffset");
    const EPOCH: u16 = SNAPSHOT_REQUEST.ord("Topics.Topic.Partitions.Partition.SnapshotId.Epoch");
    const POSITION: u16 = SNAPSHOT_REQUEST.ord("Topics.Topic.Partitions.Partition.Position");

    phrases::write_number("replica", request.int(REPLICA), out);
    let Some(first) = SNAPSHOT_REQUEST_PARTITIONS.write_first(request, out) else {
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
    SNAPSHOT_REQUEST_PARTITIONS.write_more(request, out);
}

const SNAPSHOT_RESPONSE_PARTITIONS: PartitionFields = PartitionFields {
    topics: SNAPSHOT_RESPONSE.ord("Topics"),
    names: &[SNAPSHOT_RESPONSE.ord("Topics.Topic.Name")],
    partitions: SNAPSHOT_RESPONSE.ord("Topics.Topic.Partitions"),
    index: SNAPSHOT_RESPONSE.ord("Topics.Topic.Partitions.Partition.Index"),
};

/// Summarizes a FetchSnapshot response: `, __cluster_metadata-0 snapshot 4000-3, 1234 of 5678 bytes from 0`; or the
/// error and the leader.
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
    let Some(first) = SNAPSHOT_RESPONSE_PARTITIONS.write_first(response, out) else {
        return;
    };
    if let Some((end, epoch)) = first
        .nested_struct(ID)
        .and_then(|id| Some((id.int(END)?, id.int(EPOCH)?)))
    {
        let _ = write!(out, " snapshot {end}-{epoch}");
    }
    if let (Some(size), Some(position)) = (first.int(SIZE), first.int(POSITION)) {
        if !failed {
            let length = phrases::bytes_length(&first, RECORDS);
            let _ = write!(out, ", {length} of {size} bytes from {position}");
            records::write_count_and_types(&first, out);
        }
    }
    if let Some(leader) = first.nested_struct(LEADER) {
        phrases::write_leader(leader.int(LEADER_ID), leader.int(LEADER_EPOCH), out);
    }
    SNAPSHOT_RESPONSE_PARTITIONS.write_more(response, out);
}
