//! Records what the checks find at the end of the capture: failures that only silence or totals show, and corrections of
//! earlier episodes in hindsight.

use std::sync::Arc;

use kraft_protocol::util::{FindingId, PduRef};
use kraft_state::thresholds::{MIN_OUTAGE_TIME, MIN_SUSTAINED_TIME};
use kraft_state::{Occurrences, State};

use super::Engine;
use super::episode::Episode;
use super::failure::{Detail, Failure, Persistence};
use super::open_episode::{EpisodeWriter, FailureSink, OpenEpisode};
use crate::vocabulary::circumstance::Circumstance;
use crate::vocabulary::component::Component;
use crate::vocabulary::finding::{Finding, FindingKey, FindingOrigin, LoggedFinding};
use crate::vocabulary::rule::{Rule, RuleRole};
use crate::vocabulary::sentence::Sentence;

/// The output of the checks at the end of the capture. It works on a copy of the engine, because a live capture goes on
/// after a report. Unlike a [`Recorder`](super::recorder::Recorder), it adds no expert items and evicts nothing.
pub(crate) struct Finalizer<'a> {
    engine: Engine,
    state: &'a State,
}

impl<'a> Finalizer<'a> {
    /// Starts with a copy of what `engine` has recorded.
    pub(crate) fn new(engine: &Engine, state: &'a State) -> Self {
        Finalizer {
            engine: engine.copy_for_end(),
            state,
        }
    }

    /// Returns the episodes, ready to be judged. Call this after the last check.
    pub(crate) fn finish(mut self) -> Engine {
        self.release_unconfirmed();
        self.name_settings_for_later_libraries();
        let open: Vec<_> = self.engine.open.iter().cloned().collect();
        for episode in open {
            let length = episode
                .failure
                .length(episode.judged_at(self.state).time, &self.state.capture.clock);
            self.engine.close_past(&episode, length);
        }
        self.engine
    }

    /// Like [`failure`](FailureSink::failure), for one that is inferred from the absence of a message since its start,
    /// such as a request to leave. Returns `None` if the capture may lack that message.
    pub(crate) fn absence(&mut self, component: Component, failure: Failure) -> Option<OpenEpisode<'_>> {
        let failure = failure.without_gap(component, self.state)?;
        Some(self.failure(component, failure))
    }

    /// Records a finding about a component that the messages `seen` have shown.
    pub(crate) fn conclude(&mut self, component: Component, seen: Occurrences<PduRef>, finding: Finding) -> FindingId {
        let failure = Failure::repeated(finding.rule, seen)
            .separate_for((finding.key(None), seen.first.pdu))
            .proven();
        self.failure(component, failure).record_cause(finding)
    }

    /// Ends the open episodes with these symptoms if the state shows that they are over.
    pub(crate) fn resolve(&mut self, symptoms: &[&Rule], is_over: impl Fn(&Episode, &State) -> bool) {
        for episode in self.with_symptoms(symptoms) {
            if episode.is_open() && is_over(&episode, self.state) {
                self.end_at_last_evidence(episode);
            }
        }
    }

    /// Adds a circumstance to the episodes with these symptoms to which it `applies`.
    pub(crate) fn qualify(
        &mut self,
        symptoms: &[&Rule],
        circumstance: Circumstance,
        applies: impl Fn(&Episode, &Engine) -> bool,
    ) {
        self.revise(symptoms, |episode, engine| {
            if applies(episode, engine) {
                episode.add_circumstance(circumstance);
            }
            true
        });
    }

    /// Lets a check change the words, causes and circumstances of the open and past episodes with these symptoms, and
    /// of each of their periods. The closure returns whether to keep the episode or period.
    pub(crate) fn revise(&mut self, symptoms: &[&Rule], revise: impl Fn(&mut Episode, &Engine) -> bool) {
        for original in self.with_symptoms(symptoms) {
            let mut sum = Episode::clone(&original);
            sum.parts.retain_mut(|part| {
                part.causes = self.engine.causes_during(&sum.causes, part.extent());
                revise(part, &self.engine)
            });
            if revise(&mut sum, &self.engine) {
                self.engine.replace(&original, sum);
            } else {
                self.engine.discard(&original);
            }
        }
    }

    /// Removes the [current](Engine::current) episode with this symptom, because it has turned out to be no failure.
    pub(crate) fn retract(&mut self, component: Component, symptom: &Rule) {
        self.engine.discard_current(component, symptom);
    }

    /// The open and past episodes of one detail of a component whose failure `is_wanted`.
    pub(crate) fn find(
        &self,
        component: Component,
        detail: Detail,
        is_wanted: impl Fn(&Failure) -> bool,
    ) -> Vec<Arc<Episode>> {
        let open = self.engine.open.of_detail(component, detail);
        let past = self.engine.past.of_detail(component, detail);
        let episodes = open.iter().chain(past);
        Vec::from_iter(episodes.filter(|episode| is_wanted(&episode.failure)).cloned())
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

    /// Withdraws the causes with this rule that later traffic has refuted. Their expert items stay.
    pub(crate) fn withdraw(&mut self, rule: &Rule, is_refuted: impl Fn(&LoggedFinding) -> bool) {
        self.engine
            .log
            .findings
            .retain(|_, logged| logged.finding.rule != rule || !is_refuted(logged));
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

    /// Translates the settings in the remedies of clients that only showed their library after the finding, as a client
    /// does whose first connection began before the capture.
    fn name_settings_for_later_libraries(&mut self) {
        for logged in self.engine.log.findings.values_mut() {
            if logged.finding.remedy.may_misname_setting() {
                let audience = logged.origin.audience(self.state);
                let finding = &mut Arc::make_mut(logged).finding;
                finding.remedy = finding.remedy.clone().for_audience(audience);
            }
        }
    }

    /// Ends each `Held` episode at its last evidence if a capture gap may hide its recovery. Such an episode is dropped
    /// if it is shorter than `MIN_SUSTAINED_TIME`.
    fn release_unconfirmed(&mut self) {
        let is_unconfirmed = |episode: &&Arc<Episode>| {
            if episode.failure.persistence() != Persistence::Held {
                false
            } else if let Detail::Server(_) = episode.failure.detail {
                // One connection shows this state and would show its end, so gaps in others do not matter.
                self.state
                    .capture
                    .clock
                    .is_interrupted_since(episode.failure.last.at.frame)
            } else {
                let senders = episode.failure.senders(episode.component, self.state);
                !self.state.would_show(senders, episode.failure.last.at)
            }
        };
        let unconfirmed: Vec<_> = self.engine.open.iter().filter(is_unconfirmed).cloned().collect();
        for mut episode in unconfirmed {
            self.engine.discard(&episode);
            if episode.failure.seen().duration() >= MIN_SUSTAINED_TIME {
                Arc::make_mut(&mut episode).release();
                self.engine.end(episode, None, &self.state.capture.clock);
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

impl FailureSink for Finalizer<'_> {
    fn engine(&self) -> &Engine {
        &self.engine
    }

    fn failure(&mut self, component: Component, failure: Failure) -> OpenEpisode<'_> {
        let origin = failure.origin(component);
        let episode = self.engine.take_episode(component, failure, &self.state.capture.clock);
        OpenEpisode::new(self, origin, episode)
    }

    /// Records a stall that goes on at the end of the capture, in place of its snapshot.
    fn stall(&mut self, component: Component, failure: Failure) -> Option<OpenEpisode<'_>> {
        let snapshot = self.engine.open_stall(component, failure.detail);
        if let Some(snapshot) = snapshot.filter(|it| it.failure.overlaps(&failure)).cloned() {
            // A long stall still counts if it only looks harmless by now.
            if failure.is_harmless(self.state) && snapshot.failure.seen().duration() >= MIN_OUTAGE_TIME {
                return None;
            }
            self.engine.discard(&snapshot);
        }
        Some(self.failure(component, failure))
    }
}

impl EpisodeWriter for Finalizer<'_> {
    fn log_cause(&mut self, key: FindingKey, origin: FindingOrigin, cause: Finding, episode: &Episode) -> FindingId {
        let log = &mut self.engine.log;
        if let Some(known) = log.count_repetition(key, &origin) {
            return known;
        }
        let id = log.new_id();
        let mut logged = LoggedFinding::new(id, cause, origin, self.state);
        episode.copy_attempts_to(&mut logged);
        log.insert(key, logged);
        id
    }

    fn report_at(&mut self, origin: FindingOrigin, detail: Detail, finding: Finding) -> FindingId {
        // A lint is only an expert item, so nothing of it is stored here.
        if finding.rule.role == RuleRole::Lint {
            return self.engine.log.new_id();
        }
        let failure = Failure::of_finding(&finding, &origin, detail);
        self.failure(origin.component, failure).record_cause(finding)
    }

    fn keep_open(&mut self, episode: Arc<Episode>) {
        self.engine.open.insert(episode);
    }

    fn end_at_last_evidence(&mut self, episode: Arc<Episode>) {
        let last = episode.failure.last;
        self.engine.end(episode, Some(last), &self.state.capture.clock);
    }
}
