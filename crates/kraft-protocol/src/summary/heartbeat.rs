//! Summaries of BrokerHeartbeat for the Info column.

use std::fmt::Write;

use super::errors::write_error;
use crate::bytes::StructView;
use crate::schema::messages::{BROKER_HEARTBEAT_REQUEST as REQUEST, BROKER_HEARTBEAT_RESPONSE as RESPONSE};

const BROKER_ID: u16 = REQUEST.ord("BrokerId");
const BROKER_EPOCH: u16 = REQUEST.ord("BrokerEpoch");
const WANT_FENCE: u16 = REQUEST.ord("WantFence");
const WANT_SHUT_DOWN: u16 = REQUEST.ord("WantShutDown");
const ERROR_CODE: u16 = RESPONSE.ord("ErrorCode");
const IS_FENCED: u16 = RESPONSE.ord("IsFenced");
const SHOULD_SHUT_DOWN: u16 = RESPONSE.ord("ShouldShutDown");

/// Summarizes a BrokerHeartbeat request: `, broker 3, epoch 6001, wants to shut down`.
pub(crate) fn request(request: &StructView, out: &mut String) {
    if let (Some(broker), Some(epoch)) = (request.int(BROKER_ID), request.int(BROKER_EPOCH)) {
        let _ = write!(out, ", broker {broker}, epoch {epoch}");
    }
    if request.boolean(WANT_SHUT_DOWN) == Some(true) {
        out.push_str(", wants to shut down");
    } else if request.boolean(WANT_FENCE) == Some(true) {
        out.push_str(", wants to be fenced");
    }
}

/// Summarizes a BrokerHeartbeat response: `, fenced`.
pub(crate) fn response(response: &StructView, out: &mut String) {
    if write_error(response.int(ERROR_CODE), out) {
        return;
    }
    if response.boolean(IS_FENCED) == Some(true) {
        out.push_str(", fenced");
    }
    if response.boolean(SHOULD_SHUT_DOWN) == Some(true) {
        out.push_str(", should shut down");
    }
}
