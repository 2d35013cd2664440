//! Summaries of Fetch and FetchSnapshot.

use std::fmt::Write;

use super::batches::{write_offsets, write_record_count};
use super::context::SummaryContext;
use super::errors::write_errors;
use super::partitions::{self, PartitionList};
use super::{phrases, records};
use crate::bytes::BytesField;
use crate::decode::records::RecordTally;
use crate::views::fetch_response::Partition;
use crate::views::{Array, FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse, TopicView, View};

/// Summarizes a Fetch request: `, replica 2, __cluster_metadata-0 at 4000 (current epoch 4, last fetched epoch 3)`.
/// If the fetch session has not changed: `, session 77 epoch 5`.
pub(crate) fn request(request: FetchRequest, context: &SummaryContext, out: &mut String) {
    let replica = request.replica_id().or_else(|| request.replica_state()?.replica_id());
    phrases::write_number("replica", replica, out);
    let Some(first) = partitions::write_first(request.topics(), context.names, out) else {
        write_session(request, out);
        return;
    };
    phrases::write_at(first.fetch_offset(), out);
    // Only replicas send the epoch of their last record. The leader fences them by the current epoch.
    if let (Some(current), Some(last @ 0..)) = (first.current_leader_epoch(), first.last_fetched_epoch()) {
        let _ = write!(out, " (current epoch {current}, last fetched epoch {last})");
    }
    partitions::write_more(request.topics(), out);
}

/// Writes the fetch session of a request without partitions, which fetches those that the session has (KIP-227).
fn write_session(request: FetchRequest, out: &mut String) {
    if let (Some(session @ 1..), Some(epoch)) = (request.session_id(), request.session_epoch()) {
        let _ = match epoch {
            -1 => write!(out, ", closes session {session}"),
            _ => write!(out, ", session {session} epoch {epoch}"),
        };
    }
}

/// Summarizes a Fetch response: `, __cluster_metadata-0 from 4000: 12 records (RegisterBroker, 11 Partition)`; `,
/// orders-0, 3 records, offsets 5 to 7, high watermark 8, 1234 bytes`; a list of partitions; or the error.
pub(crate) fn response(response: FetchResponse, context: &SummaryContext, out: &mut String) {
    let failed = write_errors(response.untyped(), out);
    if failed {
        super::endpoint::write_redirect(response.untyped(), out);
    }
    match partitions::count(response.responses()) {
        0 if failed => {}
        0 if response.session_id().is_some_and(|session| session > 0) => out.push_str(", nothing new"),
        0 => out.push_str(", no partitions"),
        1 => write_only_partition(response, context, out),
        _ if failed => {}
        _ => write_all(response.responses(), Partition::records, context, out, |_, _| {}),
    }
}

/// Writes the only partition of a response: its records, or what the fetcher has to do instead.
fn write_only_partition(response: FetchResponse, context: &SummaryContext, out: &mut String) {
    let Some(partition) = partitions::write_first(response.responses(), context.names, out) else {
        return;
    };
    // Each of these tagged structs counts as absent if the first value of its pair has the default of -1.
    let snapshot = partition.snapshot_id().and_then(|id| id.end_offset().zip(id.epoch()));
    let diverging = partition
        .diverging_epoch()
        .and_then(|end| end.epoch().zip(end.end_offset()));

    if let Some((end @ 0.., epoch)) = snapshot {
        let _ = write!(out, ", fetch snapshot {end}-{epoch} first");
    } else if let Some((epoch @ 0.., end)) = diverging {
        let _ = write!(out, ", diverges: epoch {epoch} ends at {end}");
    } else if partition.error_code() == Some(0) {
        if records::write_offset_and_types(&partition.untyped(), out) {
            return;
        }
        write_records(partition.records(), out);
        phrases::write_number("high watermark", partition.high_watermark(), out);
        write_size(partition.records(), out);
        return;
    }
    // After an error, the client needs to know the leader.
    let Some(current) = partition.current_leader() else {
        return;
    };
    // Both have the default of -1 if the server does not say.
    if current.leader_id() >= Some(0) || current.leader_epoch() >= Some(0) {
        phrases::write_leader(current.leader_id(), current.leader_epoch(), out);
    }
}

/// Counts the records of a partition. Returns `None` if their number is not known.
fn tally_of(records: Option<BytesField>) -> Option<RecordTally> {
    RecordTally::from_headers(records?.captured)
}

/// Writes `, 3 records, offsets 5 to 7`. Writes nothing if a partition has no records, or their number is not known.
pub(crate) fn write_records(records: Option<BytesField>, out: &mut String) {
    let Some(tally) = tally_of(records) else {
        return;
    };
    let Some(offsets) = tally.offsets else { return };
    out.push_str(", ");
    write_record_count(&tally, out);
    out.push_str(", ");
    write_offsets(offsets, out);
}

/// Writes `, 1234 bytes` or `, no records`.
pub(crate) fn write_size(records: Option<BytesField>, out: &mut String) {
    match records.unwrap_or_default().length {
        0 => out.push_str(", no records"),
        bytes => phrases::write_bytes(bytes.into(), out),
    }
}

/// Writes `, 3 partitions, 4 records (orders-0 offsets 5 to 7, orders-2 offset 9), 1234 bytes`. `write_details`
/// continues the text of each listed partition.
pub(crate) fn write_all<'a, T: TopicView<'a>>(
    topics: Array<'a, T>,
    records: impl Fn(&T::Partition) -> Option<BytesField<'a>>,
    context: &SummaryContext,
    out: &mut String,
    write_details: impl Fn(T::Partition, &mut String),
) {
    out.push_str(", ");
    phrases::write_count(partitions::count(topics.clone()), "partition", "partitions", out);
    let totals = partitions::totals(topics.clone(), &records);
    if totals.bytes == 0 {
        out.push_str(", no records");
        return;
    }
    if let Some(tally) = totals.tally {
        out.push_str(", ");
        write_record_count(&tally, out);
    }

    let mut list = PartitionList::default();
    for partition in topics.partitions() {
        let Some(offsets) = tally_of(records(&partition)).and_then(|tally| tally.offsets) else {
            continue;
        };
        if !list.add(&partition, context.names, out) {
            break;
        }
        write_offsets(offsets, out);
        write_details(*partition, out);
    }
    list.finish(out);
    phrases::write_bytes(totals.bytes, out);
}

/// Summarizes a FetchSnapshot request: `, replica 2, __cluster_metadata-0 snapshot 4000-3 from byte 0`.
pub(crate) fn snapshot_request(request: FetchSnapshotRequest, context: &SummaryContext, out: &mut String) {
    phrases::write_number("replica", request.replica_id(), out);
    let Some(first) = partitions::write_first(request.topics(), context.names, out) else {
        return;
    };
    if let Some((end, epoch)) = first.snapshot_id().and_then(|id| id.end_offset().zip(id.epoch())) {
        let _ = write!(out, " snapshot {end}-{epoch}");
    }
    if let Some(position) = first.position() {
        let _ = write!(out, " from byte {position}");
    }
    partitions::write_more(request.topics(), out);
}

/// Summarizes a FetchSnapshot response: `, __cluster_metadata-0 snapshot 4000-3, 1234 of 5678 bytes from 0`; or the
/// error and the leader.
pub(crate) fn snapshot_response(response: FetchSnapshotResponse, context: &SummaryContext, out: &mut String) {
    let failed = write_errors(response.untyped(), out);
    let Some(first) = partitions::write_first(response.topics(), context.names, out) else {
        return;
    };
    if let Some((end, epoch)) = first.snapshot_id().and_then(|id| id.end_offset().zip(id.epoch())) {
        let _ = write!(out, " snapshot {end}-{epoch}");
    }
    if let (Some(size), Some(position)) = (first.size(), first.position())
        && !failed
    {
        let length = first.unaligned_records().unwrap_or_default().length;
        let _ = write!(out, ", {length} of {size} bytes from {position}");
        records::write_count_and_types(&first.untyped(), out);
    }
    if let Some(leader) = first.current_leader() {
        phrases::write_leader(leader.leader_id(), leader.leader_epoch(), out);
    }
    partitions::write_more(response.topics(), out);
}
