//! Rules for transactions that stay open. Consumers with `isolation.level=read_committed` get nothing behind their first record.

use foldhash::HashMap;

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::{Note, Warn};
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::findings::check::{Conclusion, EndCheck};
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::{Argument, say};
use crate::findings::subject::Who;
use crate::rules::stages::{LASTING, NOTABLE};
use crate::schema::messages::FETCH_REQUEST;
use crate::state::State;
use crate::state::occurrences::RepeatedOffset;
use crate::state::partition::ConsumedPartition;

/// Finds consumers that wait for a transaction.
pub(crate) static HOLDS_BACK: EndCheck = EndCheck {
    rule: Rule::new(
        "transaction_blocks_consumers",
        Warn,
        Sequence,
        "Open transaction blocks read_committed consumers",
    ),
    look: |state, _| open(state, true),
};
/// Finds transactions that are open for a while, but hold nobody back for long yet.
pub(crate) static STAYS_OPEN: EndCheck = EndCheck {
    rule: Rule::new("transaction_open", Note, Sequence, "Transaction is still open").tier(Tier::Note),
    look: |state, _| open(state, false),
};

/// The open transaction that a consumer has seen for long, and whether it is held back by it.
fn standing(reading: &ConsumedPartition, state: &State) -> Option<(RepeatedOffset, bool)> {
    let open = **reading.open_transaction.as_ref()?;
    let last = reading.last?;
    let connection = state.connection(last.connection);
    // In a session, a response that leaves the partition out says that nothing has changed.
    let is_watched = connection.fetch_config.has_session && connection.fetch_offsets.get(&last.key).is_some();
    let asked_at = connection
        .activity
        .filter(|work| is_watched && work.api.0 == FETCH_REQUEST.key)
        .map(|work| work.last_request_at);
    let lasts = asked_at.unwrap_or_default().max(open.occurrences.last.time) - open.occurrences.first.time;
    // Some applications commit once a minute.
    let is_unusual = lasts >= NOTABLE && lasts >= reading.longest_transaction * 2;
    is_unusual.then_some((open, last.end_offset == open.offset && lasts >= LASTING))
}

fn open(state: &State, are_held_back: bool) -> Vec<Conclusion> {
    let all = state
        .consumed
        .iter()
        .filter_map(|(key, reading)| Some((key, standing(reading, state)?)));
    let found: Vec<_> = all.collect();
    let writings = state.produced.iter().filter(|_| !found.is_empty());
    let producers: HashMap<(TopicPartition, i64), _> = writings
        .filter_map(|((client, target), writing)| {
            writing.transaction.map(|start| {
                (
                    (target, start.first_offset),
                    (client, start.transactional_id, writing.last.time),
                )
            })
        })
        .collect();
    let conclude = |((client, target), (open, is_held)): ((ClientKey, TopicPartition), (RepeatedOffset, bool))| {
        let producer = producers.get(&(target, open.offset));
        // A producer that still writes may commit at its next checkpoint.
        let is_at_work = producer.is_some_and(|(.., at)| state.silence_since(*at) < NOTABLE);
        ((is_held && !is_at_work) == are_held_back).then_some(())?;
        let whose = producer.map(|(producer, id, _)| {
            say!(
                " of {producer} (transactional.id {id})",
                producer = producer.id.unwrap_or(producer.host),
                id = *id
            )
        });
        let offset = Argument::Measure(open.offset);
        let cause = say!(
            "An open transaction{whose} holds {target} at offset {offset}: consumers with read_committed get no records after it",
            whose,
            target,
            offset
        );
        let remedy = match producer {
            Some(_) => {
                "Let this producer commit or abort it, or start it again. Otherwise it ends after its transaction.timeout.ms"
            }
            None => {
                "Find its producer with kafka-transactions.sh describe-producers, and restart that producer. Otherwise it ends after its transaction.timeout.ms"
            }
        };
        Some(Conclusion::of(Who::Client(client), open.occurrences, cause, remedy).about(target))
    };
    found.into_iter().filter_map(conclude).collect()
}
