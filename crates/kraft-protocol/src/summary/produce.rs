//! Summaries of Produce.

use super::batches::{write_offsets, write_record_count};
use super::context::{SentRecords, SummaryContext};
use super::errors::write_errors;
use super::partitions::{self, PartitionList, topic_name};
use super::phrases;
use crate::decode::records::OffsetRange;
use crate::schema::values::{ACKS, enum_name};
use crate::util::text::write_number;
use crate::views::{PartitionOf, ProduceRequest, ProduceResponse, TopicView, View, produce_response};

/// Summarizes a Produce request: `, orders-3 and 2 more partitions, 9 records, 1234 bytes, acks all`.
pub(crate) fn request(request: ProduceRequest, context: &SummaryContext, out: &mut String) {
    phrases::write_named("transaction", request.transactional_id(), out);
    let first = partitions::write_first(request.topic_data(), context.names, out);
    partitions::write_more(request.topic_data(), out);
    if first.is_some() {
        let totals = partitions::totals(request.topic_data(), |partition| partition.records());
        if let Some(tally) = totals.tally {
            out.push_str(", ");
            write_record_count(&tally, out);
        }
        phrases::write_bytes(totals.bytes, out);
    }
    if let Some(acks) = request.acks() {
        out.push_str(", acks ");
        match enum_name(ACKS, acks) {
            Some(name) => out.push_str(name),
            None => write_number(acks, out),
        }
    }
}

/// Summarizes a Produce response: `, orders-3, 3 records, offsets 17 to 19`; `, 2 partitions, 4 records (orders-3 offsets
/// 17 to 19, orders-4 offset 8)`; or the first error. If the request does not show the number of records: `, orders-3 at 17
/// and 2 more partitions`.
pub(crate) fn response(response: ProduceResponse, context: &SummaryContext, out: &mut String) {
    let failed = write_errors(response.untyped(), out);
    if failed {
        super::endpoint::write_redirect(response.untyped(), out);
    }
    if failed && partitions::count(response.responses()) != 1 {
        return;
    }
    if !failed && try_write_appended(response, context, out).is_some() {
        return;
    }
    let Some(first) = partitions::write_first(response.responses(), context.names, out) else {
        return;
    };
    if !failed {
        phrases::write_at(first.base_offset(), out);
    }
    if let Some(leader) = first.current_leader() {
        phrases::write_leader(leader.leader_id(), leader.leader_epoch(), out);
    }
    partitions::write_more(response.responses(), out);
}

/// Writes the number and the offsets of the records in a successful response. Returns `None`, and writes nothing, unless
/// they are known for all partitions.
fn try_write_appended(response: ProduceResponse, context: &SummaryContext, out: &mut String) -> Option<()> {
    let sent = context.sent?;
    let mut partitions = 0;
    let mut records = 0;
    for partition in response.responses().partitions() {
        let offsets = appended_offsets(&partition, sent)?;
        partitions += 1;
        records += offsets.last.abs_diff(offsets.first) + 1;
    }
    if partitions != sent.partition_count() {
        return None;
    }

    let first = response.responses().partitions().next()?;
    out.push_str(", ");
    if partitions == 1 {
        partitions::write_name(&first, context.names, out);
        out.push_str(", ");
        phrases::write_count(records, "record", "records", out);
        out.push_str(", ");
        write_offsets(appended_offsets(&first, sent)?, out);
        return Some(());
    }
    phrases::write_count(partitions as u64, "partition", "partitions", out);
    out.push_str(", ");
    phrases::write_count(records, "record", "records", out);
    let mut list = PartitionList::default();
    for partition in response.responses().partitions() {
        if !list.add(&partition, context.names, out) {
            break;
        }
        write_offsets(appended_offsets(&partition, sent)?, out);
    }
    list.finish(out);
    Some(())
}

/// The offsets of the records that were appended to a partition of a response.
fn appended_offsets<'a>(
    partition: &PartitionOf<'a, produce_response::Response<'a>>,
    sent: &dyn SentRecords,
) -> Option<OffsetRange> {
    let topic = topic_name(partition.topic.name_and_id())?;
    let records = sent.records_in(&topic, partition.index()?.into())?;
    let first = partition.base_offset().filter(|offset| *offset >= 0)?;
    Some(OffsetRange::new(first, i64::from(records) - 1))
}
