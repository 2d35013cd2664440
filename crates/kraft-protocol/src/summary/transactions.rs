//! Summaries of the messages that end transactions.

use super::context::SummaryContext;
use super::{generic, phrases};
use crate::util::text::write_number;
use crate::views::{EndTxnRequest, View, write_txn_markers_request};

/// Summarizes an EndTxn request: `, transaction pay-1, producer 1002, epoch 0, commit`.
pub(crate) fn end_request(request: EndTxnRequest, context: &SummaryContext, out: &mut String) {
    generic::write_identifying_fields(request.untyped(), context.names, out);
    write_result(request.committed(), out);
}

/// Labels a marker in a WriteTxnMarkers request: `producer 1002, epoch 0, commit`.
pub(crate) fn marker(marker: write_txn_markers_request::Marker, out: &mut String) {
    let Some(producer) = marker.producer_id() else { return };
    out.push_str("producer ");
    write_number(producer, out);
    phrases::write_number("epoch", marker.producer_epoch(), out);
    write_result(marker.transaction_result(), out);
}

fn write_result(is_committed: Option<bool>, out: &mut String) {
    match is_committed {
        Some(true) => out.push_str(", commit"),
        Some(false) => out.push_str(", abort"),
        None => {}
    }
}
