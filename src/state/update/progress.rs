//! Updates the state from what consumers fetch and commit, and from what producers write.

use foldhash::HashSet;

use crate::bytes::name::{Endpoint, Name};
use crate::bytes::pdu::{PduId, PduRef};
use crate::bytes::tape::StructView;
use crate::bytes::time::TimeDelta;
use crate::facts::client::ClientKey;
use crate::facts::errors::{ResponseError, TopicPartition};
use crate::facts::fetch::FetchedPartition;
use crate::facts::group::PendingGroupRequest;
use crate::facts::message::{Facts, RequestInfo};
use crate::facts::offsets::{self, OffsetCommit};
use crate::facts::produce::{self, ProduceInfo};
use crate::state::State;
use crate::state::client::FetchHistory;
use crate::state::group::{CommittedOffset, GroupProgress, LagSample, record_lag};
use crate::state::latency::breakdown::NOTICEABLE_DELAY;
use crate::state::latency::patterns::CommitProgress;
use crate::state::latency::tracker::FetchStats;
use crate::state::occurrences::RepeatedOffset;
use crate::state::partition::{PendingResume, ProducedPartition, Truncation};

/// A consumer gets the response to a Fetch request.
pub(super) fn on_fetch_response(facts: &Facts, partitions: &[FetchedPartition], state: &mut State) {
    let seen = facts.pdu_ref();
    let client = state.clients.all.entry(facts.client);
    let longest_pause = client.fetches.map_or(TimeDelta::ZERO, |before| {
        before.longest_pause.max(seen.time - before.last.time)
    });
    client.fetches = Some(FetchHistory {
        last: seen,
        connection: facts.errors.errors.is_empty().then_some(facts.connection),
        longest_pause,
    });
    let own_group = client.group().filter(|_| facts.client.id.is_some());
    let clock = &mut state.connection_mut(facts.connection).latency;
    clock.outcome.fetch = facts.is_complete.then(|| FetchStats::of(partitions));
    let has_paused = clock
        .accounted_until
        .is_some_and(|answered| clock.last_request_at - answered >= NOTICEABLE_DELAY);
    let mut read_for = None;
    for fetched in partitions {
        let reading = state.consumed.entry((facts.client, fetched.target));
        let resuming = reading.resuming;
        match reading.last {
            None => _ = state.consumed_topics.insert(fetched.target.topic, ()),
            Some(last) if last.response.time > state.topic_deleted_at && last.is_truncated_by(fetched) => {
                state.truncations.get_or_insert_with(fetched.target, || Truncation {
                    client: facts.client,
                    from: last.next_offset,
                    to: fetched.end_offset,
                    response: seen,
                });
            }
            Some(_) => {}
        }
        reading.record_fetch(fetched, facts.connection, seen);
        reading.update_backlog_trend(fetched, facts.now, has_paused);
        if let Some(group) = reading.group.or(own_group) {
            let has_ended = |client| {
                state
                    .clients
                    .get(client)
                    .is_none_or(|it| it.connections.iter().all(|id| state.connection(*id).is_closed()))
            };
            let before = resuming.and_then(|_| {
                state
                    .groups
                    .get(&group)?
                    .partitions
                    .get(&fetched.target)?
                    .restarts
                    .as_deref()
            });
            // Instances that run side by side have not failed.
            let before = before
                .filter(|(_, client)| *client == facts.client || has_ended(*client))
                .map(|(starts, _)| *starts);
            let progress = state.groups.entry(group).partitions.entry(fetched.target);
            progress.record_fetch_position(LagSample::of(fetched, facts.now));
            resuming
                .into_iter()
                .for_each(|resuming| starts(facts, fetched, (resuming, before), progress));
            progress.record_fetch_response(fetched.data_end, facts.client, seen);
            read_for = Some(group);
        }
    }
    read_for
        .into_iter()
        .for_each(|group| record_lag(&mut state.groups, group, facts.now));
}

/// A consumer fetches for the first time since it has asked where its group stands. `before` are the starts that it repeats.
fn starts(
    facts: &Facts,
    fetched: &FetchedPartition,
    (resuming, before): (PendingResume, Option<RepeatedOffset>),
    progress: &mut GroupProgress,
) {
    if let Some(offset) = resuming
        .committed
        .filter(|offset| progress.committed.is_none_or(|known| known.offset != *offset))
    {
        progress.committed = Some(CommittedOffset { offset, by: None });
        progress.stalled_commits = None;
    }
    // An application may keep its offsets elsewhere.
    let is_at_offset = resuming.committed.is_none_or(|offset| offset == fetched.fetch_offset);
    progress.uncommitted_backlog = None;
    progress.restarts = (is_at_offset && fetched.data_end.is_some()).then(|| {
        Box::new((
            RepeatedOffset::after(before, fetched.fetch_offset, facts.pdu_ref()),
            facts.client,
        ))
    });
}

/// A client learns where a group stands.
pub(super) fn on_offset_fetch_response(facts: &Facts, state: &mut State) {
    let (RequestInfo::Lookup(group), true) = (facts.request_info, facts.errors.errors.is_empty()) else {
        return;
    };
    for (target, offset) in offsets::committed_offsets(&facts.message, &state.names) {
        let resuming = PendingResume {
            group: *group,
            committed: (offset >= 0).then_some(offset),
            has_sought_end: false,
        };
        state.consumed.entry((facts.client, target)).resuming = Some(resuming);
    }
}

/// A client asks for the start or the end of partitions. If it then goes back, it wants to.
pub(super) fn on_list_offsets_request(facts: &Facts, state: &mut State) {
    for (target, is_end) in offsets::list_offsets_partitions(&facts.message, &state.names) {
        if let Some(reading) = state.consumed.get_mut(&(facts.client, target)) {
            reading.rewinds = None;
            reading
                .resuming
                .iter_mut()
                .for_each(|resuming| resuming.has_sought_end = is_end);
        }
    }
}

/// A coordinator answers a commit.
pub(super) fn on_commit_response(
    facts: &Facts,
    (commit, member): &(OffsetCommit, Option<PendingGroupRequest>),
    state: &mut State,
) {
    let refused: HashSet<Option<TopicPartition>> = facts.errors.errors.iter().map(ResponseError::target).collect();
    let by = (!commit.is_transactional).then_some((facts.client, facts.server));
    let seen = facts.pdu_ref();
    let group = state.groups.entry(commit.group);
    let mut has_advanced = false;
    let mut step = CommitProgress::default();
    for &(target, offset) in commit
        .offsets
        .iter()
        .filter(|(target, offset)| *offset >= 0 && !refused.contains(&Some(*target)))
    {
        let mut reading = state.consumed.get_mut(&(facts.client, target));
        reading.iter_mut().for_each(|reading| reading.record_commit(offset));
        let has_records = reading.is_some_and(|reading| reading.has_records_from(offset));
        let progress = group.partitions.entry(target);
        let records = progress
            .committed
            .map_or(0, |before| offset.saturating_sub(before.offset).max(0));
        step = CommitProgress {
            records: step.records.saturating_add(records),
            has_records: step.has_records || has_records,
        };
        has_advanced |= progress.record_commit(CommittedOffset { offset, by }, has_records, seen);
    }
    if has_advanced {
        group.advanced_at = Some(seen.time);
        let member = member.and_then(|member| group.members.get_mut(&member.member?));
        member.into_iter().for_each(|member| member.last_advance = Some(seen));
    }
    record_lag(&mut state.groups, commit.group, facts.now);
    state.connection_mut(facts.connection).latency.outcome.commit = Some(step);
}

/// A Produce response says where records have gone. It is the most common message, so nothing else is read of it.
pub(crate) fn on_produce_response(
    view: &StructView,
    seen: PduRef,
    (client, server): (ClientKey, Endpoint),
    sending: Option<&ProduceInfo>,
    state: &mut State,
) {
    let State {
        names,
        produced: writings,
        clients,
        servers,
        truncations,
        topic_deleted_at: topic_gone_at,
        ..
    } = state;
    let stale_time = sending.and_then(|sending| sending.expired_timestamp);
    produce::for_each_appended(view, names, |target, offset, start| {
        let writing = writings.get_or_insert_with((client, target), || ProducedPartition {
            first_offset: offset,
            first_response: seen,
            expired_timestamp: stale_time,
            last: (offset, server, seen.time),
            log_start_offset: None,
            transaction: None,
        });
        if writing.last.2 > *topic_gone_at && writing.is_truncated_by(offset, server, seen.time) {
            truncations.get_or_insert_with(target, || Truncation {
                client,
                from: writing.last.0.saturating_add(1),
                to: offset,
                response: seen,
            });
        }
        writing.last = (offset, server, seen.time);
        writing.log_start_offset = start;
        if let Some(name) = sending.and_then(|sending| sending.transactional_id) {
            let ended = clients
                .get(client)
                .map(|client| client.transaction_end)
                .unwrap_or_default();
            let is_open = |(known, _, seen): &(Name, i64, PduId)| *known == name && *seen > ended;
            writing.transaction = writing.transaction.filter(is_open).or(Some((name, offset, seen.pdu)));
        }
        if clients.has_two_clusters {
            let cluster = servers.get(server).broker_of;
            clients
                .all
                .get_mut(&client)
                .into_iter()
                .for_each(|client| client.record_produce(target.topic, cluster));
        }
    });
}
