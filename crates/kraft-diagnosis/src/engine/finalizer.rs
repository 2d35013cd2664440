//! Records the failures that only silence or totals show at the end of the capture. `revision` has the corrections of
//! earlier episodes.

use std::sync::Arc;

use kraft_protocol::util::{FindingId, PduRef};
use kraft_state::thresholds::{MIN_OUTAGE_TIME, MIN_SUSTAINED_TIME};
use kraft_state::{Occurrences, State};

use super::Engine;
use super::episode::Episode;
use super::failure::Failure;
use super::failure_kind::Persistence;
use super::key::Detail;
use super::open_episode::{EpisodeWriter, FailureSink, OpenEpisode};
use crate::vocabulary::component::Component;
use crate::vocabulary::finding::{Finding, FindingKey, FindingOrigin, LoggedFinding};
use crate::vocabulary::rule::RuleRole;

/// The output of the checks at the end of the capture. It works on a copy of the engine, because a live capture goes on
/// after a report. Unlike a [`Recorder`](super::recorder::Recorder), it adds no expert items and evicts nothing.
pub(crate) struct Finalizer<'a> {
    pub(super) engine: Engine,
    pub(super) state: &'a State,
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
