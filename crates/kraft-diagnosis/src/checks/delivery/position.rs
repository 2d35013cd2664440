//! A group starts at the wrong place in a partition, or is far behind.

use foldhash::HashSet;
use kraft_protocol::util::{FindingId, Name};
use kraft_state::facts::{FetchedPartition, MessageContent, TopicPartition};
use kraft_state::thresholds::{MAX_NORMAL_WAIT, STALE};
use kraft_state::{ConsumerGroup, GroupProgress, LagSample, LagTrend, State};

use super::reader::{damage, offset_in};
use crate::checks::context::Context;
use crate::checks::words::counted;
use crate::{
    Circumstance, Component, Extent, Failure, FailureSink, Finalizer, Finding, LIKELY, Persistence, Recorder, measured,
    rules, say,
};

rules! {
    /// Fires when OffsetFetch returns no committed offset for a partition, and the consumer then starts below the
    /// position that its group had reached in an earlier run in the capture. This is intended in applications that read
    /// a topic from the beginning on every start.
    problem READ_AGAIN = "read_again", "Group without committed offsets has consumed records again";
    /// Fires when a consumer resumes at a committed offset that points to the last record its group had already
    /// received, and the group has repeatedly committed such offsets, never the one after. It is harmless if the
    /// application holds each record back until the next one arrives.
    problem LAST_RECORD_READ_AGAIN = "last_record_read_again",
        "New consumer starts at the last record that its group had received";
    /// Fires when a group without a committed offset starts at the end of a partition that has records, and then
    /// fetches for a sustained period without receiving a record from any partition. This is normal with
    /// `auto.offset.reset=latest` on a quiet topic.
    problem WAITS_AT_END = "waits_at_end", "New group has skipped the existing records, and receives none";
    /// Fires when a group reads records again because it has no committed offset, as in `read_again`, and the capture
    /// has no commit attempt by that group. The earlier consumer may also have stopped before its first commit was due.
    cause NEVER_COMMITS = "never_commits", "Group likely never commits offsets";
    /// Fires when a group repeatedly commits the offset of the last record it received, never the one after, and then
    /// stays at that record or reads it again. It is harmless if the application holds each record back until the next
    /// one arrives.
    cause COMMITS_ONE_SHORT = "commits_one_short", "Group's commits are likely off by one";
    event CONSUMER_LAG_GROWING = "consumer_lag_growing", Note, Sequence, "Consumer lag is growing", observation;
    /// Fires when OffsetFetch returns no committed offset for a partition, and the consumer asks ListOffsets for the
    /// latest offset and starts fetching above the log start offset. This is the intended behavior of
    /// `auto.offset.reset=latest`.
    note STARTS_AT_LATEST = "starts_at_latest", Note, Sequence,
        "Group without an offset starts at the end of a partition";
}

const START_EARLIER: &str = "To consume them, set `auto.offset.reset` to the earliest offset, and use a new group \
    id. You can instead reset the offsets of this group, which overwrites its position. Either way, records that it \
    has processed are consumed again";

/// Checks a Fetch response to a consumer.
pub(super) fn on_response(context: &Context, out: &mut Recorder) {
    let MessageContent::Fetched(partitions) = context.facts.content else {
        return;
    };
    behind(context, partitions, out);
    starts_at_end(context, partitions, out);
    if out.engine().depth.prepares_report() {
        for fetched in partitions {
            read_again(context, fetched, out);
            last_record_read_again(context, fetched, out);
        }
    }
}

/// Adds the groups that wait at the end, and withdraws the causes that any commit refutes, even a failed or a later one.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    let mut waiting = HashSet::default();
    for (name, group) in state.groups.current().filter(|(_, group)| !group.has_received) {
        let Some(failure) = waits_at_end(name, group, state) else {
            continue;
        };
        if out.absence(Component::Group(name), failure).is_some() {
            let fetches = group
                .partitions
                .all()
                .values()
                .filter_map(|progress| progress.last_fetch);
            waiting.extend(fetches.map(|fetch| fetch.client));
        }
    }
    // For these clients, `starts_at_latest` would only repeat `waits_at_end`, with the count of a single partition.
    out.drop_if(&[&STARTS_AT_LATEST], |episode, _| {
        episode
            .component
            .client()
            .is_some_and(|client| waiting.contains(&client))
    });

    out.clear_causes(&[&READ_AGAIN, &LAST_RECORD_READ_AGAIN], |episode, _| {
        let Component::GroupPartition(group, target) = episode.component else {
            return false;
        };
        // If the state of the group may have been evicted, its commits are unknown, so the cause is dropped.
        let was_evicted = state.evicted.groups.contains_key(&group);
        let holds = !was_evicted
            && state.groups.all.get(&group).is_some_and(|group| {
                if *episode.failure.symptom == READ_AGAIN {
                    !group.has_tried_commit && state.groups.all.evictions() == 0
                } else {
                    group.commits_one_short(target)
                }
            });
        !holds
    });
}

fn behind(context: &Context, partitions: &[FetchedPartition], out: &mut Recorder) {
    let Some(group) = context.known_client().and_then(|client| client.group()) else {
        return;
    };
    let group = context.state.group_on(context.facts.connection, group);
    let Some(known) = context.state.groups.all.get(&group) else {
        return;
    };
    for fetched in partitions.iter().filter(|fetched| fetched.lag() > 0) {
        let now = LagSample::of(fetched, context.facts.pdu_ref());
        let target = fetched.target;
        let pace = known.partitions.all().get(&target).and_then(GroupProgress::fetch_trend);
        if LagTrend::after(pace, now).is_falling_behind() {
            let cause = say!(
                "Group {group} is falling behind: its lag on partition {target} is growing",
                group,
                target
            );
            let remedy =
                "The latency breakdown (--table latency) shows whether the consumer, the network or the broker is slow";
            let finding = CONSUMER_LAG_GROWING
                .at(fetched.range, cause, remedy)
                .about(target)
                .once_per(group);
            out.report(finding);
        }
    }
}

fn starts_at_end(context: &Context, partitions: &[FetchedPartition], out: &mut Recorder) {
    for fetched in partitions {
        let target = fetched.target;
        let resuming = context
            .state
            .partitions
            .consumed
            .get(&(context.facts.client, target))
            .and_then(|reading| reading.resuming);
        let Some(resuming) = resuming else { continue };
        if let Some(skipped) = resuming.skipped_by(fetched) {
            let group = resuming.group;
            let records = measured(skipped);
            let cause = say!(
                "Group {group} has no offset for {target}, so it starts at the end and skips {records} older records",
                group,
                target,
                records
            );
            let finding = STARTS_AT_LATEST
                .at(fetched.range, cause, START_EARLIER)
                .about(target)
                .once_per(group);
            out.report(finding);
        }
    }
}

/// The failure of a group that has received no record, if it has skipped some and has kept fetching for long.
fn waits_at_end(name: Name, group: &ConsumerGroup, state: &State) -> Option<Failure> {
    let partitions = group.partitions.all();
    let starts: Vec<_> = partitions
        .values()
        .filter_map(|progress| progress.start_at_end.as_deref())
        .collect();
    let first = starts
        .iter()
        .map(|start| start.response)
        .min_by_key(|response| response.pdu)?;
    let client = partitions
        .values()
        .rev()
        .find_map(|progress| progress.last_fetch)?
        .client;
    let last = state.clients.get(client)?.fetches?.last;
    // If the committed offset has advanced again, the group gets records from a broker that is not in the capture.
    let has_advanced = partitions.values().any(|progress| progress.advance_count > 1);
    if last.time - first.time < MAX_NORMAL_WAIT
        || has_advanced
        || state.clients.get(client)?.group().is_some_and(|it| it != name)
    {
        return None;
    }

    let skipped = starts.iter().map(|start| start.skipped).fold(0, u64::saturating_add);
    let text = say!(
        "Group {group} had no offsets, so it started at the end and skipped up to {records} in {partitions}. It has received none in {seconds} s",
        group = name,
        records = counted(skipped, "record"),
        partitions = counted(starts.len() as u64, "partition"),
        seconds = Extent::Span
    );
    let failure = Failure::new(&WAITS_AT_END, last)
        .shown_by(first, "First fetch, at the end of a partition")
        .shown_by(last, "Still no records")
        .saying(text, START_EARLIER)
        .since(first)
        .of_client(client);
    Some(failure.lasting(Persistence::Final).given(Circumstance::MayBeIntended))
}

/// Records a new process of a group without commits that starts at records which the group has had before.
fn read_again(context: &Context, fetched: &FetchedPartition, out: &mut Recorder) -> Option<FindingId> {
    let state = context.state;
    let resuming = state
        .partitions
        .consumed
        .get(&(context.facts.client, fetched.target))?
        .resuming?;
    let progress = state
        .groups
        .all
        .get(&resuming.group)?
        .partitions
        .all()
        .get(&fetched.target)?;
    let earlier = progress.restarts.as_deref()?.starts.occurrences.last;
    let reached = progress.fetch_trend()?.last;
    let end = reached.offset.min(fetched.end_offset);
    if resuming.committed.is_some() || reached.response.time - earlier.time < STALE || end <= fetched.fetch_offset {
        return None;
    }
    let group = resuming.group;
    let target = fetched.target;
    let text = say!(
        "Group {group} has no committed offset for {target}, so a consumer went back to read up to {records} again",
        group,
        target,
        records = counted(end.abs_diff(fetched.fetch_offset), "record")
    );
    let remedy = "Check whether its commits fail, and whether its offsets were deleted";

    let failure = damage(&READ_AGAIN, context.facts.pdu_ref())
        .saying(text, remedy)
        .of_client(context.facts.client);
    // The first consumer may have died before its first commit was due.
    let cause = say!(
        "Group {group} {LIKELY}never commits offsets: the capture has no commit attempt",
        LIKELY,
        group
    )
    .likely();
    let remedy = "If each record should be processed once, commit offsets after processing. `enable.auto.commit` may \
        commit records before that. With Sarama, call MarkMessage";
    let mut episode = out.failure(Component::GroupPartition(group, target), failure);
    episode.because(NEVER_COMMITS.says(cause, remedy).about(target))
}

/// Records a consumer that starts at the last record that its group has received. Any consumer may stop before
/// it has committed a record, so this only counts if the group has never caught up.
fn last_record_read_again(context: &Context, fetched: &FetchedPartition, out: &mut Recorder) -> Option<FindingId> {
    let state = context.state;
    let resuming = state
        .partitions
        .consumed
        .get(&(context.facts.client, fetched.target))?
        .resuming?;
    let group = state.groups.all.get(&resuming.group)?;
    let offset = group.habitual_short_commit(fetched.target)?;
    if resuming.committed != Some(offset) || fetched.fetch_offset != offset || fetched.data_end.is_none() {
        return None;
    }
    let text = say!(
        "A new consumer of group {group} started at {place}, so it got the previous consumer's last record again",
        group = resuming.group,
        place = offset_in(fetched.target, offset)
    );
    let remedy = "Check which offsets the application commits";

    let failure = damage(&LAST_RECORD_READ_AGAIN, context.facts.pdu_ref())
        .saying(text, remedy)
        .of_client(context.facts.client);
    let mut episode = out.failure(Component::GroupPartition(resuming.group, fetched.target), failure);
    episode.because(one_short(resuming.group, fetched.target))
}

/// The cause for commits that are off by one. It is only likely: an application may also hold each record back until
/// the next one arrives.
pub(super) fn one_short(group: Name, target: TopicPartition) -> Finding {
    let cause = say!(
        "Group {group} {LIKELY}commits the last consumed offset of {target} instead of the next one, so its lag never reaches zero",
        LIKELY,
        group,
        target
    );
    let remedy = "Commit the offset of the last processed record plus one";
    COMMITS_ONE_SHORT.says(cause.likely(), remedy).about(target)
}
