//! The records that followers have acknowledged to a partition leader. A follower acknowledges records by fetching from
//! the offset after them.

use std::collections::VecDeque;
use std::ops::Range;

use kraft_protocol::util::Timestamp;

/// The number of acknowledgments that are kept per leader. Only those during the service time of one request matter.
const MAX_ACKS: usize = 512;

/// A Fetch request in which a follower has advanced in a partition.
///
/// The topic is left out, because Produce may have only its name and Fetch only its id. Two partitions with the same
/// index are hardly ever at the same offset.
#[derive(Clone, Debug)]
pub(crate) struct FollowerAck {
    /// The broker id of the follower.
    pub(crate) follower: i32,
    /// The partition index.
    pub(crate) partition: i64,
    /// The offsets that the follower has received since its previous request.
    pub(crate) offsets: Range<i64>,
    /// The time of the request.
    pub(crate) time: Timestamp,
}

/// The follower that was the last to acknowledge some produced records.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SlowestFollower {
    /// The broker id of the follower.
    pub(crate) follower: i32,
    /// The time at which the second slowest follower acknowledged the records.
    pub(crate) from: Timestamp,
    /// The time at which this follower acknowledged the records.
    pub(crate) to: Timestamp,
}

/// The most recent acknowledgments to one leader, oldest first.
#[derive(Debug, Default)]
pub struct FollowerAcks(VecDeque<FollowerAck>);

impl FollowerAcks {
    /// Adds the newest acknowledgement, and evicts the oldest if there are too many.
    pub(crate) fn add(&mut self, ack: FollowerAck) {
        if self.0.len() == MAX_ACKS {
            self.0.pop_front();
        }
        self.0.push_back(ack);
    }

    /// Finds the follower that was the last to acknowledge the record at `offset`, which was not appended before
    /// `since`. Returns `None` unless at least two followers have acknowledged it.
    pub(crate) fn slowest_follower(&self, partition: i64, offset: i64, since: Timestamp) -> Option<SlowestFollower> {
        let mut newest_first = self
            .0
            .iter()
            .rev()
            .take_while(|ack| ack.time >= since)
            .filter(|ack| ack.partition == partition && ack.offsets.contains(&offset));
        let slowest = newest_first.next()?;
        let second_slowest = newest_first.find(|ack| ack.follower != slowest.follower)?;
        Some(SlowestFollower {
            follower: slowest.follower,
            from: second_slowest.time,
            to: slowest.time,
        })
    }
}
