//! Summaries of Produce.

use super::batches::{write_offsets, write_record_count};
use super::context::{SentRecords, SummaryContext};
use super::errors::write_errors;
use super::partitions::{PartitionFields, PartitionList, PartitionView};
use super::phrases;
use crate::bytes::StructView;
use crate::decode::records::OffsetRange;
use crate::schema::messages::{PRODUCE_REQUEST as REQUEST, PRODUCE_RESPONSE as RESPONSE};
use crate::schema::values::{ACKS, ValueNames};
use crate::util::text::write_number;

const REQUEST_PARTITIONS: PartitionFields = PartitionFields {
    topics: REQUEST.ord("TopicData"),
    names: &[
        REQUEST.ord("TopicData.TopicProduceData.Name"),
        REQUEST.ord("TopicData.TopicProduceData.TopicId"),
    ],
    partitions: REQUEST.ord("TopicData.TopicProduceData.PartitionData"),
    index: REQUEST.ord("TopicData.TopicProduceData.PartitionData.PartitionProduceData.Index"),
};

/// Summarizes a Produce request: `, orders-3 and 2 more partitions, 9 records, 1234 bytes, acks all`.
pub(crate) fn request(request: &StructView, context: &SummaryContext, out: &mut String) {
    const TRANSACTION: u16 = REQUEST.ord("TransactionalId");
    const ACKS_FIELD: u16 = REQUEST.ord("Acks");
    const RECORDS: u16 = REQUEST.ord("TopicData.TopicProduceData.PartitionData.PartitionProduceData.Records");

    phrases::write_named("transaction", request.text(TRANSACTION), out);
    let first = REQUEST_PARTITIONS.write_first(request, context.names, out);
    REQUEST_PARTITIONS.write_more(request, out);
    if let (Some(_), Some(totals)) = (first, REQUEST_PARTITIONS.totals(request, RECORDS)) {
        if let Some(tally) = totals.tally {
            out.push_str(", ");
            write_record_count(&tally, out);
        }
        phrases::write_bytes(totals.bytes, out);
    }
    if let Some(acks) = request.int(ACKS_FIELD) {
        out.push_str(", acks ");
        match ValueNames::Enumeration(ACKS).name_of(acks) {
            Some(name) => out.push_str(name),
            None => write_number(acks, out),
        }
    }
}

const RESPONSE_PARTITIONS: PartitionFields = PartitionFields {
    topics: RESPONSE.ord("Responses"),
    names: &[
        RESPONSE.ord("Responses.Response.Name"),
        RESPONSE.ord("Responses.Response.TopicId"),
    ],
    partitions: RESPONSE.ord("Responses.Response.PartitionResponses"),
    index: RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.Index"),
};
const BASE_OFFSET: u16 = RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.BaseOffset");

/// Summarizes a Produce response: `, orders-3, 3 records, offsets 17 to 19`; `, 2 partitions, 4 records (orders-3 offsets
/// 17 to 19, orders-4 offset 8)`; or the first error. If the request does not show the number of records: `, orders-3 at 17
/// and 2 more partitions`.
pub(crate) fn response(response: &StructView, context: &SummaryContext, out: &mut String) {
    const LEADER: u16 = RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.CurrentLeader");
    const ID: u16 = RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.CurrentLeader.LeaderId");
    const EPOCH: u16 =
        RESPONSE.ord("Responses.Response.PartitionResponses.PartitionResponse.CurrentLeader.LeaderEpoch");

    let failed = write_errors(&RESPONSE, response, out);
    if failed && RESPONSE_PARTITIONS.count(response) != 1 {
        return;
    }
    if !failed && try_write_appended(response, context, out).is_some() {
        return;
    }
    let Some(first) = RESPONSE_PARTITIONS.write_first(response, context.names, out) else {
        return;
    };
    if !failed {
        phrases::write_at(first.int(BASE_OFFSET), out);
    }
    if let Some(leader) = first.nested_struct(LEADER) {
        phrases::write_leader(leader.int(ID), leader.int(EPOCH), out);
    }
    RESPONSE_PARTITIONS.write_more(response, out);
}

/// Writes the number and the offsets of the records in a successful response. Returns `None`, and writes nothing, unless
/// they are known for all partitions.
fn try_write_appended(response: &StructView, context: &SummaryContext, out: &mut String) -> Option<()> {
    let sent = context.sent?;
    let mut partitions = 0;
    let mut records = 0;
    for partition in RESPONSE_PARTITIONS.all(response) {
        let offsets = appended_offsets(&partition, sent)?;
        partitions += 1;
        records += offsets.last.abs_diff(offsets.first) + 1;
    }
    if partitions != sent.partition_count() {
        return None;
    }

    let first = RESPONSE_PARTITIONS.first(response)?;
    out.push_str(", ");
    if partitions == 1 {
        first.write_name(context.names, out);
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
    for partition in RESPONSE_PARTITIONS.all(response) {
        if !list.add(&partition, context.names, out) {
            break;
        }
        write_offsets(appended_offsets(&partition, sent)?, out);
    }
    list.finish(out);
    Some(())
}

/// The offsets of the records that were appended to a partition of a response.
fn appended_offsets(partition: &PartitionView, sent: &dyn SentRecords) -> Option<OffsetRange> {
    let records = sent.records_in(&partition.topic()?, partition.index()?)?;
    let first = partition.view.int(BASE_OFFSET).filter(|offset| *offset >= 0)?;
    Some(OffsetRange::new(first, i64::from(records) - 1))
}
