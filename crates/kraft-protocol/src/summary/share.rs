//! Summaries of ShareFetch and ShareAcknowledge (KIP-932).

use super::batches::{write_offsets, write_range};
use super::context::SummaryContext;
use super::errors::write_errors;
use super::phrases::{self, write_member, write_named};
use super::{fetch, partitions};
use crate::decode::records::OffsetRange;
use crate::schema::values::ACKNOWLEDGE_TYPES;
use crate::util::text::write_number;
use crate::views::{ShareFetchResponse, ShareSessionRequest, View, share_fetch_response, share_session_request};

/// The maximum number of offset ranges that are listed.
const MAX_RANGES: usize = 3;

/// Summarizes a ShareFetch or ShareAcknowledge request: `, group jobs, member 7KcMZbnv..., session epoch 3, acknowledges
/// orders-1 offsets 0 to 2 ACCEPT`.
pub(crate) fn request(request: ShareSessionRequest, context: &SummaryContext, out: &mut String) {
    write_named("group", request.group_id(), out);
    write_member(request.member_id(), out);
    match request.share_session_epoch() {
        Some(0) => out.push_str(", opens session"),
        Some(-1) => out.push_str(", closes session"),
        epoch => phrases::write_number("session epoch", epoch, out),
    }

    let all = request.topics().partitions();
    let mut acknowledged = all.filter(|partition| partition.acknowledgement_batches().next().is_some());
    let Some(first) = acknowledged.next() else {
        partitions::write_first(request.topics(), context.names, out);
        partitions::write_more(request.topics(), out);
        return;
    };
    out.push_str(", acknowledges ");
    partitions::write_name(&first, context.names, out);
    write_acknowledgements(*first, out);
    phrases::write_and_more(1 + acknowledged.count() as u64, "partition", "partitions", out);
}

/// Writes ` offsets 0 to 2 ACCEPT, offset 3 RELEASE`. A batch with several types has each once: `ACCEPT/REJECT`.
fn write_acknowledgements(partition: share_session_request::Partition, out: &mut String) {
    for (position, batch) in partition.acknowledgement_batches().enumerate() {
        let (Some(first), Some(last)) = (batch.first_offset(), batch.last_offset()) else {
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
            if batch.acknowledge_types().any(|value| i64::from(value) == number) {
                out.extend([separator, name]);
                separator = "/";
            }
        }
    }
}

/// Summarizes a ShareFetch response: `, orders-1, 3 records, offsets 0 to 2, acquired 1 to 2 (delivery 2), 94 bytes`. A
/// broker sends whole batches, of which the member only gets the acquired records.
pub(crate) fn fetch_response(response: ShareFetchResponse, context: &SummaryContext, out: &mut String) {
    if write_errors(response.untyped(), out) {
        return;
    }
    match partitions::count(response.responses()) {
        0 => out.push_str(", nothing new"),
        1 => {
            if let Some(partition) = partitions::write_first(response.responses(), context.names, out) {
                fetch::write_records(partition.records(), out);
                write_acquired(", ", partition, out);
                fetch::write_size(partition.records(), out);
            }
        }
        _ => fetch::write_all(
            response.responses(),
            share_fetch_response::Partition::records,
            context,
            out,
            |partition, out| {
                write_acquired(" ", partition, out);
            },
        ),
    }
}

/// Writes `acquired 0 to 2 and 5 (delivery 2)` after a separator. The first delivery is not mentioned.
fn write_acquired(separator: &str, partition: share_fetch_response::Partition, out: &mut String) {
    for (position, acquired) in partition.acquired_records().enumerate() {
        let (Some(first), Some(last)) = (acquired.first_offset(), acquired.last_offset()) else {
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
        if let Some(delivery @ 2..) = acquired.delivery_count() {
            out.push_str(" (delivery ");
            write_number(delivery, out);
            out.push(')');
        }
    }
}
