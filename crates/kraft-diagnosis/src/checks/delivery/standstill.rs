//! The committed offset of a group does not advance while the log grows.
//!
//! A consumer that got stuck before the capture may send nothing but heartbeats. The traffic of other clients still
//! reveals the stall: a lag exporter asks for the offsets of the group and the end of the log, and producers append to
//! that log.

use std::cell::OnceCell;

use kraft_protocol::schema::messages::FETCH_REQUEST;
use kraft_protocol::util::{Endpoint, Name, TimeDelta};
use kraft_state::facts::{ClientKey, TopicPartition};
use kraft_state::thresholds::{LONG_STANDSTILL, MAX_NORMAL_WAIT, MISSED_COMMITS, MONITORING_INTERVAL, STALE};
use kraft_state::{
    CommittedOffset, Connection, ConsumedPartition, ConsumerGroup, GroupProgress, GroupState, ReaderId, Standstill,
    State,
};

use super::reader::offset_in;
use crate::{Circumstance, Extent, Failure, Persistence, Sentence, measured, rules, say};

rules! {
    /// Fires when commits or OffsetFetch responses show the same committed offset of a stable group for a sustained
    /// period, well beyond its usual commit delay, while the partition's log keeps growing. The consumer may just
    /// commit rarely, or have paused the partition.
    problem OFFSET_STANDSTILL = "offset_standstill", "Group's committed offset does not advance while the log grows", state,
        consequence;
}

/// Where to look if a consumer stays at one record.
pub(super) const STUCK_REMEDY: &str = "Check the consumer log at this offset, and take a thread dump";

/// The number of recently active partitions of a group that are searched.
pub(super) const MAX_SEARCHED: usize = 1000;

/// The fetches from a partition during a standstill, as far as the capture shows them.
#[derive(Clone, Copy, Debug)]
enum Fetching {
    /// The owner gets no new records, although its fetches would have been captured.
    Stopped(ClientKey),
    /// The owner gets the records, and the group has committed other partitions several times.
    Uncommitted(ClientKey),
    /// The owner gets the records, and the group may just commit rarely.
    Advancing(ClientKey),
    /// The last fetch of the owner got an error, or was sent to a follower.
    TurnedAway(ClientKey),
    /// The owner is unknown, or may fetch outside the capture.
    Unknown,
}

impl Fetching {
    /// The end of a sentence about the records that wait, and where to look.
    fn describe(self) -> (Sentence, &'static str) {
        match self {
            Fetching::Stopped(client) => (
                say!("{client} is connected, but does not fetch them from the leader", client),
                STUCK_REMEDY,
            ),
            Fetching::Uncommitted(client) => (
                say!(
                    "{client} fetches them, but the group only commits other partitions",
                    client
                ),
                "Client libraries prefetch records, so check the application log at this offset, and take a thread dump",
            ),
            Fetching::Advancing(client) => (
                say!("{client} fetches them, and may just commit rarely", client),
                "Compare this with the application's commit interval",
            ),
            Fetching::TurnedAway(client) => (
                say!("the last fetch of {client} failed or was redirected", client),
                "Check the consumer log, or capture on the consumer's host",
            ),
            Fetching::Unknown => (
                say!("the capture does not show whether they are fetched"),
                "Compare this with the application's commit interval, or capture on the consumer's host",
            ),
        }
    }
}

/// Finds the standstills in the partitions of one group.
pub(super) struct StandstillFinder<'a> {
    name: Name,
    group: &'a ConsumerGroup,
    state: &'a State,
    /// The result of [`StandstillFinder::commit_interval`].
    commit_interval: OnceCell<Option<TimeDelta>>,
}

impl<'a> StandstillFinder<'a> {
    /// Creates a finder that does no work until a partition has a standstill.
    pub(super) const fn new(name: Name, group: &'a ConsumerGroup, state: &'a State) -> StandstillFinder<'a> {
        StandstillFinder {
            name,
            group,
            state,
            commit_interval: OnceCell::new(),
        }
    }

    /// The committed offset and the failure of a partition in which the group stands still. Returns `None` if it does not,
    /// or has no members: a batch job lags between its runs.
    pub(super) fn find(&self, target: TopicPartition, progress: &GroupProgress) -> Option<(i64, Failure)> {
        let standstill = progress.standstill.as_deref()?;
        let committed = progress.committed?;
        let last = committed.response;
        let occupied_later = self.group.occupied_since.filter(|it| it.pdu > standstill.since.pdu);
        let since = occupied_later.unwrap_or(standstill.since);
        let length = last.time - since.time;
        let patience = progress.commit_patience();
        if length < patience || self.state.now - last.time > MONITORING_INTERVAL || !self.is_stable() {
            return None;
        }
        let log_end = self.state.partitions.log_ends.get(target);
        let latest = log_end.samples().max_by_key(|sample| sample.response.pdu)?;
        if latest.offset <= standstill.first_end || self.is_unassigned(target, progress) {
            return None;
        }
        // Ignore log end offsets from long after the committed offset was last seen: the group may have advanced by
        // then.
        let concurrent = log_end.samples().filter(|it| it.response.time - last.time < STALE);
        let end = concurrent
            .map(|sample| sample.offset)
            .fold(standstill.first_end, i64::max);

        let commits_others = self
            .commit_interval()
            .is_some_and(|interval| length >= interval * MISSED_COMMITS.into());
        let fetching = match self.fetching(target, progress, latest.leader)? {
            Fetching::Advancing(owner) if commits_others => Fetching::Uncommitted(owner),
            fetching => fetching,
        };
        // Unless the brokers have no racks, a consumer may fetch from a follower (KIP-392), and commit rarely.
        let must_use_leader = self.state.endpoints.cluster_view(latest.leader).has_racks == Some(false);
        let is_committing = commits_others || standstill.is_committed_again;
        let is_conclusive = length >= LONG_STANDSTILL && (is_committing || must_use_leader);
        let is_stuck = is_conclusive && matches!(fetching, Fetching::Stopped(owner) if !self.may_pause(owner));
        let (detail, remedy) = fetching.describe();
        let text = say!(
            "Group {group} {been} at {place} for {seconds} s, with at least {records} records waiting: {detail}",
            group = self.name,
            been = if is_stuck { "has been stuck" } else { "has stayed" },
            place = offset_in(target, committed.offset),
            seconds = Extent::Seconds,
            records = measured(end.saturating_sub(committed.offset)),
            detail
        );

        let failure = self
            .failure(target, standstill, committed, fetching)
            .saying(text, remedy)
            .since(since)
            .lasting(Persistence::Final)
            .given_if(!is_stuck, Circumstance::MayBeIntended);
        let failure = match fetching {
            Fetching::Stopped(client) | Fetching::Uncommitted(client) => failure.of_client(client),
            Fetching::Advancing(client) => failure.of_client(client).given(Circumstance::MakesProgress),
            Fetching::TurnedAway(_) | Fetching::Unknown => failure.given(Circumstance::PartialView),
        };
        Some((committed.offset, failure))
    }

    /// The failure with its packets: the same committed offset twice, the start of the wait, and a commit
    /// of other partitions.
    fn failure(
        &self,
        target: TopicPartition,
        standstill: &Standstill,
        committed: CommittedOffset,
        fetching: Fetching,
    ) -> Failure {
        let position = |still| {
            say!(
                "Group {group} is {still}at {place}",
                group = self.name,
                still,
                place = offset_in(target, committed.offset)
            )
        };
        let waiting = say!(
            "Records are waiting: {target} has reached offset {end}",
            target,
            end = standstill.first_end
        );
        let failure = Failure::new(&OFFSET_STANDSTILL, committed.response)
            .shown_by(standstill.offset_seen_in, position(""))
            .shown_by(committed.response, position("still "))
            .shown_by(standstill.since, waiting);
        let Fetching::Uncommitted(owner) = fetching else {
            return failure;
        };
        let member = self.group.members.recent().find(|(_, member)| member.client == owner);
        match member.and_then(|(_, member)| member.last_advance) {
            Some(commit) if commit.pdu > standstill.since.pdu => {
                failure.shown_by(commit, say!("The commit does not advance {target}", target))
            }
            _ => failure,
        }
    }

    /// Whether the group has members, and is not rebalancing.
    fn is_stable(&self) -> bool {
        let now = self.state.now;
        let state = match self.group.description(now) {
            Some(description) if self.group.protocol.is_none() => description.state,
            _ => self.group.state(now),
        };
        state == GroupState::Stable
    }

    /// The live member to which a partition is assigned, if that is known.
    fn assignee(&self, target: TopicPartition) -> Option<ClientKey> {
        let (_, member) = self.group.members.recent().find(|(_, member)| {
            let assigned = member.partitions.as_deref().unwrap_or_default();
            assigned.binary_search(&target).is_ok() && !member.is_session_expired(self.state.now)
        })?;
        Some(member.client)
    }

    /// Whether the assignments of all members are known, and none has the partition. A group keeps the offsets of topics
    /// that it no longer subscribes to.
    fn is_unassigned(&self, target: TopicPartition, progress: &GroupProgress) -> bool {
        let Some(description) = self.group.description(self.state.now) else {
            return false;
        };
        let members = self.group.members.recent();
        let known = members.filter(|(_, it)| it.partitions.is_some() && !it.is_session_expired(self.state.now));
        self.owner(target, progress).is_none() && known.count() >= description.members as usize
    }

    /// The member that has a partition, or else the client that commits or fetches it.
    fn owner(&self, target: TopicPartition, progress: &GroupProgress) -> Option<ClientKey> {
        let assigned = self.assignee(target);
        let committing = progress.committed.and_then(|committed| committed.by);
        assigned
            .or(committing.map(|(client, _)| client))
            .or(progress.last_fetch.map(|fetch| fetch.client))
    }

    /// Finds out whether the owner of a partition was getting its records when the committed offset was last seen. Returns
    /// `None` if the group has committed all that it may read, as behind an open transaction.
    fn fetching(&self, target: TopicPartition, progress: &GroupProgress, leader: Endpoint) -> Option<Fetching> {
        let state = self.state;
        let committed = progress.committed?;
        let until = committed.response.time;
        let Some(owner) = self.owner(target, progress) else {
            return Some(Fetching::Unknown);
        };
        let consumed = state.partitions.consumed.get(&(owner, target));
        if let Some(consumed @ ConsumedPartition { last: Some(last), .. }) = consumed {
            let connection = state.connection(last.connection);
            let fetched_at = connection.last_fetch_of(last.key, last.response.time);
            let due_at = fetched_at + connection.fetch.max_wait_of(FETCH_REQUEST.key);
            let waits_at_end = last.next_offset >= last.end_offset && until - due_at < MAX_NORMAL_WAIT;
            if waits_at_end && committed.offset >= last.end_offset {
                return None;
            }
            if waits_at_end || consumed.advanced_at.is_some_and(|at| until - at < MAX_NORMAL_WAIT) {
                return Some(Fetching::Advancing(owner));
            }
        }

        let may_use_id = !state.partitions.inferred_topics.unnamed_ids_of(owner).is_empty();
        let is_at_leader = |connection: &Connection| connection.server() == Some(leader) && !connection.is_closed();
        let is_visible = state.connections_of(owner).any(is_at_leader)
            && state
                .connections_of(owner)
                .all(|it| it.is_complete_since(until - MAX_NORMAL_WAIT))
            && state
                .last_gap(owner.into())
                .is_none_or(|gap| until - gap.time >= MAX_NORMAL_WAIT);
        let account = state
            .partitions
            .reader_accounts
            .get(&(ReaderId::Consumer(owner), target));
        let cursor = account.and_then(|account| account.cursor);
        if cursor.is_some_and(|cursor| cursor.is_turned_away()) {
            Some(Fetching::TurnedAway(owner))
        } else if is_visible && !may_use_id {
            Some(Fetching::Stopped(owner))
        } else {
            Some(Fetching::Unknown)
        }
    }

    /// Whether a consumer goes on fetching, so that it may have paused a partition on purpose.
    fn may_pause(&self, consumer: ClientKey) -> bool {
        let fetches = self.state.clients.get(consumer).and_then(|client| client.fetches);
        fetches.is_some_and(|fetches| self.state.now - fetches.last.time < MAX_NORMAL_WAIT)
    }

    /// The mean time between the commits in the partition that advances most often. `None` if none has done so lately.
    fn commit_interval(&self) -> Option<TimeDelta> {
        *self.commit_interval.get_or_init(|| {
            let now = self.state.now;
            let is_recent =
                |progress: &&GroupProgress| progress.advanced_at.is_some_and(|at| now - at < MAX_NORMAL_WAIT);
            let recent = self
                .group
                .partitions
                .all()
                .values()
                .rev()
                .take(MAX_SEARCHED)
                .filter(is_recent);
            let advances = recent.map(|progress| progress.advance_count).max()?;
            (advances > MISSED_COMMITS).then(|| (now - self.state.capture.coverage.start) / i64::from(advances))
        })
    }
}
