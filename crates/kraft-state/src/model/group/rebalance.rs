//! The history of rebalances: when each one took place, what triggered it, and which partitions it assigned.
//!
//! A request to join or leave does not prove a rebalance. The coordinator may reject it, or return the current
//! generation. So a rebalance is only *pending* until a response shows that the group is rebalancing.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use kraft_protocol::util::{BoundedMap, Cache, Name, Overflow, PduId, PduRef, TimeDelta, Timestamp, limits};

use crate::facts::{ClientKey, MemberId, TopicPartition};
use crate::model::occurrences::{ClientOccurrences, Occurrences};

/// The maximum total [size](Assignee::size) of the stored assignments. This is about 6 MB.
const MAX_SIZE: usize = 500_000;
/// The maximum number of groups whose rebalances are followed.
const MAX_GROUPS: usize = limits::PARTICIPANTS;
/// The maximum number of members for which a [`JoinStage`] is stored.
const MAX_MEMBERS: usize = limits::PARTICIPANTS;
/// The number of a group's latest rebalances that can still get an assignment. Members change their epoch one by one.
const MAX_OVERLAPPING: usize = 8;

/// The identity of a member, as far as the capture shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MemberLabel {
    /// A member whose own requests were captured.
    Client(ClientKey),
    /// A member that only the group leader mentions, with the client id or instance id that its member id begins with.
    Listed(Option<Name>),
}

/// The way in which a member has triggered a rebalance.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TriggerKind {
    /// A new member has joined.
    Joined,
    /// A member has joined again, although the coordinator had not asked it to.
    Rejoined,
    /// A member has changed its subscription.
    Resubscribed,
    /// A member has given up partitions, which starts the second round of a cooperative rebalance (KIP-429).
    Revoked,
    /// A member has left.
    Left,
    /// A member has left because it did not call `poll()` in time.
    PollTimeout,
    /// A member has sent no heartbeat within its session timeout.
    SessionTimeout,
    /// A member is no longer in the group, and the capture does not show why.
    Gone,
}

/// The event that has started a rebalance.
#[derive(Clone, Copy, Debug)]
pub struct RebalanceTrigger {
    /// The member that the event is about.
    pub member: MemberLabel,
    /// The action of the member.
    pub kind: TriggerKind,
}

/// The first captured message of a rebalance.
#[derive(Clone, Copy, Debug)]
pub struct RebalanceStart {
    /// The message.
    pub pdu: PduId,
    /// The time of the message.
    pub time: Timestamp,
    /// The trigger; `None` if the capture does not show it.
    pub trigger: Option<RebalanceTrigger>,
}

/// A member with the partitions that it has in one generation.
#[derive(Clone, Debug)]
pub struct Assignee {
    /// The member that has the partitions.
    pub member: MemberLabel,
    /// The partitions, sorted; `None` if they were not captured, or if the group does not assign partitions.
    pub partitions: Option<Arc<[TopicPartition]>>,
}

impl Assignee {
    /// The memory that the assignee takes, in units of one partition.
    fn size(&self) -> usize {
        const OVERHEAD: usize = 8;
        OVERHEAD + self.partitions.as_ref().map_or(0, |partitions| partitions.len())
    }
}

/// One rebalance of a group.
#[derive(Clone, Debug)]
pub struct Rebalance {
    /// The group id.
    pub group: Name,
    /// The resulting generation or member epoch; `None` if the capture does not show it.
    pub generation: Option<i64>,
    /// The first captured message.
    pub start: RebalanceStart,
    /// The last response that gave a member its assignment, and its time; `None` if there was none.
    pub end: Option<(PduId, Timestamp)>,
    /// The members. Without an `end`, these are only what the group leader has proposed.
    pub assignees: BTreeMap<MemberId, Assignee>,
    /// Whether `assignees` is the group leader's list, which includes the members that were not captured.
    lists_all_members: bool,
}

impl Rebalance {
    fn new(group: Name, generation: Option<i64>, start: RebalanceStart) -> Rebalance {
        Rebalance {
            group,
            generation,
            start,
            end: None,
            assignees: BTreeMap::new(),
            lists_all_members: false,
        }
    }

    /// The first member that `other` does not have.
    fn member_missing_from(&self, other: &Rebalance) -> Option<MemberLabel> {
        let (_, assignee) = self
            .assignees
            .iter()
            .find(|(id, _)| !other.assignees.contains_key(id))?;
        Some(assignee.member)
    }

    /// The trigger that follows from the difference to the member list of the `previous` generation.
    fn trigger_since(&self, previous: &Rebalance) -> Option<RebalanceTrigger> {
        let (member, kind) = match (self.member_missing_from(previous), previous.member_missing_from(self)) {
            (Some(added), None) => (added, TriggerKind::Joined),
            (None, Some(removed)) => (removed, TriggerKind::Gone),
            // Either change may have come first. A static member also changes its id without any rebalance.
            _ => return None,
        };
        Some(RebalanceTrigger { member, kind })
    }
}

/// A rebalance whose generation is not known yet.
#[derive(Clone, Copy, Debug)]
struct PendingRebalance {
    start: RebalanceStart,
    /// Whether a response has shown that the group is rebalancing.
    is_confirmed: bool,
    /// The time by which the rebalance must be over. Later messages belong to another one.
    deadline: Timestamp,
    /// The sender of the latest JoinGroup request, which waits for the rebalance to end.
    joiner: Option<Joiner>,
}

/// The sender of a JoinGroup request.
#[derive(Clone, Copy, Debug)]
struct Joiner {
    /// The member id; `None` if the coordinator has not given it one yet.
    id: Option<MemberId>,
}

/// Consecutive rebalances of a group, without long pauses. Each is represented by the first response with its generation.
#[derive(Clone, Copy, Debug)]
pub struct RebalanceSeries {
    /// All rebalances, including the one that forms the group.
    pub all: Occurrences<PduRef>,
    /// The rebalances whose response went to a client that was a member before.
    pub of_members: Option<ClientOccurrences>,
}

/// The progress of one group.
#[derive(Debug, Default)]
struct GroupRebalances {
    /// The latest generation or member epoch.
    generation: Option<i64>,
    pending: Option<PendingRebalance>,
    series: Option<RebalanceSeries>,
    /// The numbers of the latest rebalances, the newest one first.
    recent: VecDeque<u64>,
}

/// The reason for the next JoinGroup request of a member, as far as its earlier messages show it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum JoinStage {
    /// The member has just received its id (KIP-394), so it is new.
    GotMemberId,
    /// The member keeps its partitions during the current rebalance (KIP-429).
    KeepsPartitions,
    /// The member has kept partitions that are no longer assigned to it. It revokes them and joins again.
    MustRevoke,
    /// The member is a consumer that has its assignment, and no reason to join again.
    Settled,
}

/// The rebalances of all groups. The oldest ones are evicted first.
#[derive(Debug, Default)]
pub struct Rebalances {
    stored: VecDeque<Rebalance>,
    /// The number of evicted rebalances, which is also the number of the first stored one.
    evicted: u64,
    /// The total size of the assignees in `stored`.
    size: usize,
    groups: BoundedMap<Name, GroupRebalances, MAX_GROUPS>,
    /// The stage of each member of a classic group.
    pub(crate) join_stages: Cache<MemberId, JoinStage, MAX_MEMBERS>,
}

impl Rebalances {
    /// Records that a group has come to rest, so that its earlier rebalances are no part of a loop.
    pub(crate) fn record_pause(&mut self, group: Name) {
        if let Some(series) = self
            .groups
            .get_mut(&group)
            .and_then(|progress| progress.series.as_mut())
        {
            series.of_members = None;
        }
    }

    /// The number of groups that were evicted.
    pub(crate) fn evicted_groups(&self) -> Overflow {
        self.groups.overflow()
    }

    /// Forgets the generation of a group. Its past rebalances stay.
    pub(crate) fn forget_group(&mut self, group: Name) {
        self.groups.remove(&group);
    }

    /// The rebalances that are no longer pending, from the oldest to the newest.
    pub fn past(&self) -> impl Iterator<Item = &Rebalance> {
        self.stored.iter()
    }

    /// The rebalances that are under way, and have no generation yet.
    pub fn under_way(&self) -> impl Iterator<Item = Rebalance> {
        self.groups.iter().filter_map(|(name, group)| {
            let pending = group.pending.filter(|pending| pending.is_confirmed)?;
            Some(Rebalance::new(name, None, pending.start))
        })
    }

    /// The number of rebalances that were evicted.
    pub fn evicted(&self) -> u64 {
        self.evicted
    }

    /// The latest generation or member epoch of a group; `None` if no message has shown one.
    pub fn generation(&self, group: Name) -> Option<i64> {
        self.groups.get(&group)?.generation
    }

    /// The latest series of rebalances of a group; `None` if none has led to a new generation.
    pub fn series(&self, group: Name) -> Option<RebalanceSeries> {
        self.groups.get(&group)?.series
    }

    /// Whether a member has no reason to join again.
    pub fn is_settled(&self, id: MemberId) -> bool {
        self.join_stages.get(&id) == Some(&JoinStage::Settled)
    }

    /// Records the generation that a group had when the capture began. Does nothing if a generation is known.
    pub(crate) fn record_initial_generation(&mut self, group: Name, generation: i64) {
        self.groups.entry(group).generation.get_or_insert(generation);
    }

    /// Records a message that starts a rebalance or belongs to the pending one, which then ends within `timeout`.
    pub(crate) fn expect(&mut self, group: Name, start: RebalanceStart, timeout: TimeDelta) {
        self.expire(group, start.time);
        let deadline = start.time + timeout;
        let pending = self.groups.entry(group).pending.get_or_insert(PendingRebalance {
            start,
            is_confirmed: false,
            deadline,
            joiner: None,
        });
        pending.deadline = pending.deadline.max(deadline);
    }

    /// Records that the member with this `id` waits for the pending rebalance of a group.
    pub(crate) fn record_joiner(&mut self, group: Name, id: Option<MemberId>) {
        if let Some(pending) = &mut self.groups.entry(group).pending {
            pending.joiner = Some(Joiner { id });
        }
    }

    /// Whether a member other than `id` waits for the pending rebalance of a group.
    pub(crate) fn has_other_joiner(&self, group: Name, id: Option<MemberId>) -> bool {
        let pending = self.groups.get(&group).and_then(|group| group.pending);
        let joiner = pending.and_then(|pending| pending.joiner);
        joiner.is_some_and(|joiner| joiner.id != id)
    }

    /// Records a response that proves that a group is rebalancing.
    pub(crate) fn confirm(&mut self, group: Name, start: RebalanceStart, timeout: TimeDelta) {
        self.expect(group, start, timeout);
        if let Some(pending) = &mut self.groups.entry(group).pending {
            pending.is_confirmed = true;
        }
    }

    /// Records that `request` has not started a rebalance.
    pub(crate) fn withdraw(&mut self, group: Name, request: Option<PduId>) {
        let pending = &mut self.groups.entry(group).pending;
        pending.take_if(|pending| !pending.is_confirmed && Some(pending.start.pdu) == request);
    }

    /// Ends the pending rebalance of a group without a result, if it has started by `time`.
    pub(crate) fn abandon(&mut self, group: Name, time: Timestamp) {
        let pending = &mut self.groups.entry(group).pending;
        let Some(pending) = pending.take_if(|pending| pending.start.time <= time) else {
            return;
        };
        if pending.is_confirmed {
            self.push(Rebalance::new(group, None, pending.start));
        }
    }

    /// Abandons the pending rebalance of a group if its deadline has passed.
    fn expire(&mut self, group: Name, now: Timestamp) {
        let pending = self.groups.get(&group).and_then(|group| group.pending);
        if pending.is_some_and(|pending| pending.deadline < now) {
            self.abandon(group, now);
        }
    }

    /// Removes the pending rebalance of a group, and returns its start.
    pub(crate) fn take_pending(&mut self, group: Name, now: Timestamp) -> Option<RebalanceStart> {
        self.expire(group, now);
        let pending = self.groups.entry(group).pending.take()?;
        Some(pending.start)
    }

    /// Adds the rebalance that has led to the new generation in `response`. `member` is the receiver, unless it is new.
    pub(crate) fn add(
        &mut self,
        group: Name,
        generation: i64,
        start: RebalanceStart,
        response: PduRef,
        member: Option<ClientKey>,
    ) {
        /// A group without a rebalance for this long is stable.
        const MAX_GAP: TimeDelta = TimeDelta::from_secs(30);

        let number = self.evicted + self.stored.len() as u64;
        let progress = self.groups.entry(group);
        progress
            .series
            .take_if(|series| response.time - series.all.last.time >= MAX_GAP);
        let series = progress.series.get_or_insert(RebalanceSeries {
            all: Occurrences::empty_at(response),
            of_members: None,
        });
        series.all.record(response);
        if let Some(client) = member {
            series.of_members = Some(ClientOccurrences::after(series.of_members, client, response));
        }

        progress.generation = Some(generation);
        progress.recent.truncate(MAX_OVERLAPPING - 1);
        progress.recent.push_front(number);
        self.push(Rebalance::new(group, Some(generation), start));
    }

    /// Sets the trigger of the rebalance that has led to `generation`, unless it has one.
    pub(crate) fn explain(&mut self, group: Name, generation: i64, trigger: RebalanceTrigger) {
        if let Some(index) = self.index_of(group, generation) {
            self.stored[index].start.trigger.get_or_insert(trigger);
        }
    }

    /// Records the assignments of all members that the group leader proposes for `generation`.
    pub(crate) fn propose(&mut self, group: Name, generation: i64, assignees: Vec<(MemberId, Assignee)>) {
        let Some(index) = self.index_of(group, generation) else {
            return;
        };
        if self.stored[index].lists_all_members {
            return;
        }
        self.stored[index].lists_all_members = true;
        for (id, assignee) in assignees {
            self.insert(index, id, assignee);
        }

        let previous = self.index_of(group, generation - 1).map(|index| &self.stored[index]);
        if let Some(previous) = previous.filter(|previous| previous.lists_all_members)
            && let Some(trigger) = self.stored[index].trigger_since(previous)
        {
            self.explain(group, generation, trigger);
        }
        self.evict();
    }

    /// Records the response that gives a member its assignment for `generation`.
    pub(crate) fn assign(
        &mut self,
        group: Name,
        generation: i64,
        (id, assignee): (MemberId, Assignee),
        response: (PduId, Timestamp),
    ) {
        let Some(index) = self.index_of(group, generation) else {
            return;
        };
        self.stored[index].end = Some(response);
        self.insert(index, id, assignee);
        self.evict();
    }

    /// The position in `stored` of the recent rebalance that has led to `generation`.
    fn index_of(&self, group: Name, generation: i64) -> Option<usize> {
        for number in &self.groups.get(&group)?.recent {
            let index = number.checked_sub(self.evicted)? as usize;
            if self.stored.get(index)?.generation == Some(generation) {
                return Some(index);
            }
        }
        None
    }

    fn insert(&mut self, index: usize, id: MemberId, assignee: Assignee) {
        self.size += assignee.size();
        if let Some(replaced) = self.stored[index].assignees.insert(id, assignee) {
            self.size -= replaced.size();
        }
    }

    fn push(&mut self, rebalance: Rebalance) {
        self.stored.push_back(rebalance);
        self.evict();
    }

    fn evict(&mut self) {
        while self.stored.len() > limits::REBALANCES || self.size > MAX_SIZE {
            let Some(oldest) = self.stored.pop_front() else { return };
            self.size -= oldest.assignees.values().map(Assignee::size).sum::<usize>();
            self.evicted += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_assignments_evict_the_oldest_rebalances() {
        let group = Name::MIN;
        let start = RebalanceStart {
            pdu: PduId::default(),
            time: Timestamp::default(),
            trigger: None,
        };
        let assignee = Assignee {
            member: MemberLabel::Listed(None),
            partitions: Some(vec![TopicPartition::topic(group); MAX_SIZE / 3].into()),
        };
        let response = PduRef {
            pdu: start.pdu,
            frame: 1,
            time: start.time,
        };
        let id = MemberId::of(b"a").expect("the id is not empty");

        let mut rebalances = Rebalances::default();
        for generation in 1..=5 {
            rebalances.add(group, generation, start, response, None);
            rebalances.assign(group, generation, (id, assignee.clone()), (start.pdu, start.time));
        }
        let generations: Vec<_> = rebalances.past().map(|rebalance| rebalance.generation).collect();
        assert_eq!(generations, [Some(4), Some(5)]);
        assert_eq!(rebalances.evicted(), 3);
    }
}
