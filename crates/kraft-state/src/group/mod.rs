//! The state of consumer groups: their members, their rebalances, and their consumer lag.

pub(crate) mod coordinator;
mod coordinator_commits;
pub(crate) mod rebalance;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

use foldhash::{HashMap, HashSet};
use kraft_protocol::util::{
    BoundedMap, ConnectionId, Endpoint, Mergeable, Name, NameTable, PduId, PduRef, StateSummary, TimeDelta, TimeSeries,
    Timestamp,
};

use self::coordinator::Coordinator;
use self::coordinator_commits::CoordinatorCommits;
use self::rebalance::Rebalances;
use crate::facts::{ClientKey, MemberId, MemberTimeouts, PartitionKey, TopicPartition};
use crate::occurrences::{Occurrences, RepeatedOffset, UsualDelay};
use crate::partition::lag_trend::{LagSample, LagTrend};
use crate::partition::log_end::LogEnd;
use crate::thresholds::{
    MAX_NORMAL_WAIT, MIN_OUTAGE_TIME, MISSED_COMMITS, MONITORING_INTERVAL, REPEATED, STALE, WINDOW,
};

/// The maximum number of groups that are stored.
const MAX_GROUPS: usize = 100_000;
/// The maximum number of members that are stored per group.
const MAX_MEMBERS: usize = 20_000;
/// The maximum number of partitions that are stored per group.
const MAX_PARTITIONS: usize = 100_000;
/// Once all groups together have this many partitions, groups and partitions that only appear in responses to
/// monitoring tools are no longer added. Each group also counts as [`GROUP_WEIGHT`] partitions.
const MAX_MONITORED: usize = 150_000;
/// The number of partitions that take about as much memory as a group.
const GROUP_WEIGHT: usize = 5;

/// The state of all groups.
#[derive(Debug, Default)]
pub struct Groups {
    /// The groups, by group id. Only [`Groups::entry`] adds one.
    pub all: BoundedMap<Name, ConsumerGroup, MAX_GROUPS>,
    /// The number of partitions of all groups together. Each [`GroupPartitions`] keeps it up to date.
    partition_count: Arc<AtomicUsize>,
    /// The number of times that there was no room for a group or partition that only monitoring shows.
    rejected: u64,
    /// The recent commits at each coordinator whose cluster is not known yet.
    pub(crate) coordinator_commits: CoordinatorCommits,
    /// The rebalances of all groups.
    pub rebalances: Rebalances,
    /// Whether the states and lags over time are left out, because nobody can ask for a chart.
    pub skips_histories: bool,
}

impl Groups {
    /// The group with this id, which is added if it is new.
    pub(crate) fn entry(&mut self, name: Name) -> &mut ConsumerGroup {
        self.all.get_or_insert_with(name, || {
            let mut group = ConsumerGroup::default();
            group.partitions.count_in_all_groups = Arc::clone(&self.partition_count);
            group
        })
    }

    /// The number of partitions of all groups together.
    pub fn partition_count(&self) -> usize {
        self.partition_count.load(Relaxed)
    }

    /// Returns whether there is room for a group or partition that is first seen in a description or an OffsetFetch
    /// response. One response to a monitoring tool may have all those of a cluster.
    pub(crate) fn admit_monitored(&mut self) -> bool {
        let has_room = self.all.len() * GROUP_WEIGHT + self.partition_count() < MAX_MONITORED;
        self.rejected += u64::from(!has_room);
        has_room
    }

    /// Moves the progress and the assignments of topic ids to the names that they have got.
    pub(crate) fn name_topics(&mut self, names: &NameTable) {
        for group in self.all.peek_all_mut() {
            group.partitions.name_topics(names);
            for member in group.members.by_id.peek_all_mut() {
                let Some(assigned) = &mut member.partitions else {
                    continue;
                };
                if assigned.iter().any(|target| target.named(names) != *target) {
                    let mut named: Vec<_> = assigned.iter().map(|target| target.named(names)).collect();
                    named.sort_unstable();
                    *assigned = named.into();
                }
            }
        }
    }

    /// The number of groups, members and partitions that were evicted, or found no room.
    pub(crate) fn evicted(&self) -> u64 {
        let mut count = self.all.evictions() + self.rejected + self.rebalances.evicted_groups();
        for group in self.all.values() {
            count +=
                group.members.all().evictions() + group.partitions.all().evictions() + group.subscribed.evictions();
        }
        count
    }
}

/// A member of a consumer group.
#[derive(Clone, Debug)]
pub struct GroupMember {
    /// The client that sends the member's requests.
    pub client: ClientKey,
    /// The `group.instance.id` of a static member (KIP-345).
    pub instance_id: Option<Name>,
    /// The session timeout and the maximum poll interval.
    pub timeouts: MemberTimeouts,
    /// The request with which the member joined, or else its first captured request.
    pub first_request: PduId,
    /// The time of `first_request`.
    pub began: Timestamp,
    /// Whether `first_request` is the one with which the member joined.
    pub is_join_captured: bool,
    /// The code of an error that the member has got since its last successful heartbeat or join.
    pub last_error: Option<i64>,
    /// The member's last request to the coordinator.
    pub last_request: PduRef,
    /// The time of the member's JoinGroup request, while it waits for the response.
    pub(crate) joining_since: Option<Timestamp>,
    /// The connection of `last_request`.
    pub connection: ConnectionId,
    /// The number of assigned partitions, and the response with the assignment. `None` in a share group.
    pub assigned: Option<(u32, PduRef)>,
    /// The partitions of the member's latest assignment, sorted; `None` if that was not captured. A topic may be the
    /// placeholder of an id.
    pub partitions: Option<Arc<[TopicPartition]>>,
    /// The topics that the member subscribes to; `None` if they were not captured.
    pub subscription: Option<Arc<[Name]>>,
    /// The regular expression that the coordinator resolves for the member, if one was captured.
    pub pattern: Option<Name>,
    /// The response to the member's first commit, or to its last commit of a higher offset.
    pub last_advance: Option<PduRef>,
}

impl GroupMember {
    /// Whether the member has been silent for its session timeout, so that the coordinator removes it.
    pub fn is_session_expired(&self, now: Timestamp) -> bool {
        now >= self.session_end()
    }

    /// The time at which the session expires, unless the member sends another request.
    fn session_end(&self) -> Timestamp {
        // A member sends no heartbeats while it waits for the others to rejoin, for at most the rebalance timeout.
        let longest_wait = self
            .joining_since
            .map(|since| since + self.timeouts.max_poll_interval());
        longest_wait.unwrap_or(self.last_request.time) + self.timeouts.session()
    }

    /// Whether the member has been in the group for at least `max.poll.interval.ms`.
    pub fn has_outlasted_poll_interval(&self, now: Timestamp) -> bool {
        now - self.began >= self.timeouts.max_poll_interval()
    }
}

/// The members of a group, by member id.
#[derive(Clone, Debug, Default)]
pub struct GroupMembers {
    by_id: BoundedMap<MemberId, GroupMember, MAX_MEMBERS>,
    /// The end of each member's session. The state of the group is needed after each message, and must not take a
    /// search among members that have fallen silent.
    session_ends: BTreeSet<(Timestamp, MemberId)>,
}

impl GroupMembers {
    /// All members, from the least to the most recently active.
    pub fn all(&self) -> &BoundedMap<MemberId, GroupMember, MAX_MEMBERS> {
        &self.by_id
    }

    /// Adds a member, or updates a known one with what its request shows. Returns whether the member is new.
    pub(crate) fn record(&mut self, id: MemberId, member: GroupMember) -> bool {
        if let Some(known) = self.by_id.get_mut(&id) {
            self.session_ends.remove(&(known.session_end(), id));
            known.last_request = member.last_request;
            known.connection = member.connection;
            known.joining_since = None;
            if member.is_join_captured {
                known.timeouts = member.timeouts;
                known.instance_id = member.instance_id;
            }
            if member.subscription.is_some() || member.pattern.is_some() {
                known.subscription = member.subscription;
                known.pattern = member.pattern;
            }
            self.session_ends.insert((known.session_end(), id));
            return false;
        }

        self.session_ends.insert((member.session_end(), id));
        if let Some((evicted_id, evicted)) = self.by_id.insert(id, member) {
            self.session_ends.remove(&(evicted.session_end(), evicted_id));
        }
        true
    }

    /// Records since when a known member waits for a JoinGroup response, or with `None`, that it no longer does.
    pub(crate) fn set_joining(&mut self, id: MemberId, since: Option<Timestamp>) {
        let Some(member) = self.by_id.get_mut(&id) else { return };
        self.session_ends.remove(&(member.session_end(), id));
        member.joining_since = since;
        self.session_ends.insert((member.session_end(), id));
    }

    /// The member with this `group.instance.id` other than `except`, if it is among the most recently active.
    pub fn static_member(&self, instance: Name, except: Option<MemberId>) -> Option<(MemberId, &GroupMember)> {
        self.recent()
            .find(|(id, member)| Some(*id) != except && member.instance_id == Some(instance))
    }

    /// The most recently active members, newest first. A search among them takes a bounded time.
    pub fn recent(&self) -> impl Iterator<Item = (MemberId, &GroupMember)> {
        const MAX_SEARCHED: usize = 1000;
        self.by_id.iter().rev().take(MAX_SEARCHED)
    }

    /// The most recently active member of each client.
    pub fn by_client(&self) -> HashMap<ClientKey, &GroupMember> {
        self.by_id.values().map(|member| (member.client, member)).collect()
    }

    /// Adds a member that has joined, like [`record`](Self::record). A static member replaces the one with its
    /// `group.instance.id` (KIP-345).
    pub(crate) fn record_join(&mut self, id: MemberId, member: GroupMember) -> bool {
        let replaced = member
            .instance_id
            .and_then(|instance| self.static_member(instance, Some(id)));
        if let Some((replaced, _)) = replaced {
            self.remove(replaced);
        }
        self.record(id, member)
    }

    /// Records an assignment, if the member is known. `response` is `None` if the partitions are shared with others.
    pub(crate) fn record_assignment(
        &mut self,
        id: MemberId,
        partitions: Option<Arc<[TopicPartition]>>,
        response: Option<PduRef>,
    ) {
        if let Some(member) = self.by_id.get_mut(&id) {
            member.assigned = partitions
                .as_ref()
                .map(|partitions| partitions.len() as u32)
                .zip(response);
            member.partitions = partitions;
        }
    }

    /// Records the response to a commit that advances an offset, if the member is known.
    pub(crate) fn record_advance(&mut self, id: MemberId, response: PduRef) {
        if let Some(member) = self.by_id.get_mut(&id) {
            member.last_advance = Some(response);
        }
    }

    /// Sets the [last error](GroupMember::last_error) of a member, if it is known.
    pub(crate) fn record_error(&mut self, id: MemberId, error: Option<i64>) {
        if let Some(member) = self.by_id.get_mut(&id) {
            member.last_error = error;
        }
    }

    /// Records the partitions that a description of the group gives for a member, unless its own assignment was captured.
    pub(crate) fn record_described(&mut self, id: MemberId, partitions: Arc<[TopicPartition]>) {
        if let Some(member) = self.by_id.peek_mut(&id).filter(|member| member.assigned.is_none()) {
            member.partitions = Some(partitions);
        }
    }

    /// Removes a member and returns it.
    pub(crate) fn remove(&mut self, id: MemberId) -> Option<GroupMember> {
        let member = self.by_id.remove(&id)?;
        self.session_ends.remove(&(member.session_end(), id));
        Some(member)
    }

    /// Whether the session of any member has not expired.
    pub(crate) fn is_any_live(&self, now: Timestamp) -> bool {
        self.session_ends.last().is_some_and(|(end, _)| now < *end)
    }

    /// Whether the session of any member other than `id` has not expired.
    pub fn is_any_live_except(&self, id: Option<MemberId>, now: Timestamp) -> bool {
        let latest = self.session_ends.iter().rfind(|(_, other)| Some(*other) != id);
        latest.is_some_and(|(end, _)| now < *end)
    }
}

/// The last offset that a group has committed in a partition.
#[derive(Clone, Copy, Debug)]
pub struct CommittedOffset {
    /// The committed offset, which is that of the next record to consume.
    pub offset: i64,
    /// The committing client and its coordinator; `None` if the commit was not captured or is transactional.
    pub by: Option<(ClientKey, Endpoint)>,
    /// The last OffsetCommit or OffsetFetch response with this offset.
    pub response: PduRef,
}

/// A period in which the committed offset has not changed, although the log was longer.
#[derive(Clone, Copy, Debug)]
pub struct Standstill {
    /// The first response from which on records are known to have waited.
    pub since: PduRef,
    /// An earlier response with the same committed offset.
    pub offset_seen_in: PduRef,
    /// The end of the log as it was known at `since`.
    pub first_end: i64,
    /// Whether the group has committed the same offset again in this period.
    pub is_committed_again: bool,
}

impl CommittedOffset {
    /// Whether both commits are known to have gone to one coordinator. Groups in two clusters may share a name.
    fn has_same_coordinator(&self, other: &CommittedOffset) -> bool {
        match (self.by, other.by) {
            (Some((_, coordinator)), Some((_, other_coordinator))) => coordinator == other_coordinator,
            _ => false,
        }
    }
}

/// A series of messages of a group, and the client of the latest one.
#[derive(Clone, Copy, Debug)]
pub struct ClientOccurrences {
    /// The messages.
    pub occurrences: Occurrences<PduRef>,
    /// The client of the latest message.
    pub client: ClientKey,
}

impl ClientOccurrences {
    /// Returns `previous` with one more message, or starts a series if `previous` is `None`.
    pub(crate) fn after(previous: Option<ClientOccurrences>, client: ClientKey, pdu: PduRef) -> ClientOccurrences {
        let earlier = previous.map(|previous| previous.occurrences);
        ClientOccurrences {
            occurrences: Occurrences::after(earlier, pdu),
            client,
        }
    }
}

/// The development of consumer lag, measured at the commits.
#[derive(Clone, Copy, Debug)]
pub struct CommitTrend {
    /// The lag behind the committed offset.
    pub trend: LagTrend,
    /// The commits since the lag was at its lowest.
    pub commits: Occurrences<PduRef>,
}

/// A run of commits that have moved an offset backward.
#[derive(Clone, Copy, Debug)]
pub struct BackwardCommits {
    /// The number of these commits, with the first and the last one.
    pub commits: Occurrences<PduRef>,
    /// The higher offset before the latest of them.
    pub from: CommittedOffset,
    /// The offset in the latest of them.
    pub to: i64,
}

/// Consumers that have started at the same offset and received records, without committing beyond it.
#[derive(Clone, Copy, Debug)]
pub struct Restarts {
    /// The offset, and the first Fetch response of each start.
    pub starts: RepeatedOffset,
    /// The consumer that started last.
    pub client: ClientKey,
}

/// The last Fetch response with a partition to a member of a group. A later group may use the same client id, so the
/// state of the client does not tell this.
#[derive(Clone, Copy, Debug)]
pub struct GroupFetch {
    /// The consumer.
    pub client: ClientKey,
    /// The connection of the response.
    pub(crate) connection: ConnectionId,
    /// The key of the partition on that connection.
    pub(crate) key: PartitionKey,
    /// The high watermark, which includes the records of open transactions.
    pub(crate) high_watermark: i64,
}

/// The start of a group at the end of a partition (`auto.offset.reset=latest`).
#[derive(Clone, Copy, Debug)]
pub struct StartAtEnd {
    /// The first Fetch response.
    pub response: PduRef,
    /// The number of offsets before the start.
    pub skipped: u64,
}

/// The progress of a group in one partition.
#[derive(Clone, Debug, Default)]
pub struct GroupProgress {
    /// The lag behind the fetch position. It is boxed, because a partition that is only monitored has none.
    fetch_trend: Option<Box<LagTrend>>,
    /// The response that has given `fetch_trend` its last sample.
    pub last_fetch: Option<GroupFetch>,
    /// The time of the first commit, or of the last one that advanced the offset.
    pub advanced_at: Option<Timestamp>,
    /// The last committed offset.
    pub committed: Option<CommittedOffset>,
    /// Set if the same committed offset was seen again while ListOffsets or Produce responses showed records beyond it.
    pub standstill: Option<Box<Standstill>>,
    /// The commits of that same offset while records were waiting.
    pub stalled_commits: Option<Box<Occurrences<PduRef>>>,
    /// The Fetch responses since a consumer received records beyond the committed offset.
    pub uncommitted_backlog: Option<Box<ClientOccurrences>>,
    /// The number of commits that advanced the offset.
    pub advance_count: u32,
    /// The time that fetched records wait for such a commit.
    pub(crate) usual_commit_delay: UsualDelay,
    /// The shortest time between two such commits. A commit timer cannot have a longer interval.
    shortest_commit_interval: Option<TimeDelta>,
    /// The lag behind the committed offset.
    pub commit_trend: Option<Box<CommitTrend>>,
    /// The latest run of commits that moved the offset backward, without long pauses.
    pub backward_commits: Option<Box<BackwardCommits>>,
    /// The consumers that have started at an offset beyond which nothing was committed yet.
    pub restarts: Option<Box<Restarts>>,
    /// Set if the group had no committed offset, and has started after existing records.
    pub start_at_end: Option<Box<StartAtEnd>>,
    /// Whether the committed offset was that of the last delivered record, instead of the next one.
    pub(crate) is_commit_short: bool,
    /// The number of offsets that were committed like that.
    short_commits: u8,
}

/// The number of records from a `committed` offset to `log_end`. Returns `None` without a commit, unless the partition
/// has never had records.
pub(crate) fn consumer_lag(log_end: i64, committed: Option<i64>) -> Option<i64> {
    match committed {
        Some(offset) => Some(log_end.saturating_sub(offset).max(0)),
        None if log_end == 0 => Some(0),
        None => None,
    }
}

impl GroupProgress {
    /// How long records may wait for a commit before that is unusual for this group.
    pub fn commit_patience(&self) -> TimeDelta {
        MAX_NORMAL_WAIT.max(self.usual_commit_delay.longest * MISSED_COMMITS.into())
    }

    /// The response since which the group has had records beyond its committed offset, if it has any.
    pub fn uncommitted_since(&self) -> Option<PduRef> {
        let position = self.fetch_trend()?.last.offset;
        if self.committed.is_some_and(|committed| committed.offset >= position) {
            return None;
        }
        let start = self.restarts.as_ref().map(|restarts| restarts.starts.occurrences.last);
        self.uncommitted_backlog
            .as_ref()
            .map(|backlog| backlog.occurrences.first)
            .or(start)
    }

    /// Whether a commit timer could explain this wait. If records are rare, their earlier waits were short by chance.
    pub fn may_await_timer(&self, waited: TimeDelta) -> bool {
        self.shortest_commit_interval
            .is_some_and(|interval| waited < WINDOW.min(interval + STALE))
    }

    /// Whether records have waited for a commit so long that the checks have to look at the partition.
    pub(crate) fn has_long_wait(&self, now: Timestamp) -> bool {
        let starts = [
            self.standstill.as_ref().map(|standstill| standstill.since),
            self.stalled_commits.as_ref().map(|commits| commits.first),
            self.uncommitted_backlog
                .as_ref()
                .map(|backlog| backlog.occurrences.first),
            self.restarts.as_ref().map(|restarts| restarts.starts.occurrences.first),
        ];
        starts
            .into_iter()
            .flatten()
            .any(|start| now - start.time >= MIN_OUTAGE_TIME)
    }

    /// Whether a new committed `offset` ends a long time without progress.
    pub(crate) fn is_resumed_by(&self, offset: i64, now: Timestamp) -> bool {
        self.committed.is_none_or(|committed| committed.offset < offset)
            && self.advanced_at.is_none_or(|at| now - at >= MIN_OUTAGE_TIME)
    }

    /// Compares the `offset` that was just committed with that of the last record that the consumer has received.
    pub(crate) fn compare_commit(&mut self, offset: i64, last_record: i64) {
        if offset == last_record && !self.is_commit_short {
            self.is_commit_short = true;
            self.short_commits = self.short_commits.saturating_add(1);
        }
    }

    /// Forgets the position and the log end, because the consumer was sent to another broker.
    pub(crate) fn forget_fetches(&mut self) {
        self.fetch_trend = None;
        self.last_fetch = None;
        self.commit_trend = None;
    }

    /// Forgets the committed offset and all that waits for a commit, because the capture lacks the latest commits.
    fn forget_commits(&mut self) {
        self.committed = None;
        self.standstill = None;
        self.stalled_commits = None;
        self.uncommitted_backlog = None;
        self.commit_trend = None;
        self.restarts = None;
    }

    /// Merges the progress that was stored under the topic id with the progress under the topic name. Fetches, commits
    /// and monitoring tools may each use either the id or the name.
    fn merge(&mut self, mut other: GroupProgress) {
        let offset_seen_in = |progress: &GroupProgress| progress.committed.map(|committed| committed.response.pdu);
        let fetched_at = |progress: &GroupProgress| progress.fetch_trend().map(|trend| trend.last.response.time);
        // Keep the entry with the group's own commits, which tell more than OffsetFetch responses. If both entries only
        // have offsets from OffsetFetch, keep the earlier entry and apply the later offset to it.
        let is_other_later = offset_seen_in(&other) > offset_seen_in(self);
        let takes_other = match (self.advance_count, other.advance_count) {
            (0, 0) if self.committed.is_some() && other.committed.is_some() => !is_other_later,
            (0, 1..) => true,
            (1.., 0) => false,
            _ => is_other_later,
        };
        if takes_other {
            std::mem::swap(self, &mut other);
        }
        if let (Some(later), true) = (other.committed, offset_seen_in(&other) > offset_seen_in(self)) {
            self.record_fetched_offset(later.offset, LogEnd::default(), later.response);
        }
        if fetched_at(&other) > fetched_at(self) {
            self.fetch_trend = other.fetch_trend;
            self.last_fetch = other.last_fetch;
        }
    }

    /// Records how far the group has fetched.
    pub(crate) fn record_fetch_position(&mut self, sample: LagSample) {
        let trend = LagTrend::after(self.fetch_trend(), sample);
        match &mut self.fetch_trend {
            Some(stored) => **stored = trend,
            None => self.fetch_trend = Some(Box::new(trend)),
        }
    }

    /// The lag behind the fetch position. `None` if no Fetch response was captured.
    pub fn fetch_trend(&self) -> Option<LagTrend> {
        self.fetch_trend.as_deref().copied()
    }

    /// Records a successful commit. `has_backlog` is true if there are records from the committed offset on.
    ///
    /// Returns whether the commit is the first one or advances the offset.
    pub(crate) fn record_commit(&mut self, commit: CommittedOffset, has_backlog: bool, log_end: LogEnd) -> bool {
        let response = commit.response;
        let previous = self.replace_committed(commit, log_end);
        if let Some(standstill) = &mut self.standstill {
            standstill.is_committed_again = true;
        }
        if has_backlog && commit.by.is_some() {
            let earlier = self.stalled_commits.as_deref().copied();
            self.stalled_commits = Some(Box::new(Occurrences::after(earlier, response)));
        } else {
            self.stalled_commits = None;
        }

        let is_higher =
            |previous: &CommittedOffset| previous.has_same_coordinator(&commit) && previous.offset > commit.offset;
        if let Some(higher) = previous.filter(is_higher) {
            self.record_backward_commit(higher, commit.offset, response);
        }

        let has_advanced = previous.is_none_or(|previous| previous.offset < commit.offset);
        if has_advanced {
            self.record_advance(has_backlog, response);
            self.update_commit_trend(commit.offset, response);
        }
        has_advanced
    }

    /// Records the offset in an OffsetFetch response. Returns whether a commit outside the capture has advanced it.
    pub(crate) fn record_fetched_offset(&mut self, offset: i64, log_end: LogEnd, response: PduRef) -> bool {
        let mut by = None;
        if let Some(known) = self.committed {
            // Ignore a lower offset shortly after a higher one. An OffsetCommit response may overtake the OffsetFetch
            // response, which also lacks the offsets of an open transaction.
            if offset < known.offset && response.time - known.response.time < STALE {
                return false;
            }
            if offset == known.offset {
                by = known.by;
            }
        }
        let previous = self.replace_committed(CommittedOffset { offset, by, response }, log_end);
        let has_advanced = previous.is_some_and(|previous| previous.offset < offset);
        if has_advanced {
            self.advanced_at = Some(response.time);
            self.uncommitted_backlog = None;
        }
        has_advanced
    }

    /// Sets the committed offset, and returns the previous one.
    fn replace_committed(&mut self, committed: CommittedOffset, log_end: LogEnd) -> Option<CommittedOffset> {
        let previous = self.committed.replace(committed);
        self.restarts
            .take_if(|restarts| restarts.starts.offset < committed.offset);

        let Some(same) = previous.filter(|previous| previous.offset == committed.offset) else {
            self.is_commit_short = false;
            self.stalled_commits = None;
            self.standstill = None;
            return previous;
        };
        if let (None, Some(end)) = (&self.standstill, log_end.first_beyond(committed.offset)) {
            self.standstill = Some(Box::new(Standstill {
                since: std::cmp::max_by_key(same.response, end.response, |response| response.pdu),
                offset_seen_in: same.response,
                first_end: end.offset,
                is_committed_again: false,
            }));
        }
        previous
    }

    /// Whether the capture shows the group at work in the partition. A committed offset alone does not show that,
    /// because it may be from long ago.
    pub const fn is_consumed(&self) -> bool {
        self.last_fetch.is_some() || self.advanced_at.is_some() || self.stalled_commits.is_some()
    }

    fn record_backward_commit(&mut self, from: CommittedOffset, to: i64, response: PduRef) {
        const MAX_GAP: TimeDelta = TimeDelta::from_secs(60);
        let earlier = self.backward_commits.as_deref().map(|run| run.commits);
        let recent = earlier.filter(|commits| response.time - commits.last.time <= MAX_GAP);
        let commits = Occurrences::after(recent, response);
        self.backward_commits = Some(Box::new(BackwardCommits { commits, from, to }));
    }

    /// Counts a commit that advances the offset, and restarts the wait of the records that are still uncommitted.
    fn record_advance(&mut self, has_backlog: bool, response: PduRef) {
        /// After this many commits, the usual commit delay is known. A far longer delay is then a stall. It is not
        /// recorded as usual, because that would hide the next stall.
        const KNOWN_PACE: u32 = 10;

        self.advance_count = self.advance_count.saturating_add(1);
        if let Some(previous) = self.advanced_at.replace(response.time) {
            let interval = response.time - previous;
            self.shortest_commit_interval = Some(interval.min(self.shortest_commit_interval.unwrap_or(interval)));
        }

        let Some(mut backlog) = self.uncommitted_backlog.take() else {
            return;
        };
        let delay = response.time - backlog.occurrences.first.time;
        if self.advance_count <= KNOWN_PACE || delay < self.commit_patience() || self.may_await_timer(delay) {
            self.usual_commit_delay.record(delay, response.time);
        }
        if has_backlog {
            backlog.occurrences = Occurrences::once(response);
            self.uncommitted_backlog = Some(backlog);
        }
    }

    fn update_commit_trend(&mut self, offset: i64, response: PduRef) {
        let Some(lag) = self.lag() else { return };
        let previous = self.commit_trend.as_deref();
        let sample = LagSample { response, offset, lag };
        let trend = LagTrend::after(previous.map(|previous| previous.trend), sample);

        let commits_since_best = match previous {
            Some(previous) if trend.best.response.time < response.time => Some(previous.commits),
            _ => None,
        };
        let commits = Occurrences::after(commits_since_best, response);
        self.commit_trend = Some(Box::new(CommitTrend { trend, commits }));
    }

    /// Forgets the records that have waited for a commit since before their group [reconnected](ConsumerGroup::reconnected_at).
    pub(crate) fn forget_backlog_before(&mut self, reconnected_at: Option<PduId>) {
        self.uncommitted_backlog
            .take_if(|backlog| Some(backlog.occurrences.first.pdu) < reconnected_at);
    }

    /// Records a Fetch response that contains the partition. `data_end` is the offset after its records, if it has any.
    pub(crate) fn record_fetch_response(&mut self, data_end: Option<i64>, fetch: GroupFetch, response: PduRef) {
        let client = fetch.client;
        self.last_fetch = Some(fetch);
        if let Some(backlog) = &mut self.uncommitted_backlog {
            backlog.occurrences.record(response);
            backlog.client = client;
        } else if self
            .committed
            .is_some_and(|committed| data_end > Some(committed.offset))
        {
            self.uncommitted_backlog = Some(Box::new(ClientOccurrences::after(None, client, response)));
        }
    }

    /// The offset up to which the group may read, according to its last Fetch response. `None` if none was captured.
    fn log_end(&self) -> Option<i64> {
        Some(self.fetch_trend()?.last.end_offset())
    }

    /// The consumer lag in records as of the last Fetch response: from the committed offset to the end of the partition.
    ///
    /// Returns `None` if no Fetch response was captured, or no commit although the partition has had records. A consumer
    /// may fetch far ahead of its application, so its position does not show the lag.
    pub(crate) fn lag(&self) -> Option<i64> {
        consumer_lag(self.log_end()?, self.committed.map(|committed| committed.offset))
    }
}

/// The progress of a group in each partition that it consumes.
#[derive(Debug, Default)]
pub struct GroupPartitions {
    by_partition: BoundedMap<TopicPartition, GroupProgress, MAX_PARTITIONS>,
    /// The number of partitions of this group and all others.
    count_in_all_groups: Arc<AtomicUsize>,
}

impl Drop for GroupPartitions {
    fn drop(&mut self) {
        self.replace_count(self.by_partition.len(), 0);
    }
}

impl GroupPartitions {
    /// All partitions, from the least to the most recently active.
    pub fn all(&self) -> &BoundedMap<TopicPartition, GroupProgress, MAX_PARTITIONS> {
        &self.by_partition
    }

    /// Changes the progress in a partition, which is added if it is new. Returns the result of `change`.
    pub(crate) fn update<T>(&mut self, target: TopicPartition, change: impl FnOnce(&mut GroupProgress) -> T) -> T {
        let old_count = self.by_partition.len();
        let result = change(self.by_partition.entry(target));
        self.replace_count(old_count, self.by_partition.len());
        result
    }

    fn name_topics(&mut self, names: &NameTable) {
        let before = self.by_partition.len();
        self.by_partition
            .merge_keys(|target| target.named(names), GroupProgress::merge);
        self.replace_count(before, self.by_partition.len());
    }

    /// Drops the partitions for which `stays` is false.
    pub(crate) fn retain(&mut self, stays: impl Fn(TopicPartition) -> bool) {
        let before = self.by_partition.len();
        self.by_partition.retain(|target, _| stays(target));
        self.replace_count(before, self.by_partition.len());
    }

    fn replace_count(&self, old: usize, new: usize) {
        // Only one thread has the state at a time. The counter is atomic so that the state can move to another one.
        let count = self.count_in_all_groups.load(Relaxed);
        self.count_in_all_groups.store(count + new - old, Relaxed);
    }
}

/// The partitions that the leader of a group has assigned to the members.
#[derive(Clone, Debug)]
pub struct Assignment {
    /// The group leader, and its SyncGroup request.
    pub by: (ClientKey, PduRef),
    /// The partitions of all members together.
    pub partitions: HashSet<TopicPartition>,
}

/// The state of a group. The variants are ordered from the most usual to the least usual.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum GroupState {
    /// The group has no members.
    Empty,
    /// The members have their partitions.
    Stable,
    /// The members have closed their connections without leaving, and their sessions have not expired yet.
    Disconnected,
    /// The group is rebalancing.
    Rebalancing,
    /// The group is a streams application whose source topics are missing.
    WaitingForTopics,
}

impl GroupState {
    /// The name of the state in tables.
    pub const fn name(self) -> &'static str {
        match self {
            GroupState::Empty => "empty",
            GroupState::Stable => "stable",
            GroupState::Disconnected => "disconnected",
            GroupState::Rebalancing => "rebalancing",
            GroupState::WaitingForTopics => "waiting for topics",
        }
    }
}

/// A group according to a DescribeGroups or ConsumerGroupDescribe response.
#[derive(Clone, Copy, Debug)]
pub struct GroupDescription {
    /// The time of the response.
    pub time: Timestamp,
    /// The state that the coordinator reports.
    pub state: GroupState,
    /// The number of members, including those whose requests are not captured.
    pub members: u32,
}

/// The lag of a group in a time series, in records; `None` if it is unknown. Of two values in one interval, the later
/// one is kept.
#[derive(Clone, Copy, Debug)]
pub struct LagValue(pub Option<i64>);

impl Mergeable for LagValue {
    fn merge(self, later: LagValue) -> LagValue {
        later
    }
}

/// The state and lag of a group over time. The first pass records them, because later passes only see the final state.
#[derive(Clone, Debug, Default)]
pub struct GroupHistory {
    /// The state after each message of a member.
    pub states: TimeSeries<StateSummary<GroupState>>,
    /// The lag after the first response to a member or consumer in each interval.
    pub lags: TimeSeries<LagValue>,
}

/// The state of one consumer group.
#[derive(Debug, Default)]
pub struct ConsumerGroup {
    /// The group protocol: `classic`, `consumer`, `share` or `streams`; `None` if only commits were captured.
    pub protocol: Option<&'static str>,
    /// The assignor; `None` if it was not captured, or if the coordinator uses its default, which no message names.
    pub assignor: Option<Name>,
    /// Whether the members are known not to be consumers, like the workers of Kafka Connect.
    pub has_workers: bool,
    /// Whether a Fetch response to the group has had records.
    pub has_received: bool,
    /// The broker that coordinates the group.
    pub(crate) coordinator: Coordinator,
    /// The last request of a member that had [lost its coordinator](crate::State::has_lost_coordinator). Its commits
    /// before that may have failed, or may have gone to another broker.
    pub reconnected_at: Option<PduId>,
    /// The last response that showed a member after the group had been empty for a long time. The quick restart of a
    /// stuck consumer does not update this.
    pub occupied_since: Option<PduRef>,
    /// The time of the last request of a member that had joined.
    pub(crate) active_at: Option<Timestamp>,
    /// The client that joined last.
    pub last_joined: Option<ClientKey>,
    /// The messages since a client has begun to wait for an assignment; `None` if none waits. Unlike the history of
    /// rebalances, this includes rejected joins, and lasts until a SyncGroup response.
    pub rebalance: Option<ClientOccurrences>,
    /// Whether the coordinator has accepted a JoinGroup request since `rebalance` began.
    pub has_completed_join: bool,
    /// The last assignment of the group leader, if it was captured.
    pub assignment: Option<Box<Assignment>>,
    /// The topics that members have subscribed to since the last rebalance began.
    pub subscribed: BoundedMap<Name, (), MAX_PARTITIONS>,
    /// The time of the last commit that advanced an offset.
    pub advanced_at: Option<Timestamp>,
    /// Whether the group has sent a commit, whether or not it has succeeded.
    pub has_tried_commit: bool,
    /// Whether a commit has covered all records that a partition had delivered. The group then knows which offset to
    /// commit, and a lower one only means that a record was fetched but not processed.
    pub(crate) has_exact_commit: bool,
    /// Whether the group is a streams application whose source topics are missing.
    pub(crate) lacks_topics: bool,
    /// The last description.
    pub(crate) description: Option<GroupDescription>,
    /// The members whose requests are captured.
    pub members: GroupMembers,
    /// The progress in each partition that the group consumes.
    pub partitions: GroupPartitions,
    /// The state and lag over time; `None` if there were already too many groups when this one appeared.
    pub history: Option<Box<GroupHistory>>,
}

impl ConsumerGroup {
    /// Records the protocol that a response proves. An assignor belongs to one protocol.
    pub(crate) fn record_protocol(&mut self, protocol: &'static str) {
        if self.protocol.replace(protocol) != Some(protocol) {
            self.assignor = None;
        }
    }

    /// Records a message that shows that the group is rebalancing.
    pub(crate) fn record_rebalancing(&mut self, client: ClientKey, pdu: PduRef) {
        if self.rebalance.is_none() {
            self.has_completed_join = false;
        }
        self.rebalance = Some(ClientOccurrences::after(self.rebalance, client, pdu));
    }

    /// The members that are missing from the coordinator's member list. An empty `listed` means that it sent no list.
    pub fn unlisted_members(&self, listed: HashSet<MemberId>) -> impl Iterator<Item = (MemberId, &GroupMember)> {
        let members = if listed.is_empty() {
            None
        } else {
            Some(self.members.all().iter())
        };
        members
            .into_iter()
            .flatten()
            .filter(move |(id, _)| !listed.contains(id))
    }

    /// The members whose session has not expired.
    pub fn live_members(&self, now: Timestamp) -> impl Iterator<Item = &GroupMember> {
        self.members
            .all()
            .values()
            .filter(move |member| !member.is_session_expired(now))
    }

    /// The member with the latest request, even if its session has expired since. `None` if all members have left.
    pub fn last_active_member(&self) -> Option<&GroupMember> {
        self.members.all().values().max_by_key(|member| member.last_request.pdu)
    }

    /// Records a response that shows a member of a group which had none.
    pub(crate) fn record_first_member(&mut self, response: PduRef) {
        if self.active_at.is_none_or(|at| response.time - at >= MIN_OUTAGE_TIME) {
            self.occupied_since = Some(response);
        }
    }

    /// The last description of the group, unless it is out of date at `now`.
    pub fn description(&self, now: Timestamp) -> Option<GroupDescription> {
        self.description
            .filter(|description| now - description.time <= MONITORING_INTERVAL)
    }

    /// The state of the group at `now`, according to the requests of its members.
    pub fn state(&self, now: Timestamp) -> GroupState {
        if !self.members.is_any_live(now) {
            GroupState::Empty
        } else if self.lacks_topics {
            GroupState::WaitingForTopics
        } else if self.rebalance.is_some() {
            GroupState::Rebalancing
        } else {
            GroupState::Stable
        }
    }

    /// Whether the group has several times committed the offset of the last record that a partition has delivered, and
    /// has never committed the one after such a record.
    pub fn commits_one_short(&self, target: TopicPartition) -> bool {
        let progress = self.partitions.all().get(&target);
        !self.has_exact_commit && progress.is_some_and(|progress| u32::from(progress.short_commits) >= REPEATED)
    }

    /// The committed offset of a partition, if it is the offset of the last delivered record instead of the next one,
    /// and the group [always makes that mistake](Self::commits_one_short).
    pub fn habitual_short_commit(&self, target: TopicPartition) -> Option<i64> {
        let progress = self.partitions.all().get(&target)?;
        if !progress.is_commit_short || !self.commits_one_short(target) {
            return None;
        }
        Some(progress.committed?.offset)
    }

    /// Whether the group has fetched, and has left no record waiting that it is known not to have processed.
    pub fn is_caught_up(&self) -> bool {
        let partitions = self.partitions.all().values();
        let mut lags = partitions
            .filter_map(|progress| progress.lag().or(Some(progress.fetch_trend()?.last.lag)))
            .peekable();
        lags.peek().is_some() && lags.all(|lag| lag == 0)
    }

    /// Whether the group is known to lag in any partition.
    pub fn has_lag(&self) -> bool {
        !self.has_moved() && self.partitions.all().values().any(|progress| progress.lag() > Some(0))
    }
}
