//! A group works in a partition if its owner fetches the partition, and the committed offset follows what was fetched.

use super::MarksAtEnd;
use super::reader::is_still_repeated;
use crate::diagnosis::component::{Component, ReaderId};
use crate::diagnosis::marks::{Failure, Persistence};
use crate::diagnosis::symptom::Symptom;
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::state::State;
use crate::state::group::{ClientOccurrences, ConsumerGroup, GroupMember, GroupProgress, Restarts};
use crate::thresholds::{MISSED_COMMITS, PATIENCE, REPEATED, STALE};
use crate::util::name::Name;
use crate::util::pdu::PduRef;

/// The number of recently active members among which the owner of a partition is searched.
const MAX_MEMBERS_SEARCHED: usize = 1000;

/// A group in one partition.
struct Progress<'a> {
    group: &'a ConsumerGroup,
    target: TopicPartition,
    progress: &'a GroupProgress,
    /// The last request of any member that has not left.
    last_heard: Option<PduRef>,
    state: &'a State,
}

/// Adds the partitions in which a group does not advance.
pub(super) fn at_end(end: &mut MarksAtEnd) {
    let state = end.state;
    for (name, group) in state.groups.iter() {
        // A group that was stuck until its members fell silent has not recovered.
        let last_heard = group.last_active_member().map(|member| member.last_request);
        for (target, progress) in group.partitions.all().iter() {
            let partition = Progress {
                group,
                target,
                progress,
                last_heard,
                state,
            };
            let failures = [
                partition.stuck(),
                partition.commits_stopped(),
                partition.restart_loop(),
                partition.went_back(),
            ];
            for failure in failures.into_iter().flatten() {
                end.failure(Component::GroupPartition(name, target), failure);
            }
        }
    }
    for ((client, target), _) in state.consumed.iter() {
        if let Some((group, failure)) = not_fetched(client, target, state) {
            end.failure(Component::GroupPartition(group, target), failure);
        }
    }
}

impl Progress<'_> {
    /// The offset up to which a consumer may read, according to its last response.
    fn end_for(&self, client: ClientKey) -> Option<i64> {
        Some(self.state.consumed.get(&(client, self.target))?.last?.end_offset)
    }

    /// The group commits the same offset again and again while records wait.
    fn stuck(&self) -> Option<Failure> {
        let committed = self.progress.committed?;
        let commits = **self.progress.stalled_commits.as_ref()?;
        let (client, _) = committed.by?;
        if commits.count < REPEATED || commits.duration() < STALE {
            return None;
        }
        let symptom = Symptom::GroupStuck {
            offset: committed.offset,
            end: self.end_for(client),
        };
        let failure = Failure::repeated(symptom, commits)
            .of_client(client)
            .lasting(Persistence::Final);
        Some(failure.uncertain(commits.duration() < PATIENCE))
    }

    /// The group has committed regularly, and no longer does. librdkafka goes on fetching while its application hangs,
    /// and does not repeat a commit.
    fn commits_stopped(&self) -> Option<Failure> {
        let ClientOccurrences { occurrences, client } = **self.progress.uncommitted_backlog.as_ref()?;
        let waited = self
            .state
            .clock
            .observed_time(occurrences.first.time, occurrences.last.time);
        let patience = PATIENCE.max(self.progress.longest_commit_delay * MISSED_COMMITS.into());
        // The capture would not have the commits if the coordinator had moved.
        let has_coordinator = occurrences.last.time - self.last_heard?.time < STALE;
        if self.progress.advance_count == 0 || waited < patience || !has_coordinator || self.group.rebalance.is_some() {
            return None;
        }

        let symptom = Symptom::CommitsStopped {
            offset: self.progress.committed?.offset,
            end: self.end_for(client),
        };
        let failure = Failure::new(symptom, occurrences.last)
            .since(occurrences.first)
            .of_client(client);
        // An application may commit once a minute, so it takes two commits to know its pace.
        Some(
            failure
                .lasting(Persistence::Final)
                .uncertain(self.progress.advance_count < 2),
        )
    }

    /// The consumers start at the same offset again and again.
    fn restart_loop(&self) -> Option<Failure> {
        let Restarts { starts, client } = **self.progress.restarts.as_ref()?;
        if !is_still_repeated(&starts.occurrences, client, self.state) {
            return None;
        }
        let symptom = Symptom::RestartLoop {
            offset: starts.offset,
            end: self.end_for(client),
        };
        let failure = Failure::repeated(symptom, starts.occurrences).of_client(client);
        Some(failure.lasting(Persistence::Final))
    }

    /// The group has committed a lower offset than before. Once or twice, that is likely a reset.
    fn went_back(&self) -> Option<Failure> {
        let commits = **self.progress.backward_commits.as_ref()?;
        let (client, _) = self.progress.committed?.by?;
        let failure = Failure::repeated(Symptom::CommitWentBack, commits).of_client(client);
        let is_over = self.state.now - commits.last.time >= PATIENCE;
        let failure = failure.lasting(Persistence::Damage).may_be_intended(is_over);
        Some(failure.uncertain(commits.count < REPEATED))
    }
}

/// The mark for a partition that its owner has dropped from its Fetch requests, while it goes on fetching others.
fn not_fetched(client: ClientKey, target: TopicPartition, state: &State) -> Option<(Name, Failure)> {
    let last = state.consumed.get(&(client, target))?.last?;
    let known = state.clients.get(client)?;
    let account = state.reader_accounts.get(&(ReaderId::Consumer(client), target))?;
    let latest = known.fetches?.last;
    if state.clock.observed_time(last.response.time, latest.time) < PATIENCE || account.cursor?.has_error() {
        return None;
    }

    // Within a session, a partition without new records is not in any response, but is fetched all the same.
    let connection = state.connection(last.connection);
    let is_in_session = connection.fetch_config.has_session && connection.fetch_offsets.get(&last.key).is_some();
    if is_in_session || connection.is_closed() || !connection.is_complete() {
        return None;
    }

    let name = known.group()?;
    let group = state.groups.get(&name).filter(|group| group.rebalance.is_none())?;
    let owns_it = |member: &GroupMember| {
        let has_new_assignment = member
            .assigned
            .is_some_and(|(_, response)| response.pdu > last.response.pdu);
        member.client == client && member.first_request < last.response.pdu && !has_new_assignment
    };
    let newest = group.members.all().values().rev().take(MAX_MEMBERS_SEARCHED);
    newest
        .filter(|member| !member.is_session_expired(state.now))
        .find(|member| owns_it(member))?;
    let failure = Failure::new(Symptom::PartitionNotFetched, latest)
        .since(last.response)
        .of_client(client);
    Some((name, failure.may_be_intended(true)))
}
