//! Enters what groups get from their partitions, and where their consumers start.

use std::ops::Range;

use kraft_protocol::decode::records::count_records;
use kraft_protocol::util::{Name, Timestamp};

use crate::facts::{Facts, FetchedPartition, TopicPartition};
use crate::model::ledger::Ledger;
use crate::model::ledger::groups::{GroupDelivery, GroupLedger, GroupReader, GroupStanding};
use crate::model::partition::consumed::{ConsumedPartition, PendingResume};
use crate::state::State;
use crate::thresholds::{LATE_RESPONSE, MAX_NORMAL_WAIT};

/// Enters the offsets that a consumer has requested for its group. A negative one stands for none.
pub(in crate::update) fn on_stored_offsets(
    group: Name,
    offsets: &[(TopicPartition, i64)],
    now: Timestamp,
    ledger: &mut Ledger,
) {
    for of_topic in offsets.chunk_by(|(one, _), (next, _)| one.topic == next.topic) {
        let key = (group, of_topic[0].0.topic);
        let standing = ledger.standings.get_or_insert_with(key, || GroupStanding::new(now));
        if of_topic.iter().any(|(_, offset)| *offset >= 0) {
            standing.on_stored_offset(now);
        }
    }
}

/// Enters that a group has committed an offset in a topic.
pub(in crate::update) fn on_group_commit(group: Name, topic: Name, ledger: &mut Ledger) {
    let established = || GroupStanding::ESTABLISHED;
    ledger
        .standings
        .get_or_insert_with((group, topic), established)
        .on_commit();
}

/// What a Fetch response means for the ledger of a group. This depends on the consumer's state before the response.
#[derive(Debug)]
pub(in crate::update) struct GroupEntry {
    start: Option<ConsumerStart>,
    has_resumed: bool,
}

/// The first fetch of a consumer after it has requested the committed offset.
#[derive(Debug)]
struct ConsumerStart {
    resuming: PendingResume,
    /// The offset up to which this consumer had already come.
    own_position: Option<i64>,
}

impl GroupEntry {
    pub(in crate::update) fn before(consumed: &ConsumedPartition) -> GroupEntry {
        GroupEntry {
            start: consumed.resuming.map(|resuming| ConsumerStart {
                resuming,
                own_position: consumed.last.map(|last| last.next_offset),
            }),
            has_resumed: consumed.resuming.is_some() || consumed.group.is_some(),
        }
    }
}

/// Enters a partition in a Fetch response to a consumer of a group.
pub(in crate::update) fn on_group_fetch(
    response: &Facts,
    fetched: &FetchedPartition,
    group: Name,
    entry: &GroupEntry,
    state: &mut State,
) {
    // A running consumer may ask for offsets, too, in order to compute its lag.
    let is_added = || state.connection(response.connection).fetch.may_have_added(fetched.key);
    let start = match &entry.start {
        Some(start) if is_added() => Some(start),
        _ => None,
    };
    let standing = start.and_then(|_| state.ledger.standings.get(&(group, fetched.target.topic)).copied());
    let is_prompt = start.is_some_and(|start| is_prompt(start, response, fetched.target, state));
    state.groups.entry(group).partitions.update(fetched.target, |progress| {
        let ledger = progress.ledger.get_or_insert_default();
        if let Some(start) = start {
            ledger.on_start();
            let skipped = standing.and_then(|standing| skipped_offsets(start, fetched, standing, ledger));
            if let (Some(offsets), true) = (skipped, is_prompt) {
                ledger.add_skip(
                    offsets,
                    start.resuming.committed.is_some(),
                    response.client,
                    response.pdu_ref(),
                );
            }
        }
        ledger.position = ledger.position.max(Some(fetched.next_offset));
        if fetched.next_offset > fetched.fetch_offset {
            let offsets = fetched.fetch_offset..fetched.next_offset;
            let length = fetched.batches.len() as u32;
            ledger.add_delivery(&GroupDelivery {
                reader: GroupReader {
                    connection: response.connection,
                    server: response.server,
                    client: response.client,
                    has_resumed: entry.has_resumed,
                },
                response: response.pdu_ref(),
                records: count_records(fetched.batches, length, std::slice::from_ref(&offsets)).into(),
                offsets,
            });
        }
    });
}

/// Whether a consumer cannot have read a partition elsewhere since it has asked for its offset.
fn is_prompt(start: &ConsumerStart, response: &Facts, target: TopicPartition, state: &State) -> bool {
    let request = response
        .request
        .and_then(|request| state.capture.pdus.frame_ref(request));
    let delay = request.map_or(response.now, |request| request.time) - start.resuming.time;
    delay < LATE_RESPONSE || (delay < MAX_NORMAL_WAIT && !state.reach_of(response.client, target).lacks_brokers)
}

/// The offsets that a group should have got, if a consumer starts behind them at the end of the partition. One that starts
/// elsewhere has its own store of offsets, or has come from another broker.
fn skipped_offsets(
    start: &ConsumerStart,
    fetched: &FetchedPartition,
    standing: GroupStanding,
    ledger: &GroupLedger,
) -> Option<Range<i64>> {
    let position = start.resuming.committed.max(ledger.position).max(start.own_position);
    if !start.resuming.starts_at_end(fetched) || !standing.owes_records(position.is_some()) {
        return None;
    }
    let offsets = position.max(fetched.log_start_offset)?..fetched.fetch_offset;
    (!offsets.is_empty()).then_some(offsets)
}
