//! How long a request has waited for its server, without long polls, rebalances and throttle times.

use kraft_net::Exchange;
use kraft_protocol::util::{TimeDelta, Timestamp};

use super::{Connection, PendingRequest};
use crate::thresholds::LATE_RESPONSE;

impl Connection {
    /// Records the time of the first byte of the response to `request`.
    pub(crate) fn record_response_start(&mut self, request: &Exchange<PendingRequest>, time: Timestamp) {
        if self.is_overdue(request, time) {
            self.usage.late_response_at = Some(time);
        }
    }

    /// Records for how long a response that ends at `time` keeps the server from reading the next request. `request` is
    /// `None` if it was not captured.
    pub(crate) fn record_response_end(&mut self, request: Option<&Exchange<PendingRequest>>, time: Timestamp) {
        let throttle = std::mem::take(&mut self.usage.announced_throttle);
        let Some(request) = request.filter(|request| throttle == TimeDelta::ZERO && !request.waits_for_group()) else {
            self.usage.held_until = Some(time + throttle);
            return;
        };
        let long_poll = self.fetch.max_wait_of(request.api.key);
        if long_poll > TimeDelta::ZERO {
            self.usage.held_until = Some(self.readable_at(request.sent_at) + long_poll);
        }
        self.usage.held_until = self.usage.held_until.min(Some(time));
    }

    /// The earliest time at which the server could read a request that was sent at `sent_at`. It reads nothing from a
    /// connection while it throttles it (KIP-219), or holds an earlier request on purpose.
    pub fn readable_at(&self, sent_at: Timestamp) -> Timestamp {
        self.usage.held_until.map_or(sent_at, |end| end.max(sent_at))
    }

    /// The part of the wait for `request` until `time` that counts against the server: from the time at which it could
    /// [read](Connection::readable_at) the request, without the long poll that the request allows. May be negative.
    pub fn server_delay(&self, request: &Exchange<PendingRequest>, time: Timestamp) -> TimeDelta {
        time - self.readable_at(request.sent_at) - self.fetch.max_wait_of(request.api.key)
    }

    /// Whether the response to `request` is late at `time`. Long polls and rebalances do not count.
    pub(crate) fn is_overdue(&self, request: &Exchange<PendingRequest>, time: Timestamp) -> bool {
        time - request.sent_at >= LATE_RESPONSE + self.fetch.max_wait_of(request.api.key) && !request.waits_for_group()
    }
}
