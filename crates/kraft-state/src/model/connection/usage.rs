//! How far the client of a connection has got: to ApiVersions, through authentication and bootstrapping, or to its work.

use kraft_net::MAX_API_KEY;
use kraft_protocol::schema::ApiVersion;
use kraft_protocol::schema::messages::*;
use kraft_protocol::util::{FrameRef, Name, PduId, PduRef, TimeDelta, Timestamp};

/// The API keys that a client uses before it produces or consumes.
const BOOTSTRAP_APIS: [i16; 9] = [
    METADATA_REQUEST.key,
    FIND_COORDINATOR_REQUEST.key,
    SASL_HANDSHAKE_REQUEST.key,
    API_VERSIONS_REQUEST.key,
    INIT_PRODUCER_ID_REQUEST.key,
    SASL_AUTHENTICATE_REQUEST.key,
    DESCRIBE_CLUSTER_REQUEST.key,
    GET_TELEMETRY_SUBSCRIPTIONS_REQUEST.key,
    PUSH_TELEMETRY_REQUEST.key,
];

/// The first and the latest requests and responses on a connection.
#[derive(Debug, Default)]
pub struct ConnectionUsage {
    /// The time of the first request.
    pub first_request_at: Option<Timestamp>,
    /// The first response that was matched with its request.
    pub first_matched_response: Option<PduId>,
    /// The first response after ApiVersions and SASL authentication.
    pub first_regular_response: Option<PduId>,
    /// The latest response to any request; `None` until there is one.
    pub last_response: Option<ReceivedResponse>,
    /// The time at which the last late response began.
    pub(crate) late_response_at: Option<Timestamp>,
    /// The end of the last throttle, long poll or wait for a rebalance. Until then, the server read no further request.
    pub(super) held_until: Option<Timestamp>,
    /// The throttle time of the response that is being processed.
    pub(crate) announced_throttle: TimeDelta,
    /// Whether the server has responded to anything other than ApiVersions.
    pub is_served: bool,
    /// The time of the last BrokerHeartbeat response, if it has shown an unfenced broker that has caught up.
    pub(crate) unfenced_at: Option<Timestamp>,
    /// The workload requests of the client; `None` while it only bootstraps.
    pub activity: Option<Activity>,
    /// Whether the last request gets no response (Produce with `acks=0`).
    pub is_one_way: bool,
    /// The correlation id of the last request that gets no response.
    pub last_one_way_id: Option<i32>,
    /// The group that a member has left on this connection, until the next request to join.
    pub left_group: Option<Name>,
    /// The latest consecutive requests to leave a group that gave no reason, from members that may have been in the
    /// group for at least `max.poll.interval.ms`.
    pub unexplained_leaves: Vec<PduRef>,
}

impl ConnectionUsage {
    /// Records a request to leave a group.
    pub(crate) fn record_leave(&mut self, request: PduRef, is_unexplained: bool) {
        /// A rejoin loop is recognized after two leaves. They may be preceded by the leave of a member that had joined
        /// before the capture began.
        const MAX_LEAVES: usize = 3;

        if !is_unexplained {
            self.unexplained_leaves.clear();
            return;
        }
        if self.unexplained_leaves.len() == MAX_LEAVES {
            self.unexplained_leaves.remove(0);
        }
        self.unexplained_leaves.push(request);
    }

    /// Counts a request with this API key and version.
    pub fn count_request(&mut self, api: ApiVersion, sent_at: Timestamp) {
        self.first_request_at.get_or_insert(sent_at);
        let key = api.key;
        if is_workload_api(key) {
            let requests = self.activity.map_or(1, |activity| activity.requests.saturating_add(1));
            self.activity = Some(Activity {
                requests,
                api,
                last_request_at: sent_at,
            });
        }
    }

    /// Counts a response. `key` is the API key of its request, or `None` if the request was not captured.
    pub fn count_response(&mut self, response: PduId, key: Option<i16>) {
        if key != Some(API_VERSIONS_REQUEST.key) {
            self.is_served = true;
        }
        let Some(key) = key else { return };
        if self.first_regular_response.is_none() && is_regular_api(key) {
            self.first_regular_response = Some(response);
        }
        self.first_matched_response.get_or_insert(response);
    }
}

/// The [workload requests](is_workload_api) that a client has sent on a connection.
#[derive(Clone, Copy, Debug)]
pub struct Activity {
    /// The number of requests, up to 255.
    pub requests: u8,
    /// The API key and version of the last request.
    pub api: ApiVersion,
    /// The time of the last request.
    pub last_request_at: Timestamp,
}

/// A response that has arrived on a connection.
#[derive(Clone, Copy, Debug)]
pub struct ReceivedResponse {
    /// The frame that completes it.
    pub frame: FrameRef,
    /// The size with the size prefix, in bytes.
    pub size: u32,
    /// Whether the client had already closed the connection.
    pub is_too_late: bool,
}

/// Whether an API is neither ApiVersions nor part of SASL authentication. A server responds to ApiVersions and SASL
/// requests even before the client has authenticated.
pub fn is_regular_api(key: i16) -> bool {
    key != API_VERSIONS_REQUEST.key && key != SASL_HANDSHAKE_REQUEST.key && key != SASL_AUTHENTICATE_REQUEST.key
}

/// Whether an API does more than find the brokers and authenticate. Implausible keys do not count.
pub fn is_workload_api(key: i16) -> bool {
    (0..=MAX_API_KEY).contains(&key) && !BOOTSTRAP_APIS.contains(&key)
}
