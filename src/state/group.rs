//! What is known of groups of consumers: who belongs to them, how often their partitions were distributed anew, and how far they have read.

use foldhash::HashSet;

use super::occurrences::{Occurrences, RepeatedOffset};
use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::{Endpoint, Name};
use crate::bytes::pdu::{ConnectionId, PduId, PduRef};
use crate::bytes::series::{Mergeable, StateSummary, TimeSeries};
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::facts::fetch::FetchedPartition;
use crate::facts::group::{MemberId, MemberTimeouts};

/// The maximum number of groups.
const MAX_GROUPS: usize = 100_000;
/// The maximum number of members of a group.
const MAX_MEMBERS: usize = 20_000;
/// The maximum number of partitions that a group reads.
const MAX_PARTITIONS: usize = 100_000;

/// The number of groups whose course is kept.
const MAX_COURSES: usize = 1_000;

/// All groups, by name.
pub(crate) type Groups = BoundedMap<Name, ConsumerGroup, MAX_GROUPS>;

/// A member of a group.
#[derive(Clone, Copy, Debug)]
pub(crate) struct GroupMember {
    /// The client.
    pub(crate) client: ClientKey,
    /// Its `group.instance.id`.
    pub(crate) instance_id: Option<Name>,
    /// Its limits.
    pub(crate) timeouts: MemberTimeouts,
    /// The request with which it has joined, or else the first one that was captured.
    pub(crate) first_request: PduId,
    /// The time of that request.
    pub(crate) began: Timestamp,
    /// Its last request.
    pub(crate) last_request: PduRef,
    /// The connection of that.
    pub(crate) connection: ConnectionId,
    /// The number of its partitions, and the response that has told it.
    pub(crate) assigned: Option<(u32, PduRef)>,
    /// When it has first committed offsets, or last committed a higher one.
    pub(crate) last_advance: Option<PduRef>,
}

impl GroupMember {
    /// Whether it has been silent for so long that the broker removes it.
    pub(crate) fn is_session_expired(&self, now: Timestamp) -> bool {
        now - self.last_request.time >= self.timeouts.session()
    }

    /// Whether it is a member for longer than it may take until it calls `poll()`.
    pub(crate) fn has_outlasted_poll_interval(&self, now: Timestamp) -> bool {
        now - self.began >= self.timeouts.max_poll_interval()
    }
}

/// How far a group has read a partition at some time.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LagSample {
    /// The time.
    pub(crate) time: Timestamp,
    /// The next offset that it reads.
    pub(crate) offset: i64,
    /// The number of records after that.
    pub(crate) lag: i64,
}

/// How fast a group fetches a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LagTrend {
    /// The last time that the lag was as small as it has ever been.
    pub(crate) best: LagSample,
    /// The last time.
    pub(crate) last: LagSample,
    /// The largest lag between them.
    peak: i64,
}

impl LagTrend {
    /// The pace with one more position.
    pub(super) fn after(before: Option<LagTrend>, now: LagSample) -> LagTrend {
        match before.filter(|pace| pace.best.lag < now.lag) {
            Some(LagTrend { best, peak, .. }) => LagTrend {
                best,
                last: now,
                peak: peak.max(now.lag),
            },
            None => LagTrend {
                best: now,
                last: now,
                peak: now.lag,
            },
        }
    }

    /// Whether the lag still grows, and has done so for 10 s or is much. After a burst, it shrinks.
    pub(crate) fn is_growing(&self) -> bool {
        const LONG: TimeDelta = TimeDelta::from_secs(10);
        /// For how long the consumer has to work on what was added. That is more than a batch in its hands.
        const SOME: TimeDelta = TimeDelta::from_secs(3);
        let LagTrend { best, last, peak } = *self;
        let since = last.time - best.time;
        let read = last.offset.saturating_sub(best.offset).max(1);
        let has_grown = i128::from(last.lag - best.lag) * i128::from(since.0) >= i128::from(read) * i128::from(SOME.0);
        last.lag >= peak - peak / 10 && ((since >= LONG && has_grown) || self.is_behind(last))
    }

    /// Whether the lag at this position has grown for some time, and is much.
    pub(crate) fn is_behind(&self, now: LagSample) -> bool {
        /// For how long a group must fall behind.
        const LONG: TimeDelta = TimeDelta::from_secs(2);
        /// How long it would need to catch up, if nothing were written any more.
        const MUCH: TimeDelta = TimeDelta::from_secs(10);
        let since = now.time - self.best.time;
        let read = now.offset.saturating_sub(self.best.offset).max(1);
        let is_much = i128::from(now.lag) * i128::from(since.0) >= i128::from(read) * i128::from(MUCH.0);
        now.lag > self.best.lag && since >= LONG && is_much
    }
}

/// The last offset that a group has committed in a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct CommittedOffset {
    /// The offset.
    pub(crate) offset: i64,
    /// Who has committed it, and at which coordinator. Nobody has if it is from before the capture, or in a transaction.
    pub(crate) by: Option<(ClientKey, Endpoint)>,
}

/// How a group gets on in a partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupProgress {
    /// How fast it fetches.
    pub(crate) fetch_trend: Option<LagTrend>,
    /// What it has committed.
    pub(crate) committed: Option<CommittedOffset>,
    /// The commits of that offset while records waited.
    pub(crate) stalled_commits: Option<Box<Occurrences<PduRef>>>,
    /// The responses to a client since it has got records beyond that offset.
    pub(crate) uncommitted_backlog: Option<Box<(Occurrences<PduRef>, ClientKey)>>,
    /// How often it has committed more, and for how long records have waited for that at most.
    pub(crate) advances: (u32, TimeDelta),
    /// How fast it commits.
    pub(crate) commit_trend: Option<Box<(LagTrend, Occurrences<PduRef>)>>,
    /// The commits of a lower offset than the one before, without long pauses between them.
    pub(crate) backward_commits: Option<Box<Occurrences<PduRef>>>,
    /// The offset at which consumers have started and got records, as long as nothing beyond it is committed; and the last of them.
    pub(crate) restarts: Option<Box<(RepeatedOffset, ClientKey)>>,
}

impl GroupProgress {
    /// Records how far the group has fetched.
    pub(crate) fn record_fetch_position(&mut self, now: LagSample) {
        self.fetch_trend = Some(LagTrend::after(self.fetch_trend, now));
    }

    /// Records a commit. `has_records` tells whether records wait from there on. Returns whether the group has advanced.
    pub(crate) fn record_commit(&mut self, now: CommittedOffset, has_records: bool, seen: PduRef) -> bool {
        const PAUSE: TimeDelta = TimeDelta::from_secs(60);
        let before = self.committed.replace(now);
        let stands = self
            .stalled_commits
            .take()
            .filter(|_| before.is_some_and(|before| before.offset == now.offset));
        self.stalled_commits =
            (has_records && now.by.is_some()).then(|| Box::new(Occurrences::after(stands.as_deref().copied(), seen)));
        self.restarts.take_if(|starts| starts.0.offset < now.offset);
        // Groups in two clusters may have the same name.
        let is_same_group =
            |before: &CommittedOffset| before.by.zip(now.by).is_some_and(|(one, other)| one.1 == other.1);
        if before
            .filter(is_same_group)
            .is_some_and(|before| before.offset > now.offset)
        {
            let earlier = self
                .backward_commits
                .as_deref()
                .copied()
                .filter(|it| seen.time - it.last.time <= PAUSE);
            self.backward_commits = Some(Box::new(Occurrences::after(earlier, seen)));
        }
        let has_advanced = before.is_none_or(|before| before.offset < now.offset);
        if has_advanced {
            self.advances(now.offset, has_records, seen);
        }
        has_advanced
    }

    fn advances(&mut self, offset: i64, has_records: bool, seen: PduRef) {
        let waits = self.uncommitted_backlog.take();
        let waited = waits
            .as_ref()
            .map_or(TimeDelta::ZERO, |waits| seen.time - waits.0.first.time);
        self.advances = (self.advances.0.saturating_add(1), self.advances.1.max(waited));
        self.uncommitted_backlog = waits
            .filter(|_| has_records)
            .map(|waits| Box::new((Occurrences::once(seen), waits.1)));
        if let Some(lag) = self.lag() {
            let before = self.commit_trend.as_deref().copied();
            let pace = LagTrend::after(
                before.map(|(pace, _)| pace),
                LagSample {
                    time: seen.time,
                    offset,
                    lag,
                },
            );
            let since_best = before.map(|(_, seen)| seen).filter(|_| pace.best.time < seen.time);
            self.commit_trend = Some(Box::new((pace, Occurrences::after(since_best, seen))));
        }
    }

    /// A response brings a client the partition, and maybe records beyond the committed offset.
    pub(crate) fn record_fetch_response(&mut self, data_end: Option<i64>, client: ClientKey, seen: PduRef) {
        match &mut self.uncommitted_backlog {
            Some(waits) => **waits = (Occurrences::after(Some(waits.0), seen), client),
            None if self.committed.is_some_and(|it| data_end > Some(it.offset)) => {
                self.uncommitted_backlog = Some(Box::new((Occurrences::once(seen), client)))
            }
            None => {}
        }
    }

    /// The number of records from the committed offset to the end. If none is known, it counts from what was fetched.
    pub(crate) fn lag(&self) -> Option<i64> {
        let LagSample { offset, lag, .. } = self.fetch_trend?.last;
        Some(self.committed.map_or(lag, |committed| {
            offset.saturating_add(lag).saturating_sub(committed.offset).max(0)
        }))
    }
}

/// The partitions that the leader of a group has given to its members.
#[derive(Clone, Debug)]
pub(crate) struct Assignment {
    /// The leader, and its request.
    pub(crate) by: (ClientKey, PduRef),
    /// The partitions.
    pub(crate) partitions: HashSet<TopicPartition>,
}

/// The state of a group. The least usual one is the greatest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum GroupState {
    /// It has no members.
    Empty,
    /// Its members have their partitions.
    Stable,
    /// Its partitions are being distributed.
    Rebalancing,
    /// It is a streams application that lacks its source topics.
    WaitingForTopics,
}

impl GroupState {
    /// Its name.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            GroupState::Empty => "empty",
            GroupState::Stable => "stable",
            GroupState::Rebalancing => "rebalancing",
            GroupState::WaitingForTopics => "waiting for topics",
        }
    }
}

/// The lag of a group at some time. The later one counts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LagValue(pub(crate) i64);

impl Mergeable for LagValue {
    fn merge(self, later: LagValue) -> LagValue {
        later
    }
}

/// What a group has been over time. A later pass only finds the state of the end, so the first one keeps this.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupHistory {
    /// Its state after each message of a member.
    pub(crate) states: TimeSeries<StateSummary<GroupState>>,
    /// Its lag after the first fetch or commit of each interval.
    pub(crate) lags: TimeSeries<LagValue>,
    /// The time of the last fetch or commit.
    pub(crate) last_consumed_at: Option<Timestamp>,
}

/// A group.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConsumerGroup {
    /// The last generation. In the new protocol (KIP-848), this is the highest epoch of a member.
    pub(crate) generation: Option<i64>,
    /// The client that has last joined it.
    pub(crate) last_joined: Option<ClientKey>,
    /// If partitions are being distributed now: the messages that show it, and the client of the last one.
    pub(crate) rebalance: Option<(Occurrences<PduRef>, ClientKey)>,
    /// The last rebalances that a member had to go through, without long pauses between them, and the client of the last one.
    pub(crate) rebalances: Option<(Occurrences<PduRef>, ClientKey)>,
    /// What its leader has last distributed, if the capture has that.
    pub(crate) assignment: Option<Box<Assignment>>,
    /// The topics that members have subscribed to since the last rebalance began.
    pub(crate) subscribed: BoundedMap<Name, (), MAX_PARTITIONS>,
    /// When it has last committed a higher offset.
    pub(crate) advanced_at: Option<Timestamp>,
    /// Whether it is a streams application that lacks its source topics.
    pub(crate) lacks_topics: bool,
    /// Its members.
    pub(crate) members: BoundedMap<MemberId, GroupMember, MAX_MEMBERS>,
    /// The partitions that it reads.
    pub(crate) partitions: BoundedMap<TopicPartition, GroupProgress, MAX_PARTITIONS>,
    /// Its course, unless there were too many groups when it came.
    pub(crate) history: Option<Box<GroupHistory>>,
}

/// Records the state of a group after a message of a member.
pub(crate) fn record_state(groups: &mut Groups, name: Name, now: Timestamp) {
    let Some(group) = with_course(groups, name) else { return };
    // Who asks to join an empty group is no member yet.
    let is_joined = group.rebalance.is_some_and(|(seen, _)| seen.last.time == now);
    let state = StateSummary::new(group.state(now).max(if is_joined {
        GroupState::Rebalancing
    } else {
        GroupState::Empty
    }));
    group
        .history
        .iter_mut()
        .for_each(|course| course.states.add(now, state));
}

/// Records its lag after a fetch or a commit. That is a sum over all partitions, so once in an interval is enough.
pub(crate) fn record_lag(groups: &mut Groups, name: Name, now: Timestamp) {
    let Some(group) = with_course(groups, name) else { return };
    let lag = group
        .history
        .as_ref()
        .filter(|course| !course.lags.has_value_at(now))
        .and_then(|_| group.lag());
    if let Some(course) = &mut group.history {
        lag.into_iter().for_each(|lag| course.lags.add(now, LagValue(lag)));
        course.last_consumed_at = Some(now);
    }
}

fn with_course(groups: &mut Groups, name: Name) -> Option<&mut ConsumerGroup> {
    let has_room = groups.len() <= MAX_COURSES;
    let group = groups
        .get_mut(&name)
        .filter(|group| has_room || group.history.is_some())?;
    group.history.get_or_insert_default();
    Some(group)
}

impl ConsumerGroup {
    /// Records its generation. Returns whether it has changed.
    pub(crate) fn record_generation(&mut self, generation: i64) -> bool {
        let is_newer = self.generation.is_some_and(|known| generation > known);
        self.generation = self.generation.max(Some(generation));
        is_newer
    }

    /// A message of a client shows that partitions are being distributed.
    pub(crate) fn record_rebalancing(&mut self, client: ClientKey, seen: PduRef) {
        self.rebalance = Some((
            Occurrences::after(self.rebalance.map(|(before, _)| before), seen),
            client,
        ));
    }

    /// A member has a new generation.
    pub(crate) fn count_rebalance(&mut self, client: ClientKey, seen: PduRef) {
        /// A group that is left alone for so long is stable.
        const CALM: TimeDelta = TimeDelta::from_secs(30);
        let before = self
            .rebalances
            .map(|(before, _)| before)
            .filter(|before| seen.time - before.last.time < CALM);
        self.rebalances = Some((Occurrences::after(before, seen), client));
    }

    /// Records that a member belongs to it. Returns whether this is new.
    pub(crate) fn record_member(&mut self, id: MemberId, member: GroupMember) -> bool {
        let known = self
            .members
            .get_mut(&id)
            .map(|known| (known.last_request, known.connection) = (member.last_request, member.connection));
        if known.is_none() {
            self.members.insert(id, member);
        }
        known.is_none()
    }

    /// The members that are not in the list of the broker, if it has sent one.
    pub(crate) fn unlisted_members(&self, listed: HashSet<MemberId>) -> impl Iterator<Item = (MemberId, &GroupMember)> {
        let known = (!listed.is_empty()).then(|| self.members.iter());
        known.into_iter().flatten().filter(move |(id, _)| !listed.contains(id))
    }

    /// Its members, without those that have been silent for so long that the broker removes them.
    pub(crate) fn live_members(&self, now: Timestamp) -> impl Iterator<Item = &GroupMember> {
        self.members
            .values()
            .filter(move |member| !member.is_session_expired(now))
    }

    /// Its state.
    pub(crate) fn state(&self, now: Timestamp) -> GroupState {
        // Who was heard last is at the end.
        match self.members.values().rfind(|member| !member.is_session_expired(now)) {
            None => GroupState::Empty,
            Some(_) if self.lacks_topics => GroupState::WaitingForTopics,
            Some(_) if self.rebalance.is_some() => GroupState::Rebalancing,
            Some(_) => GroupState::Stable,
        }
    }

    /// The number of records that it has not handled yet; `None` if nobody has seen it read.
    pub(crate) fn lag(&self) -> Option<i64> {
        let lags = self.partitions.values().filter_map(GroupProgress::lag);
        lags.reduce(i64::saturating_add)
    }
}

impl LagSample {
    /// Where a reader is at this time.
    pub(crate) fn of(fetched: &FetchedPartition, time: Timestamp) -> LagSample {
        LagSample {
            time,
            offset: fetched.next_offset,
            lag: fetched.lag(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_generation_in_a_capture_is_not_a_rebalance() {
        let mut group = ConsumerGroup::default();
        assert_eq!(
            [5, 5, 7, 6].map(|generation| group.record_generation(generation)),
            [false, false, true, false]
        );
    }
}
