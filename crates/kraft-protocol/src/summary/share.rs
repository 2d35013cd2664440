//! Summaries of ShareFetch and ShareAcknowledge (KIP-932).

use super::batches::{write_offsets, write_range};
use super::context::SummaryContext;
use super::errors::write_errors;
use super::fetch::FetchedFields;
use super::partitions::{PartitionFields, PartitionView};
use super::phrases::{self, write_member, write_named};
use crate::bytes::StructView;
use crate::decode::records::OffsetRange;
use crate::schema::MessageSpec;
use crate::schema::messages::{SHARE_ACKNOWLEDGE_REQUEST, SHARE_FETCH_REQUEST, SHARE_FETCH_RESPONSE as RESPONSE};
use crate::schema::values::ACKNOWLEDGE_TYPES;
use crate::util::text::write_number;

/// The maximum number of offset ranges that are listed.
const MAX_RANGES: usize = 3;

/// The ordinals of the fields that ShareFetch and ShareAcknowledge requests share.
struct ShareRequestFields {
    group: u16,
    member: u16,
    session_epoch: u16,
    partitions: PartitionFields,
    batches: u16,
    first_offset: u16,
    last_offset: u16,
    types: u16,
}

impl ShareRequestFields {
    const fn of(message: &MessageSpec, names: &'static [u16]) -> ShareRequestFields {
        ShareRequestFields {
            group: message.ord("GroupId"),
            member: message.ord("MemberId"),
            session_epoch: message.ord("ShareSessionEpoch"),
            partitions: PartitionFields::standard(message, names),
            batches: message.ord("Topics.Topic.Partitions.Partition.AcknowledgementBatches"),
            first_offset: message
                .ord("Topics.Topic.Partitions.Partition.AcknowledgementBatches.AcknowledgementBatche.FirstOffset"),
            last_offset: message
                .ord("Topics.Topic.Partitions.Partition.AcknowledgementBatches.AcknowledgementBatche.LastOffset"),
            types: message
                .ord("Topics.Topic.Partitions.Partition.AcknowledgementBatches.AcknowledgementBatche.AcknowledgeTypes"),
        }
    }

    fn write(&self, request: &StructView, context: &SummaryContext, out: &mut String) {
        write_named("group", request.text(self.group), out);
        write_member(request.text(self.member), out);
        match request.int(self.session_epoch) {
            Some(0) => out.push_str(", opens session"),
            Some(-1) => out.push_str(", closes session"),
            epoch => phrases::write_number("session epoch", epoch, out),
        }

        let has_batches = |partition: &PartitionView| partition.view.structs(self.batches).next().is_some();
        let mut acknowledged = self.partitions.all(request).filter(has_batches);
        let Some(first) = acknowledged.next() else {
            self.partitions.write_first(request, context.names, out);
            self.partitions.write_more(request, out);
            return;
        };
        out.push_str(", acknowledges ");
        first.write_name(context.names, out);
        self.write_acknowledgements(&first.view, out);
        phrases::write_and_more(1 + acknowledged.count() as u64, "partition", "partitions", out);
    }

    /// Writes ` offsets 0 to 2 ACCEPT, offset 3 RELEASE`. A batch with several types has each once: `ACCEPT/REJECT`.
    fn write_acknowledgements(&self, partition: &StructView, out: &mut String) {
        for (position, batch) in partition.structs(self.batches).enumerate() {
            let (Some(first), Some(last)) = (batch.int(self.first_offset), batch.int(self.last_offset)) else {
                return;
            };
            out.push_str(if position == 0 { " " } else { ", " });
            if position == MAX_RANGES {
                out.push_str("...");
                return;
            }
            write_offsets(OffsetRange { first, last }, out);

            let mut separator = " ";
            for &(number, name) in ACKNOWLEDGE_TYPES {
                if batch.values(self.types).any(|value| value.int() == Some(number)) {
                    out.extend([separator, name]);
                    separator = "/";
                }
            }
        }
    }
}

/// Summarizes a ShareFetch request: `, group jobs, member 7KcMZbnv..., session epoch 3, acknowledges orders-1 offsets 0
/// to 2 ACCEPT`.
pub(crate) fn fetch_request(request: &StructView, context: &SummaryContext, out: &mut String) {
    const NAMES: &[u16] = &[SHARE_FETCH_REQUEST.ord("Topics.Topic.TopicId")];
    const FIELDS: ShareRequestFields = ShareRequestFields::of(&SHARE_FETCH_REQUEST, NAMES);

    FIELDS.write(request, context, out);
}

/// Summarizes a ShareAcknowledge request, like a ShareFetch request.
pub(crate) fn acknowledge_request(request: &StructView, context: &SummaryContext, out: &mut String) {
    const NAMES: &[u16] = &[SHARE_ACKNOWLEDGE_REQUEST.ord("Topics.Topic.TopicId")];
    const FIELDS: ShareRequestFields = ShareRequestFields::of(&SHARE_ACKNOWLEDGE_REQUEST, NAMES);

    FIELDS.write(request, context, out);
}

/// Summarizes a ShareFetch response: `, orders-1, 3 records, offsets 0 to 2, acquired 1 to 2 (delivery 2), 94 bytes`. A
/// broker sends whole batches, of which the member only gets the acquired records.
pub(crate) fn fetch_response(response: &StructView, context: &SummaryContext, out: &mut String) {
    const FIELDS: FetchedFields = FetchedFields {
        partitions: PartitionFields {
            topics: RESPONSE.ord("Responses"),
            names: &[RESPONSE.ord("Responses.Response.TopicId")],
            partitions: RESPONSE.ord("Responses.Response.Partitions"),
            index: RESPONSE.ord("Responses.Response.Partitions.Partition.PartitionIndex"),
        },
        records: RESPONSE.ord("Responses.Response.Partitions.Partition.Records"),
    };

    if write_errors(&RESPONSE, response, out) {
        return;
    }
    match FIELDS.partitions.count(response) {
        0 if phrases::is_empty_array(response, FIELDS.partitions.topics) => out.push_str(", nothing new"),
        0 => {}
        1 => {
            if let Some(partition) = FIELDS.partitions.write_first(response, context.names, out) {
                FIELDS.write_records(&partition, out);
                write_acquired(", ", &partition, out);
                FIELDS.write_size(&partition, out);
            }
        }
        _ => FIELDS.write_all(response, context, out, |partition, out| {
            write_acquired(" ", partition, out);
        }),
    }
}

/// Writes `acquired 0 to 2 and 5 (delivery 2)` after a separator. The first delivery is not mentioned.
fn write_acquired(separator: &str, partition: &StructView, out: &mut String) {
    const ACQUIRED: u16 = RESPONSE.ord("Responses.Response.Partitions.Partition.AcquiredRecords");
    const FIRST: u16 =
        RESPONSE.ord("Responses.Response.Partitions.Partition.AcquiredRecords.AcquiredRecord.FirstOffset");
    const LAST: u16 = RESPONSE.ord("Responses.Response.Partitions.Partition.AcquiredRecords.AcquiredRecord.LastOffset");
    const DELIVERY: u16 =
        RESPONSE.ord("Responses.Response.Partitions.Partition.AcquiredRecords.AcquiredRecord.DeliveryCount");

    for (position, acquired) in partition.structs(ACQUIRED).enumerate() {
        let (Some(first), Some(last)) = (acquired.int(FIRST), acquired.int(LAST)) else {
            return;
        };
        if position == 0 {
            out.extend([separator, "acquired "]);
        } else {
            out.push_str(" and ");
        }
        if position == MAX_RANGES {
            out.push_str("more");
            return;
        }
        write_range(OffsetRange { first, last }, out);
        if let Some(delivery @ 2..) = acquired.int(DELIVERY) {
            out.push_str(" (delivery ");
            write_number(delivery, out);
            out.push(')');
        }
    }
}
