//! Keeps the episodes and findings within their limits. Harmless ones go first, and problems and warnings last.

use std::sync::Arc;

use foldhash::{HashMap, HashSet};
use kraft_protocol::bytes::Severity;
use kraft_protocol::util::{FindingId, OrderBy};
use kraft_state::{ClientsAndGroups, State};

use super::episode::Episode;
use super::status::judge;
use super::{Engine, EvictionCounts, MAX_EPISODES};
use crate::vocabulary::component::{Component, Status};
use crate::vocabulary::hash::hash_of;

/// The maximum number of findings.
const MAX_FINDINGS: usize = MAX_EPISODES;
/// The maximum number of open episodes for one detail of a component. Each success of that detail looks at all of them.
const MAX_PER_DETAIL: usize = 1000;
/// The maximum number of components of one kind that are still counted after their client or group was evicted.
const MAX_ONCE_WORKING: usize = 1_500_000;
/// The number of episodes of a component that are evicted last. They suffice to show that all its partitions fail.
const LEADING: usize = 4;

/// The loss to a report if an episode is evicted, from the least to the greatest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum EvictionCost {
    /// The episode has no entry: it is a tally, a normal step or a blip.
    #[default]
    Invisible,
    /// The episode is a note.
    Note,
    /// The episode is a failure that has passed.
    Resolved,
    /// The episode is a failure that may still turn out to be serious.
    Undecided,
    /// The episode is a problem or a warning, whether or not it has ended.
    Serious,
}

/// The place of an episode, and of its causes, in the order of eviction.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct EvictionRank {
    /// Whether this is one of the first `LEADING` undecided or serious episodes of its component. These are evicted
    /// last, so a component with a flood of errors stays in the report, and does not push other components out.
    is_leading: bool,
    cost: EvictionCost,
}

impl EvictionCounts {
    const fn add(&mut self, cost: EvictionCost) {
        match cost {
            EvictionCost::Invisible => {}
            EvictionCost::Note | EvictionCost::Resolved => self.harmless += 1,
            EvictionCost::Undecided | EvictionCost::Serious => self.serious += 1,
        }
    }
}

impl Engine {
    /// Stores an open episode.
    pub(crate) fn keep(&mut self, episode: Arc<Episode>, state: &State) {
        if episode.is_tally() {
            self.drop_expired_tallies(&episode);
        }
        if self.open.len() >= MAX_PER_DETAIL {
            let of_detail = self.open.of_detail(episode.component, episode.failure.detail);
            if of_detail.len() >= MAX_PER_DETAIL {
                self.evict_episodes(self.ranked(of_detail.iter(), state));
            }
        }
        self.open.insert(episode);
    }

    /// Drops the tallies with the same component and detail as `new` that are too old for any failure to continue them.
    fn drop_expired_tallies(&mut self, new: &Episode) {
        let is_expired = |old: &&Arc<Episode>| old.is_tally() && old.has_expired(new.failure.last.at.time);
        let others = self.open.of_detail(new.component, new.failure.detail).iter();
        let expired: Vec<_> = others.filter(is_expired).cloned().collect();
        for tally in expired {
            self.discard(&tally);
        }
    }

    /// Evicts an eighth of the findings or the episodes if they are at their limit.
    pub(crate) fn evict_at_limit(&mut self, state: &State) {
        let has_max_findings = self.log.finding_count() >= MAX_FINDINGS;
        let has_max_episodes = self.episode_count() >= MAX_EPISODES;
        if !has_max_findings && !has_max_episodes {
            return;
        }
        let ranked = self.ranked(self.episodes(), state);
        if has_max_findings {
            self.evict_findings(&ranked);
        }
        if has_max_episodes {
            let parts = self.episode_count() - ranked.len();
            if parts >= MAX_EPISODES / 8 {
                self.evict_parts(ranked);
            } else {
                self.evict_episodes(ranked);
            }
        }
    }

    /// Makes room for an eighth of the episodes by dropping the separate periods of some episodes, the lowest ranks
    /// first.
    fn evict_parts(&mut self, mut ranked: Vec<(EvictionRank, Arc<Episode>)>) {
        ranked.retain(|(_, episode)| !episode.parts.is_empty());
        ranked.order_by(|(rank, episode)| (*rank, episode.number));
        for (_, mut episode) in ranked {
            if self.episode_count() <= MAX_EPISODES - MAX_EPISODES / 8 {
                break;
            }
            self.discard(&episode);
            Arc::make_mut(&mut episode).forget_parts();
            self.restore(episode);
        }
    }

    /// The loss if an episode were evicted now. A protocol violation that only counts if the peer reacts is `Invisible`
    /// here.
    pub fn eviction_cost(&self, episode: &Episode, state: &State) -> EvictionCost {
        let failure = &episode.failure;
        if episode.is_tally() || failure.is_routine() || failure.symptom.needs_reaction {
            return EvictionCost::Invisible;
        }
        if failure.symptom.is_note() {
            return EvictionCost::Note;
        }
        let open = self.open.get(episode.component, failure);
        let past = self.past.get(episode.component, failure);
        let has_worked = self.has_worked(episode.component);
        // A client that has never worked may have given up, unless it was sent to another broker.
        let has_passed = episode.has_expired(state.now) && (has_worked || failure.is_redirect());
        match judge(open, past, has_worked, state.now, &state.capture.clock) {
            Some(judgment) if judgment.status <= Status::Warning => EvictionCost::Serious,
            _ if episode.is_open() && !has_passed => EvictionCost::Undecided,
            Some(judgment) if judgment.is_notable() => EvictionCost::Resolved,
            _ if episode.is_open() && !episode.causes.is_empty() => EvictionCost::Note,
            _ => EvictionCost::Invisible,
        }
    }

    /// The violations of the protocol that only count because this episode has followed from them.
    fn reacts_to(&self, episode: &Episode) -> impl Iterator<Item = FindingId> {
        let causes = episode.causes.iter().filter_map(|id| self.log.get(*id));
        let violations =
            causes.filter(|cause| cause.finding.rule.needs_reaction && cause.finding.rule != episode.failure.symptom);
        violations.map(|violation| violation.id)
    }

    /// Gives each of these episodes its place in the order of eviction.
    fn ranked<'a>(
        &self,
        episodes: impl Iterator<Item = &'a Arc<Episode>>,
        state: &State,
    ) -> Vec<(EvictionRank, Arc<Episode>)> {
        let with_reaction: HashSet<FindingId> = self.episodes().flat_map(|it| self.reacts_to(it)).collect();
        let mut failures = HashMap::<(Component, bool, EvictionCost), usize>::default();
        let mut ranked = Vec::new();
        for episode in episodes {
            let mut cost = self.eviction_cost(episode, state);
            if episode.causes.iter().any(|cause| with_reaction.contains(cause)) {
                cost = EvictionCost::Serious;
            }
            let count = failures
                .entry((episode.component, episode.is_open(), cost))
                .or_default();
            *count += 1;
            let is_leading = cost >= EvictionCost::Undecided && *count <= LEADING;
            // Followers have blips without any finding whenever many partitions move. No report would miss those.
            if cost == EvictionCost::Undecided && !is_leading && episode.causes.is_empty() {
                cost = EvictionCost::Invisible;
            }
            ranked.push((EvictionRank { is_leading, cost }, Arc::clone(episode)));
        }
        ranked
    }

    /// Evicts an eighth of these episodes: the lowest ranks first, and within a rank the episodes with the oldest last
    /// evidence.
    fn evict_episodes(&mut self, mut ranked: Vec<(EvictionRank, Arc<Episode>)>) {
        let count = ranked.len() / 8;
        ranked.select_nth_unstable_by_key(count, |(rank, episode)| {
            (*rank, episode.failure.last.at.frame, episode.number)
        });
        for (rank, episode) in &ranked[..count] {
            self.discard(episode);
            self.evicted_episodes.add(rank.cost);
        }
    }

    /// Evicts an eighth of the findings. Each has the highest rank of the `episodes` that it explains.
    fn evict_findings(&mut self, episodes: &[(EvictionRank, Arc<Episode>)]) {
        let mut ranks = HashMap::<FindingId, EvictionRank>::default();
        for (rank, episode) in episodes {
            for cause in &episode.causes {
                let highest = ranks.entry(*cause).or_default();
                *highest = (*rank).max(*highest);
            }
        }
        let mut ranked = Vec::with_capacity(MAX_FINDINGS);
        for logged in self.log.findings() {
            let mut rank = ranks.get(&logged.id).copied().unwrap_or_default();
            // Even without an entry, a finding has the words of an expert item.
            rank.cost = rank.cost.max(EvictionCost::Note);
            let is_error = logged.finding.rule.info.severity > Severity::Note;
            ranked.push((rank, is_error, logged.occurrences.last.frame, logged.id));
        }

        let (lowest, ..) = ranked.select_nth_unstable(MAX_FINDINGS / 8);
        for (rank, ..) in &*lowest {
            self.evicted_findings.add(rank.cost);
        }
        self.log.evict(lowest.iter().map(|(.., id)| *id));
    }

    /// Replaces the working components of departed clients and groups with their hashes, which suffice to count them.
    pub fn evict_departed(&mut self, departed: &ClientsAndGroups) {
        let hashes = Arc::make_mut(&mut self.once_working);
        Arc::make_mut(&mut self.working).retain(|component, ()| {
            // An endpoint belongs to all clients of its host.
            let is_of_client = !matches!(component, Component::Endpoint { .. })
                && component.client().is_some_and(|it| departed.clients.contains(&it));
            let is_evicted = is_of_client || component.group().is_some_and(|it| departed.groups.contains(&it));
            if is_evicted {
                let of_kind = hashes.entry(component.kind()).or_default();
                if of_kind.len() < MAX_ONCE_WORKING {
                    of_kind.insert(hash_of(component.as_counted()));
                }
            }
            !is_evicted
        });
    }
}
