//! Records what the checks find in one message, or in one event of TCP, TLS or DNS.
//!
//! A check records a [failure](FailureSink::failure), adds its cause to the [`OpenEpisode`] that this returns, and later
//! records the [recovery](Recorder::recovery). If one message proves everything, it [reports](Recorder::report) a finding
//! instead. What only the whole capture shows is up to the [`Finalizer`](super::finalizer::Finalizer).
//!
//! Both types record failures through [`FailureSink`]. [`EpisodeWriter`] is only for the `OpenEpisode`.

use std::sync::Arc;

use kraft_protocol::util::{Endpoint, FindingId, Timestamp};
use kraft_state::thresholds::MIN_OUTAGE_TIME;
use kraft_state::{ClusterKey, State};
use smallvec::SmallVec;

use super::Engine;
use super::episode::Episode;
use super::failure::Failure;
use super::failure_kind::Persistence;
use super::key::Detail;
use super::log::ExpertItem;
use super::open_episode::{EpisodeWriter, FailureSink, OpenEpisode};
use crate::vocabulary::component::Component;
use crate::vocabulary::finding::{Finding, FindingKey, FindingOrigin, LoggedFinding, add_client};
use crate::vocabulary::rule::{Rule, RuleRole};

/// The number of expert items in a PDU beyond which each rule only gets its first one. All are counted.
const MAX_ITEMS: usize = 100;

/// The output of the checks for one message or event. It adds expert items, and keeps the engine within its memory limits.
pub struct Recorder<'a> {
    engine: &'a mut Engine,
    state: &'a State,
    /// The message or event that is checked.
    pub(crate) origin: FindingOrigin,
    /// The rules of the expert items so far.
    shown: SmallVec<&'static Rule, 4>,
    /// Whether successes and recoveries do not count, because the receiver of the message has already closed the connection.
    pub(crate) ignores_successes: bool,
}

impl<'a> Recorder<'a> {
    /// Creates the recorder for a message or an event.
    pub fn new(engine: &'a mut Engine, state: &'a State, origin: FindingOrigin) -> Recorder<'a> {
        Recorder {
            engine,
            state,
            origin,
            shown: SmallVec::new(),
            ignores_successes: false,
        }
    }

    /// Records that a component works. This ends no episode, but a component that has never worked becomes a problem sooner.
    pub(crate) fn success(&mut self, component: Component) {
        if self.engine.depth.prepares_report() && !self.ignores_successes {
            Arc::make_mut(&mut self.engine.working).entry(component);
        }
    }

    /// Records a response of `server` to a request that has waited since `since`. Returns whether an outage of that server
    /// has held it up.
    pub(crate) fn end_wait(&mut self, server: Endpoint, since: Timestamp) -> bool {
        self.engine.outages.record_response(server, since, self.state.now)
    }

    /// Lets the checks of other components find the episode that a component has for a detail of an API.
    pub(crate) fn share(&mut self, api: i16, detail: Detail, component: Component) {
        /// A script may start a tool again and again.
        const MAX_SHARERS: usize = 1000;

        let sharers = self.engine.sharers.entry((api, detail));
        if sharers.len() < MAX_SHARERS && !sharers.contains(&component) {
            sharers.push(component);
        }
    }

    /// Counts a failure that gets no episode because there are too many, like one whose episode is evicted.
    pub(crate) fn count_untracked_failure(&mut self) {
        self.engine.evicted_episodes.serious += 1;
    }

    /// Records a finding that stands alone: a lint, or a symptom that this message or event proves. A symptom counts
    /// until the end of the capture, unless its rule has the option `can_end`.
    pub(crate) fn report(&mut self, finding: Finding) -> FindingId {
        self.report_for(Detail::of(&finding), finding)
    }

    /// Like [`report`](Recorder::report), for a symptom that a [recovery](Recorder::recovery) of this `detail` ends.
    pub(crate) fn report_for(&mut self, detail: Detail, finding: Finding) -> FindingId {
        self.report_at(self.origin.of(&finding), detail, finding)
    }

    /// Records that a part of a component works again. This ends those of its episodes for which `is_over` holds, such as
    /// `any_of` some symptoms. It never ends [damage](Persistence::Damage), or a reported finding without `can_end`.
    #[inline]
    pub(crate) fn recovery(&mut self, component: Component, detail: Detail, is_over: impl Fn(&Failure) -> bool) {
        if self.ignores_successes {
            return;
        }
        let ends =
            |episode: &&Arc<Episode>| episode.failure.persistence() != Persistence::Damage && is_over(&episode.failure);
        while let Some(episode) = self.engine.open.of_detail(component, detail).iter().find(ends).cloned() {
            self.recover(episode);
        }
    }

    /// Ends an episode here. For a topic or partition, the timeline also lists the recovery.
    fn recover(&mut self, episode: Arc<Episode>) {
        let location = self.origin.location;
        if let (Detail::Target(_), Some(pdu), Some(cause)) =
            (episode.failure.detail, location.pdu, episode.causes.first())
        {
            self.engine.log.recoveries.push((pdu, *cause));
        }
        self.engine.end(episode, Some(location), &self.state.capture.clock);
    }

    /// Ends the episodes with this symptom of a component, or of one `detail`, without any evidence that it works again.
    pub(crate) fn end_without_recovery(&mut self, component: Component, detail: Option<Detail>, symptom: &Rule) {
        let open = match detail {
            Some(detail) => self.engine.open.of_detail(component, detail),
            None => self.engine.open.of(component),
        };
        let ended: Vec<_> = open
            .iter()
            .filter(|episode| episode.failure.symptom == symptom)
            .cloned()
            .collect();
        for episode in ended {
            self.engine.end(episode, None, &self.state.capture.clock);
        }
    }

    /// Removes the [current](Engine::current) episode with this symptom, because it has turned out to be no failure.
    pub(crate) fn retract(&mut self, component: Component, symptom: &Rule) {
        self.engine.discard_current(component, symptom);
    }

    /// Counts a finding in the log, and adds its expert item unless an earlier one stands for its repetitions.
    fn log(
        &mut self,
        key: FindingKey,
        origin: FindingOrigin,
        finding: Finding,
        episode: Option<&Episode>,
    ) -> FindingId {
        let known = self.engine.log.count_repetition(key, &origin);
        let id = known.unwrap_or_else(|| self.engine.log.new_id());

        let rule = finding.rule;
        let is_shown_once = finding.once_per.is_some() || origin.event.is_some();
        let is_due = rule.expert_item.is_some() && (known.is_none() || !is_shown_once);
        if is_due && (self.shown.len() < MAX_ITEMS || !self.shown.contains(&rule)) {
            self.shown.push(rule);
            let item = ExpertItem::new(id, &finding, origin.location, is_shown_once);
            self.engine.log.show(item);
        } else if !rule.is_only_in_report() {
            // The PDU gets no item, but a report for a display filter still has to count it.
            if let Some(pdu) = origin.location.pdu {
                self.engine.log.repeats.push((pdu, id));
            }
        }

        if known.is_none() {
            let mut logged = LoggedFinding::new(id, finding, origin, self.state);

            if let Some(episode) = episode {
                self.count_earlier_attempts(&mut logged, episode);
            }
            self.engine.log.insert(key, logged);
        }
        id
    }

    /// Counts the earlier attempts of an episode as occurrences of a new cause, because some causes are only reported
    /// after several attempts. Does not do so if a cause of at least the same severity already covers them.
    fn count_earlier_attempts(&self, cause: &mut LoggedFinding, episode: &Episode) {
        if episode.failure.is_snapshot() {
            episode.copy_attempts_to(cause);
            return;
        }
        let streak = episode.streak;
        let previous = episode.causes.last().and_then(|id| self.engine.log.get(*id));
        let is_covered = previous.is_some_and(|previous| {
            previous.finding.rule.info.severity >= cause.finding.rule.info.severity
                && previous.occurrences.last.frame >= streak.first.frame
        });
        if streak.count > 1 && !episode.failure.symptom.is_state && !is_covered {
            cause.occurrences = streak;
            cause.frames = episode.frames.since(streak.first);
            cause.clients.clone_from(&episode.earlier_clients);
            add_client(&mut cause.clients, cause.origin.attributes.client);
        }
    }
}

impl FailureSink for Recorder<'_> {
    fn engine(&self) -> &Engine {
        self.engine
    }

    fn failure(&mut self, component: Component, mut failure: Failure) -> OpenEpisode<'_> {
        self.engine.evict_at_limit(self.state);
        if let Some(server) = self.origin.attributes.server {
            let state = self.state;
            let has_id = |cluster: &ClusterKey| state.cluster_id(*cluster).is_some();
            failure.seen_in = state.known_cluster_at(server);
            failure.seen_beside = Some(state.cluster_at(server)).filter(has_id);
        }
        // The frame of an event may have no PDU by which a display filter could select it.
        if self.origin.event.is_some() {
            self.engine.mark_evidence(self.origin.location.at.frame);
        }
        // The causes of a failure are about the same error code.
        let mut origin = self.origin;
        origin.attributes.error = failure.attributes.error;
        let episode = self.engine.take_episode(component, failure, &self.state.capture.clock);
        self.engine.outages.record_failure(&episode);
        OpenEpisode::new(self, origin, episode)
    }

    /// Stores a snapshot of the stall, so that a report still has it after the state has forgotten it.
    fn stall(&mut self, component: Component, mut failure: Failure) -> Option<OpenEpisode<'_>> {
        if failure.is_harmless(self.state) {
            return None;
        }
        // A held state has lasted until now, even if its last evidence is older.
        if failure.persistence() == Persistence::Held {
            failure.last = self.origin.location;
        }
        // The text contains the offsets of this stall, so it must not be merged with other stalls.
        let start = failure.first.at.frame;
        let failure = failure
            .lasting(Persistence::Snapshot)
            .normal_for(MIN_OUTAGE_TIME)
            .separate_for(start);

        // Snapshots that overlap are of the same stall, and only the more serious one is kept. One that can be a problem
        // outranks one that is at most a warning, and otherwise the longer one wins.
        let seriousness = |stall: &Failure| (!stall.is_mitigated(), stall.seen().duration());
        let mut causes = SmallVec::new();
        if let Some(earlier) = self.engine.open_stall(component, failure.detail).cloned() {
            if !earlier.failure.overlaps(&failure) {
                self.engine.end(earlier, None, &self.state.capture.clock);
            } else if seriousness(&earlier.failure) > seriousness(&failure) {
                return None;
            } else {
                causes.clone_from(&earlier.causes);
                self.engine.discard(&earlier);
            }
        }
        let mut episode = self.failure(component, failure);
        episode.explained_by(causes);
        Some(episode)
    }
}

impl EpisodeWriter for Recorder<'_> {
    fn log_cause(
        &mut self,
        key: FindingKey,
        mut origin: FindingOrigin,
        cause: Finding,
        episode: &Episode,
    ) -> FindingId {
        // A stall is found in the state, so the current message need not show it.
        if episode.failure.is_snapshot() {
            origin = episode.failure.origin(episode.component);
        }
        self.log(key, origin, cause, Some(episode))
    }

    fn report_at(&mut self, origin: FindingOrigin, detail: Detail, finding: Finding) -> FindingId {
        // A broker is only known as a node until it registers. Its episode needs the same key before and after that.
        let component = origin.component.as_node();
        let is_lint = finding.rule.role == RuleRole::Lint;
        // An episode that cannot end changes no expert item, so only a report needs it.
        if !is_lint && (finding.rule.can_end || self.engine.depth.prepares_report()) {
            // Such a failure has no text, so the finding is attached like a cause, and becomes the text of its entry.
            let failure = Failure::of_finding(&finding, &origin, detail);
            return self.failure(component, failure).record_cause(finding);
        }

        // Without an episode, the key must tell senders and details apart. It has the topic or partition already.
        let sender = if is_lint { origin.affected() } else { component };
        let part = if matches!(detail, Detail::Target(_)) {
            Detail::Whole
        } else {
            detail
        };
        let key = finding
            .key(origin.event)
            .and(origin.attributes.cluster)
            .and((sender, part));
        self.engine.evict_at_limit(self.state);
        self.log(key, origin, finding, None)
    }

    fn backdate(&mut self, note: FindingId, episode: &Episode) {
        let Some(logged) = self.engine.log.get(note).filter(|logged| logged.occurrences.count == 1) else {
            return;
        };
        let mut logged = LoggedFinding::clone(logged);
        self.count_earlier_attempts(&mut logged, episode);
        if let Some(stored) = self.engine.log.findings.get_mut(&note) {
            *stored = Arc::new(logged);
        }
    }

    fn keep_open(&mut self, episode: Arc<Episode>) {
        self.engine.keep(episode, self.state);
    }

    fn end_at_last_evidence(&mut self, episode: Arc<Episode>) {
        let last = episode.failure.last;
        self.engine.end(episode, Some(last), &self.state.capture.clock);
    }
}
