//! A set of episodes, by component and detail.

use std::rc::Rc;

use foldhash::HashMap;
use kraft_protocol::util::{NameTable, OrderBy};

use super::component::Component;
use super::episode::{Detail, Episode, Failure, Persistence};

/// The episodes of each component, sorted by detail and variant. A copy shares them until they change.
#[derive(Clone, Debug, Default)]
pub(crate) struct EpisodeStore {
    by_component: HashMap<Component, Vec<Rc<Episode>>>,
    len: usize,
}

/// The index of the episode that a failure belongs to, or else the index at which to insert it.
fn search(episodes: &[Rc<Episode>], failure: &Failure) -> Result<usize, usize> {
    // The names are only compared if all else is equal.
    episodes.binary_search_by(|episode| {
        episode
            .failure
            .detail
            .cmp(&failure.detail)
            .then_with(|| (episode.failure.variant, episode.failure.user).cmp(&(failure.variant, failure.user)))
            .then_with(|| episode.failure.closed_as.cmp(&failure.closed_as))
            .then_with(|| episode.failure.symptom.info.name.cmp(failure.symptom.info.name))
    })
}

impl EpisodeStore {
    /// The number of episodes and of their parts.
    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    /// All episodes, in no particular order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Rc<Episode>> {
        self.by_component.values().flatten()
    }

    /// The episodes of a component.
    #[inline]
    pub(crate) fn of(&self, component: Component) -> &[Rc<Episode>] {
        self.by_component.get(&component).map_or(&[], Vec::as_slice)
    }

    /// The episodes of a component. Their keys and their parts must not be changed.
    pub(crate) fn of_mut(&mut self, component: Component) -> &mut [Rc<Episode>] {
        self.by_component.get_mut(&component).map_or(&mut [], Vec::as_mut_slice)
    }

    /// The episodes of one detail of a component.
    #[inline]
    pub(crate) fn of_detail(&self, component: Component, detail: Detail) -> &[Rc<Episode>] {
        let episodes = self.of(component);
        let rest = &episodes[episodes.partition_point(|episode| episode.failure.detail < detail)..];
        &rest[..rest.partition_point(|episode| episode.failure.detail == detail)]
    }

    /// The episode that a failure belongs to.
    pub(crate) fn get(&self, component: Component, failure: &Failure) -> Option<&Rc<Episode>> {
        let episodes = self.of(component);
        Some(&episodes[search(episodes, failure).ok()?])
    }

    /// Removes the episode that a failure belongs to. The list of its component stays, because the caller usually
    /// inserts the episode again right away.
    pub(crate) fn take(&mut self, component: Component, failure: &Failure) -> Option<Rc<Episode>> {
        let episodes = self.by_component.get_mut(&component)?;
        let episode = episodes.remove(search(episodes, failure).ok()?);
        self.len -= episode.weight();
        Some(episode)
    }

    /// Gives the episode that a failure belongs to a key of its own, so that the failure starts another one.
    pub(crate) fn set_aside(&mut self, component: Component, failure: &Failure) {
        if let Some(mut episode) = self.take(component, failure) {
            Rc::make_mut(&mut episode).failure.closed_as = Some(episode.number);
            self.insert(episode);
        }
    }

    /// Keeps a failure from being merged with those of another cluster, which may have had the same addresses and client
    /// ids. The episode of that cluster is set aside, and one of the failure's own cluster takes its place again.
    ///
    /// Damage stays in one episode. Its status does not depend on its length, and its expert items must be the same if
    /// no report is prepared, in which case it has no episode.
    pub(crate) fn switch_cluster(&mut self, component: Component, failure: &Failure) {
        if failure.persistence() == Persistence::Damage {
            return;
        }
        let current = self.get(component, failure);
        if !current.is_some_and(|episode| episode.failure.is_of_other_cluster(failure.seen_in)) {
            return;
        }
        self.set_aside(component, failure);

        let identity = |it: &Failure| (it.symptom, it.variant, it.user, it.seen_in);
        let mut episodes = self.of_detail(component, failure.detail).iter();
        let own = episodes.rfind(|episode| identity(&episode.failure) == identity(failure));
        if let Some(mut episode) = own.cloned() {
            self.take(component, &episode.failure);
            Rc::make_mut(&mut episode).failure.closed_as = None;
            self.insert(episode);
        }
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
            let named = Rc::make_mut(&mut episode);
            named.name_topics(names);
            if let Some(earlier) = self.get(named.component, &named.failure) {
                named.merge(earlier);
            }
            self.insert(episode);
        }
    }

    /// Adds an episode, or replaces the one with its key.
    pub(crate) fn insert(&mut self, episode: Rc<Episode>) {
        let episodes = self.by_component.entry(episode.component).or_default();
        self.len += episode.weight();
        match search(episodes, &episode.failure) {
            Ok(index) => self.len -= std::mem::replace(&mut episodes[index], episode).weight(),
            Err(index) => episodes.insert(index, episode),
        }
    }
}
