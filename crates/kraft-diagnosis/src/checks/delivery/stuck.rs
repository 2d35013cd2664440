//! A group works in a partition if its owner fetches the partition, and the committed offset follows what was fetched.

use std::cell::OnceCell;

use foldhash::HashMap;
use kraft_protocol::decode::schema_registry::is_internal_topic;
use kraft_protocol::util::{Name, PduRef};
use kraft_state::facts::{ClientKey, Library, TopicPartition};
use kraft_state::thresholds::{MAX_NORMAL_WAIT, MIN_SUSTAINED_TIME, REPEATED, STALE};
use kraft_state::{
    BackwardCommits, ClientOccurrences, ConsumedPartition, ConsumerGroup, GroupMember, GroupProgress, LastFetch,
    Occurrences, ReaderId, RecordDefect, RepeatedOffset, Restarts, State,
};

use super::position::one_short;
use super::reader::{REDELIVERED, SESSION_REMEDY, offset_in};
use super::standstill::{MAX_SEARCHED, STUCK_REMEDY, StandstillFinder};
use crate::checks::context::Context;
use crate::checks::words::consumer;
use crate::{
    Circumstance, Component, Detail, Extent, Failure, FailureSink, Finalizer, Finding, LIKELY, Persistence, Recorder,
    Repeat, Sentence, any_of, measured, rules, say,
};

rules! {
    /// Fires when a consumer repeatedly commits the same offset of a partition for a sustained period, although its
    /// Fetch responses show records at or beyond that offset. The consumer may just have paused the partition, or need
    /// long for one record.
    problem GROUP_STUCK = "group_stuck", "Group keeps committing the same offset despite its lag", state;
    /// Fires when an active member that has fetched records beyond the committed offset goes on fetching, but its
    /// group, which has committed before, does not advance that offset for much longer than usual. The application may
    /// just commit rarely or irregularly.
    problem COMMITS_STOPPED = "commits_stopped", "Group gets records but no longer commits", state, consequence;
    /// Fires when consumers of a group repeatedly look up their position with OffsetFetch, start at the same offset on
    /// a new connection and receive records, but commit nothing beyond it for a sustained period. This is normal for a
    /// job that rereads the same records on each run.
    problem CONSUMER_RESTART_LOOP = "consumer_restart_loop", "Consumers keep restarting at the same offset", state;
    /// Fires when a consumer repeatedly goes back to the same offset and receives the same records for a sustained
    /// period, and is still doing so around its last captured Fetch. An error handler may be retrying the record on
    /// purpose.
    problem REFETCH_LOOP = "refetch_loop", "Consumer keeps fetching the same records", state;
    /// Fires when a member of a stable group stops fetching one of its partitions for a sustained period, without a new
    /// assignment, error or redirect, while it goes on sending Fetch requests. It is harmless if the partition is
    /// paused on purpose.
    problem PARTITION_NOT_FETCHED = "partition_not_fetched", "Consumer owns a partition but does not fetch it", state;
    /// Fires when a consumer stalls, and for most of that time its host had an outage at one of its brokers, its requests
    /// for the partition got errors, or an open transaction blocked the partition. It takes the place of `group_stuck`,
    /// `commits_stopped` and similar rules.
    warning CONSUMER_BLOCKED = "consumer_blocked", "Consumer is stalled during an outage, errors or an open transaction", state, consequence;
    /// Fires when a group successfully commits a lower offset for a partition than in its previous commit at the same
    /// coordinator. It is harmless after a deliberate offset reset or seek.
    problem OFFSET_REWIND = "offset_rewind", "Group's committed offset moves backward";
    /// Fires when a consumer is stalled or looping at, or shortly before, a record whose value lacks the Schema
    /// Registry prefix, while another value that it fetched from the partition has one. In a topic that mixes formats
    /// on purpose, the record may be unrelated to the stall.
    cause MISSING_SCHEMA_PREFIX = "stuck_at_unknown_magic_byte",
        "Consumer is stuck at a record without the Schema Registry prefix";
    /// Fires when a consumer is stalled or looping at the offset where it started or rewound, the batch there is
    /// compressed with Snappy, LZ4 or Zstandard, and the client is not recognized as Java or librdkafka. The consumer
    /// may also fail on that batch for another reason.
    cause UNKNOWN_CODEC = "stuck_at_compressed_batch", "Consumer is stuck at a batch whose codec its library may lack";
}

/// A group in one partition.
struct Progress<'a> {
    name: Name,
    group: &'a ConsumerGroup,
    target: TopicPartition,
    progress: &'a GroupProgress,
    state: &'a State,
}

/// Checks a partition whose records wait long for a commit, so that its stall is still known when it is over.
pub(super) fn on_wait(name: Name, target: TopicPartition, state: &State, out: &mut Recorder) {
    let Some(group) = state.groups.all.get(&name) else {
        return;
    };
    let Some(progress) = group.partitions.all().get(&target) else {
        return;
    };
    let partition = Progress {
        name,
        group,
        target,
        progress,
        state,
    };
    let standstills = StandstillFinder::new(name, group, state);
    partition.check(&standstills, &RecordInspector::new(state), out);
}

/// Ends the stall of a group whose committed offset has advanced.
pub(super) fn on_resumed(name: Name, target: TopicPartition, out: &mut Recorder) {
    out.recovery(
        Component::GroupPartition(name, target),
        Detail::Whole,
        Failure::is_snapshot,
    );
}

/// Records the pauses that a Fetch request ends.
pub(super) fn on_fetch_request(context: &Context, out: &mut Recorder) {
    let facts = context.facts;
    let state = context.state;
    let fetch = &state.connection(facts.connection).fetch;
    let added = facts
        .partitions
        .iter()
        .filter(|partition| fetch.may_have_added(partition.key()));
    for target in added.filter_map(|partition| partition.target(&state.names)) {
        let last = state
            .partitions
            .consumed
            .get(&(facts.client, target))
            .and_then(|it| it.last);
        let Some(last) = last.filter(|last| last.connection == facts.connection) else {
            continue;
        };
        if let Some((component, failure)) = not_fetched(facts.client, target, last, state) {
            out.stall(component, failure);
            out.recovery(component, Detail::Whole, any_of(&[&PARTITION_NOT_FETCHED]));
        }
    }
}

/// Adds the partitions in which a group does not advance.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    let inspector = RecordInspector::new(state);
    for (name, group) in state.groups.all.iter() {
        let standstills = StandstillFinder::new(name, group, state);
        for (target, progress) in group.partitions.all().iter() {
            let partition = Progress {
                name,
                group,
                target,
                progress,
                state,
            };
            if let Some(failure) = partition.went_back() {
                out.failure(Component::GroupPartition(name, target), failure);
            }
            partition.check(&standstills, &inspector, out);
        }
    }
    for ((client, target), consumed) in state.partitions.consumed.iter() {
        if let Some((offset, failure)) = refetch_loop(client, target, consumed, state) {
            let reader = Component::Reader(ReaderId::Consumer(client), target);
            // The repeated deliveries come from this loop, so do not report them separately.
            if !failure.is_excused() {
                out.retract(reader, &REDELIVERED);
            }
            out.failure(reader, failure)
                .because(inspector.explain(client, target, offset));
        }
        let Some(last) = consumed.last else { continue };
        // Within a session, a partition without new records is not in any response, but is fetched all the same.
        let fetch = &state.connection(last.connection).fetch;
        if fetch.config.has_session && fetch.offsets.get(&last.key).is_some() {
            continue;
        }
        if let Some((component, failure)) = not_fetched(client, target, last, state) {
            out.stall(component, failure);
        }
    }
}

impl Progress<'_> {
    /// Records the stall of the group in the partition, if it has one.
    fn check(&self, standstills: &StandstillFinder, inspector: &RecordInspector, out: &mut impl FailureSink) {
        if self.group.has_moved() {
            return;
        }
        // These are different evidence of the same fault. The first one that is certain describes it.
        let evidence = [
            self.restart_loop(),
            self.stuck(),
            self.commits_stopped(),
            standstills.find(self.target, self.progress),
        ];
        let Some((offset, failure)) = evidence.into_iter().flatten().min_by_key(|(_, it)| it.is_excused()) else {
            return;
        };
        let Some(mut open) = out.stall(Component::GroupPartition(self.name, self.target), failure) else {
            return;
        };
        if let (Some(client), true) = (open.episode.failure.attributes.client, open.episode.causes.is_empty()) {
            let defect = inspector.explain(client, self.target, offset);
            open.because(defect.or_else(|| self.waits_for_last_record(client, offset)));
        }
    }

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
        let is_uncertain = commits.duration() < MAX_NORMAL_WAIT;
        let may_be_slow = self.is_busy_elsewhere(client, commits);
        let text = say!(
            "{stuck}: {client} has kept committing this offset for {seconds} s",
            stuck = self.describe(client, committed.offset, is_uncertain || may_be_slow),
            client,
            seconds = Extent::Seconds
        );
        let place = || offset_in(self.target, committed.offset);
        let failure = Failure::repeated(&GROUP_STUCK, commits)
            .shown_by(commits.first, say!("The group commits {place}", place = place()))
            .shown_by(commits.last, say!("The group still commits {place}", place = place()))
            .saying(text, STUCK_REMEDY)
            .of_client(client)
            .lasting(Persistence::Final);
        Some((
            committed.offset,
            failure
                .given_if(is_uncertain, Circumstance::Inconclusive)
                .given_if(may_be_slow, Circumstance::MayBeIntended),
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
        if self.progress.advance_count == 0 || waited < patience || self.group.rebalance.is_some() {
            return None;
        }
        // A group that was stuck until its members fell silent has not recovered, so an expired session counts, too.
        let (_, member) = self
            .group
            .members
            .recent()
            .find(|(_, member)| member.client == client)?;
        // The capture would not have the commits if the coordinator had moved.
        let has_reconnected = self.group.reconnected_at > Some(occurrences.first.pdu);
        if has_reconnected || occurrences.last.time - member.last_request.time >= STALE {
            return None;
        }

        // The text says that the client fetches and could have committed, for at least this long.
        if self.state.awaited_by(client, self.state.now - patience).is_some() {
            return None;
        }

        let committed = self.progress.committed?;
        // A later commit may have been truncated in the capture, and is not repeated while no records arrive.
        let gaps = &self.state.connection(member.connection).transport.gaps;
        if gaps.is_truncated && gaps.last_gap_at > Some(committed.response.time) {
            return None;
        }
        let offset = committed.offset;
        // An application may commit once a minute, so it takes two commits to know its pace.
        let is_uncertain = self.progress.advance_count < 2 || self.progress.may_await_timer(waited);
        let text = say!(
            "{stuck}: {client} fetches, but has not committed for {seconds} s",
            stuck = self.describe(client, offset, is_uncertain),
            client,
            seconds = Extent::Seconds
        );
        let position = say!(
            "The committed offset of {target} is {offset}",
            target = self.target,
            offset
        );
        let failure = Failure::new(&COMMITS_STOPPED, occurrences.last)
            .shown_by(committed.response, position)
            .shown_by(
                occurrences.last,
                "The consumer still fetches, but has committed nothing new",
            )
            .saying(text, STUCK_REMEDY)
            .since(occurrences.first)
            .of_client(client)
            .lasting(Persistence::Final)
            .after_last_gap(client, self.state)?;
        Some((offset, failure.given_if(is_uncertain, Circumstance::Inconclusive)))
    }

    /// The consumers start at the same offset again and again.
    fn restart_loop(&self) -> Option<(i64, Failure)> {
        let Restarts { starts, client } = **self.progress.restarts.as_ref()?;
        if starts.occurrences.duration() < MIN_SUSTAINED_TIME
            || !is_still_repeated(&starts.occurrences, client, self.state)
        {
            return None;
        }
        let text = say!(
            "{stuck}: its consumers keep restarting there, {often}, and commit nothing beyond it",
            stuck = self.describe(client, starts.offset, false),
            often = Extent::HowOften
        );
        let place = || offset_in(self.target, starts.offset);
        let failure = Failure::repeated(&CONSUMER_RESTART_LOOP, starts.occurrences)
            .shown_by(
                starts.occurrences.first,
                say!("A consumer starts at {place}", place = place()),
            )
            .shown_by(
                starts.occurrences.last,
                say!("A consumer starts at {place} again", place = place()),
            )
            .saying(text, STUCK_REMEDY)
            .stuck_in(Repeat::at_same_offset())
            .of_client(client);
        Some((starts.offset, failure))
    }

    /// The cause if only the last record seems to wait.
    fn waits_for_last_record(&self, client: ClientKey, offset: i64) -> Option<Finding> {
        let is_habit = self.group.habitual_short_commit(self.target) == Some(offset);
        (is_habit && self.end_for(client) == offset.checked_add(1)).then(|| one_short(self.name, self.target))
    }

    /// `Group billing is stuck at offset 3 of orders-0, with 64 records waiting`.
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
            1 => Some(say!(", with 1 record waiting")),
            records => Some(say!(
                ", with {at_least}{records} records waiting",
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
        let BackwardCommits { commits, from, to } = **self.progress.backward_commits.as_ref()?;
        let (client, _) = self.progress.committed?.by?;
        let text = say!(
            "Group {group} moved its committed offset for {target} backward {often}, so records may be consumed twice",
            group = self.name,
            target = self.target,
            often = Extent::HowOften
        );
        let remedy = "Unless the offset was reset on purpose, check which clients commit it, and in which order";
        let before = say!("The group is at {place}", place = offset_in(self.target, from.offset));
        let after = say!("The group goes back to {place}", place = offset_in(self.target, to));
        let failure = Failure::repeated(&OFFSET_REWIND, commits)
            .shown_by(from.response, before)
            .shown_by(commits.last, after)
            .saying(text, remedy)
            .of_client(client);
        let is_over = self.state.now - commits.last.time >= MAX_NORMAL_WAIT;
        let failure = failure
            .lasting(Persistence::Damage)
            .given_if(is_over, Circumstance::MayBeIntended);
        Some(failure.given_if(commits.count < REPEATED, Circumstance::Inconclusive))
    }
}

/// The failure of a partition that its owner has dropped from its Fetch requests, while it goes on fetching others.
/// `last` is the last response with that partition.
fn not_fetched(
    client: ClientKey,
    target: TopicPartition,
    last: LastFetch,
    state: &State,
) -> Option<(Component, Failure)> {
    let known = state.clients.get(client)?;
    let has_gone_on = |latest: PduRef| latest.time - last.response.time >= MAX_NORMAL_WAIT;
    if !has_gone_on(known.fetches?.last) {
        return None;
    }
    let account = state
        .partitions
        .reader_accounts
        .get(&(ReaderId::Consumer(client), target))?;
    if account.cursor?.is_turned_away() || state.connection(last.connection).is_closed() {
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
    let (_, owner) = group
        .members
        .recent()
        .find(|(_, member)| !member.is_session_expired(state.now) && owns_it(member))?;
    // The later fetches may be those of another process with the same client id.
    let latest = state.fetches_of(owner).history?.last;
    if !has_gone_on(latest) {
        return None;
    }
    let text = say!(
        "{who} in group {group} has not fetched {target} for {seconds} s, while it keeps sending Fetch requests",
        who = consumer(client),
        group = name,
        target,
        seconds = Extent::Seconds
    );
    let remedy = "If it has paused this partition, check what should resume it";
    let failure = Failure::new(&PARTITION_NOT_FETCHED, latest)
        .shown_by(last.response, say!("Last Fetch of {target}", target))
        .shown_by(latest, say!("A later Fetch, without {target}", target))
        .saying(text, remedy)
        .since(last.response)
        .of_client(client);
    let component = Component::GroupPartition(name, target);
    Some((
        component,
        failure
            .given(Circumstance::MayBeIntended)
            .without_gap(component, state)?,
    ))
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
    let remedy = if state.is_only_in_session(client, target) {
        SESSION_REMEDY
    } else {
        STUCK_REMEDY
    };
    let reason = say!("The consumer fetches {place} again", place = offset_in(target, offset));
    let failure = Failure::repeated(&REFETCH_LOOP, occurrences)
        .shown_by(occurrences.first, reason.clone())
        .shown_by(occurrences.last, reason)
        .saying(text, remedy)
        .stuck_in(Repeat::at_same_offset());
    Some((
        offset,
        failure.given_if(occurrences.duration() < MAX_NORMAL_WAIT, Circumstance::Inconclusive),
    ))
}

/// Whether an event has occurred at least `REPEATED` times, and was still recurring at the consumer's last fetch.
fn is_still_repeated(seen: &Occurrences<PduRef>, client: ClientKey, state: &State) -> bool {
    let fetches = state.clients.get(client).and_then(|client| client.fetches);
    seen.count >= REPEATED && fetches.is_none_or(|fetches| seen.is_ongoing(fetches.last.time))
}

/// Finds out what is wrong with the record at which a consumer is stuck.
struct RecordInspector<'a> {
    state: &'a State,
    /// The producers, by the partition and offset of the first record that each has written there.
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
        /// A consumer that commits after each `poll()` has its committed offset up to `max.poll.records` before the
        /// record on which it fails.
        const MAX_POLL_RECORDS: i64 = 500;

        let (at, defect) = self.state.partitions.consumed.get(&(client, target))?.defect()?;
        if !(0..MAX_POLL_RECORDS).contains(&at.saturating_sub(offset)) {
            return None;
        }

        let knows_codecs = matches!(self.state.library_of(client), Library::Java | Library::Librdkafka);
        match defect {
            RecordDefect::NoSchema if !is_internal_topic(&self.state.names.bytes(target.topic)) => {
                let cause = say!(
                    "The consumer {LIKELY}fails because the record at offset {at}{producer} lacks the Schema Registry prefix that others have",
                    LIKELY,
                    at,
                    producer = self.producer_of(target, at)
                );
                let remedy = "Deserializers report this as \"Unknown magic byte\". Make its producer use the same \
                    serializer as the others. Then let the consumer handle the error, or skip the record after \
                    saving a copy: it will never be processed";
                Some(MISSING_SCHEMA_PREFIX.says(cause.likely(), remedy))
            }
            RecordDefect::Compressed(codec) if at == offset && !knows_codecs => {
                let cause = say!(
                    "The consumer {LIKELY}fails on a batch compressed with {codec}, which its library may not support",
                    LIKELY,
                    codec = codec.name()
                );
                let remedy = "Check that the codec is installed. Otherwise see the consumer log";
                Some(UNKNOWN_CODEC.says(cause.likely(), remedy))
            }
            RecordDefect::NoSchema | RecordDefect::Compressed(_) => None,
        }
    }

    /// `, produced by shop,`, or `None` if the capture does not show who has produced a record.
    fn producer_of(&self, target: TopicPartition, offset: i64) -> Option<Sentence> {
        let producers = self.producers.get_or_init(|| {
            let all = self.state.partitions.produced.iter();
            all.map(|((client, target), produced)| ((target, produced.first_offset), client))
                .collect()
        });
        let producer = producers.get(&(target, offset))?;
        Some(say!(
            ", produced by {producer},",
            producer = producer.id.unwrap_or(producer.host)
        ))
    }
}
