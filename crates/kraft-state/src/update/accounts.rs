//! Updates the accounts of readers, one partition at a time. Only a report needs them.

use kraft_protocol::schema::messages::{FETCH_RESPONSE, PRODUCE_RESPONSE};
use kraft_protocol::util::FrameRef;

use super::ledger;
use crate::facts::{ClientKey, Facts, FetchedPartition, PartitionEntry, TopicPartition};
use crate::model::partition::reader_account::{Cursor, ReaderAccount, ReaderChange, ReaderId, ReaderKey};
use crate::state::{State, Transition};
use crate::thresholds::LATE_RESPONSE;

/// Counts the partitions of a response to a reader, before the other updates.
pub fn apply(facts: &Facts, state: &mut State) {
    let is_to_reader = facts.request.is_some() && facts.kind.id != PRODUCE_RESPONSE.id;
    if !is_to_reader || facts.is_too_late || facts.request_info.is_controller_request() {
        return;
    }
    for partition in facts.partitions {
        if facts.kind.id == FETCH_RESPONSE.id {
            on_fetched(partition, facts, state);
        } else {
            on_acquired(partition, facts, state);
        }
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

/// Enters that the high watermark has stood still since a reader's previous response for a partition. Returns that response.
fn end_unchanged_watermark(key: ReaderKey, state: &mut State) -> Option<FrameRef> {
    let account = state.partitions.reader_accounts.get(&key)?;
    let previous = account.last_response.frame_ref();
    if let Some(sample) = state.unchanged_watermark(account) {
        ledger::on_watermark(key.1, &sample, state);
    }
    Some(previous)
}

fn count_fetched(key: ReaderKey, partition: &PartitionEntry, response: &Facts, state: &mut State) {
    let previous_frame = end_unchanged_watermark(key, state);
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
    let skipped_before = account.skipped;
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
    if skipped.is_some() {
        add_skipped_to_group(client, target, account.skipped - skipped_before, state);
    }
}

fn add_skipped_to_group(client: ClientKey, target: TopicPartition, count: u64, state: &mut State) {
    let group = state.group_of_consumer(client, target);
    if let Some(group) = group.and_then(|group| state.groups.all.peek_mut(&group)) {
        group.partitions.update(target, |progress| {
            progress.ledger.get_or_insert_default().counts.add_skipped(count);
        });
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
