//! Tells the processes of one `node.id` apart by the connections and correlation ids of their Fetch requests.

use kraft_protocol::util::{ConnectionId, Endpoint, PduId};

/// The number of times that the Fetch requests must indicate two processes with one `node.id` before that counts as
/// proven. Once is not enough, because packets may be captured out of order.
const REQUIRED_DUPLICATE_PROOFS: u8 = 2;

/// A Fetch request for the metadata log. Its correlation id identifies the process, because each process uses one
/// counter for all its connections.
#[derive(Clone, Copy, Debug)]
pub struct LogFetch {
    pub connection: ConnectionId,
    /// The server of the connection.
    pub(crate) server: Endpoint,
    pub(crate) correlation_id: i32,
    pub request: PduId,
}

/// The last Fetch requests of a `node.id` on its last two connections. They reveal restarts and duplicate processes.
#[derive(Clone, Copy, Debug, Default)]
pub struct LastLogFetches {
    /// The last request.
    pub last: Option<LogFetch>,
    /// The last request on another connection than that of `last`.
    on_previous_connection: Option<LogFetch>,
    /// The number of times that the two connections proved to belong to two processes.
    duplicate_proofs: u8,
    /// The correlation id of the first request in the capture.
    first_correlation_id: Option<i32>,
    /// Whether an earlier request has shown a restart.
    pub has_restarted: bool,
}

impl LastLogFetches {
    /// The last request of another process, if `fetch` shows that there are two: two connections to one server are used
    /// in turn, and the correlation id goes back.
    ///
    /// Requests to different servers prove nothing. They may come from the files of two machines, whose clocks are never
    /// exactly the same.
    fn fetch_of_other_process(&self, fetch: LogFetch) -> Option<LogFetch> {
        let previous = self.on_previous_connection?;
        let last = self.last?;
        let has_switched_back = previous.connection == fetch.connection && last.connection != fetch.connection;
        if has_switched_back && fetch.server == last.server && fetch.correlation_id < last.correlation_id {
            Some(last)
        } else {
            None
        }
    }

    /// The last request of another process with the same `node.id`, if `fetch` completes the proof that there are two.
    pub fn newly_proven_duplicate(&self, fetch: LogFetch) -> Option<LogFetch> {
        if self.duplicate_proofs + 1 != REQUIRED_DUPLICATE_PROOFS {
            return None;
        }
        self.fetch_of_other_process(fetch)
    }

    /// The last request, if two processes are proven to use this `node.id`.
    pub fn proof_of_two_processes(&self) -> Option<PduId> {
        if self.duplicate_proofs != REQUIRED_DUPLICATE_PROOFS {
            return None;
        }
        Some(self.last?.request)
    }

    /// Whether the node was running before the capture began.
    pub(crate) fn started_before_capture(&self) -> bool {
        /// A new process sends its first Fetch request within this many requests.
        const MAX_STARTUP_REQUESTS: i32 = 20;
        self.first_correlation_id.is_some_and(|id| id > MAX_STARTUP_REQUESTS)
    }

    /// Whether `fetch` comes from a new process: it is on a new connection, and the correlation id has started again.
    pub fn is_restart(&self, fetch: LogFetch) -> bool {
        self.last
            .is_some_and(|last| last.connection != fetch.connection && fetch.correlation_id <= last.correlation_id)
    }

    pub(super) fn record(&mut self, fetch: LogFetch) {
        self.has_restarted |= self.is_restart(fetch);
        self.first_correlation_id.get_or_insert(fetch.correlation_id);
        if self.fetch_of_other_process(fetch).is_some() {
            self.duplicate_proofs = (self.duplicate_proofs + 1).min(REQUIRED_DUPLICATE_PROOFS);
        }
        if self.last.is_some_and(|last| last.connection != fetch.connection) {
            self.on_previous_connection = self.last;
        }
        self.last = Some(fetch);
    }
}
