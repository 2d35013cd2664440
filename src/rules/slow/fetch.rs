//! Rules for consumers that get their records late, or too few at a time.

use foldhash::{HashMap, HashSet};

use super::backlog::{Backlog, faster, growing, with_several};
use super::breakdowns::{AssessedBreakdown, STEADY, cause, of_clients, unhindered};
use super::patterns::commits_each;
use crate::bytes::name::Name;
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::facts::fetch::FetchLimits;
use crate::findings::check::{Conclusion, EndCheck};
use crate::findings::journal::Journal;
use crate::findings::sentence::{Argument, say};
use crate::findings::subject::Who;
use crate::rules::stages::SEVERAL;
use crate::rules::words::consumer;
use crate::state::State;
use crate::state::latency::breakdown::{ConnectionRole, FetchCounters, Phase, TimedResponses};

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
        Some(
            Conclusion::of(
                Who::Client(client),
                seen,
                cause,
                "If they should be faster, lower `fetch.max.wait.ms`",
            )
            .problem_if(false),
        )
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
        .problem_if(false)
    };
    of_clients(state)
        .filter(|it| it.fetches.held_back >= SEVERAL)
        .map(conclude)
        .collect()
}

fn small(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |it: AssessedBreakdown| {
        let FetchCounters {
            with_backlog: behind,
            bytes,
            limits:
                FetchLimits {
                    per_partition: of_partition,
                    total: of_all,
                },
            ..
        } = it.fetches;
        let (limit, setting) = if (1..=of_all).contains(&of_partition) {
            (of_partition, "`max.partition.fetch.bytes`")
        } else {
            (of_all, "`fetch.max.bytes`")
        };
        let bytes = bytes
            .checked_div(behind.into())
            .filter(|bytes| limit <= 64 << 10 && bytes * 2 >= limit.into())?;
        (behind >= 20.max(it.load.requests / 5 * 4) && it.phases.percent(&[Phase::Network, Phase::Broker]) >= 50)
            .then_some(())?;
        let bytes = Argument::Size(bytes as i64);
        let each = Argument::Time(it.phases.captured() / it.load.requests.into());
        let cause = say!(
            "{who} is behind, but fetches only {bytes} at a time, once in {each}",
            who = consumer(it.key.client),
            bytes,
            each
        );
        Some(
            it.conclude(cause, say!("Raise {setting}, which is {limit}", setting, limit))
                .problem_if(it.phases.captured() >= STEADY),
        )
    };
    unhindered(ConnectionRole::Consumer, state)
        .filter_map(conclude)
        .collect()
}

/// The accounts in which a consumer takes most of the time itself, the busiest one of each.
fn self_made(state: &State) -> Vec<AssessedBreakdown<'_>> {
    let is_slow = |it: &AssessedBreakdown| {
        let is_steady = it.fetches.pauses >= SEVERAL || it.phases[Phase::Client] >= STEADY;
        it.phases.percent(&[Phase::Client]) >= 50
            && is_steady
            && !state.latency.patterns.get(&it.key.client).is_some_and(commits_each)
    };
    let (mut all, mut known): (Vec<AssessedBreakdown>, HashSet<ClientKey>) = (
        unhindered(ConnectionRole::Consumer, state).filter(is_slow).collect(),
        HashSet::default(),
    );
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
        (percent >= 60.max(200 / partitions as i64 + 1)).then_some((target, (percent, partitions)))
    };
    added.into_iter().filter_map(share).collect()
}

fn hot_partition(state: &State, _: &Journal) -> Vec<Conclusion> {
    let backlogs = growing(state);
    if backlogs.is_empty() {
        return Vec::new();
    }
    let (hot, slow): (_, HashSet<ClientKey>) = (hot(state), self_made(state).iter().map(|it| it.key.client).collect());
    let conclude = |backlog: &Backlog| {
        let (share, partitions) = *hot
            .get(&backlog.target)
            .filter(|_| backlog.is_fetched || slow.contains(&backlog.client))?;
        let why = say!(
            "This one of {partitions} partitions gets {share} % of the records",
            partitions,
            share = Argument::Measure(share)
        );
        Some(backlog.conclude(
            why,
            "Check the keys, and the partitioner. More consumers do not help, because a partition has only one",
        ))
    };
    backlogs.values().filter_map(conclude).collect()
}

fn slow_consumer(state: &State, _: &Journal) -> Vec<Conclusion> {
    let slow = self_made(state);
    if slow.is_empty() {
        return Vec::new();
    }
    let backlogs = growing(state);
    let hot = hot(state);
    let has_several = with_several(state);
    let conclude = |it: AssessedBreakdown| {
        let client = it.key.client;
        let share = it.percent(&[Phase::Client]);
        let (why, remedy) = match it.fetches.backoffs >= SEVERAL.max(it.fetches.pauses / 5 * 4) {
            true => (
                say!(
                    "{who} pauses for a second between fetches while records wait, {share} % of the time",
                    who = consumer(client),
                    share
                ),
                "librdkafka does that when its queue is full: lower fetch.queue.backoff.ms. Otherwise look at what the application does",
            ),
            false => (
                say!(
                    "{who} takes {share} % of the time itself, between its fetches",
                    who = consumer(client),
                    share
                ),
                faster(has_several(client)),
            ),
        };
        match backlogs.get(&client) {
            Some(backlog) => (!hot.contains_key(&backlog.target)).then(|| backlog.conclude(why, remedy)),
            None => {
                (it.fetches.with_backlog >= it.load.requests / 2).then(|| it.conclude(why, remedy).problem_if(false))
            }
        }
    };
    slow.into_iter().filter_map(conclude).collect()
}
