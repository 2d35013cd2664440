//! What is known of groups of consumers: who belongs to them, how often their partitions were distributed anew, and how far they have read.

use std::collections::hash_map::Entry;
use std::hash::BuildHasher;

use foldhash::fast::RandomState;
use foldhash::{HashMap, HashSet};

use super::text::Text;
use super::topics::Target;
use crate::bytes::pdu::{ConnectionId, PduId};

/// The maximum number of groups, and of client ids in them.
const MAX_GROUPS: usize = 10_000;
/// The maximum number of members of all groups together.
const MAX_MEMBERS: usize = 20_000;
/// The maximum number of partitions that all groups together read.
const MAX_PARTITIONS: usize = 50_000;
/// The maximum number of requests that wait for their response.
const MAX_WAITING: usize = 10_000;

/// Kafka's default of `max.poll.interval.ms`.
const POLL_MS: i64 = 300_000;
/// Kafka's default of `session.timeout.ms`, and of `group.consumer.session.timeout.ms`.
const SESSION_MS: i64 = 45_000;

/// The id of a member, as a hash: ids are long and random, and nobody needs to read them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct MemberId(u64);

/// How long a member may be silent, as far as its messages say so.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// Without heartbeats, in milliseconds.
    pub session_ms: Option<i64>,
    /// Between two calls of `poll()`, in milliseconds.
    pub poll_ms: Option<i64>,
}

/// A member of a group.
#[derive(Clone, Copy, Debug)]
pub struct GroupMember {
    /// Its client id.
    pub client: Option<Text>,
    /// Its `group.instance.id`.
    pub instance: Option<Text>,
    /// Its limits.
    pub limits: Limits,
    /// The request with which it has joined, or else the first one that was captured.
    pub seen: PduId,
    /// The time of that request.
    pub since_ns: i64,
    /// The time of its last request.
    pub heard_ns: i64,
}

impl GroupMember {
    /// Whether it has been silent for so long that the broker removes it.
    pub fn is_silent(&self, now_ns: i64) -> bool {
        now_ns - self.heard_ns >= self.limits.session_ms.unwrap_or(SESSION_MS).saturating_mul(1_000_000)
    }

    /// Whether it is a member for longer than it may take until it calls `poll()`.
    fn has_overstayed(&self, now_ns: i64) -> bool {
        now_ns - self.since_ns >= self.limits.poll_ms.unwrap_or(POLL_MS).saturating_mul(1_000_000)
    }
}

/// How far a group has read a partition at some time.
#[derive(Clone, Copy, Debug)]
pub struct Position {
    /// The time.
    pub time_ns: i64,
    /// The next offset that it reads.
    pub offset: i64,
    /// The number of records after that.
    pub lag: i64,
}

/// How a group reads a partition.
#[derive(Clone, Copy, Debug)]
pub struct GroupProgress {
    /// The last time that the lag was as small as it has ever been.
    pub best: Position,
    /// The last time.
    pub last: Position,
}

impl GroupProgress {
    /// Whether the lag at this position has grown for some time, and is much.
    pub fn is_behind(&self, now: Position) -> bool {
        /// For how long a group must fall behind.
        const LONG_NS: i64 = 2_000_000_000;
        /// How long it would need to catch up, if nothing were written any more.
        const MUCH_NS: i128 = 10_000_000_000;
        let (since_ns, read) = (now.time_ns - self.best.time_ns, now.offset.saturating_sub(self.best.offset).max(1));
        let is_much = i128::from(now.lag) * i128::from(since_ns) >= i128::from(read) * MUCH_NS;
        now.lag > self.best.lag && since_ns >= LONG_NS && is_much
    }
}

/// A group.
#[derive(Clone, Debug, Default)]
pub struct ConsumerGroup {
    /// The last generation. In the new protocol (KIP-848), this is the highest epoch of a member.
    pub generation: Option<i64>,
    /// How often its partitions were distributed anew, after the first time in the capture.
    pub rebalances: u32,
    /// Whether they are being distributed now.
    pub is_rebalancing: bool,
    /// Whether it is a streams application that lacks its source topics.
    pub lacks_topics: bool,
    /// Its members.
    pub members: HashMap<MemberId, GroupMember>,
    /// The partitions that it reads, by topic and number.
    pub partitions: HashMap<(Text, i64), GroupProgress>,
}

impl ConsumerGroup {
    /// Records its generation. Returns whether it has changed.
    pub fn record_generation(&mut self, generation: i64) -> bool {
        let is_newer = self.generation.is_some_and(|known| generation > known);
        if is_newer {
            self.rebalances = self.rebalances.saturating_add(1);
        }
        self.generation = self.generation.max(Some(generation));
        is_newer
    }

    /// Its members, without those that have been silent for so long that the broker removes them.
    pub fn present(&self, now_ns: i64) -> impl Iterator<Item = &GroupMember> {
        self.members.values().filter(move |member| !member.is_silent(now_ns))
    }

    /// Its state for people.
    pub fn state(&self, now_ns: i64) -> &'static str {
        match self.present(now_ns).next() {
            None => "empty",
            Some(_) if self.lacks_topics => "waiting for topics",
            Some(_) if self.is_rebalancing => "rebalancing",
            Some(_) => "stable",
        }
    }

    /// The number of records that it has not read yet; `None` if nobody has seen it read.
    pub fn lag(&self) -> Option<i64> {
        let lags = self.partitions.values().map(|reading| reading.last.lag);
        (!self.partitions.is_empty()).then(|| lags.fold(0, i64::saturating_add))
    }
}

/// A client id, as far as it belongs to members of groups. Several processes may share it.
#[derive(Clone, Copy, Debug)]
pub struct GroupClient {
    /// Its group; `None` if it has several.
    pub group: Option<Text>,
    /// The connection on which a member has left after a long time, without a reason.
    left: Option<ConnectionId>,
    /// How often a member has come back on such a connection.
    returns: u32,
    /// Whether its group lacks something that it needs.
    is_waiting: bool,
    /// From when on it is in its group for good, if nothing happens until then.
    settled_ns: i64,
}

/// A request of a member.
#[derive(Clone, Copy, Debug)]
pub struct PendingGroupRequest {
    /// The group.
    pub group: Text,
    /// The member, if it has an id already.
    pub member: Option<MemberId>,
    /// Its client id.
    pub client: Option<Text>,
    /// Its `group.instance.id`.
    pub instance: Option<Text>,
    /// The assignors that it supports, if it joins.
    pub assignors: Option<Text>,
    /// Its limits, if it joins.
    pub limits: Limits,
    /// Whether it joins.
    pub joins: bool,
    /// Whether it was silent for too long before.
    pub was_silent: bool,
    /// The time of the request.
    pub time_ns: i64,
}

/// All groups.
#[derive(Debug, Default)]
pub struct Groups {
    hasher: RandomState,
    all: HashMap<Text, ConsumerGroup>,
    clients: HashMap<Text, GroupClient>,
    waiting: HashMap<PduId, PendingGroupRequest>,
    /// The number of members of all groups.
    members: usize,
    /// The number of partitions of all groups.
    partitions: usize,
}

impl Groups {
    /// The number of groups.
    pub fn len(&self) -> usize {
        self.all.len()
    }

    /// Whether there are no groups.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// The id of a member; `None` if it has none yet.
    pub fn id(&self, member: &[u8]) -> Option<MemberId> {
        (!member.is_empty()).then(|| MemberId(self.hasher.hash_one(member)))
    }

    /// A group.
    pub fn get(&self, group: Text) -> Option<&ConsumerGroup> {
        self.all.get(&group)
    }

    /// A group, to update it.
    pub fn get_mut(&mut self, group: Text) -> Option<&mut ConsumerGroup> {
        let is_full = self.all.len() >= MAX_GROUPS;
        match self.all.entry(group) {
            Entry::Vacant(_) if is_full || group == Text::FORGOTTEN => None,
            entry => Some(entry.or_default()),
        }
    }

    /// A member.
    pub fn member(&self, group: Text, member: Option<MemberId>) -> Option<&GroupMember> {
        self.get(group)?.members.get(&member?)
    }

    /// The group of a client id, if it is only one.
    pub fn of_client(&self, client: Text) -> Option<Text> {
        self.clients.get(&client)?.group
    }

    /// Adds a request that waits for its response.
    pub fn ask(&mut self, request: PduId, asked: PendingGroupRequest) {
        if self.waiting.len() < MAX_WAITING {
            self.waiting.insert(request, asked);
        }
    }

    /// The waiting request with this id.
    pub fn asked(&self, request: PduId) -> Option<&PendingGroupRequest> {
        self.waiting.get(&request)
    }

    /// Removes a request after its response.
    pub fn answered(&mut self, request: PduId) -> Option<PendingGroupRequest> {
        self.waiting.remove(&request)
    }

    /// Records that a member belongs to a group. Returns whether this is new.
    pub fn join(&mut self, group: Text, id: MemberId, member: GroupMember) -> bool {
        let is_full = self.members >= MAX_MEMBERS;
        let Some(known) = self.get_mut(group) else { return false };
        let is_new = match known.members.entry(id) {
            Entry::Occupied(mut known) => {
                known.get_mut().heard_ns = member.heard_ns;
                false
            }
            Entry::Vacant(_) if is_full => false,
            Entry::Vacant(place) => {
                place.insert(member);
                true
            }
        };
        self.members += usize::from(is_new);
        is_new
    }

    /// Removes a member from a group.
    pub fn leave(&mut self, group: Text, id: MemberId) -> Option<GroupMember> {
        let member = self.all.get_mut(&group)?.members.remove(&id)?;
        self.members -= 1;
        Some(member)
    }

    /// Removes all members that are not in the list of the broker.
    pub fn keep(&mut self, group: Text, listed: &HashSet<MemberId>) {
        let Some(known) = self.all.get_mut(&group) else { return };
        let before = known.members.len();
        let removed = known.members.iter().filter(|(id, _)| !listed.contains(id));
        for client in removed.filter_map(|(_, member)| member.client) {
            self.clients.entry(client).and_modify(|known| known.settled_ns = i64::MAX);
        }
        known.members.retain(|id, _| listed.contains(id));
        self.members -= before - known.members.len();
    }

    /// Records how far a group has read a partition.
    pub fn read(&mut self, group: Text, partition: (Text, i64), now: Position) {
        let is_full = self.partitions >= MAX_PARTITIONS;
        let Some(known) = self.all.get_mut(&group) else { return };
        match known.partitions.entry(partition) {
            Entry::Occupied(mut known) => {
                let known = known.get_mut();
                known.last = now;
                if now.lag <= known.best.lag {
                    known.best = now;
                }
            }
            Entry::Vacant(_) if is_full => {}
            Entry::Vacant(place) => {
                place.insert(GroupProgress { best: now, last: now });
                self.partitions += 1;
            }
        }
    }

    /// How far the group of a client has read a partition.
    pub fn reading(&self, client: Text, target: Target) -> Option<&GroupProgress> {
        self.get(self.of_client(client)?)?.partitions.get(&(target.topic, target.partition?.into()))
    }

    /// Records that a client id belongs to a group.
    pub fn record_group_of_client(&mut self, client: Text, group: Text) {
        let is_full = self.clients.len() >= MAX_GROUPS;
        match self.clients.entry(client) {
            Entry::Occupied(mut known) => {
                let known = known.get_mut();
                known.group = known.group.filter(|known| *known == group);
            }
            Entry::Vacant(_) if is_full || client == Text::FORGOTTEN => {}
            Entry::Vacant(place) => {
                let group = Some(group);
                place.insert(GroupClient { group, left: None, returns: 0, is_waiting: false, settled_ns: i64::MAX });
            }
        }
    }

    /// Whether a member leaves and joins again on the same connection, and not for the first time.
    pub fn goes_in_circles(&self, client: Text, connection: ConnectionId) -> bool {
        self.clients.get(&client).is_some_and(|known| known.left == Some(connection) && known.returns > 0)
    }

    /// Records that a member asks to join.
    pub fn returns(&mut self, client: Text, connection: ConnectionId) {
        if let Some(known) = self.clients.get_mut(&client).filter(|known| known.left == Some(connection)) {
            (known.left, known.returns) = (None, known.returns.saturating_add(1));
        }
    }

    /// Records that a member has joined. If it calls `poll()` too late, that shows after one limit.
    pub fn record_join(&mut self, client: Text, limits: Limits, now_ns: i64) {
        if let Some(known) = self.clients.get_mut(&client).filter(|known| !known.is_waiting) {
            let poll_ns = limits.poll_ms.unwrap_or(POLL_MS).saturating_mul(1_000_000);
            known.settled_ns = now_ns.saturating_add(poll_ns.saturating_mul(2));
        }
    }

    /// Records that a member leaves. `connection` is the one on which it says so, if it has no reason. `is_late` is set if it has not
    /// called `poll()` in time.
    pub fn record_leave(
        &mut self,
        client: Text,
        member: Option<&GroupMember>,
        (connection, is_late): (Option<ConnectionId>, bool),
        now_ns: i64,
    ) {
        let Some(known) = self.clients.get_mut(&client) else { return };
        known.left = connection.filter(|_| member.is_some_and(|member| member.has_overstayed(now_ns)));
        if is_late || now_ns < known.settled_ns {
            known.settled_ns = i64::MAX;
        }
    }

    /// Records whether the group of a client lacks something that it needs.
    pub fn wait(&mut self, client: Text, waits: bool, now_ns: i64) {
        if let Some(known) = self.clients.get_mut(&client).filter(|known| known.is_waiting != waits) {
            (known.is_waiting, known.settled_ns) = (waits, if waits { i64::MAX } else { now_ns });
        }
    }

    /// Whether a client is in its group for good.
    pub fn is_settled(&self, client: Text, now_ns: i64) -> bool {
        self.clients.get(&client).is_some_and(|known| now_ns >= known.settled_ns)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(heard_ns: i64) -> GroupMember {
        let limits = Limits { session_ms: Some(10), poll_ms: Some(20) };
        GroupMember { client: None, instance: None, limits, seen: PduId(0), since_ns: 0, heard_ns }
    }

    #[test]
    fn groups_and_their_members_and_partitions_are_limited() {
        let (mut groups, last) = (Groups::default(), Text(MAX_GROUPS as u32));
        for i in 0..=MAX_GROUPS as u32 {
            groups.get_mut(Text(i));
            groups.record_group_of_client(Text(i), Text(i));
        }
        assert!(groups.len() == MAX_GROUPS && groups.get(last).is_none() && groups.of_client(last).is_none());
        for i in 0..=MAX_PARTITIONS as u32 {
            groups.join(Text(i % 7), MemberId(i.into()), member(0));
            let position = Position { time_ns: 0, offset: 0, lag: 1 };
            groups.read(Text(i % 7), (Text(0), i.into()), position);
            groups.ask(PduId(i), PendingGroupRequest { group: Text(0), ..asked() });
        }
        assert_eq!((groups.members, groups.partitions), (MAX_MEMBERS, MAX_PARTITIONS));
        assert_eq!(groups.waiting.len(), MAX_WAITING);
        assert!(groups.leave(Text(0), MemberId(7)).is_some() && groups.leave(Text(0), MemberId(7)).is_none());
        assert!(groups.join(Text(1), MemberId(7), member(0)), "there is room again");
        (0..7).for_each(|group| groups.keep(Text(group), &HashSet::default()));
        assert_eq!(groups.members, 0);
    }

    fn asked() -> PendingGroupRequest {
        PendingGroupRequest {
            group: Text(0),
            member: None,
            client: None,
            instance: None,
            assignors: None,
            limits: Limits::default(),
            joins: false,
            was_silent: false,
            time_ns: 0,
        }
    }

    #[test]
    fn the_first_generation_in_a_capture_is_not_a_rebalance() {
        let mut group = ConsumerGroup::default();
        assert_eq!([5, 5, 7, 6].map(|generation| group.record_generation(generation)), [false, false, true, false]);
        assert_eq!((group.rebalances, group.generation), (1, Some(7)));
    }

    #[test]
    fn a_client_is_settled_when_it_has_stayed_for_longer_than_poll_may_take() {
        let (mut groups, client) = (Groups::default(), Text(1));
        groups.record_group_of_client(client, Text(0));
        let limits = member(0).limits;
        groups.record_join(client, limits, 0);
        let settled = |groups: &Groups, ms: i64| groups.is_settled(client, ms * 1_000_000);
        assert!(!settled(&groups, 39) && settled(&groups, 40));
        groups.record_leave(client, None, (None, false), 50_000_000);
        assert!(settled(&groups, 51), "it may leave in peace");
        groups.record_join(client, limits, 60_000_000);
        groups.record_leave(client, None, (None, false), 70_000_000);
        assert!(!settled(&groups, 1000), "it has not stayed");
        groups.record_join(client, limits, 1_000_000_000);
        groups.record_leave(client, None, (None, true), 2_000_000_000);
        assert!(!settled(&groups, 3000), "it was late");
    }
}
