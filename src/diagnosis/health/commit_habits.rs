//! Follows how the commits of each group relate to the records that it has received.

use crate::diagnosis::component::Component;
use crate::diagnosis::marks::{Failure, Marks, Persistence};
use crate::diagnosis::symptom::Symptom;
use crate::facts::errors::TopicPartition;
use crate::facts::fetch::FetchedPartition;
use crate::facts::message::{Facts, MessageContent, RequestInfo};
use crate::facts::offsets::OffsetCommit;
use crate::state::State;
use crate::thresholds::REPEATED;
use crate::util::bounded::BoundedMap;
use crate::util::name::Name;

/// The maximum number of groups, and of pairs of a group and a partition, that are remembered.
const MAX_ENTRIES: usize = 10_000;

/// The commits of a group in one partition.
#[derive(Clone, Copy, Debug, Default)]
struct CommitHabit {
    /// Whether any commit has covered all records that had been delivered.
    has_caught_up: bool,
    /// The number of different offsets that were committed while they were that of the last delivered record.
    short_commits: u32,
    /// The last one of those offsets.
    last_short: Option<i64>,
}

/// The commits of all groups.
#[derive(Debug, Default)]
pub(in crate::diagnosis) struct CommitHabits {
    /// The groups that have sent a commit, whether or not it has succeeded.
    groups: BoundedMap<Name, (), MAX_ENTRIES>,
    partitions: BoundedMap<(Name, TopicPartition), CommitHabit, MAX_ENTRIES>,
}

impl CommitHabits {
    /// Processes a commit, its response, and a Fetch response to a consumer.
    pub(super) fn on_message(&mut self, facts: &Facts, marks: &mut Marks, state: &State) {
        if let Some(commit) = OffsetCommit::read(facts.kind, &facts.message, &state.names) {
            self.groups.entry(commit.group);
        }
        if let RequestInfo::Commit(pending) = facts.request_info {
            self.on_commit(&pending.commit, facts, state);
        }
        let MessageContent::Fetched(partitions) = facts.content else {
            return;
        };
        for fetched in partitions {
            if let Some((group, failure)) = self.last_record_read_again(fetched, facts, state) {
                marks.failure(Component::GroupPartition(group, fetched.target), failure, &state.clock);
            }
        }
    }

    fn on_commit(&mut self, commit: &OffsetCommit, facts: &Facts, state: &State) {
        if !facts.errors.errors.is_empty() {
            return;
        }
        for &(target, offset) in &commit.offsets {
            let consumed = state.consumed.get(&(facts.client, target));
            let Some(last_record) = consumed.and_then(|consumed| consumed.last_record()) else {
                continue;
            };
            let habit = self.partitions.entry((commit.group, target));
            habit.has_caught_up |= offset > last_record;
            if offset == last_record && habit.last_short != Some(offset) {
                habit.short_commits = habit.short_commits.saturating_add(1);
                habit.last_short = Some(offset);
            }
        }
    }

    /// The mark for a consumer that starts at the last record that its group has received. Any consumer may stop before
    /// it has committed a record, so this only counts if the group has never caught up.
    fn last_record_read_again(
        &self,
        fetched: &FetchedPartition,
        facts: &Facts,
        state: &State,
    ) -> Option<(Name, Failure)> {
        let resuming = state.consumed.get(&(facts.client, fetched.target))?.resuming?;
        let offset = self.habitual_short_commit(resuming.group, fetched.target)?;
        if resuming.committed != Some(offset) || fetched.fetch_offset != offset || fetched.data_end.is_none() {
            return None;
        }
        // The application may tolerate duplicates.
        let failure = Failure::new(Symptom::LastRecordReadAgain { offset }, facts.pdu_ref())
            .of_client(facts.client)
            .lasting(Persistence::Damage)
            .may_be_intended(true);
        Some((resuming.group, failure))
    }

    /// Whether a group has sent a commit. If it may have been evicted, it has the benefit of the doubt.
    pub(in crate::diagnosis) fn may_have_tried(&self, group: Name) -> bool {
        self.groups.get(&group).is_some() || self.groups.evictions() > 0
    }

    /// The latest commit that was the offset of the last delivered record. Returns `None` unless the group has made
    /// several such commits, and none beyond that record.
    pub(in crate::diagnosis) fn habitual_short_commit(&self, group: Name, target: TopicPartition) -> Option<i64> {
        let habit = self.partitions.get(&(group, target))?;
        if habit.has_caught_up || habit.short_commits < REPEATED {
            return None;
        }
        habit.last_short
    }
}
