//! Summaries of the messages that end transactions.

use super::context::SummaryContext;
use super::{generic, phrases};
use crate::bytes::StructView;
use crate::schema::messages::{END_TXN_REQUEST, WRITE_TXN_MARKERS_REQUEST};
use crate::util::text::write_number;

/// Summarizes an EndTxn request: `, transaction pay-1, producer 1002, epoch 0, commit`.
pub(crate) fn end_request(request: &StructView, context: &SummaryContext, out: &mut String) {
    const COMMITTED: u16 = END_TXN_REQUEST.ord("Committed");

    generic::write_identifying_fields(&END_TXN_REQUEST, request, context.names, out);
    write_result(request.boolean(COMMITTED), out);
}

/// Labels a marker in a WriteTxnMarkers request: `producer 1002, epoch 0, commit`.
pub(crate) fn marker(marker: &StructView, out: &mut String) {
    const PRODUCER: u16 = WRITE_TXN_MARKERS_REQUEST.ord("Markers.Marker.ProducerId");
    const EPOCH: u16 = WRITE_TXN_MARKERS_REQUEST.ord("Markers.Marker.ProducerEpoch");
    const RESULT: u16 = WRITE_TXN_MARKERS_REQUEST.ord("Markers.Marker.TransactionResult");

    let Some(producer) = marker.int(PRODUCER) else { return };
    out.push_str("producer ");
    write_number(producer, out);
    phrases::write_number("epoch", marker.int(EPOCH), out);
    write_result(marker.boolean(RESULT), out);
}

fn write_result(is_committed: Option<bool>, out: &mut String) {
    match is_committed {
        Some(true) => out.push_str(", commit"),
        Some(false) => out.push_str(", abort"),
        None => {}
    }
}
