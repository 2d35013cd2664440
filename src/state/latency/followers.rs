//! What followers have confirmed to a leader. A follower confirms records by asking for the offset behind them.

use std::collections::VecDeque;
use std::ops::Range;

use crate::bytes::time::Timestamp;

/// The number of confirmations that are kept of a leader. Only those during the service of one request matter.
const MOST: usize = 512;

/// A Fetch request of a follower moves on in a partition. The topic is left out, because Produce may have only its name and Fetch only its
/// id. Two partitions with the same number are hardly at the same offset.
#[derive(Clone, Debug)]
pub(crate) struct FollowerAck {
    /// The follower.
    pub(crate) follower: i32,
    /// The number of the partition.
    pub(crate) partition: i64,
    /// The offsets that it has got since its last request.
    pub(crate) offsets: Range<i64>,
    /// The time of the request.
    pub(crate) time: Timestamp,
}

/// The follower that has confirmed a write last.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SlowestFollower {
    /// Its id.
    pub(crate) follower: i32,
    /// When the one before it has confirmed.
    pub(crate) from: Timestamp,
    /// When it has.
    pub(crate) to: Timestamp,
}

/// The last confirmations to one leader.
#[derive(Debug, Default)]
pub(crate) struct FollowerAcks(VecDeque<FollowerAck>);

impl FollowerAcks {
    /// Adds the newest one.
    pub(crate) fn add(&mut self, confirmation: FollowerAck) {
        if self.0.len() == MOST {
            self.0.pop_front();
        }
        self.0.push_back(confirmation);
    }

    /// Who was the last of several to confirm the record at an offset, which was not written before `since`.
    pub(crate) fn slowest_follower(&self, partition: i64, offset: i64, since: Timestamp) -> Option<SlowestFollower> {
        let recent = self.0.iter().rev().take_while(|it| it.time >= since);
        let mut all = recent.filter(|it| it.partition == partition && it.offsets.contains(&offset));
        let last = all.next()?;
        let before = all.find(|it| it.follower != last.follower)?;
        Some(SlowestFollower {
            follower: last.follower,
            from: before.time,
            to: last.time,
        })
    }
}
