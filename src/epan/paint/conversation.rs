//! Adds generated items for what is known from other messages: links between frames, response times and lag.

use std::ffi::c_int;
use std::fmt::Write;

use kraft_analysis::Summary;
use kraft_diagnosis::Evidence;
use kraft_protocol::bytes::{ByteRange, FieldId};
use kraft_protocol::util::{Direction, TimeDelta};
use kraft_state::CopyStatus;

use super::item::{set_generated, set_label_with_value, set_text};
use super::painter::Painter;
use crate::epan::convert::nstime;
use crate::epan::registry::HeaderField;
use crate::epan::sys;

impl Painter<'_> {
    /// Adds the link between request and response. A response also gets the API, broker id and client id of its
    /// request, and the response time.
    pub(super) unsafe fn add_conversation(&mut self, summary: &Summary) {
        // SAFETY: as the caller promises.
        unsafe {
            if let Some(api) = summary.api_of_request() {
                for (id, value) in api {
                    self.add_request_field(id, value.into());
                }
            }
            if let Some((id, broker)) = self.analysis.broker_of_request(summary) {
                self.add_request_field(id, broker);
            }
            self.add_client_id(summary);
            self.add_copy_mark();

            let Some(counterpart) = summary.counterpart else { return };
            let link = match summary.direction {
                Direction::Request => self.registry.response_in,
                Direction::Response => self.registry.response_to,
            };
            self.add_link(self.root, link, counterpart.frame);
            if let Some(response_time) = summary.response_time {
                self.add_response_time(response_time, summary);
            }
        }
    }

    /// Marks a PDU that the counts and the diagnosis ignore.
    unsafe fn add_copy_mark(&self) {
        let hf = self.registry.copy;
        let copies = &self.analysis.state.connections.copies;
        if self.needs(hf) && self.pdu_id.is_some_and(|id| copies.status(id) == CopyStatus::Copy) {
            // SAFETY: as the caller promises.
            unsafe { set_generated(sys::kraft_add_item(self.root, hf.id(), self.tvb, 0, 0)) };
        }
    }

    /// Repeats an integer field of the request in its response.
    unsafe fn add_request_field(&self, id: FieldId, value: i32) {
        if let Some(hf) = self.needed_hf(id) {
            // SAFETY: as the caller promises.
            unsafe { set_generated(sys::kraft_add_int(self.root, hf.id(), self.tvb, 0, 0, value)) };
        }
    }

    /// Repeats the client id of the request in its response.
    unsafe fn add_client_id(&mut self, summary: &Summary) {
        let hf = self.registry.client_id;
        if !self.needs(hf) {
            return;
        }
        let Some(name) = self.analysis.client_of_request(summary, self.packet.connection()) else {
            return;
        };
        set_text(&self.analysis.state.names.bytes(name), self.text);
        // SAFETY: as the caller promises.
        unsafe {
            let item = self.add_string(self.root, hf.id(), "Client ID", ByteRange::WHOLE_PDU);
            set_generated(item);
        }
    }

    /// Adds the response time, and its split into queue time and service time.
    unsafe fn add_response_time(&mut self, response_time: TimeDelta, summary: &Summary) {
        let registry = self.registry;
        let mut queue_and_service = None;
        if self.needs(registry.queue_time) || self.needs(registry.service_time) {
            queue_and_service = self
                .analysis
                .timing_of(summary)
                .and_then(|timing| timing.queue_and_service);
        }

        // SAFETY: as the caller promises.
        unsafe {
            self.add_duration(registry.time, "Time: ", response_time);
            if registry.time_ms.is_referenced() {
                let millis = response_time.rounded_millis();
                let item = sys::kraft_add_int(self.root, registry.time_ms.id(), self.tvb, 0, 0, millis);
                sys::kraft_set_hidden(item);
            }
            if let Some((queue, service)) = queue_and_service {
                self.add_duration(registry.queue_time, "Queue time: ", queue);
                self.add_duration(registry.service_time, "Service time: ", service);
            }
        }
    }

    /// Adds a duration with a label in milliseconds. Wireshark would show seconds with nine decimals.
    unsafe fn add_duration(&mut self, hf: HeaderField, label: &str, duration: TimeDelta) {
        if !self.needs(hf) {
            return;
        }
        let TimeDelta(nanos) = duration;
        // SAFETY: as the caller promises.
        unsafe {
            let item = sys::kraft_add_time(self.root, hf.id(), self.tvb, 0, 0, &nstime(nanos));
            set_generated(item);
            if self.is_visible {
                self.text.clear();
                let _ = write!(self.text, "{label}{:.3} ms\0", nanos as f64 / 1e6);
                set_label_with_value(item, self.text, label.len());
            }
        }
    }

    /// Adds links to earlier registrations of the same broker.
    pub(super) unsafe fn add_registration_links(&mut self) {
        for finding in self.findings {
            let link = match finding.rule.evidence {
                Evidence::RetryOf => self.registry.retry_of,
                Evidence::PreviousRegistration => self.registry.previous_registration,
                Evidence::Cause => continue,
            };
            if let Some(earlier) = finding
                .evidence()
                .and_then(|id| self.analysis.state.capture.pdus.frame_ref(id))
            {
                // SAFETY: as the caller promises.
                unsafe { self.add_link(self.root, link, earlier.frame) };
            }
        }
    }

    /// Adds how far the consumer or follower is behind the high watermark at offset `at` of this Fetch response.
    pub(super) unsafe fn add_lag(&self, at: u32) {
        let hf = self.registry.lag;
        if !self.needs(hf) {
            return;
        }
        let Some(response) = self.pdu_id else { return };
        let Some(lag) = self.analysis.state.partitions.lags.get(response, at) else {
            return;
        };
        // SAFETY: as the caller promises.
        unsafe {
            let item = sys::kraft_add_int64(self.tree(), hf.id(), self.tvb, at as c_int, 0, lag);
            set_generated(item);
        }
    }
}
