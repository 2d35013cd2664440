//! Updates the accounts of producers and readers, one partition at a time. Only a report needs them.

use kraft_protocol::schema::messages::{FETCH_RESPONSE, PRODUCE_REQUEST, PRODUCE_RESPONSE};
use kraft_protocol::util::PduId;

use super::acknowledged;
use crate::facts::{ClientKey, Facts, FetchedPartition, PartitionEntry, TopicPartition};
use crate::model::partition::producer_account::{BatchResult, Duplicates, ProducerAccount};
use crate::model::partition::reader_account::{Cursor, ReaderAccount, ReaderChange, ReaderId, ReaderKey};
use crate::model::partition::rejections::{BatchOutline, Rejections};
use crate::state::{State, Transition};
use crate::thresholds::LATE_RESPONSE;

/// Counts the partitions of a message, before the other updates.
pub fn apply(facts: &Facts, state: &mut State) {
    if facts.request_info.is_controller_request() {
        return;
    }
    for partition in facts.partitions {
        match facts.request {
            None if facts.kind.id == PRODUCE_REQUEST.id => {
                let duplicates = on_sent(partition, facts, state);
                state.transitions.extend(duplicates.map(Transition::Duplicates));
            }
            None => return,
            Some(request) if facts.kind.id == PRODUCE_RESPONSE.id => on_result(partition, facts, request, state),
            Some(_) if facts.is_too_late => return,
            Some(_) if facts.kind.id == FETCH_RESPONSE.id => on_fetched(partition, facts, state),
            Some(_) => on_acquired(partition, facts, state),
        }
    }
}

/// Counts the records in a Produce request. Returns the duplicates if they may now be in the log twice.
fn on_sent(partition: &PartitionEntry, request: &Facts, state: &mut State) -> Option<Duplicates> {
    let target = partition.target(&state.names)?;
    let key = (request.client, target);
    // Without its header, nothing tells whether the batch is an idempotent retry.
    let before = partition
        .first_batch()
        .and_then(|_| acknowledged::at_other_server(target, request, state));
    let outline = BatchOutline::of(partition);
    update_rejections(key, state, |rejections| rejections.on_sent(&outline));
    let account = state
        .partitions
        .producer_accounts
        .get_or_insert_with(key, ProducerAccount::new);
    account.add_batch(target, outline, request, before, &state.connections)
}

/// Counts a result in the response to the Produce `request`.
fn on_result(partition: &PartitionEntry, response: &Facts, request: PduId, state: &mut State) {
    let Some(target) = partition.target(&state.names) else {
        return;
    };
    let key = (response.client, target);
    let Some(account) = state.partitions.producer_accounts.get_mut(&key) else {
        return;
    };
    if account.has_given_up(request) {
        state.partitions.appends.given_up.insert(request);
        return;
    }
    let before = account.acknowledged_before(request);
    let error = partition.error.into();
    match account.add_result(request, error, response) {
        Some(BatchResult::Acknowledged(batch, request)) => update_rejections(key, state, |rejections| {
            rejections.on_acknowledged(&batch, request, response.connection);
        }),
        // A batch whose header is missing or invalid has no records to count.
        Some(BatchResult::Rejected(batch)) if batch.records > 0 => {
            state.partitions.rejections.entry(key);
            update_rejections(key, state, |rejections| {
                rejections.on_rejected(batch, error, response);
            });
        }
        Some(BatchResult::Rejected(_)) | None => {}
    }
    if response.is_too_late {
        return;
    }
    if let Some(offset) = partition.base_offset() {
        acknowledged::on_append(target, offset, before, response, state);
    }
}

/// Changes the rejections of a producer in a partition, if it has any, and removes their entry once none is left.
fn update_rejections(key: (ClientKey, TopicPartition), state: &mut State, update: impl FnOnce(&mut Rejections)) {
    let all = &mut state.partitions.rejections;
    let Some(rejections) = all.get_mut(&key) else { return };
    update(rejections);
    if rejections.is_empty() {
        all.remove(&key);
    }
}

/// Counts a partition in a Fetch response. The consumer's progress must still be that before the response.
fn on_fetched(partition: &PartitionEntry, response: &Facts, state: &mut State) {
    let Some(target) = partition.target(&state.names) else {
        return;
    };
    let connection = state.connection(response.connection);
    let reader = match connection.fetch.config.replica_id {
        Some(id) => {
            let cluster = connection
                .fetch
                .cluster
                .get_or_init(|| state.cluster_at(response.server));
            ReaderId::Replica(cluster.node(id))
        }
        None if connection.is_from_node() => return,
        None => ReaderId::Consumer(response.client),
    };
    count_fetched((reader, target), partition, response, state);
}

fn count_fetched(key: ReaderKey, partition: &PartitionEntry, response: &Facts, state: &mut State) {
    let previous_frame = state
        .partitions
        .reader_accounts
        .get(&key)
        .map(|account| account.last_response.frame_ref());
    let follows_gap = previous_frame.is_some_and(|since| state.gap_after(response.client.into(), since).is_some());
    let mut on_change = |change| state.transitions.push(Transition::Reader(key, change));
    let connection = state.connections.get(response.connection);
    let config = connection.fetch.config;
    let position = connection.fetch.position(partition);
    let fetched = partition.to_fetched(position.unwrap_or(-1), config.is_read_committed, &state.names);

    let accounts = &mut state.partitions.reader_accounts;
    let account = accounts.get_or_insert_with(key, || ReaderAccount::new(response.pdu_ref()));
    let previous_response = std::mem::replace(&mut account.last_response, response.pdu_ref());
    let previous = account.cursor.replace(Cursor {
        connection: response.connection,
        server: response.server,
        key: partition.key(),
        position,
        next_offset: position.and(fetched).map(|fetched| fetched.next_offset),
        end_offset: fetched.map(|fetched| fetched.high_watermark),
    });
    let Some(fetched) = fetched else { return };
    if !response.is_complete || !connection.is_complete() {
        account.record_gap();
    }
    if !response.is_complete || !connection.is_complete_since(response.now) {
        account.cursor = None;
        return;
    }

    let previous = previous.filter(|cursor| cursor.connection == response.connection && !cursor.is_turned_away());
    let end = fetched.end_offset;
    let is_behind = is_behind(&fetched, config.replica_id.is_some(), position.is_some());
    match previous {
        Some(cursor) if is_behind && cursor.position == position => {
            on_change(ReaderChange::Stalled { offset: position, end });
        }
        // It takes another request to tell whether the reader gets anywhere.
        None if is_behind => {}
        _ if position.is_some() => on_change(ReaderChange::Advanced),
        _ => {}
    }

    let (ReaderId::Consumer(client), target) = key else {
        return;
    };
    let consumed = state.partitions.consumed.get(&(client, target));
    // A request that did not wait for the previous response is that of another reader on the same connection.
    let is_pipelined = response.request.is_some_and(|request| request < previous_response.pdu);
    let is_prompt = response.now - previous_response.time <= LATE_RESPONSE;
    let is_continuous = previous.is_some() && !is_pipelined && !follows_gap && is_prompt;
    let skipped = match consumed {
        Some(consumed) if is_continuous => account.count_skipped(&fetched, consumed),
        _ => None,
    };
    let aborted = account.count_delivered(&fetched);
    let redelivered = consumed.and_then(|consumed| account.count_retries(consumed));
    let rewound = consumed.and_then(|consumed| account.count_rewind(&fetched, consumed, response.connection));
    for change in [skipped, aborted, redelivered, rewound].into_iter().flatten() {
        on_change(change);
    }
}

/// Whether a response leaves its reader behind the end of the partition.
fn is_behind(fetched: &FetchedPartition, is_follower: bool, is_position_known: bool) -> bool {
    // A follower that gets records without moving on cannot append them. For a consumer, that is a refetch loop.
    let has_progress = !is_follower && fetched.next_offset > fetched.fetch_offset;
    let may_wait_for_transaction = !is_position_known && fetched.end_offset < fetched.high_watermark;
    !has_progress && !may_wait_for_transaction && fetched.end_offset > fetched.fetch_offset.max(0)
}

/// Counts a partition in a ShareFetch response. The broker counts the deliveries itself (KIP-932).
fn on_acquired(partition: &PartitionEntry, response: &Facts, state: &mut State) {
    let (Some(target), Some(_)) = (partition.target(&state.names), partition.acquired_records().next()) else {
        return;
    };
    let consumer = ReaderId::Consumer(response.client);
    let group = state.clients.get(response.client).and_then(|client| client.group());
    let group = group.map(|group| state.group_on(response.connection, group));
    let reader = group.map_or(consumer, ReaderId::ShareGroup);
    let key = (reader, target);
    state.transitions.push(Transition::Reader(key, ReaderChange::Acquired));

    // The group may have become known since the last response.
    move_account((consumer, target), key, state);
    let account = state
        .partitions
        .reader_accounts
        .get_or_insert_with(key, || ReaderAccount::new(response.pdu_ref()));
    account.last_response = response.pdu_ref();
    for acquired in partition.acquired_records() {
        state.transitions.extend(
            account
                .count_acquired(&acquired)
                .map(|change| Transition::Reader(key, change)),
        );
    }
}

/// Moves the account of a consumer to its share group. If the group already has an account, the counts are added to it.
fn move_account(from: ReaderKey, to: ReaderKey, state: &mut State) {
    if from == to {
        return;
    }
    let accounts = &mut state.partitions.reader_accounts;
    let Some(moved) = accounts.remove(&from) else { return };
    state.transitions.push(Transition::ReaderRenamed(from));
    match accounts.get_mut(&to) {
        Some(account) => account.add(&moved),
        None => _ = accounts.insert(to, moved),
    }
}
