//! Updates the state from the offsets that consumers fetch and commit, and that producers are assigned.

use foldhash::HashSet;
use kraft_protocol::util::{Endpoint, Name, NameKind, PduRef, TimeDelta};
use kraft_protocol::views::{ListOffsetsRequest, ListOffsetsResponse, OffsetFetchResponse};
use smallvec::SmallVec;

use super::group_history::record_lag;
use super::ledger::{self, GroupEntry};
use crate::facts::{
    ChangeSubject, ChangeValue, ClientKey, Facts, FetchedPartition, PartitionEntry, PendingCommit, ProduceInfo,
    RequestInfo, ResponseError, TopicPartition, offsets,
};
use crate::model::connection::fetch::FetchHistory;
use crate::model::group::progress::{CommittedOffset, GroupFetch, GroupProgress, Restarts, StartAtEnd};
use crate::model::latency::patterns::CommitProgress;
use crate::model::latency::tracker::FetchStats;
use crate::model::ledger::truncation::{Logs, Truncation};
use crate::model::occurrences::{RepeatedOffset, UsualDelay};
use crate::model::partition::consumed::{LastFetch, PendingResume};
use crate::model::partition::lag_trend::LagSample;
use crate::model::partition::log_end::EndSample;
use crate::model::partition::produced::{LastAppend, ProducedPartition, TransactionStart};
use crate::state::{State, Transition};

/// The history of a client after one more Fetch response.
pub(super) fn fetch_history(previous: Option<FetchHistory>, facts: &Facts, has_redirect: bool) -> FetchHistory {
    let last = facts.pdu_ref();
    let mut usual_pause = UsualDelay::default();
    if let Some(previous) = previous {
        usual_pause = previous.usual_pause;
        usual_pause.record(last.time - previous.last.time, last.time);
    }
    let is_served = facts.errors.errors.is_empty() && !has_redirect;
    FetchHistory {
        last,
        connection: if is_served { Some(facts.connection) } else { None },
        usual_pause,
    }
}

/// Applies a Fetch response to a consumer.
pub(super) fn on_fetch_response(facts: &Facts, partitions: &[FetchedPartition], state: &mut State) {
    let tracker = &mut state.connection_mut(facts.connection).latency;
    tracker.outcome.fetch = if facts.is_complete {
        Some(FetchStats::of(partitions))
    } else {
        None
    };
    if facts.is_too_late {
        return;
    }

    let response = facts.pdu_ref();
    let pause = pause_before_fetch(facts, state);
    let has_redirect =
        partitions.len() < facts.partitions.len() && facts.partitions.iter().any(PartitionEntry::is_redirected);
    let fetch = &mut state.connection_mut(facts.connection).fetch;
    fetch.history = Some(fetch_history(fetch.history, facts, has_redirect));
    let client = state.clients.all.entry(facts.client);
    client.fetches = Some(fetch_history(client.fetches, facts, has_redirect));
    let client_group = client.group().map(|group| state.group_on(facts.connection, group));

    if has_redirect {
        on_fetch_redirects(facts, state);
    }

    let mut last_group = None;
    for fetched in partitions {
        let topic = fetched.target.topic;
        if topic.kind() == NameKind::Id {
            state.partitions.inferred_topics.record_unnamed(facts.client, topic);
        }
        let consumed = state.partitions.consumed.entry((facts.client, fetched.target));
        let previous = consumed.last;
        let resuming = consumed.resuming;
        let entry = GroupEntry::before(consumed);
        consumed.record_fetch(fetched, facts.connection, response);
        consumed.update_backlog_trend(fetched, response, pause);
        if consumed
            .backlog_trend
            .as_ref()
            .is_some_and(|backlog| backlog.is_falling_behind())
        {
            state.transitions.push(Transition::LagGrew(fetched.target));
        }

        let resumed_group = consumed.group.map(|group| state.group_on(facts.connection, group));
        let group = resumed_group.or(client_group);

        match previous {
            Some(last) if last.is_truncated_by(fetched) => record_truncation(facts, last, fetched, state),
            Some(_) => {}
            None => _ = state.partitions.consumed_topics.insert(topic, ()),
        }
        if let Some(group) = group {
            record_group_fetch(facts, fetched, group, resuming, state);
            if !state.ledger.is_skipped {
                ledger::on_group_fetch(facts, fetched, group, &entry, state);
            }
            last_group = Some(group);
        }
    }
    if let Some(group) = last_group {
        record_lag(group, facts.now, state);
    }
}

/// Resets the lag, rewinds and open transaction of the partitions that a consumer has to fetch from another broker. The
/// offsets that it has received stay, because they show whether the next leader has lost records.
fn on_fetch_redirects(facts: &Facts, state: &mut State) {
    let redirected = facts.partitions.iter().filter(|partition| partition.is_redirected());
    for target in redirected.filter_map(|partition| partition.target(&state.names)) {
        let Some(consumed) = state.partitions.consumed.get_mut(&(facts.client, target)) else {
            continue;
        };
        consumed.open_transaction = None;
        consumed.backlog_trend = None;
        consumed.rewinds = None;

        let group = state.group_of_consumer(facts.client, target);
        if let Some(group) = group.and_then(|group| state.groups.all.get_mut(&group)) {
            group.partitions.update(target, GroupProgress::forget_fetches);
        }
    }
}

/// The time from the previous response on a connection to the request of this one. It is zero if the capture may lack
/// exchanges in between.
fn pause_before_fetch(facts: &Facts, state: &State) -> TimeDelta {
    let tracker = &state.connection(facts.connection).latency;
    let previous_fetch = state.clients.get(facts.client).and_then(|client| client.fetches);
    let (Some(previous_response_at), Some(fetches)) = (tracker.accounted_until, previous_fetch) else {
        return TimeDelta::ZERO;
    };
    let has_holes = state.connection(facts.connection).transport.gaps.has_holes();
    if has_holes && state.gap_after(facts.client.into(), fetches.last.frame_ref()).is_some() {
        return TimeDelta::ZERO;
    }
    tracker.last_request_at - previous_response_at
}

/// Records that a partition ends before the records that the `last` response has delivered.
fn record_truncation(facts: &Facts, last: LastFetch, fetched: &FetchedPartition, state: &mut State) {
    /// The first version of Fetch with topic ids (KIP-516).
    const WITH_TOPIC_IDS: i16 = 13;

    if state.may_be_deleted(fetched.target.topic, last.response.time, facts.server) {
        return;
    }
    let former = state.connection(last.connection).server().unwrap_or(Endpoint::UNKNOWN);
    let is_one_log = former == facts.server || facts.version >= WITH_TOPIC_IDS;
    // Producers may have filled the log again since it was cut.
    let refilled_from = state.ledger.log_start_after(fetched.target, last.response.frame);
    let truncation = Truncation {
        client: facts.client,
        from: last.next_offset,
        to: refilled_from.map_or(fetched.end_offset, |start| start.min(fetched.end_offset)),
        reached_in: last.response,
        server: former,
        is_of_appends: false,
        acks_1_client: None,
        response: facts.pdu_ref(),
        servers: if is_one_log { None } else { Some([former, facts.server]) },
        logs: Logs::Unknown,
        forgotten_records: 0,
    };
    state.ledger.add_truncation(fetched.target, truncation);
}

/// Applies one fetched partition to the progress of its group. `resuming` is set for the consumer's first fetch since
/// it has requested the committed offset.
fn record_group_fetch(
    facts: &Facts,
    fetched: &FetchedPartition,
    group: Name,
    resuming: Option<PendingResume>,
    state: &mut State,
) {
    let earlier_starts = if resuming.is_some() {
        earlier_starts(facts.client, group, fetched.target, state)
    } else {
        None
    };

    let fetch = GroupFetch {
        client: facts.client,
        connection: facts.connection,
        key: fetched.key,
        high_watermark: fetched.high_watermark,
    };
    let known = state.groups.entry(group);
    known.has_received |= fetched.data_end.is_some();
    known.partitions.update(fetched.target, |progress| {
        progress.forget_backlog_before(known.reconnected_at);
        progress.record_fetch_position(LagSample::of(fetched, facts.pdu_ref()));
        if let Some(resuming) = resuming {
            record_start(facts, fetched, resuming, earlier_starts, progress);
        }
        progress.record_fetch_response(fetched.data_end, fetch, facts.pdu_ref());
        if progress.has_long_wait(facts.now) {
            state.transitions.push(Transition::GroupWaits(group, fetched.target));
        }
    });
}

/// The earlier starts of a group in a partition, if a start of `client` counts as a restart of those.
fn earlier_starts(client: ClientKey, group: Name, target: TopicPartition, state: &State) -> Option<RepeatedOffset> {
    let progress = state.groups.all.get(&group)?.partitions.all().get(&target)?;
    let restarts = progress.restarts.as_deref()?;
    // Another instance that is still connected runs in parallel, and has not failed.
    if restarts.client != client
        && state
            .connections_of(restarts.client)
            .any(|connection| !connection.is_closed())
    {
        return None;
    }
    Some(restarts.starts)
}

/// Records the first fetch of a consumer since it has requested the committed offset.
fn record_start(
    facts: &Facts,
    fetched: &FetchedPartition,
    resuming: PendingResume,
    earlier_starts: Option<RepeatedOffset>,
    progress: &mut GroupProgress,
) {
    progress.uncommitted_backlog = None;
    if let Some(skipped) = resuming.skipped_by(fetched) {
        let response = facts.pdu_ref();
        progress
            .start_at_end
            .get_or_insert(Box::new(StartAtEnd { response, skipped }));
    }

    // A consumer also looks up its offsets after each rebalance, but only a restart gives it a new connection.
    if progress
        .last_fetch
        .is_some_and(|last| last.connection == facts.connection)
    {
        return;
    }
    // An application may store its offsets elsewhere, and then starts at another offset than the committed one.
    let starts_at_committed = resuming.committed.is_none_or(|offset| offset == fetched.fetch_offset);
    if starts_at_committed && fetched.data_end.is_some() {
        let starts = RepeatedOffset::after(earlier_starts, fetched.fetch_offset, facts.pdu_ref());
        progress.restarts = Some(Box::new(Restarts {
            starts,
            client: facts.client,
        }));
    } else {
        progress.restarts = None;
    }
}

/// Applies an OffsetFetch response, which tells a consumer where to start, or a monitoring tool where its groups are.
pub(super) fn on_offset_fetch_response(facts: &Facts, response: OffsetFetchResponse, state: &mut State) {
    let requested = match *facts.request_info {
        RequestInfo::Lookup(group) => Some(group),
        _ => None,
    };
    for (group, offsets) in offsets::committed_offsets(response, requested, &state.names) {
        let is_resuming = requested.is_some() && facts.errors.errors.is_empty();
        if is_resuming && !state.ledger.is_skipped {
            ledger::on_stored_offsets(group, &offsets, facts.now, &mut state.ledger);
        }
        for (target, offset) in offsets {
            let committed = if offset >= 0 { Some(offset) } else { None };
            if let Some(offset) = committed {
                record_fetched_offset(group, target, offset, facts.pdu_ref(), state);
            }
            if is_resuming {
                let resuming = PendingResume::new(group, committed, facts.pdu_ref());
                state.partitions.consumed.entry((facts.client, target)).resuming = Some(resuming);
            }
        }
    }
}

/// Records the committed offset of a group in a partition, according to an OffsetFetch `response`.
fn record_fetched_offset(name: Name, target: TopicPartition, offset: i64, response: PduRef, state: &mut State) {
    let is_known = state
        .groups
        .all
        .get(&name)
        .is_some_and(|group| group.partitions.all().get(&target).is_some());
    if !is_known && !state.groups.admit_monitored() {
        return;
    }
    let log_end = state.partitions.log_ends.watch_if_room(target);
    let group = state.groups.entry(name);
    let has_advanced = group.partitions.update(target, |progress| {
        let is_resumed = progress.committed.is_some() && progress.is_resumed_by(offset, response.time);
        let has_advanced = progress.record_fetched_offset(offset, log_end, response);
        if is_resumed {
            state.transitions.push(Transition::GroupResumed(name, target));
        } else if progress.has_long_wait(response.time) {
            state.transitions.push(Transition::GroupWaits(name, target));
        }
        has_advanced
    });
    if has_advanced {
        group.advanced_at = Some(response.time);
    }
}

/// Applies a ListOffsets request, and returns the data to keep for its response. If a consumer moves back after it, it
/// does so on purpose.
pub(super) fn on_list_offsets_request(facts: &Facts, request: ListOffsetsRequest, state: &mut State) -> RequestInfo {
    let mut latest = Vec::new();
    for (target, timestamp) in offsets::list_offsets_partitions(request, &state.names) {
        let is_latest = timestamp == offsets::LATEST_TIMESTAMP;
        if is_latest {
            latest.push(target);
        }
        let Some(consumed) = state.partitions.consumed.get_mut(&(facts.client, target)) else {
            continue;
        };
        consumed.rewinds = None;
        if let (Some(resuming), true) = (&mut consumed.resuming, is_latest) {
            resuming.on_end_sought();
        }
    }
    if !offsets::asks_for_high_watermarks(request) {
        return RequestInfo::Other;
    }
    latest.sort_unstable();
    RequestInfo::HighWatermarks(latest.into())
}

/// Applies the high watermarks in a ListOffsets response.
pub(super) fn on_list_offsets_response(facts: &Facts, response: ListOffsetsResponse, state: &mut State) {
    let RequestInfo::HighWatermarks(requested) = facts.request_info else {
        return;
    };
    for (target, offset) in offsets::listed_offsets(response, &state.names) {
        if offset >= 0 && requested.binary_search(&target).is_ok() {
            let sample = EndSample {
                offset,
                response: facts.pdu_ref(),
                leader: facts.server,
            };
            state.partitions.log_ends.record_listed(target, sample);
            let consumed = state.partitions.consumed.peek_mut(&(facts.client, target));
            if let Some(resuming) = consumed.and_then(|consumed| consumed.resuming.as_mut()) {
                resuming.on_end_listed(offset);
            }
            if let Some(sample) = state.watermark_in(facts, offset) {
                ledger::on_watermark(target, &sample, state);
            }
        }
    }
}

/// Applies an OffsetCommit or TxnOffsetCommit response.
pub(super) fn on_commit_response(facts: &Facts, pending: &PendingCommit, state: &mut State) {
    if facts.is_too_late && is_overtaken(pending, state) {
        return;
    }
    let commit = &pending.commit;
    let response = facts.pdu_ref();
    let by = commit_sender(facts, pending);

    let accepted = accepted_offsets(facts, pending, state);
    if is_from_tool(facts, pending, state) {
        record_offset_resets(facts, commit.group, accepted.iter().copied(), state);
    }
    if !state.connection(facts.connection).parties.has_confirmed_cluster() {
        let commits = &mut state.groups.coordinator_commits;
        for &(target, offset) in &accepted {
            let committed = CommittedOffset { offset, by, response };
            commits.record(facts.server, commit.group, target, committed);
        }
    }

    let mut advanced = SmallVec::<(TopicPartition, i64), 8>::new();
    let mut total = CommitProgress::default();
    for (target, offset) in accepted {
        let committed = CommittedOffset { offset, by, response };
        if record_commit(facts, commit.group, target, committed, &mut total, state) {
            advanced.push((target, offset));
        }
    }

    let group = state.groups.entry(commit.group);
    group.has_tried_commit = true;
    if !advanced.is_empty() {
        group.advanced_at = Some(response.time);
        if let Some(id) = pending.member.as_ref().and_then(|request| request.member) {
            group.members.record_advance(id, response);
        }
    }
    // From version 10 on, OffsetCommit has topic ids instead of names (KIP-848), so there is no name to infer from it.
    if commit.is_transactional || facts.version < 10 {
        infer_topic_names(facts.client, &advanced, state);
    }
    record_lag(commit.group, facts.now, state);
    state.connection_mut(facts.connection).latency.outcome.commit = Some(total);
}

/// Applies the offset that a client has committed in one partition, and adds it to the `total` of its request. Returns
/// whether it is the first one or advances.
fn record_commit(
    facts: &Facts,
    name: Name,
    target: TopicPartition,
    committed: CommittedOffset,
    total: &mut CommitProgress,
    state: &mut State,
) -> bool {
    let CommittedOffset { offset, response, .. } = committed;
    let mut has_backlog = false;
    let mut last_record = None;
    if let Some(consumed) = state.partitions.consumed.get_mut(&(facts.client, target)) {
        consumed.record_commit(offset);
        has_backlog = consumed.has_records_from(offset);
        last_record = consumed.last_record();
    }
    total.has_backlog |= has_backlog;

    if !state.ledger.is_skipped {
        ledger::on_group_commit(name, target.topic, &mut state.ledger);
    }
    let log_end = state.partitions.log_ends.watch(target);
    let group = state.groups.entry(name);
    group.has_exact_commit |= last_record.is_some_and(|last| offset > last);
    let occupied_since = group.occupied_since.map(|since| since.pdu);
    group.partitions.update(target, |progress| {
        if let Some(ledger) = &mut progress.ledger {
            ledger.on_commit(facts.connection);
        }
        if let Some(previous) = progress.committed {
            let records = offset.saturating_sub(previous.offset).max(0);
            total.records = total.records.saturating_add(records);
        }
        // The time without members does not count.
        progress
            .stalled_commits
            .take_if(|commits| Some(commits.first.pdu) < occupied_since);

        let is_resumed = progress.is_resumed_by(offset, response.time);
        let has_advanced = progress.record_commit(committed, has_backlog, log_end);
        if let Some(last_record) = last_record {
            progress.compare_commit(offset, last_record);
        }
        if is_resumed {
            state.transitions.push(Transition::GroupResumed(name, target));
        } else if progress.has_long_wait(response.time) {
            state.transitions.push(Transition::GroupWaits(name, target));
        }
        if has_advanced
            && progress
                .commit_trend
                .as_ref()
                .is_some_and(|it| it.trend.is_falling_behind())
        {
            state.transitions.push(Transition::LagGrew(target));
        }
        has_advanced
    })
}

/// The client and the coordinator of a commit; `None` if a producer makes it in a transaction.
fn commit_sender(response: &Facts, pending: &PendingCommit) -> Option<(ClientKey, Endpoint)> {
    if pending.commit.is_transactional {
        return None;
    }
    Some((response.client, response.server))
}

/// The offsets of a commit for which its response has no error.
fn accepted_offsets(response: &Facts, pending: &PendingCommit, state: &State) -> SmallVec<(TopicPartition, i64), 8> {
    let failed: HashSet<TopicPartition> = response
        .errors
        .errors
        .iter()
        .filter_map(ResponseError::target)
        .collect();
    let offsets = pending.commit.offsets.iter();
    // A topic id may have got its name since the request.
    let named = offsets.map(|&(target, offset)| (target.named(&state.names), offset));
    named
        .filter(|(target, offset)| *offset >= 0 && !failed.contains(target))
        .collect()
}

/// Whether a higher offset is already known for a partition of a commit.
fn is_overtaken(pending: &PendingCommit, state: &State) -> bool {
    let Some(group) = state.groups.all.get(&pending.commit.group) else {
        return false;
    };
    let committed = |target| Some(group.partitions.all().get(target)?.committed?.offset);
    let mut offsets = pending.commit.offsets.iter();
    offsets.any(|(target, offset)| committed(target) > Some(*offset))
}

/// Records the `offsets` that a tool has committed for a group as changes of the cluster, unless it keeps advancing them.
fn record_offset_resets(
    response: &Facts,
    group: Name,
    offsets: impl Iterator<Item = (TopicPartition, i64)>,
    state: &mut State,
) {
    let activity = state.connection(response.connection).usage.activity;
    let is_first_request = activity.is_none_or(|activity| activity.requests == 1);
    for (target, offset) in offsets {
        let progress = state
            .groups
            .all
            .get(&group)
            .and_then(|it| it.partitions.all().get(&target));
        let previous = progress.and_then(|progress| progress.committed);
        let own = Some((response.client, response.server));
        let is_advanced = previous.is_some_and(|previous| previous.by == own && previous.offset <= offset);
        let subject = ChangeSubject::CommittedOffset(group, target);
        if is_advanced && !is_first_request {
            // This is a consumer that assigns its own partitions, and fetches from other brokers.
            state.timeline.cluster_changes.withdraw(subject);
        } else {
            let change = subject.becomes(ChangeValue::Number(offset));
            state.record_requested_change(change, response);
        }
    }
}

/// Whether a commit may be that of a tool that resets offsets: its client has just connected, is no member, and does not
/// fetch.
fn is_from_tool(response: &Facts, pending: &PendingCommit, state: &State) -> bool {
    pending.member.as_ref().is_some_and(|request| request.member.is_none())
        && !state.connection(response.connection).transport.gaps.lacks_start
        && state
            .clients
            .get(response.client)
            .is_none_or(|client| client.fetches.is_none())
}

/// Compares the offsets that a commit has advanced with those of the topic ids that its client fetches.
fn infer_topic_names(client: ClientKey, advanced: &[(TopicPartition, i64)], state: &mut State) {
    // A snap length hides the later topics of a message, and one of them may be the right one.
    if state.connections_of(client).any(|it| it.transport.gaps.is_truncated) {
        return;
    }
    // A gap must not rule out the right name, because a wrong one could then be the only match.
    let last_gap = state.last_gap(client.into());
    let may_lack_records = |last: &LastFetch| last_gap.is_some_and(|gap| gap.frame > last.response.frame);
    let has_fetched = |target, offset| {
        state
            .partitions
            .consumed
            .get(&(client, target))?
            .has_fetched(offset, may_lack_records)
    };
    state
        .partitions
        .inferred_topics
        .on_commit(client, advanced, &mut state.names, has_fetched);
}

/// Applies the offsets in a Produce response.
///
/// This is the most common message, so it is applied directly from its fields, without building [`Facts`].
pub(super) fn on_produce_response(
    partitions: &[PartitionEntry],
    response: PduRef,
    is_too_late: bool,
    client: ClientKey,
    server: Endpoint,
    request: Option<&ProduceInfo>,
    state: &mut State,
) {
    let expired_timestamp = request.and_then(|request| request.expired_timestamp);
    let transactional_id = request.and_then(|request| request.transactional_id);

    for partition in partitions {
        let (Some(target), Some(offset)) = (partition.target(&state.names), partition.base_offset()) else {
            continue;
        };
        let append = LastAppend { offset, response };
        let log_end = EndSample {
            offset: offset.saturating_add(1),
            response,
            leader: server,
        };
        let first_append = || ProducedPartition::new(append, response, expired_timestamp);
        let key = (client, target);
        if state.partitions.produced.get(&key).is_none() {
            let numbering = state.numbering_of(client);
            state
                .partitions
                .writers
                .add(&state.names.bytes(target.topic), numbering);
        }
        let produced = state.partitions.produced.get_or_insert_with(key, first_append);

        if let Some(transactional_id) = transactional_id {
            let last_end = state.clients.get(client).map(|client| client.transaction_end);
            let start = TransactionStart {
                transactional_id,
                first_offset: offset,
                response: response.pdu,
            };
            produced.record_transactional_append(start, last_end.unwrap_or_default());
        }
        // The records were appended, but the log may have grown since.
        if is_too_late {
            continue;
        }

        state.partitions.log_ends.record_appended(target, log_end);
        produced.last = append;
        produced.log_start_offset = partition.log_start_after_append();

        record_cluster_of_append(client, target.topic, server, state);
    }
}

/// Records in which cluster a client has produced to a topic, if there are several.
fn record_cluster_of_append(client: ClientKey, topic: Name, server: Endpoint, state: &mut State) {
    if state.endpoints.clusters.count() < 2 {
        return;
    }
    if let Some(client) = state.clients.all.get_mut(&client) {
        client.record_produce(
            state.names.namespaces().original(topic),
            state.endpoints.cluster_of_server(server),
        );
    }
}
