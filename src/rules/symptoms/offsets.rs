//! Rules for partitions in which consumers do not get on, although all their requests are answered.

use std::cell::OnceCell;

use foldhash::HashMap;

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Warn;
use crate::bytes::name::Name;
use crate::bytes::pdu::PduRef;
use crate::decode::schema_registry::is_internal_topic;
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::facts::library::Library;
use crate::findings::check::{Conclusion, EndCheck};
use crate::findings::journal::Journal;
use crate::findings::rule::{Depth, Rule, Tier};
use crate::findings::sentence::{Argument, Sentence, say};
use crate::findings::subject::Who;
use crate::rules::stages::{LASTING, NOTABLE, SEVERAL};
use crate::rules::words::consumer;
use crate::state::State;
use crate::state::group::{ClientOccurrences, GroupProgress, Restarts};
use crate::state::occurrences::{Occurrences, RepeatedOffset};
use crate::state::partition::{ConsumedPartition, RecordDefect};

/// Finds groups that commit the same offset again and again while records wait.
pub(crate) static STANDS: EndCheck = EndCheck {
    rule: of_partition("group_stuck", "Group commits the same offset while records wait")
        .tier(Tier::ProblemIf(|_, streak, _| streak.duration() >= LASTING)),
    look: stands,
};
/// Finds groups that have committed regularly, and no longer do.
pub(crate) static STOPS: EndCheck = EndCheck {
    rule: of_partition("commits_stopped", "Group gets records but no longer commits"),
    look: stops,
};
/// Finds groups whose consumers start at the same offset again and again.
pub(crate) static RESTARTS: EndCheck = EndCheck {
    rule: of_partition("consumer_restart_loop", "Consumers keep restarting at the same offset"),
    look: restarts,
};
/// Finds groups whose committed offset goes back.
pub(crate) static GOES_BACK: EndCheck = EndCheck {
    rule: of_partition("offset_rewind", "Group commits a lower offset than before").tier(Tier::ProblemIf(
        |_, streak, state| streak.count >= SEVERAL && state.now - streak.last.time < LASTING,
    )),
    look: goes_back,
};
/// Finds consumers that fetch the same records again and again.
pub(crate) static REWINDS: EndCheck = EndCheck {
    rule: of_partition("refetch_loop", "Consumer keeps fetching the same records")
        .tier(Tier::ProblemIf(|_, streak, _| streak.duration() >= LASTING)),
    look: rewinds,
};

const fn of_partition(name: &'static str, summary: &'static str) -> Rule {
    Rule::new(name, Warn, Sequence, summary)
        .symptom()
        .depth(Depth::Partition)
}

/// The partitions of all groups.
fn partitions(state: &State) -> impl Iterator<Item = (Name, TopicPartition, &GroupProgress)> {
    state.groups.iter().flat_map(|(name, group)| {
        group
            .partitions
            .all()
            .iter()
            .map(move |(target, progress)| (name, target, progress))
    })
}

/// `offset 3 of orders-0`.
fn place(target: TopicPartition, offset: i64) -> Sentence {
    say!(
        "offset {offset} of {target}",
        offset = Argument::Measure(offset),
        target
    )
}

/// `Group billing is stuck at offset 3 of orders-0, while 64 records wait`.
fn stuck(group: Name, target: TopicPartition, offset: i64, reading: Option<&ConsumedPartition>) -> Sentence {
    let end = reading
        .and_then(|reading| reading.last)
        .map_or(offset, |last| last.end_offset);
    let wait = match end.saturating_sub(offset) {
        ..=0 => None,
        1 => Some(say!(", while a record waits")),
        records => Some(say!(
            ", while {records} records wait",
            records = Argument::Measure(records)
        )),
    };
    say!(
        "Group {group} is stuck at {place}{wait}",
        group,
        place = place(target, offset),
        wait
    )
}

/// Who has written which record. Only the first one of each client in each partition is known.
struct Writers<'a>(&'a State, OnceCell<HashMap<(TopicPartition, i64), ClientKey>>);

impl<'a> Writers<'a> {
    fn of(state: &'a State) -> Writers<'a> {
        Writers(state, OnceCell::new())
    }

    /// Adds to a symptom what is wrong with the record at which a consumer stands, if the capture shows it.
    fn explain(
        &self,
        symptom: Sentence,
        (client, target): (ClientKey, TopicPartition),
        offset: i64,
    ) -> (Sentence, Sentence) {
        /// A consumer that commits after each `poll()` stands up to `max.poll.records` before the record on which it fails.
        const POLL: i64 = 500;
        let flaw = self
            .0
            .consumed
            .get(&(client, target))
            .and_then(ConsumedPartition::defect);
        let knows_codecs = matches!(self.0.library_of(client), Library::Java | Library::Librdkafka);
        match flaw.filter(|(odd, _)| (0..POLL).contains(&odd.saturating_sub(offset))) {
            Some((odd, RecordDefect::Corrupt)) => (
                say!("{symptom}. The batch at offset {odd} has a wrong checksum", symptom, odd),
                "Check the disks of the leader, and let another replica lead. Or skip the batch".into(),
            ),
            Some((odd, RecordDefect::NoSchema)) if !is_internal_topic(&self.0.names.bytes(target.topic)) => (
                say!("{symptom}. The record at offset {odd}{writer} lacks the Schema Registry prefix that others have", symptom, odd, writer = self.writer(target, odd)),
                "Deserializers call this \"Unknown magic byte\". Skip the record, and give its producer the serializer of the others".into(),
            ),
            Some((odd, RecordDefect::Compressed(codec))) if odd == offset && !knows_codecs => (
                symptom,
                say!("The batch there is compressed with {codec}: can its library read that? Otherwise see the consumer log", codec = codec.name()),
            ),
            _ => (symptom, "Unless it has paused the partition, it may fail or hang on a record there, or find it too large: see the consumer log".into()),
        }
    }

    /// `, which shop has written,`
    fn writer(&self, target: TopicPartition, offset: i64) -> Option<Sentence> {
        let all = || {
            self.0
                .produced
                .iter()
                .map(|((client, target), writing)| ((target, writing.first_offset), client))
                .collect()
        };
        let writer = self.1.get_or_init(all).get(&(target, offset))?;
        Some(say!(
            ", which {writer} produced,",
            writer = writer.id.unwrap_or(writer.host)
        ))
    }
}

fn stands(state: &State, _: &Journal) -> Vec<Conclusion> {
    let writers = Writers::of(state);
    let conclude = |(group, target, progress): (Name, TopicPartition, &GroupProgress)| {
        let committed = progress.committed?;
        let seen = **progress.stalled_commits.as_ref()?;
        let (client, _) = committed
            .by
            .filter(|_| seen.count >= SEVERAL && seen.duration() >= NOTABLE)?;
        let reading = state.consumed.get(&(client, target));
        let stuck = stuck(group, target, committed.offset, reading);
        let symptom = say!("{stuck}: {client} keeps committing this offset", stuck, client);
        let (cause, remedy) = writers.explain(symptom, (client, target), committed.offset);
        Some(Conclusion::of(Who::Client(client), seen, cause, remedy).about(target))
    };
    partitions(state).filter_map(conclude).collect()
}

/// librdkafka goes on fetching while its application hangs, and does not repeat a commit.
fn stops(state: &State, _: &Journal) -> Vec<Conclusion> {
    let writers = Writers::of(state);
    let conclude = |(group, target, progress): (Name, TopicPartition, &GroupProgress)| {
        let ClientOccurrences {
            occurrences: seen,
            client,
        } = **progress.uncommitted_backlog.as_ref()?;
        let offset = progress.committed?.offset;
        let advances = progress.advance_count;
        let longest = progress.longest_commit_delay;
        // Others may commit once a minute, so it takes two commits to know their pace.
        let is_regular = advances > u32::from(state.library_of(client) != Library::Librdkafka);
        // The capture would not have the commits if the coordinator had moved.
        let is_heard = || {
            state.groups.get(&group).is_some_and(|it| {
                it.live_members(state.now)
                    .any(|member| seen.last.time - member.last_request.time < NOTABLE)
            })
        };
        let without_commit = state.clock.observed_time(seen.first.time, seen.last.time);
        (is_regular && without_commit >= LASTING.max(longest * 3) && is_heard()).then_some(())?;
        let stuck = stuck(group, target, offset, state.consumed.get(&(client, target)));
        let (cause, remedy) = writers.explain(
            say!("{stuck}: {client} fetches, but no longer commits", stuck, client),
            (client, target),
            offset,
        );
        Some(
            Conclusion::of(
                Who::Client(client),
                Occurrences::spanning(seen.first, seen.last),
                cause,
                remedy,
            )
            .about(target),
        )
    };
    partitions(state).filter_map(conclude).collect()
}

/// Whether something still comes at its pace, as long as the consumer fetches. One that gives up has not got beyond it.
fn goes_on(seen: &Occurrences<PduRef>, client: ClientKey, state: &State) -> bool {
    let fetches = state.clients.get(client).and_then(|client| client.fetches);
    seen.count >= SEVERAL && fetches.is_none_or(|fetches| seen.is_ongoing(fetches.last.time))
}

fn restarts(state: &State, _: &Journal) -> Vec<Conclusion> {
    let writers = Writers::of(state);
    let conclude = |(group, target, progress): (Name, TopicPartition, &GroupProgress)| {
        let Restarts {
            starts: RepeatedOffset {
                offset,
                occurrences: seen,
            },
            client,
        } = **progress.restarts.as_ref()?;
        let reading = Some(state.consumed.get(&(client, target))).filter(|_| goes_on(&seen, client, state))?;
        let stuck = stuck(group, target, offset, reading);
        let symptom = say!(
            "{stuck}: its consumers keep restarting there, and commit nothing beyond it",
            stuck
        );
        let (cause, remedy) = writers.explain(symptom, (client, target), offset);
        Some(Conclusion::of(Who::Client(client), seen, cause, remedy).about(target))
    };
    partitions(state).filter_map(conclude).collect()
}

fn goes_back(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |(group, target, progress): (Name, TopicPartition, &GroupProgress)| {
        let seen = **progress.backward_commits.as_ref()?;
        let (client, _) = progress.committed?.by?;
        let cause = say!(
            "Group {group} has committed a lower offset of {target} than before, so records may be consumed twice",
            group,
            target
        );
        let remedy = "Unless somebody has reset it: do several consumers assign this partition themselves, or commit out of order?";
        Some(Conclusion::of(Who::Client(client), seen, cause, remedy).about(target))
    };
    partitions(state).filter_map(conclude).collect()
}

fn rewinds(state: &State, _: &Journal) -> Vec<Conclusion> {
    let writers = Writers::of(state);
    let conclude = |((client, target), reading): ((ClientKey, TopicPartition), &ConsumedPartition)| {
        let RepeatedOffset {
            offset,
            occurrences: seen,
        } = **reading.rewinds.as_ref()?;
        (seen.duration() >= NOTABLE && goes_on(&seen, client, state)).then_some(())?;
        let symptom = say!(
            "{who} is stuck at {place}: it keeps fetching these records",
            who = consumer(client),
            place = place(target, offset)
        );
        let (cause, remedy) = writers.explain(symptom, (client, target), offset);
        Some(Conclusion::of(Who::Client(client), seen, cause, remedy).about(target))
    };
    state.consumed.iter().filter_map(conclude).collect()
}
