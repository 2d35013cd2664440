//! Lets a check record a failure and add causes to its episode, both for a message and at the end of the capture.

use std::sync::Arc;

use kraft_protocol::util::FindingId;

use super::Engine;
use super::episode::Episode;
use super::failure::Failure;
use super::key::Detail;
use crate::vocabulary::component::Component;
use crate::vocabulary::finding::{Finding, FindingKey, FindingOrigin, LoggedFinding};
use crate::vocabulary::rule::{Rule, RuleRole};

/// What a check can record both for a message or event, with a `Recorder`, and at the end of the capture, with a `Finalizer`.
pub(crate) trait FailureSink {
    /// Everything that was recorded so far.
    fn engine(&self) -> &Engine;

    /// Records that a component does not work. Returns its episode, to which the caller adds the cause.
    fn failure(&mut self, component: Component, failure: Failure) -> OpenEpisode<'_>;

    /// Like [`failure`](Self::failure), for an episode that ends with its last evidence.
    fn past_failure(&mut self, component: Component, failure: Failure) -> OpenEpisode<'_> {
        let mut episode = self.failure(component, failure);
        episode.is_over = true;
        episode
    }

    /// Records a stall: a failure that a check derives from the accumulated state, including its start time, such as a
    /// group that has stopped committing. The state forgets it when the component goes on or is replaced. So the check runs
    /// for the messages that show it, as well as at the end.
    ///
    /// Stalls of one detail that overlap are one episode, which a recovery ends. Returns `None` if the failure adds nothing
    /// to what is recorded.
    fn stall(&mut self, component: Component, failure: Failure) -> Option<OpenEpisode<'_>>;
}

/// What an [`OpenEpisode`] needs of the `Recorder` or `Finalizer` that has returned it. Checks do not call this.
pub(crate) trait EpisodeWriter: FailureSink {
    /// Logs a cause of `episode`, or counts another occurrence if the log has its `key` already.
    fn log_cause(&mut self, key: FindingKey, origin: FindingOrigin, cause: Finding, episode: &Episode) -> FindingId;
    /// Records a finding that stands alone. A symptom gets an episode of its own, for this `detail`.
    fn report_at(&mut self, origin: FindingOrigin, detail: Detail, finding: Finding) -> FindingId;
    /// Counts the earlier errors of `episode` as occurrences of a note that has just been found to explain them.
    fn backdate(&mut self, _note: FindingId, _episode: &Episode) {}
    /// Stores an episode that goes on.
    fn keep_open(&mut self, episode: Arc<Episode>);
    /// Stores an episode that is over.
    fn end_at_last_evidence(&mut self, episode: Arc<Episode>);
}

/// The episode to which a failure was just added.
///
/// This is a guard, like `BinaryHeap`'s `PeekMut`: the episode is outside the engine while the check adds its causes, and
/// goes back when the guard is dropped. So logging a cause cannot evict it, and a check without a cause has nothing to do.
pub(crate) struct OpenEpisode<'a> {
    writer: &'a mut dyn EpisodeWriter,
    /// The place at which the causes are recorded.
    origin: FindingOrigin,
    /// The episode, including the new failure.
    pub(crate) episode: Arc<Episode>,
    /// Whether the episode ends with the new failure.
    is_over: bool,
}

impl Drop for OpenEpisode<'_> {
    fn drop(&mut self) {
        let episode = Arc::clone(&self.episode);
        if self.is_over {
            self.writer.end_at_last_evidence(episode);
        } else {
            self.writer.keep_open(episode);
        }
    }
}

impl<'a> OpenEpisode<'a> {
    /// Guards an episode that was [taken](Engine::take_episode) from the engine of `writer`.
    pub(crate) fn new(writer: &'a mut dyn EpisodeWriter, origin: FindingOrigin, episode: Arc<Episode>) -> Self {
        OpenEpisode {
            writer,
            origin,
            episode,
            is_over: false,
        }
    }

    /// Names the cause of the episode, if one was found, and returns its id. A note also has an episode of its own, so it can
    /// outlast this one. A lint only gets its expert item, if a message or event is checked.
    pub(crate) fn because(&mut self, finding: impl Into<Option<Finding>>) -> Option<FindingId> {
        Some(self.record_cause(finding.into()?))
    }

    /// Like [`because`](OpenEpisode::because), for a finding that is always there.
    pub(crate) fn record_cause(&mut self, finding: Finding) -> FindingId {
        let rule = finding.rule;
        let origin = self.origin.of(&finding);
        let id = if rule.role == RuleRole::Cause || rule == self.episode.failure.symptom {
            self.writer
                .log_cause(self.key_of(&finding), origin, finding, &self.episode)
        } else {
            let id = self.writer.report_at(origin, Detail::of(&finding), finding);
            if rule.is_note() && self.episode.failure.attributes.error.is_some() {
                self.writer.backdate(id, &self.episode);
            }
            id
        };
        if rule.role != RuleRole::Lint {
            self.explained_by(Some(id));
        }
        id
    }

    /// Whether the episode has this cause already. It is then only counted, so its words need not be made again.
    pub(crate) fn knows(&self, cause: &Finding) -> bool {
        self.writer.engine().log.has_key(self.key_of(cause))
    }

    /// Names causes that are already recorded, because they explain other symptoms, too.
    pub(crate) fn explained_by(&mut self, causes: impl IntoIterator<Item = FindingId>) {
        for cause in causes {
            Arc::make_mut(&mut self.episode).add_cause(cause);
        }
    }

    /// Shares the causes that `explains` selects from the open episodes of another component or detail.
    pub(crate) fn inherit(&mut self, component: Component, detail: Detail, explains: impl Fn(&LoggedFinding) -> bool) {
        for cause in self.writer.engine().open_causes(component, detail) {
            if explains(cause) {
                Arc::make_mut(&mut self.episode).add_cause(cause.id);
            }
        }
    }

    fn key_of(&self, cause: &Finding) -> FindingKey {
        cause.key(self.origin.event).and(self.episode.number)
    }
}

/// Selects the failures with one of these symptoms, or the causes with one of these rules.
pub(crate) fn any_of<T: AsRef<Rule>>(rules: &[&Rule]) -> impl Fn(&T) -> bool {
    move |recorded| rules.contains(&recorded.as_ref())
}
