//! What is known of groups of consumers: who belongs to them, how often their partitions were distributed anew, and how far they have read.

use foldhash::HashSet;

use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::Name;
use crate::bytes::pdu::PduId;
use crate::bytes::time::{Span, Timestamp};
use crate::facts::client::ClientKey;
use crate::facts::fetch::Lag;
use crate::facts::group::{Limits, MemberId};

/// The maximum number of groups.
const MAX_GROUPS: usize = 100_000;
/// The maximum number of members of a group.
const MAX_MEMBERS: usize = 20_000;
/// The maximum number of partitions that a group reads.
const MAX_PARTITIONS: usize = 100_000;

/// All groups, by name.
pub(crate) type Groups = BoundedMap<Name, ConsumerGroup, MAX_GROUPS>;

/// A member of a group.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupMember {
    /// The client.
    pub(crate) client: ClientKey,
    /// Its `group.instance.id`.
    pub(crate) instance: Option<Name>,
    /// Its limits.
    pub(crate) limits: Limits,
    /// The request with which it has joined, or else the first one that was captured.
    pub(crate) seen: PduId,
    /// The time of that request.
    pub(crate) began: Timestamp,
    /// The time of its last request.
    pub(crate) heard_at: Timestamp,
}

impl GroupMember {
    /// Whether it has been silent for so long that the broker removes it.
    pub(crate) fn is_silent(&self, now: Timestamp) -> bool {
        now - self.heard_at >= self.limits.session()
    }

    /// Whether it is a member for longer than it may take until it calls `poll()`.
    pub(crate) fn has_overstayed(&self, now: Timestamp) -> bool {
        now - self.began >= self.limits.poll()
    }
}

/// How far a group has read a partition at some time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Position {
    /// The time.
    pub(crate) time: Timestamp,
    /// The next offset that it reads.
    pub(crate) offset: i64,
    /// The number of records after that.
    pub(crate) lag: i64,
}

/// How a group reads a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupProgress {
    /// The last time that the lag was as small as it has ever been.
    pub(crate) best: Position,
    /// The last time.
    pub(crate) last: Position,
}

impl GroupProgress {
    /// Whether the lag at this position has grown for some time, and is much.
    pub(crate) fn is_behind(&self, now: Position) -> bool {
        /// For how long a group must fall behind.
        const LONG: Span = Span::secs(2);
        /// How long it would need to catch up, if nothing were written any more.
        const MUCH: Span = Span::secs(10);
        let (since, read) = (now.time - self.best.time, now.offset.saturating_sub(self.best.offset).max(1));
        let is_much = i128::from(now.lag) * i128::from(since.0) >= i128::from(read) * i128::from(MUCH.0);
        now.lag > self.best.lag && since >= LONG && is_much
    }
}

/// A group.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConsumerGroup {
    /// The last generation. In the new protocol (KIP-848), this is the highest epoch of a member.
    pub(crate) generation: Option<i64>,
    /// Whether they are being distributed now.
    pub(crate) is_rebalancing: bool,
    /// Whether it is a streams application that lacks its source topics.
    pub(crate) lacks_topics: bool,
    /// Its members.
    pub(crate) members: BoundedMap<MemberId, GroupMember, MAX_MEMBERS>,
    /// The partitions that it reads, by topic and number.
    pub(crate) partitions: BoundedMap<(Name, i64), GroupProgress, MAX_PARTITIONS>,
}

impl ConsumerGroup {
    /// Records its generation. Returns whether it has changed.
    pub(crate) fn record_generation(&mut self, generation: i64) -> bool {
        let is_newer = self.generation.is_some_and(|known| generation > known);
        self.generation = self.generation.max(Some(generation));
        is_newer
    }

    /// Records that a member belongs to it. Returns whether this is new.
    pub(crate) fn join(&mut self, id: MemberId, member: GroupMember) -> bool {
        let known = self.members.get_mut(&id).map(|known| known.heard_at = member.heard_at);
        if known.is_none() {
            self.members.insert(id, member);
        }
        known.is_none()
    }

    /// The members that are not in the list of the broker, if it has sent one.
    pub(crate) fn unlisted(&self, listed: HashSet<MemberId>) -> impl Iterator<Item = (MemberId, &GroupMember)> {
        let known = (!listed.is_empty()).then(|| self.members.iter());
        known.into_iter().flatten().filter(move |(id, _)| !listed.contains(id))
    }

    /// Records how far it has read a partition.
    pub(crate) fn read(&mut self, partition: (Name, i64), now: Position) {
        let known = self.partitions.get_or(partition, || GroupProgress { best: now, last: now });
        known.last = now;
        if now.lag <= known.best.lag {
            known.best = now;
        }
    }

    /// Its members, without those that have been silent for so long that the broker removes them.
    pub(crate) fn present(&self, now: Timestamp) -> impl Iterator<Item = &GroupMember> {
        self.members.values().filter(move |member| !member.is_silent(now))
    }

    /// Its state for people.
    pub(crate) fn state(&self, now: Timestamp) -> &'static str {
        match self.present(now).next() {
            None => "empty",
            Some(_) if self.lacks_topics => "waiting for topics",
            Some(_) if self.is_rebalancing => "rebalancing",
            Some(_) => "stable",
        }
    }

    /// The number of records that it has not read yet; `None` if nobody has seen it read.
    pub(crate) fn lag(&self) -> Option<i64> {
        let lags = self.partitions.values().map(|reading| reading.last.lag);
        (!self.partitions.is_empty()).then(|| lags.fold(0, i64::saturating_add))
    }
}

impl Position {
    /// Where a reader is at this time.
    pub(crate) const fn of(lag: &Lag, time: Timestamp) -> Position {
        Position { time, offset: lag.offset, lag: lag.lag }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_generation_in_a_capture_is_not_a_rebalance() {
        let mut group = ConsumerGroup::default();
        assert_eq!([5, 5, 7, 6].map(|generation| group.record_generation(generation)), [false, false, true, false]);
    }
}
