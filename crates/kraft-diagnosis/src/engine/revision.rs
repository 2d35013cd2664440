//! The ways in which a check corrects earlier episodes and findings at the end of the capture.
//!
//! An operation that takes `symptoms` applies to their open and past episodes, and to each period of those.

use std::sync::Arc;

use kraft_protocol::util::FindingId;
use kraft_state::State;

use super::Engine;
use super::episode::Episode;
use super::failure::{Failure, Words};
use super::finalizer::Finalizer;
use super::key::Detail;
use super::open_episode::EpisodeWriter;
use crate::vocabulary::circumstance::{Circumstance, Circumstances};
use crate::vocabulary::component::Component;
use crate::vocabulary::finding::LoggedFinding;
use crate::vocabulary::rule::Rule;
use crate::vocabulary::sentence::Sentence;

/// Whether an episode has happened, and whether it goes on.
impl Finalizer<'_> {
    /// Removes the episodes that have turned out to be no failure, or that another one reports better.
    pub(crate) fn drop_if(&mut self, symptoms: &[&Rule], is_dropped: impl Fn(&Episode, &Engine) -> bool) {
        self.retain(symptoms, |episode, engine| !is_dropped(episode, engine));
    }

    /// Removes the [current](Engine::current) episode with this symptom, because it has turned out to be no failure.
    pub(crate) fn retract(&mut self, component: Component, symptom: &Rule) {
        self.engine.discard_current(component, symptom);
    }

    /// Like [`find`](Self::find), but also removes the episodes.
    pub(crate) fn take(
        &mut self,
        component: Component,
        detail: Detail,
        is_taken: impl Fn(&Failure) -> bool,
    ) -> Vec<Arc<Episode>> {
        let taken = self.find(component, detail, is_taken);
        for episode in &taken {
            self.engine.discard(episode);
        }
        taken
    }

    /// Removes the episodes of groups and partitions whose state is a mix of two clusters. An error that a server has
    /// sent is true in either.
    pub(crate) fn retract_mixed(&mut self) {
        let namespaces = self.state.names.namespaces();
        let is_mixed = |episode: &&Arc<Episode>| {
            episode.failure.attributes.error.is_none()
                && episode
                    .component
                    .group_and_topic()
                    .any(|name| namespaces.is_mixed(name))
        };
        let mixed: Vec<_> = self.engine.episodes().filter(is_mixed).cloned().collect();
        for episode in mixed {
            self.engine.discard(&episode);
        }
    }

    /// Ends the open episodes with these symptoms if the state shows that they are over.
    pub(crate) fn resolve(&mut self, symptoms: &[&Rule], is_over: impl Fn(&Episode, &State) -> bool) {
        for episode in self.with_symptoms(symptoms) {
            if episode.is_open() && is_over(&episode, self.state) {
                self.end_at_last_evidence(episode);
            }
        }
    }

    /// Takes back the end of past episodes whose components have not worked since.
    pub(crate) fn reopen_if(&mut self, symptoms: &[&Rule], goes_on: impl Fn(&Episode) -> bool) {
        self.change(symptoms, |episode, _| {
            if goes_on(episode) {
                episode.past = None;
            }
        });
    }
}

/// How serious an episode is.
impl Finalizer<'_> {
    /// Adds a circumstance to the episodes to which it `applies`.
    pub(crate) fn qualify(
        &mut self,
        symptoms: &[&Rule],
        circumstance: Circumstance,
        applies: impl Fn(&Episode, &Engine) -> bool,
    ) {
        self.weigh(symptoms, |episode, engine| {
            Circumstances::NONE.and_if(applies(episode, engine), circumstance)
        });
    }

    /// Like [`qualify`](Self::qualify), for a check that chooses among several circumstances.
    pub(crate) fn weigh(&mut self, symptoms: &[&Rule], circumstances: impl Fn(&Episode, &Engine) -> Circumstances) {
        self.change(symptoms, |episode, engine| {
            let added = circumstances(episode, engine);
            episode.failure.circumstances.extend(added);
        });
    }

    /// Removes a circumstance that the rest of the capture has refuted.
    pub(crate) fn refute(
        &mut self,
        symptoms: &[&Rule],
        circumstance: Circumstance,
        is_refuted: impl Fn(&Episode) -> bool,
    ) {
        self.change(symptoms, |episode, _| {
            if is_refuted(episode) {
                episode.failure.circumstances.remove(circumstance);
            }
        });
    }

    /// Counts all attempts of an episode as one, so that only its length matters.
    pub(crate) fn count_once(&mut self, symptoms: &[&Rule]) {
        self.change(symptoms, |episode, _| episode.failure.attempts = 1);
    }
}

/// Why an episode has happened.
impl Finalizer<'_> {
    /// Adds the causes that are found for each episode.
    pub(crate) fn add_causes(&mut self, symptoms: &[&Rule], causes: impl Fn(&Episode, &Engine) -> Vec<FindingId>) {
        self.change(symptoms, |episode, engine| {
            for cause in causes(episode, engine) {
                episode.add_cause(cause);
            }
        });
    }

    /// Adds a cause to the open and past episodes of a component that it explains.
    pub(crate) fn explain(&mut self, component: Component, cause: FindingId, is_explained: impl Fn(&Episode) -> bool) {
        for episode in self
            .engine
            .open
            .of_mut(component)
            .iter_mut()
            .chain(self.engine.past.of_mut(component))
        {
            if is_explained(episode) {
                Arc::make_mut(episode).add_cause(cause);
            }
        }
    }

    /// Removes all causes of the episodes that they do not explain.
    pub(crate) fn clear_causes(&mut self, symptoms: &[&Rule], is_unexplained: impl Fn(&Episode, &Engine) -> bool) {
        self.change(symptoms, |episode, engine| {
            if is_unexplained(episode, engine) {
                episode.causes.clear();
            }
        });
    }

    /// Removes single causes from their episodes. A cause is `None` if it was evicted.
    pub(crate) fn drop_causes(
        &mut self,
        symptoms: &[&Rule],
        is_dropped: impl Fn(&Episode, Option<&LoggedFinding>) -> bool,
    ) {
        self.change(symptoms, |episode, engine| {
            let mut causes = episode.causes.clone();
            causes.retain(|id| !is_dropped(episode, engine.log.get(*id).map(Arc::as_ref)));
            episode.causes = causes;
        });
    }

    /// Withdraws the causes with this rule that later traffic has refuted. Their expert items stay.
    pub(crate) fn withdraw(&mut self, rule: &Rule, is_refuted: impl Fn(&LoggedFinding) -> bool) {
        self.engine
            .log
            .findings
            .retain(|_, logged| logged.finding.rule != rule || !is_refuted(logged));
    }
}

/// What is said about an episode.
impl Finalizer<'_> {
    /// Replaces the words of the episodes for which there are better ones.
    pub(crate) fn restate(&mut self, symptoms: &[&Rule], words: impl Fn(&Episode, &Engine) -> Option<Words>) {
        self.change(symptoms, |episode, engine| {
            if let Some(words) = words(episode, engine) {
                episode.failure.words = Some(Box::new(words));
            }
        });
    }

    /// Like [`restate`](Self::restate), but these episodes also become those of another `symptom`, without their citations.
    pub(crate) fn reclassify(
        &mut self,
        symptoms: &[&Rule],
        symptom: &'static Rule,
        words: impl Fn(&Episode) -> Option<Words>,
    ) {
        self.change(symptoms, |episode, _| {
            if let Some(words) = words(episode) {
                episode.failure.symptom = symptom;
                episode.failure.words = Some(Box::new(words));
                episode.failure.citations.clear();
            }
        });
    }

    /// Replaces the text and the remedy of a cause, for a conclusion that is drawn from several findings. Its expert
    /// items stay.
    pub(crate) fn reword(&mut self, cause: FindingId, text: Sentence, remedy: impl Into<Sentence>) {
        if let Some(logged) = self.engine.log.findings.get_mut(&cause) {
            let finding = &mut Arc::make_mut(logged).finding;
            finding.text = text;
            finding.remedy = remedy.into();
        }
    }
}

impl Finalizer<'_> {
    fn change(&mut self, symptoms: &[&Rule], change: impl Fn(&mut Episode, &Engine)) {
        self.retain(symptoms, |episode, engine| {
            change(episode, engine);
            true
        });
    }

    /// Passes each episode and period to a closure, which may change it, and returns whether to keep it.
    fn retain(&mut self, symptoms: &[&Rule], keep: impl Fn(&mut Episode, &Engine) -> bool) {
        for original in self.with_symptoms(symptoms) {
            let mut sum = Episode::clone(&original);
            sum.parts.retain_mut(|part| {
                part.causes = self.engine.causes_during(&sum.causes, part.extent());
                keep(part, &self.engine)
            });
            if keep(&mut sum, &self.engine) {
                self.engine.replace(&original, sum);
            } else {
                self.engine.discard(&original);
            }
        }
    }

    fn with_symptoms(&self, symptoms: &[&Rule]) -> Vec<Arc<Episode>> {
        self.engine
            .episodes()
            .filter(|episode| symptoms.contains(&episode.failure.symptom))
            .cloned()
            .collect()
    }
}
