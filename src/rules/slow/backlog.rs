//! Finds the consumers whose backlog grows.

use foldhash::HashMap;

use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::state::State;
use crate::state::group::{CommitTrend, LagTrend};
use crate::state::occurrences::Occurrences;
use crate::state::partition::ConsumedPartition;
use crate::thresholds::{REPEATED, STALE};
use crate::util::name::Name;
use crate::util::pdu::PduRef;

/// A consumer falls behind in a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Backlog {
    /// The consumer.
    pub(crate) client: ClientKey,
    /// The partition.
    pub(crate) target: TopicPartition,
    /// Whether it fetches in time, and only its commits fall behind. librdkafka fetches ahead of its application.
    pub(crate) is_fetched: bool,
    /// The group of the consumer.
    pub(crate) group: Option<Name>,
    /// The lowest and the last lag.
    pub(crate) pace: LagTrend,
    /// The responses or commits that show the lag.
    pub(crate) seen: Occurrences<PduRef>,
}

/// The largest backlog that grows of each consumer.
pub(crate) fn growing(state: &State) -> HashMap<ClientKey, Backlog> {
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
            backlog.fetches >= REPEATED && backlog.trend.last.time - backlog.trend.best.time >= STALE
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
            by == client && seen.count >= REPEATED && seen.last.time - pace.best.time >= STALE && pace.is_growing();
        if !grows {
            return None;
        }
        Some(Backlog {
            client,
            target,
            is_fetched: reading.last?.next_offset >= reading.last?.end_offset,
            group,
            pace,
            seen,
        })
    }
}
