//! Summaries of BrokerHeartbeat for the Info column.

use std::fmt::Write;

use super::errors::write_error;
use super::phrases;
use crate::views::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};

/// Summarizes a BrokerHeartbeat request: `, broker 3, epoch 6001, metadata offset 6020, wants to shut down`.
pub(crate) fn request(request: BrokerHeartbeatRequest, out: &mut String) {
    if let (Some(broker), Some(epoch)) = (request.broker_id(), request.broker_epoch()) {
        let _ = write!(out, ", broker {broker}, epoch {epoch}");
    }
    phrases::write_number("metadata offset", request.current_metadata_offset(), out);
    if request.want_shut_down() == Some(true) {
        out.push_str(", wants to shut down");
    } else if request.want_fence() == Some(true) {
        out.push_str(", wants to be fenced");
    }
    if let offline @ 1.. = phrases::array_length(request.offline_log_dirs()) {
        out.push_str(", ");
        phrases::write_count(offline, "offline log directory", "offline log directories", out);
    }
}

/// Summarizes a BrokerHeartbeat response: `, fenced, not caught up`.
pub(crate) fn response(response: BrokerHeartbeatResponse, out: &mut String) {
    if write_error(response.error_code(), out) {
        return;
    }
    phrases::write_flag(response.is_fenced(), "fenced", out);
    if let Some(is_caught_up) = response.is_caught_up() {
        out.push_str(if is_caught_up { ", caught up" } else { ", not caught up" });
    }
    phrases::write_flag(response.should_shut_down(), "should shut down", out);
}
