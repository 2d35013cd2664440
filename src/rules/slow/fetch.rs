//! Rules for consumers that get their records late, or too few at a time.

use foldhash::{HashMap, HashSet};

use super::backlog::{Backlog, growing};
use super::breakdowns::{AssessedBreakdown, cause, of_clients, unhindered};
use super::patterns::commits_each;
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::facts::fetch::FetchLimits;
use crate::findings::check::{Conclusion, EndCheck};
use crate::findings::journal::Journal;
use crate::findings::sentence::{Argument, say};
use crate::findings::subject::Who;
use crate::rules::words::consumer;
use crate::state::State;
use crate::state::latency::breakdown::{ConnectionRole, Phase, TimedResponses};
use crate::thresholds::BRIEF;
use crate::thresholds::REPEATED;
use crate::util::name::Name;

/// Finds requests that wait until a Fetch request on their connection has waited for records.
pub(crate) static BEHIND_FETCH: EndCheck = EndCheck {
    rule: cause("behind_long_poll", "Requests wait behind a long poll"),
    look: behind_fetch,
};
/// Finds consumers that make the broker hold records back.
pub(crate) static MIN_BYTES: EndCheck = EndCheck {
    rule: cause(
        "fetch_min_bytes_delay",
        "Broker delays records until fetch.min.bytes is reached",
    ),
    look: min_bytes,
};
/// Finds consumers that are behind and fetch little at a time.
pub(crate) static SMALL: EndCheck = EndCheck {
    rule: cause("fetches_too_small", "Consumer fetches little although it is behind"),
    look: small,
};
/// Finds partitions that get more records than their consumer can handle, while others get few.
pub(crate) static HOT_PARTITION: EndCheck = EndCheck {
    rule: cause("hot_partition", "One partition gets most records"),
    look: hot_partition,
};
/// Finds consumers that take most of the time themselves.
pub(crate) static SLOW_CONSUMER: EndCheck = EndCheck {
    rule: cause("consumer_slow", "Consumer takes most of the time itself"),
    look: slow_consumer,
};

fn behind_fetch(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |it: AssessedBreakdown| {
        let TimedResponses {
            responses: seen,
            total: queue,
        } = *it
            .behind_fetch
            .as_deref()
            .filter(|queued| queued.responses.count >= 5)?;
        let client = it.key.client;
        let queue = Argument::Time(queue / seen.count.into());
        let cause = say!(
            "Other requests of {client} wait for {queue} behind its Fetch requests, because they share a connection",
            client,
            queue
        );
        Some(Conclusion::new(
            Who::Client(client),
            seen,
            cause,
            "If they should be faster, lower `fetch.max.wait.ms`",
        ))
    };
    of_clients(state).filter_map(conclude).collect()
}

fn min_bytes(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |it: AssessedBreakdown| {
        let client = it.key.client;
        let wait = Argument::Time(it.fetches.held_max_wait);
        let bytes = Argument::Size(it.fetches.held_min_bytes.into());
        let cause = say!(
            "Records reach {client} up to {wait} late, because it asks the broker to wait for {bytes}",
            client,
            wait,
            bytes
        );
        it.conclude(
            cause,
            "If they should come sooner, lower `fetch.min.bytes` or `fetch.max.wait.ms`",
        )
    };
    of_clients(state)
        .filter(|it| it.fetches.held_back >= REPEATED)
        .map(conclude)
        .collect()
}

fn small(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |it: AssessedBreakdown| {
        let FetchLimits {
            per_partition: of_partition,
            total: of_all,
        } = it.fetches.limits;
        let (limit, setting) = if (1..=of_all).contains(&of_partition) {
            (of_partition, "`max.partition.fetch.bytes`")
        } else {
            (of_all, "`fetch.max.bytes`")
        };
        let bytes = it
            .small_response_size()
            .filter(|bytes| limit <= 64 << 10 && bytes * 2 >= limit.into())?;
        let bytes = Argument::Size(bytes as i64);
        let each = Argument::Time(it.phases.captured() / it.load.requests.into());
        let cause = say!(
            "{who} is behind, but fetches only {bytes} at a time, once in {each}",
            who = consumer(it.key.client),
            bytes,
            each
        );
        Some(it.conclude(cause, say!("Raise {setting}, which is {limit}", setting, limit)))
    };
    unhindered(ConnectionRole::Consumer, state)
        .filter_map(conclude)
        .collect()
}

/// The accounts in which a consumer takes most of the time itself, the busiest one of each.
fn self_made(state: &State) -> Vec<AssessedBreakdown<'_>> {
    let is_slow = |it: &AssessedBreakdown| {
        let is_steady = it.fetches.pauses >= REPEATED || it.phases[Phase::Client] >= BRIEF;
        it.phases.percent(&[Phase::Client]) >= 50
            && is_steady
            && !state.latency.patterns.get(&it.key.client).is_some_and(commits_each)
    };
    let mut all: Vec<AssessedBreakdown> = unhindered(ConnectionRole::Consumer, state).filter(is_slow).collect();
    let mut known = HashSet::default();
    all.sort_by_key(|it| std::cmp::Reverse(it.phases[Phase::Client]));
    all.retain(|it| known.insert(it.key.client));
    all
}

/// The partitions that get most records of a topic with several, each with its percentage and the number of all.
fn hot(state: &State) -> HashMap<TopicPartition, (i64, usize)> {
    let read = state
        .consumed
        .iter()
        .filter_map(|((_, target), it)| Some((target, it.last?.end_offset.saturating_sub(it.first_end_offset))));
    let mut added: HashMap<TopicPartition, i64> = HashMap::default();
    for (target, records) in read.chain(
        state
            .produced
            .iter()
            .map(|((_, target), it)| (target, it.last.offset.saturating_sub(it.first_offset))),
    ) {
        added
            .entry(target)
            .and_modify(|known| *known = records.max(*known))
            .or_insert(records.max(0));
    }
    let mut topics: HashMap<Name, (i64, usize)> = HashMap::default();
    for (target, records) in &added {
        let (sum, partitions) = topics.entry(target.topic).or_default();
        *sum = sum.saturating_add(*records);
        *partitions += 1;
    }
    let share = |(target, records): (TopicPartition, i64)| {
        let (sum, partitions) = topics[&target.topic];
        let percent = records.saturating_mul(100).checked_div(sum)?;
        let is_hot = percent >= 60.max(200 / partitions as i64 + 1);
        if is_hot {
            Some((target, (percent, partitions)))
        } else {
            None
        }
    };
    added.into_iter().filter_map(share).collect()
}

fn hot_partition(state: &State, _: &Journal) -> Vec<Conclusion> {
    let backlogs = growing(state);
    if backlogs.is_empty() {
        return Vec::new();
    }
    let hot = hot(state);
    let slow: HashSet<ClientKey> = self_made(state).iter().map(|it| it.key.client).collect();
    let conclude = |backlog: &Backlog| {
        let Backlog { client, target, .. } = *backlog;
        let &(share, partitions) = hot.get(&target)?;
        if !backlog.is_fetched && !slow.contains(&client) {
            return None;
        }
        let cause = say!(
            "{target} is one of {partitions} partitions, but gets {share} % of the records",
            target,
            partitions,
            share = Argument::Measure(share)
        );
        let remedy =
            "Check the keys, and the partitioner. More consumers do not help, because a partition has only one";
        Some(Conclusion::new(Who::Client(client), backlog.seen, cause, remedy).about(target))
    };
    backlogs.values().filter_map(conclude).collect()
}

/// The remedy for a consumer whose application is slow.
pub(crate) const PROCESS_FASTER: &str =
    "Process records faster. More consumers only help if the load is spread over at least as many partitions";

fn slow_consumer(state: &State, _: &Journal) -> Vec<Conclusion> {
    let slow = self_made(state);
    if slow.is_empty() {
        return Vec::new();
    }
    let backlogs = growing(state);
    let hot = hot(state);
    let has_records_waiting = |it: &AssessedBreakdown| match backlogs.get(&it.key.client) {
        Some(backlog) => !hot.contains_key(&backlog.target),
        None => it.fetches.with_backlog >= (it.load.requests / 2).max(1),
    };
    let conclude = |it: AssessedBreakdown| {
        let who = consumer(it.key.client);
        let share = it.percent(&[Phase::Client]);
        if it.fetches.backoffs >= REPEATED.max(it.fetches.pauses / 5 * 4) {
            let cause = say!(
                "{who} pauses for a second between fetches while records wait, {share} % of the time",
                who,
                share
            );
            let remedy = "librdkafka does that when its queue is full: lower fetch.queue.backoff.ms. Otherwise look at what the application does";
            return it.conclude(cause, remedy);
        }
        it.conclude(
            say!(
                "{who} takes {share} % of the time itself, between its fetches",
                who,
                share
            ),
            PROCESS_FASTER,
        )
    };
    slow.into_iter().filter(has_records_waiting).map(conclude).collect()
}
