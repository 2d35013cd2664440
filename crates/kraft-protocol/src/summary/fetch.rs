//! Summaries of Fetch and FetchSnapshot.

use std::fmt::Write;

use super::batches::{write_offsets, write_record_count};
use super::context::SummaryContext;
use super::errors::write_errors;
use super::partitions::{PartitionFields, PartitionList, tally_of};
use super::{phrases, records};
use crate::bytes::StructView;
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
pub(crate) fn request(request: &StructView, context: &SummaryContext, out: &mut String) {
    const REPLICA: u16 = REQUEST.ord("ReplicaId");
    const STATE: u16 = REQUEST.ord("ReplicaState");
    const STATE_REPLICA: u16 = REQUEST.ord("ReplicaState.ReplicaId");
    const OFFSET: u16 = REQUEST.ord("Topics.Topic.Partitions.Partition.FetchOffset");
    const EPOCH: u16 = REQUEST.ord("Topics.Topic.Partitions.Partition.LastFetchedEpoch");

    let replica = request
        .int(REPLICA)
        .or_else(|| request.nested_struct(STATE)?.int(STATE_REPLICA));
    phrases::write_number("replica", replica, out);
    let Some(first) = REQUEST_PARTITIONS.write_first(request, context.names, out) else {
        write_session(request, out);
        return;
    };
    phrases::write_at(first.int(OFFSET), out);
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
const FETCHED: FetchedFields = FetchedFields {
    partitions: RESPONSE_PARTITIONS,
    records: RESPONSE.ord("Responses.Response.Partitions.Partition.Records"),
};

/// Summarizes a Fetch response: `, __cluster_metadata-0 from 4000: 12 records (RegisterBroker, 11 Partition)`; `,
/// orders-0, 3 records, offsets 5 to 7, high watermark 8, 1234 bytes`; a list of partitions; or the error.
pub(crate) fn response(response: &StructView, context: &SummaryContext, out: &mut String) {
    const SESSION: u16 = RESPONSE.ord("SessionId");

    let failed = write_errors(&RESPONSE, response, out);
    match RESPONSE_PARTITIONS.count(response) {
        0 if failed => {}
        0 if response.int(SESSION).is_some_and(|session| session > 0) => out.push_str(", nothing new"),
        0 => out.push_str(", no partitions"),
        1 => write_only_partition(response, context, out),
        _ if failed => {}
        _ => FETCHED.write_all(response, context, out, |_, _| {}),
    }
}

/// Writes the only partition of a response: its records, or what the fetcher has to do instead.
fn write_only_partition(response: &StructView, context: &SummaryContext, out: &mut String) {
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

    let Some(partition) = RESPONSE_PARTITIONS.write_first(response, context.names, out) else {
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
        FETCHED.write_records(&partition, out);
        phrases::write_number("high watermark", partition.int(HIGH_WATERMARK), out);
        FETCHED.write_size(&partition, out);
        return;
    }
    // After an error, the client needs to know the leader.
    if let Some((leader, epoch)) = tagged(LEADER, LEADER_ID, LEADER_EPOCH) {
        phrases::write_leader(Some(leader), Some(epoch), out);
    }
}

/// The ordinals of the partitions in a response, and of their records.
pub(crate) struct FetchedFields {
    /// The topics and partitions.
    pub(crate) partitions: PartitionFields,
    /// The records of a partition.
    pub(crate) records: u16,
}

impl FetchedFields {
    /// Writes `, 3 records, offsets 5 to 7`. Writes nothing if a partition has no records, or their number is not known.
    pub(crate) fn write_records(&self, partition: &StructView, out: &mut String) {
        let Some(tally) = tally_of(partition, self.records) else {
            return;
        };
        let Some(offsets) = tally.offsets else { return };
        out.push_str(", ");
        write_record_count(&tally, out);
        out.push_str(", ");
        write_offsets(offsets, out);
    }

    /// Writes `, 1234 bytes` or `, no records`.
    pub(crate) fn write_size(&self, partition: &StructView, out: &mut String) {
        match partition.bytes_field(self.records).map(|batches| batches.length) {
            None => {}
            Some(0) => out.push_str(", no records"),
            Some(bytes) => phrases::write_bytes(bytes.into(), out),
        }
    }

    /// Writes `, 3 partitions, 4 records (orders-0 offsets 5 to 7, orders-2 offset 9), 1234 bytes`. `write_details`
    /// continues the text of each listed partition.
    pub(crate) fn write_all(
        &self,
        response: &StructView,
        context: &SummaryContext,
        out: &mut String,
        write_details: impl Fn(&StructView, &mut String),
    ) {
        out.push_str(", ");
        phrases::write_count(self.partitions.count(response), "partition", "partitions", out);
        let Some(totals) = self.partitions.totals(response, self.records) else {
            return;
        };
        if totals.bytes == 0 {
            out.push_str(", no records");
            return;
        }
        if let Some(tally) = totals.tally {
            out.push_str(", ");
            write_record_count(&tally, out);
        }

        let mut list = PartitionList::default();
        for partition in self.partitions.all(response) {
            let Some(offsets) = tally_of(&partition.view, self.records).and_then(|tally| tally.offsets) else {
                continue;
            };
            if !list.add(&partition, context.names, out) {
                break;
            }
            write_offsets(offsets, out);
            write_details(&partition.view, out);
        }
        list.finish(out);
        phrases::write_bytes(totals.bytes, out);
    }
}

const SNAPSHOT_REQUEST_PARTITIONS: PartitionFields = PartitionFields {
    topics: SNAPSHOT_REQUEST.ord("Topics"),
    names: &[SNAPSHOT_REQUEST.ord("Topics.Topic.Name")],
    partitions: SNAPSHOT_REQUEST.ord("Topics.Topic.Partitions"),
    index: SNAPSHOT_REQUEST.ord("Topics.Topic.Partitions.Partition.Partition"),
};

/// Summarizes a FetchSnapshot request: `, replica 2, __cluster_metadata-0 snapshot 4000-3 from byte 0`.
pub(crate) fn snapshot_request(request: &StructView, context: &SummaryContext, out: &mut String) {
    const REPLICA: u16 = SNAPSHOT_REQUEST.ord("ReplicaId");
    const ID: u16 = SNAPSHOT_REQUEST.ord("Topics.Topic.Partitions.Partition.SnapshotId");
    const END: u16 = SNAPSHOT_REQUEST.ord("Topics.Topic.Partitions.Partition.SnapshotId.EndOffset");
    const EPOCH: u16 = SNAPSHOT_REQUEST.ord("Topics.Topic.Partitions.Partition.SnapshotId.Epoch");
    const POSITION: u16 = SNAPSHOT_REQUEST.ord("Topics.Topic.Partitions.Partition.Position");

    phrases::write_number("replica", request.int(REPLICA), out);
    let Some(first) = SNAPSHOT_REQUEST_PARTITIONS.write_first(request, context.names, out) else {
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
pub(crate) fn snapshot_response(response: &StructView, context: &SummaryContext, out: &mut String) {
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
    let Some(first) = SNAPSHOT_RESPONSE_PARTITIONS.write_first(response, context.names, out) else {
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
