//! A group works in a partition if its owner fetches the partition, and the committed offset follows what was fetched.

use std::cell::OnceCell;

use foldhash::HashMap;

use super::position::one_short;
use super::reader::REDELIVERED;
use super::reader::offset_in;
use super::standstill::{STUCK_REMEDY, StandstillFinder};
use crate::checks::words::consumer;
use crate::decode::schema_registry::is_internal_topic;
use crate::diagnosis::component::{Component, ReaderId};
use crate::diagnosis::episode::{Failure, Persistence};
use crate::diagnosis::finding::Finding;
use crate::diagnosis::recorder::Recorder;
use crate::diagnosis::repeat::Repeat;
use crate::diagnosis::rule::rules;
use crate::diagnosis::sentence::{Extent, Sentence, measured, say};
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::facts::library::Library;
use crate::state::State;
use crate::state::group::{ClientOccurrences, ConsumerGroup, GroupMember, GroupProgress, Restarts};
use crate::state::occurrences::{Occurrences, RepeatedOffset};
use crate::state::partition::{ConsumedPartition, RecordDefect};
use crate::thresholds::{PATIENCE, REPEATED, STALE};
use crate::util::name::Name;
use crate::util::pdu::PduRef;

rules! {
    symptom GROUP_STUCK = "group_stuck", "Group commits the same offset while records wait", state;
    symptom COMMITS_STOPPED = "commits_stopped", "Group gets records but no longer commits", state, consequence;
    symptom CONSUMER_RESTART_LOOP = "consumer_restart_loop", "Consumers keep restarting at the same offset", state;
    symptom REFETCH_LOOP = "refetch_loop", "Consumer keeps fetching the same records", state;
    symptom PARTITION_NOT_FETCHED = "partition_not_fetched", "Consumer owns a partition but does not fetch it", state;
    symptom OFFSET_REWIND = "offset_rewind", "Group commits a lower offset than before";
    cause MISSING_SCHEMA_PREFIX = "stuck_at_unknown_magic_byte",
        "Consumer is stuck at a record without the Schema Registry prefix";
    cause UNKNOWN_CODEC = "stuck_at_compressed_batch", "Consumer is stuck at a batch whose codec its library may lack";
}

/// The number of recently active members or partitions of a group that are searched.
const MAX_SEARCHED: usize = 1000;

/// A group in one partition.
struct Progress<'a> {
    name: Name,
    group: &'a ConsumerGroup,
    target: TopicPartition,
    progress: &'a GroupProgress,
    /// The members that have not left, even if their sessions have expired.
    members: &'a HashMap<ClientKey, &'a GroupMember>,
    state: &'a State,
}

/// Adds the partitions in which a group does not advance.
pub(super) fn at_end(state: &State, out: &mut Recorder) {
    let inspector = RecordInspector::new(state);
    for (name, group) in state.groups.all.iter() {
        // A group that was stuck until its members fell silent has not recovered.
        let members = group.members.by_client();
        let standstills = StandstillFinder::new(name, group, state);
        for (target, progress) in group.partitions.all().iter() {
            let partition = Progress {
                name,
                group,
                target,
                progress,
                members: &members,
                state,
            };
            let component = Component::GroupPartition(name, target);
            if let Some(failure) = partition.went_back() {
                out.failure(component, failure);
            }
            if group.has_moved() {
                continue;
            }

            let cause = |offset: i64, failure: &Failure| {
                let client = failure.involved.client?;
                let defect = inspector.explain(client, target, offset);
                defect.or_else(|| partition.waits_for_last_record(client, offset))
            };
            // These are different evidence of the same fault. The first one that is certain describes it.
            let evidence = [
                partition.restart_loop(),
                partition.stuck(),
                partition.commits_stopped(),
                standstills.find(target, progress),
            ];
            let best = evidence.into_iter().flatten().min_by_key(|(_, it)| it.is_uncertain);
            if let Some((offset, failure)) = best {
                let cause = cause(offset, &failure);
                out.failure(component, failure).because(cause);
            }
        }
    }
    for ((client, target), consumed) in state.partitions.consumed.iter() {
        if let Some((offset, failure)) = refetch_loop(client, target, consumed, state) {
            let reader = Component::Reader(ReaderId::Consumer(client), target);
            // The deliveries of the same record are this loop.
            if !failure.is_uncertain {
                out.retract(reader, &REDELIVERED);
            }
            out.failure(reader, failure)
                .because(inspector.explain(client, target, offset));
        }
        if let Some((group, failure)) = not_fetched(client, target, state) {
            out.absence(Component::GroupPartition(group, target), failure);
        }
    }
}

impl Progress<'_> {
    /// The offset up to which a consumer may read, according to its last response.
    fn end_for(&self, client: ClientKey) -> Option<i64> {
        Some(
            self.state
                .partitions
                .consumed
                .get(&(client, self.target))?
                .last?
                .end_offset,
        )
    }

    /// The group commits the same offset again and again while records wait.
    fn stuck(&self) -> Option<(i64, Failure)> {
        let committed = self.progress.committed?;
        let commits = **self.progress.stalled_commits.as_ref()?;
        let (client, _) = committed.by?;
        if commits.count < REPEATED || commits.duration() < STALE {
            return None;
        }
        let is_uncertain = commits.duration() < PATIENCE;
        let may_be_slow = self.is_busy_elsewhere(client, commits);
        let text = say!(
            "{stuck}: {client} has kept committing this offset for {seconds} s",
            stuck = self.describe(client, committed.offset, is_uncertain || may_be_slow),
            client,
            seconds = Extent::Seconds
        );
        let failure = Failure::repeated(&GROUP_STUCK, commits)
            .saying(text, STUCK_REMEDY)
            .of_client(client)
            .lasting(Persistence::Final);
        Some((
            committed.offset,
            failure.uncertain(is_uncertain).may_be_intended(may_be_slow),
        ))
    }

    /// Whether a consumer has advanced in another partition without fetching, during these `commits`. It may be working
    /// through records that it already has, one partition after the other.
    fn is_busy_elsewhere(&self, client: ClientKey, commits: Occurrences<PduRef>) -> bool {
        let fetches = self.state.clients.get(client).and_then(|client| client.fetches);
        if fetches.is_some_and(|fetches| commits.last.time - fetches.last.time < STALE) {
            return false;
        }
        let mut recent = self.group.partitions.all().values().rev().take(MAX_SEARCHED);
        recent.any(|other| {
            let is_own = other
                .committed
                .and_then(|committed| committed.by)
                .is_some_and(|(by, _)| by == client);
            is_own && other.advance_count > 1 && other.advanced_at.is_some_and(|at| commits.last.time - at < STALE)
        })
    }

    /// The group has committed regularly, and no longer does. librdkafka goes on fetching while its application hangs,
    /// and does not repeat a commit.
    fn commits_stopped(&self) -> Option<(i64, Failure)> {
        let ClientOccurrences { occurrences, client } = **self.progress.uncommitted_backlog.as_ref()?;
        let waited = occurrences.duration();
        let patience = self.progress.commit_patience();
        // The capture would not have the commits if the coordinator had moved.
        let has_coordinator = occurrences.last.time - self.members.get(&client)?.last_request.time < STALE;
        if self.progress.advance_count == 0 || waited < patience || !has_coordinator || self.group.rebalance.is_some() {
            return None;
        }

        let offset = self.progress.committed?.offset;
        // An application may commit once a minute, so it takes two commits to know its pace.
        let is_uncertain = self.progress.advance_count < 2;
        let text = say!(
            "{stuck}: {client} fetches, but has not committed for {seconds} s",
            stuck = self.describe(client, offset, is_uncertain),
            client,
            seconds = Extent::Seconds
        );
        let failure = Failure::new(&COMMITS_STOPPED, occurrences.last)
            .saying(text, STUCK_REMEDY)
            .since(occurrences.first)
            .of_client(client)
            .lasting(Persistence::Final)
            .after_last_gap(client, self.state)?;
        Some((offset, failure.uncertain(is_uncertain)))
    }

    /// The consumers start at the same offset again and again.
    fn restart_loop(&self) -> Option<(i64, Failure)> {
        let Restarts { starts, client } = **self.progress.restarts.as_ref()?;
        if !is_still_repeated(&starts.occurrences, client, self.state) {
            return None;
        }
        let text = say!(
            "{stuck}: its consumers keep restarting there, {often}, and commit nothing beyond it",
            stuck = self.describe(client, starts.offset, false),
            often = Extent::HowOften
        );
        let failure = Failure::repeated(&CONSUMER_RESTART_LOOP, starts.occurrences)
            .saying(text, STUCK_REMEDY)
            .looping(Repeat::at_same_offset())
            .of_client(client);
        Some((starts.offset, failure.lasting(Persistence::Final)))
    }

    /// The cause if only the last record seems to wait.
    fn waits_for_last_record(&self, client: ClientKey, offset: i64) -> Option<Finding> {
        let is_habit = self.group.habitual_short_commit(self.target) == Some(offset);
        (is_habit && self.end_for(client) == offset.checked_add(1)).then(|| one_short(self.name, self.target))
    }

    /// `Group billing is stuck at offset 3 of orders-0, while 64 records wait`.
    fn describe(&self, client: ClientKey, offset: i64, is_uncertain: bool) -> Sentence {
        // The log may have grown since the consumer last fetched.
        let last = self
            .state
            .partitions
            .consumed
            .get(&(client, self.target))
            .and_then(|it| it.last);
        let is_old = last.is_some_and(|last| self.state.now - last.response.time > STALE);
        let at_least = if is_old { "at least " } else { "" };
        let backlog = match self.end_for(client).map_or(0, |end| end.saturating_sub(offset)) {
            ..=0 => None,
            1 => Some(say!(", while a record waits")),
            records => Some(say!(
                ", while {at_least}{records} records wait",
                at_least,
                records = measured(records)
            )),
        };
        say!(
            "Group {group} {is} at {place}{backlog}",
            group = self.name,
            is = if is_uncertain { "has stayed" } else { "is stuck" },
            place = offset_in(self.target, offset),
            backlog
        )
    }

    /// The group has committed a lower offset than before. Once or twice, that is likely a reset.
    fn went_back(&self) -> Option<Failure> {
        let commits = **self.progress.backward_commits.as_ref()?;
        let (client, _) = self.progress.committed?.by?;
        let text = say!(
            "Group {group} has committed a lower offset of {target} than before {often}, so records may be consumed twice",
            group = self.name,
            target = self.target,
            often = Extent::HowOften
        );
        let remedy = "Unless somebody has reset the offset, check which clients commit it, and in which order";
        let failure = Failure::repeated(&OFFSET_REWIND, commits)
            .saying(text, remedy)
            .of_client(client);
        let is_over = self.state.now - commits.last.time >= PATIENCE;
        let failure = failure.lasting(Persistence::Damage).may_be_intended(is_over);
        Some(failure.uncertain(commits.count < REPEATED))
    }
}

/// The failure of a partition that its owner has dropped from its Fetch requests, while it goes on fetching others.
fn not_fetched(client: ClientKey, target: TopicPartition, state: &State) -> Option<(Name, Failure)> {
    let last = state.partitions.consumed.get(&(client, target))?.last?;
    let known = state.clients.get(client)?;
    let account = state
        .partitions
        .reader_accounts
        .get(&(ReaderId::Consumer(client), target))?;
    let latest = known.fetches?.last;
    if latest.time - last.response.time < PATIENCE || account.cursor?.is_turned_away() {
        return None;
    }

    // Within a session, a partition without new records is not in any response, but is fetched all the same.
    let connection = state.connection(last.connection);
    let is_in_session = connection.fetch.config.has_session && connection.fetch.offsets.get(&last.key).is_some();
    if is_in_session || connection.is_closed() {
        return None;
    }

    let name = state.group_on(last.connection, known.group()?);
    let group = state
        .groups
        .all
        .get(&name)
        .filter(|group| group.rebalance.is_none() && !group.has_moved())?;
    let owns_it = |member: &GroupMember| {
        let has_new_assignment = member
            .assigned
            .is_some_and(|(_, response)| response.pdu > last.response.pdu);
        // A member goes on fetching a partition for a moment after it was told to give it up.
        let is_assigned = member
            .partitions
            .as_ref()
            .is_none_or(|assigned| assigned.contains(&target));
        member.client == client && member.first_request < last.response.pdu && !has_new_assignment && is_assigned
    };
    let newest = group.members.all().values().rev().take(MAX_SEARCHED);
    newest
        .filter(|member| !member.is_session_expired(state.now))
        .find(|member| owns_it(member))?;
    let text = say!(
        "{who} in group {group} has not fetched {target} for {seconds} s, while it fetches other partitions",
        who = consumer(client),
        group = name,
        target,
        seconds = Extent::Seconds
    );
    let remedy = "If it has paused this partition, check what should resume it";
    let failure = Failure::new(&PARTITION_NOT_FETCHED, latest)
        .saying(text, remedy)
        .since(last.response)
        .of_client(client);
    Some((name, failure.may_be_intended(true)))
}

/// The offset and the failure of a consumer that keeps going back to the same records.
fn refetch_loop(
    client: ClientKey,
    target: TopicPartition,
    consumed: &ConsumedPartition,
    state: &State,
) -> Option<(i64, Failure)> {
    let RepeatedOffset { offset, occurrences } = **consumed.rewinds.as_ref()?;
    if occurrences.duration() < STALE || !is_still_repeated(&occurrences, client, state) {
        return None;
    }
    let text = say!(
        "{who} is stuck at {place}: it keeps fetching these records, {often}",
        who = consumer(client),
        place = offset_in(target, offset),
        often = Extent::HowOften
    );
    let failure = Failure::repeated(&REFETCH_LOOP, occurrences)
        .saying(text, STUCK_REMEDY)
        .looping(Repeat::at_same_offset())
        .lasting(Persistence::Final);
    Some((offset, failure.uncertain(occurrences.duration() < PATIENCE)))
}

/// Whether something still happens at its pace, for as long as a consumer fetches.
fn is_still_repeated(seen: &Occurrences<PduRef>, client: ClientKey, state: &State) -> bool {
    let fetches = state.clients.get(client).and_then(|client| client.fetches);
    seen.count >= REPEATED && fetches.is_none_or(|fetches| seen.is_ongoing(fetches.last.time))
}

/// Finds out what is wrong with the record at which a consumer is stuck.
struct RecordInspector<'a> {
    state: &'a State,
    /// The producer of the first record that each client has written to each partition, by partition and offset.
    producers: OnceCell<HashMap<(TopicPartition, i64), ClientKey>>,
}

impl<'a> RecordInspector<'a> {
    /// Creates an inspector that does no work until it is asked.
    const fn new(state: &'a State) -> RecordInspector<'a> {
        RecordInspector {
            state,
            producers: OnceCell::new(),
        }
    }

    /// The defect that keeps a consumer at an offset. Returns `None` if the capture shows no defect.
    fn explain(&self, client: ClientKey, target: TopicPartition, offset: i64) -> Option<Finding> {
        /// A consumer that commits after each `poll()` stands up to `max.poll.records` before the record on which it fails.
        const MAX_POLL_RECORDS: i64 = 500;

        let (at, defect) = self.state.partitions.consumed.get(&(client, target))?.defect()?;
        if !(0..MAX_POLL_RECORDS).contains(&at.saturating_sub(offset)) {
            return None;
        }

        let knows_codecs = matches!(self.state.library_of(client), Library::Java | Library::Librdkafka);
        match defect {
            RecordDefect::NoSchema if !is_internal_topic(&self.state.names.bytes(target.topic)) => {
                let cause = say!(
                    "The record at offset {at}{producer} lacks the Schema Registry prefix that others have",
                    at,
                    producer = self.producer_of(target, at)
                );
                let remedy = "Deserializers call this \"Unknown magic byte\". Skip the record, and give its producer the serializer of the others";
                Some(MISSING_SCHEMA_PREFIX.says(cause.likely(), remedy))
            }
            RecordDefect::Compressed(codec) if at == offset && !knows_codecs => {
                let cause = say!(
                    "The batch there is compressed with {codec}, which its library may not support",
                    codec = codec.name()
                );
                let remedy = "Check that the codec is installed. Otherwise see the consumer log";
                Some(UNKNOWN_CODEC.says(cause.likely(), remedy))
            }
            RecordDefect::NoSchema | RecordDefect::Compressed(_) => None,
        }
    }

    /// `, which shop produced,`, or `None` if the capture does not show who has produced a record.
    fn producer_of(&self, target: TopicPartition, offset: i64) -> Option<Sentence> {
        let producers = self.producers.get_or_init(|| {
            let all = self.state.partitions.produced.iter();
            all.map(|((client, target), produced)| ((target, produced.first_offset), client))
                .collect()
        });
        let producer = producers.get(&(target, offset))?;
        Some(say!(
            ", which {producer} produced,",
            producer = producer.id.unwrap_or(producer.host)
        ))
    }
}
