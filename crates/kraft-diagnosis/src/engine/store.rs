//! A set of episodes, by component and detail.

use std::cmp::Ordering;
use std::sync::Arc;

use foldhash::HashMap;
use kraft_protocol::util::{NameTable, OrderBy};

use super::episode::Episode;
use super::failure::Failure;
use super::key::Detail;
use crate::vocabulary::component::Component;

/// The episodes of each component, sorted by detail and variant. A copy shares them until they change.
#[derive(Clone, Debug, Default)]
pub(crate) struct EpisodeStore {
    by_component: HashMap<Component, Vec<Arc<Episode>>>,
    len: usize,
}

/// Compares the keys of two failures, except for their clusters.
fn compare_in_any_cluster(left: &Failure, right: &Failure) -> Ordering {
    // The names are only compared if all else is equal.
    left.detail
        .cmp(&right.detail)
        .then_with(|| (left.key.variant, left.user).cmp(&(right.key.variant, right.user)))
        .then_with(|| left.key.closed_as.cmp(&right.key.closed_as))
        .then_with(|| left.symptom.info.name.cmp(right.symptom.info.name))
}

/// The index of the episode that a failure belongs to, or else the index at which to insert it.
fn search(episodes: &[Arc<Episode>], failure: &Failure) -> Result<usize, usize> {
    episodes.binary_search_by(|episode| {
        compare_in_any_cluster(&episode.failure, failure)
            .then_with(|| episode.failure.cluster_in_key().cmp(&failure.cluster_in_key()))
    })
}

impl EpisodeStore {
    /// The number of episodes and of their parts.
    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    /// All episodes, in no particular order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Arc<Episode>> {
        self.by_component.values().flatten()
    }

    /// The episodes of a component.
    #[inline]
    pub(crate) fn of(&self, component: Component) -> &[Arc<Episode>] {
        self.by_component.get(&component).map_or(&[], Vec::as_slice)
    }

    /// The episodes of a component. Their keys and their parts must not be changed.
    pub(crate) fn of_mut(&mut self, component: Component) -> &mut [Arc<Episode>] {
        self.by_component.get_mut(&component).map_or(&mut [], Vec::as_mut_slice)
    }

    /// The episodes of one detail of a component.
    #[inline]
    pub(crate) fn of_detail(&self, component: Component, detail: Detail) -> &[Arc<Episode>] {
        let episodes = self.of(component);
        let rest = &episodes[episodes.partition_point(|episode| episode.failure.detail < detail)..];
        &rest[..rest.partition_point(|episode| episode.failure.detail == detail)]
    }

    /// The episodes that have the key of `failure` in any cluster.
    pub(crate) fn in_any_cluster(&self, component: Component, failure: &Failure) -> &[Arc<Episode>] {
        let episodes = self.of(component);
        let order = |episode: &Arc<Episode>| compare_in_any_cluster(&episode.failure, failure);
        let rest = &episodes[episodes.partition_point(|episode| order(episode).is_lt())..];
        &rest[..rest.partition_point(|episode| order(episode).is_eq())]
    }

    /// The episode that a failure belongs to.
    pub(crate) fn get(&self, component: Component, failure: &Failure) -> Option<&Arc<Episode>> {
        let episodes = self.of(component);
        Some(&episodes[search(episodes, failure).ok()?])
    }

    /// Removes the episode that a failure belongs to. The list of its component stays, because the caller usually
    /// inserts the episode again right away.
    pub(crate) fn take(&mut self, component: Component, failure: &Failure) -> Option<Arc<Episode>> {
        let episodes = self.by_component.get_mut(&component)?;
        let episode = episodes.remove(search(episodes, failure).ok()?);
        self.len -= episode.weight();
        Some(episode)
    }

    /// Removes an episode for good.
    pub(crate) fn remove(&mut self, episode: &Episode) {
        self.take(episode.component, &episode.failure);
        if self.of(episode.component).is_empty() {
            self.by_component.remove(&episode.component);
        }
    }

    /// Replaces topic ids with the topic names that are known by now, and merges episodes that then have the same key.
    pub(crate) fn name_topics(&mut self, names: &NameTable) {
        let mut episodes: Vec<_> = std::mem::take(self).by_component.into_values().flatten().collect();
        episodes.order_by(|episode| (episode.failure.last.at.frame, episode.number));
        for mut episode in episodes {
            let named = Arc::make_mut(&mut episode);
            named.name_topics(names);
            if let Some(earlier) = self.get(named.component, &named.failure) {
                named.merge(earlier);
            }
            self.insert(episode);
        }
    }

    /// Adds an episode, or replaces the one with its key.
    pub(crate) fn insert(&mut self, episode: Arc<Episode>) {
        let episodes = self.by_component.entry(episode.component).or_default();
        self.len += episode.weight();
        match search(episodes, &episode.failure) {
            Ok(index) => self.len -= std::mem::replace(&mut episodes[index], episode).weight(),
            Err(index) => episodes.insert(index, episode),
        }
    }
}
