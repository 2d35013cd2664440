//! What is known of groups of consumers: who belongs to them, how often their partitions were distributed anew, and how far they have read.

use foldhash::HashSet;

use super::repeats::{Repeats, SameOffset};
use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::{Machine, Name};
use crate::bytes::pdu::{ConnectionId, PduId, Witness};
use crate::bytes::series::{Merge, Series, Stay};
use crate::bytes::time::{Span, Timestamp};
use crate::facts::client::ClientKey;
use crate::facts::errors::Target;
use crate::facts::fetch::Fetched;
use crate::facts::group::{Limits, MemberId};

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
    pub(crate) instance: Option<Name>,
    /// Its limits.
    pub(crate) limits: Limits,
    /// The request with which it has joined, or else the first one that was captured.
    pub(crate) seen: PduId,
    /// The time of that request.
    pub(crate) began: Timestamp,
    /// Its last request.
    pub(crate) heard: Witness,
    /// The connection of that.
    pub(crate) connection: ConnectionId,
    /// The number of its partitions, and the response that has told it.
    pub(crate) assigned: Option<(u32, Witness)>,
    /// When it has first committed offsets, or last committed a higher one.
    pub(crate) advanced: Option<Witness>,
}

impl GroupMember {
    /// Whether it has been silent for so long that the broker removes it.
    pub(crate) fn is_silent(&self, now: Timestamp) -> bool {
        now - self.heard.time >= self.limits.session()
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

/// How fast a group fetches a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Pace {
    /// The last time that the lag was as small as it has ever been.
    pub(crate) best: Position,
    /// The last time.
    pub(crate) last: Position,
    /// The largest lag between them.
    peak: i64,
}

impl Pace {
    /// The pace with one more position.
    pub(super) fn after(before: Option<Pace>, now: Position) -> Pace {
        match before.filter(|pace| pace.best.lag < now.lag) {
            Some(Pace { best, peak, .. }) => Pace { best, last: now, peak: peak.max(now.lag) },
            None => Pace { best: now, last: now, peak: now.lag },
        }
    }

    /// Whether the lag still grows, and has done so for 10 s or is much. After a burst, it shrinks.
    pub(crate) fn loses_ground(&self) -> bool {
        const LONG: Span = Span::secs(10);
        /// For how long the consumer has to work on what was added. That is more than a batch in its hands.
        const SOME: Span = Span::secs(3);
        let Pace { best, last, peak } = *self;
        let (since, read) = (last.time - best.time, last.offset.saturating_sub(best.offset).max(1));
        let has_grown = i128::from(last.lag - best.lag) * i128::from(since.0) >= i128::from(read) * i128::from(SOME.0);
        last.lag >= peak - peak / 10 && ((since >= LONG && has_grown) || self.is_behind(last))
    }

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

/// The last offset that a group has committed in a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Committed {
    /// The offset.
    pub(crate) offset: i64,
    /// Who has committed it, and at which coordinator. Nobody has if it is from before the capture, or in a transaction.
    pub(crate) by: Option<(ClientKey, Machine)>,
}

/// How a group gets on in a partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct GroupProgress {
    /// How fast it fetches.
    pub(crate) pace: Option<Pace>,
    /// What it has committed.
    pub(crate) committed: Option<Committed>,
    /// The commits of that offset while records waited.
    pub(crate) stands: Option<Box<Repeats>>,
    /// The responses to a client since it has got records beyond that offset.
    pub(crate) waits: Option<Box<(Repeats, ClientKey)>>,
    /// How often it has committed more, and for how long records have waited for that at most.
    pub(crate) advances: (u32, Span),
    /// How fast it commits.
    pub(crate) handling: Option<Box<(Pace, Repeats)>>,
    /// The commits of a lower offset than the one before, without long pauses between them.
    pub(crate) steps_back: Option<Box<Repeats>>,
    /// The offset at which consumers have started and got records, as long as nothing beyond it is committed; and the last of them.
    pub(crate) starts: Option<Box<(SameOffset, ClientKey)>>,
}

impl GroupProgress {
    /// Records how far the group has fetched.
    pub(crate) fn fetches(&mut self, now: Position) {
        self.pace = Some(Pace::after(self.pace, now));
    }

    /// Records a commit. `has_records` tells whether records wait from there on. Returns whether the group has advanced.
    pub(crate) fn commits(&mut self, now: Committed, has_records: bool, seen: Witness) -> bool {
        const PAUSE: Span = Span::secs(60);
        let before = self.committed.replace(now);
        let stands = self.stands.take().filter(|_| before.is_some_and(|before| before.offset == now.offset));
        self.stands =
            (has_records && now.by.is_some()).then(|| Box::new(Repeats::after(stands.as_deref().copied(), seen)));
        self.starts.take_if(|starts| starts.0.offset < now.offset);
        // Groups in two clusters may have the same name.
        let is_same_group = |before: &Committed| before.by.zip(now.by).is_some_and(|(one, other)| one.1 == other.1);
        if before.filter(is_same_group).is_some_and(|before| before.offset > now.offset) {
            let earlier = self.steps_back.as_deref().copied().filter(|it| seen.time - it.last.time <= PAUSE);
            self.steps_back = Some(Box::new(Repeats::after(earlier, seen)));
        }
        let has_advanced = before.is_none_or(|before| before.offset < now.offset);
        if has_advanced {
            self.advances(now.offset, has_records, seen);
        }
        has_advanced
    }

    fn advances(&mut self, offset: i64, has_records: bool, seen: Witness) {
        let waits = self.waits.take();
        let waited = waits.as_ref().map_or(Span::ZERO, |waits| seen.time - waits.0.first.time);
        self.advances = (self.advances.0.saturating_add(1), self.advances.1.max(waited));
        self.waits = waits.filter(|_| has_records).map(|waits| Box::new((Repeats::once(seen), waits.1)));
        if let Some(lag) = self.lag() {
            let before = self.handling.as_deref().copied();
            let pace = Pace::after(before.map(|(pace, _)| pace), Position { time: seen.time, offset, lag });
            let since_best = before.map(|(_, seen)| seen).filter(|_| pace.best.time < seen.time);
            self.handling = Some(Box::new((pace, Repeats::after(since_best, seen))));
        }
    }

    /// A response brings a client the partition, and maybe records beyond the committed offset.
    pub(crate) fn brings(&mut self, data_end: Option<i64>, client: ClientKey, seen: Witness) {
        match &mut self.waits {
            Some(waits) => **waits = (Repeats::after(Some(waits.0), seen), client),
            None if self.committed.is_some_and(|it| data_end > Some(it.offset)) => {
                self.waits = Some(Box::new((Repeats::once(seen), client)))
            }
            None => {}
        }
    }

    /// The number of records from the committed offset to the end. If none is known, it counts from what was fetched.
    pub(crate) fn lag(&self) -> Option<i64> {
        let Position { offset, lag, .. } = self.pace?.last;
        Some(self.committed.map_or(lag, |committed| offset.saturating_add(lag).saturating_sub(committed.offset).max(0)))
    }
}

/// The partitions that the leader of a group has given to its members.
#[derive(Clone, Debug)]
pub(crate) struct Assignment {
    /// The leader, and its request.
    pub(crate) by: (ClientKey, Witness),
    /// The partitions.
    pub(crate) partitions: HashSet<Target>,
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
pub(crate) struct Lag(pub(crate) i64);

impl Merge for Lag {
    fn merge(self, later: Lag) -> Lag {
        later
    }
}

/// What a group has been over time. A later pass only finds the state of the end, so the first one keeps this.
#[derive(Clone, Debug, Default)]
pub(crate) struct Course {
    /// Its state after each message of a member.
    pub(crate) states: Series<Stay<GroupState>>,
    /// Its lag after the first fetch or commit of each interval.
    pub(crate) lags: Series<Lag>,
    /// The time of the last fetch or commit.
    pub(crate) read_at: Option<Timestamp>,
}

/// A group.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConsumerGroup {
    /// The last generation. In the new protocol (KIP-848), this is the highest epoch of a member.
    pub(crate) generation: Option<i64>,
    /// The client that has last joined it.
    pub(crate) newcomer: Option<ClientKey>,
    /// If partitions are being distributed now: the messages that show it, and the client of the last one.
    pub(crate) rebalance: Option<(Repeats, ClientKey)>,
    /// The last rebalances that a member had to go through, without long pauses between them, and the client of the last one.
    pub(crate) rebalances: Option<(Repeats, ClientKey)>,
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
    pub(crate) partitions: BoundedMap<Target, GroupProgress, MAX_PARTITIONS>,
    /// Its course, unless there were too many groups when it came.
    pub(crate) course: Option<Box<Course>>,
}

/// Records the state of a group after a message of a member.
pub(crate) fn record_state(groups: &mut Groups, name: Name, now: Timestamp) {
    let Some(group) = with_course(groups, name) else { return };
    // Who asks to join an empty group is no member yet.
    let is_joined = group.rebalance.is_some_and(|(seen, _)| seen.last.time == now);
    let state = Stay::of(group.state(now).max(if is_joined { GroupState::Rebalancing } else { GroupState::Empty }));
    group.course.iter_mut().for_each(|course| course.states.add(now, state));
}

/// Records its lag after a fetch or a commit. That is a sum over all partitions, so once in an interval is enough.
pub(crate) fn record_lag(groups: &mut Groups, name: Name, now: Timestamp) {
    let Some(group) = with_course(groups, name) else { return };
    let lag = group.course.as_ref().filter(|course| !course.lags.has(now)).and_then(|_| group.lag());
    if let Some(course) = &mut group.course {
        lag.into_iter().for_each(|lag| course.lags.add(now, Lag(lag)));
        course.read_at = Some(now);
    }
}

fn with_course(groups: &mut Groups, name: Name) -> Option<&mut ConsumerGroup> {
    let has_room = groups.len() <= MAX_COURSES;
    let group = groups.get_mut(&name).filter(|group| has_room || group.course.is_some())?;
    group.course.get_or_insert_default();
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
    pub(crate) fn is_rebalanced_for(&mut self, client: ClientKey, seen: Witness) {
        self.rebalance = Some((Repeats::after(self.rebalance.map(|(before, _)| before), seen), client));
    }

    /// A member has a new generation.
    pub(crate) fn count_rebalance(&mut self, client: ClientKey, seen: Witness) {
        /// A group that is left alone for so long is stable.
        const CALM: Span = Span::secs(30);
        let before = self.rebalances.map(|(before, _)| before).filter(|before| seen.time - before.last.time < CALM);
        self.rebalances = Some((Repeats::after(before, seen), client));
    }

    /// Records that a member belongs to it. Returns whether this is new.
    pub(crate) fn join(&mut self, id: MemberId, member: GroupMember) -> bool {
        let known =
            self.members.get_mut(&id).map(|known| (known.heard, known.connection) = (member.heard, member.connection));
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

    /// Its members, without those that have been silent for so long that the broker removes them.
    pub(crate) fn present(&self, now: Timestamp) -> impl Iterator<Item = &GroupMember> {
        self.members.values().filter(move |member| !member.is_silent(now))
    }

    /// Its state.
    pub(crate) fn state(&self, now: Timestamp) -> GroupState {
        // Who was heard last is at the end.
        match self.members.values().rfind(|member| !member.is_silent(now)) {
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

impl Position {
    /// Where a reader is at this time.
    pub(crate) fn of(fetched: &Fetched, time: Timestamp) -> Position {
        Position { time, offset: fetched.next, lag: fetched.lag() }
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
