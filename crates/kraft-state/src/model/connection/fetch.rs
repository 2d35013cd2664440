//! The Fetch requests on a connection.

use std::cell::OnceCell;

use kraft_protocol::schema::messages::{FETCH_REQUEST, SHARE_FETCH_REQUEST};
use kraft_protocol::util::{BoundedMap, ConnectionId, PduRef, TimeDelta, limits};

use crate::facts::{FetchConfig, PartitionEntry, PartitionKey};
use crate::model::ids::ClusterKey;
use crate::model::occurrences::UsualDelay;

/// The maximum number of partitions whose fetch offset is stored per connection.
const MAX_PARTITIONS: usize = limits::PARTITIONS;

/// A partition in a Fetch request, and its fetch offset; `None` if the request removes it from the fetch session.
pub(crate) type FetchOffsetChange = (PartitionKey, Option<i64>);

/// The Fetch responses that a consumer has received.
#[derive(Clone, Copy, Debug)]
pub struct FetchHistory {
    /// The last response.
    pub last: PduRef,
    /// The connection of the last response; `None` after an error, when the consumer may move to another broker.
    pub connection: Option<ConnectionId>,
    /// The time between two responses.
    pub usual_pause: UsualDelay,
}

/// The content of Fetch requests that their responses do not repeat.
#[derive(Debug, Default)]
pub struct FetchState {
    /// The settings in the client's last Fetch request.
    pub config: FetchConfig,
    /// For a follower, the cluster of its leader at the first response. Its accounts keep this key if the id is found later.
    pub(crate) cluster: OnceCell<ClusterKey>,
    /// The fetch offset of each partition in the request that the server is working on. In a fetch session, a client
    /// omits unchanged offsets (KIP-227).
    pub offsets: BoundedMap<PartitionKey, i64, MAX_PARTITIONS>,
    /// The partitions that this request has added to `offsets`, sorted.
    added: Vec<PartitionKey>,
    /// The responses to a consumer on this connection.
    pub history: Option<FetchHistory>,
}

impl FetchState {
    /// Applies the offsets of a Fetch request.
    pub(crate) fn apply_offsets(&mut self, changes: impl Iterator<Item = FetchOffsetChange>) {
        self.added.clear();
        for (partition, offset) in changes {
            let Some(offset) = offset else {
                self.offsets.remove(&partition);
                continue;
            };
            let known = self.offsets.len();
            *self.offsets.entry(partition) = offset;
            if self.offsets.len() > known {
                self.added.push(partition);
            }
        }
        self.added.sort_unstable();
    }

    /// Whether the latest request has added `partition` to its fetch session. Without a session that is unknown, and
    /// the result is true.
    pub fn may_have_added(&self, partition: PartitionKey) -> bool {
        !self.config.has_session || self.added.binary_search(&partition).is_ok()
    }

    /// The offset from which the client has fetched a partition in a Fetch response. If its fetch session has had that
    /// offset since before the capture, the first batch stands for it. Returns `None` if there is no batch either.
    pub(crate) fn position(&self, partition: &PartitionEntry) -> Option<i64> {
        let requested = self.offsets.get(&partition.key()).copied();
        requested.or_else(|| Some(partition.first_batch()?.base_offset))
    }

    /// The high watermark of a partition in a Fetch response, minus the offset that the client fetched from.
    ///
    /// Returns `None` if either of them is unknown.
    pub fn lag(&self, partition: &PartitionEntry) -> Option<i64> {
        let high_watermark = partition.offset;
        if high_watermark < 0 {
            return None;
        }
        let fetch_offset = self.offsets.get(&partition.key())?;
        Some(high_watermark.saturating_sub(*fetch_offset))
    }

    /// The time for which the server may hold a request with this API key as a long poll.
    pub fn max_wait_of(&self, key: i16) -> TimeDelta {
        if is_fetch_api(key) {
            self.config.max_wait
        } else {
            TimeDelta::ZERO
        }
    }
}

/// Whether an API is Fetch or ShareFetch.
pub fn is_fetch_api(key: i16) -> bool {
    key == FETCH_REQUEST.key || key == SHARE_FETCH_REQUEST.key
}
