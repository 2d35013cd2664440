//! Finds the consumers whose backlog grows.

use foldhash::HashMap;

use crate::bytes::name::Name;
use crate::bytes::pdu::PduRef;
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::findings::check::Conclusion;
use crate::findings::sentence::{Argument, Sentence, say};
use crate::findings::subject::Who;
use crate::rules::stages::{NOTABLE, SEVERAL};
use crate::rules::words::consumer;
use crate::state::State;
use crate::state::group::{CommitTrend, LagTrend};
use crate::state::occurrences::Occurrences;
use crate::state::partition::ConsumedPartition;

/// A consumer falls behind in a partition.
#[derive(Clone, Copy, Debug)]
pub(super) struct Backlog {
    /// The consumer.
    pub(super) client: ClientKey,
    /// The partition.
    pub(super) target: TopicPartition,
    /// Whether it fetches in time, and only its commits fall behind. librdkafka fetches ahead of its application.
    pub(super) is_fetched: bool,
    group: Option<Name>,
    pace: LagTrend,
    seen: Occurrences<PduRef>,
}

/// The largest backlog that grows of each consumer.
pub(super) fn growing(state: &State) -> HashMap<ClientKey, Backlog> {
    let mut all: Vec<Backlog> = state
        .consumed
        .iter()
        .filter_map(|(key, reading)| Backlog::of(key, reading, state))
        .collect();
    all.sort_by_key(|backlog| backlog.pace.last.lag);
    all.into_iter().map(|backlog| (backlog.client, backlog)).collect()
}

impl Backlog {
    fn of(
        (client, target): (ClientKey, TopicPartition),
        reading: &ConsumedPartition,
        state: &State,
    ) -> Option<Backlog> {
        let last = reading.last?.response;
        let group = reading.group.or_else(|| state.clients.get(client)?.group());
        let progress = group.and_then(|group| state.groups.get(&group)?.partitions.all().get(&target));
        let own = reading.backlog_trend.as_deref().filter(|backlog| {
            backlog.fetches >= SEVERAL && backlog.trend.last.time - backlog.trend.best.time >= NOTABLE
        });
        // Another member may have taken the partition over.
        let of_group = progress
            .and_then(|it| it.fetch_trend)
            .filter(|pace| pace.last.time == last.time);
        if let Some(pace) = of_group
            .into_iter()
            .chain(own.map(|backlog| backlog.trend))
            .find(LagTrend::is_growing)
        {
            return Some(Backlog {
                client,
                target,
                is_fetched: false,
                group,
                pace,
                seen: Occurrences::once(last),
            });
        }
        let CommitTrend {
            trend: pace,
            commits: seen,
        } = **progress?.commit_trend.as_ref()?;
        let (by, _) = progress?.committed?.by?;
        let grows =
            by == client && seen.count >= SEVERAL && seen.last.time - pace.best.time >= NOTABLE && pace.is_growing();
        grows.then_some(Backlog {
            client,
            target,
            is_fetched: reading.last?.next_offset >= reading.last?.end_offset,
            group,
            pace,
            seen,
        })
    }

    /// A finding that begins with the symptom.
    pub(super) fn conclude(&self, why: Sentence, remedy: impl Into<Sentence>) -> Conclusion {
        let Backlog {
            client,
            target,
            pace: LagTrend { best, last, .. },
            ..
        } = *self;
        let who = self
            .group
            .map_or_else(|| consumer(client), |group| say!("Group {group}", group));
        let from = Argument::Measure(best.lag);
        let to = Argument::Measure(last.lag);
        let cause = say!(
            "{who} falls behind in {target}: its lag has grown from {from} to {to} records. {why}",
            who,
            target,
            from,
            to,
            why
        );
        Conclusion::of(Who::Client(client), self.seen, cause, remedy).about(target)
    }
}

/// The consumers that read several partitions.
pub(super) fn with_several(state: &State) -> impl Fn(ClientKey) -> bool + use<> {
    let mut counts: HashMap<ClientKey, u32> = HashMap::default();
    state
        .consumed
        .iter()
        .filter(|(_, reading)| reading.last.is_some())
        .for_each(|((client, _), _)| *counts.entry(client).or_default() += 1);
    move |client| counts.get(&client) > Some(&1)
}

/// What helps a consumer that is slow itself.
pub(super) const fn faster(has_several: bool) -> &'static str {
    match has_several {
        true => "Process records faster, or add consumers: it reads several partitions",
        false => "Process records faster. A partition has only one consumer, so more of them need more partitions",
    }
}
