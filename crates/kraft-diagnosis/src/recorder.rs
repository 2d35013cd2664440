//! The interface through which checks record failures, their causes, and successes.
//!
//! CONTRIBUTING.md has all of it in one table.

use std::ops::Deref;
use std::rc::Rc;

use kraft_protocol::util::{FindingId, PduRef};
use kraft_state::thresholds::{MAX_FAILOVER_TIME, MIN_OUTAGE_TIME};
use kraft_state::{Occurrences, State};
use smallvec::SmallVec;

use super::circumstance::Circumstance;
use super::component::Component;
use super::engine::Engine;
use super::episode::{Detail, Episode, Failure, Persistence};
use super::finding::{Finding, FindingKey, FindingOrigin, LoggedFinding, add_client, hash_of};
use super::log::ExpertItem;
use super::rule::{Rule, RuleRole};
use super::sentence::Sentence;

/// The number of expert items in a PDU beyond which each rule only gets its first one. All are counted.
const MAX_ITEMS: usize = 100;

/// Records what the checks find in one message, in one event, or at the end of the capture.
pub struct Recorder<'a> {
    engine: &'a mut Engine,
    state: &'a State,
    /// At the end of the capture, this is the last evidence of the latest failure.
    origin: FindingOrigin,
    /// The rules of the expert items so far.
    shown: SmallVec<[&'static Rule; 4]>,
    /// Whether successes and recoveries do not count, because the receiver of the message does not read it.
    pub(crate) ignores_successes: bool,
}

impl Deref for Recorder<'_> {
    type Target = Engine;

    fn deref(&self) -> &Engine {
        self.engine
    }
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

    /// Runs the `checks` for the end of the capture on a [copy](Engine::copy_for_end) of the engine, and returns that.
    pub(crate) fn at_end(engine: &Engine, state: &State, checks: fn(&State, &mut Recorder)) -> Engine {
        let mut copy = engine.copy_for_end();
        let origin = FindingOrigin::in_frame(state.latest_frame(), Component::Quorum(state.unknown_cluster()));
        let mut out = Recorder::new(&mut copy, state, origin);
        checks(state, &mut out);
        out.release_unconfirmed();
        drop(out);
        let open: Vec<_> = copy.open.iter().cloned().collect();
        for episode in open {
            copy.close_past(&episode, episode.length(state.now, &state.capture.clock));
        }
        copy
    }

    /// The message or event that is checked.
    pub(crate) const fn origin(&self) -> &FindingOrigin {
        &self.origin
    }

    /// Records that a component works.
    pub(crate) fn success(&mut self, component: Component) {
        if self.depth.prepares_report() && !self.ignores_successes {
            Rc::make_mut(&mut self.engine.working).entry(component);
        }
    }

    /// Records that a component does not work. Returns its episode, to which the caller adds the cause.
    pub(crate) fn failure(&mut self, component: Component, failure: Failure) -> OpenEpisode<'_, 'a> {
        self.engine.make_room(self.state);
        if self.is_at_end {
            self.origin = origin_at_last_evidence(component, &failure);
        } else if self.origin.event.is_some() {
            self.engine.mark_evidence(self.origin.location.at.frame);
        }
        // A note that explains this failure is about the same error.
        self.origin.attributes.error = failure.attributes.error;
        let episode = self.engine.take_episode(component, failure, &self.state.capture.clock);
        OpenEpisode {
            out: self,
            episode,
            is_over: false,
        }
    }

    /// Like [`failure`](Recorder::failure), for an episode that ends with its last evidence.
    pub(crate) fn past_failure(&mut self, component: Component, failure: Failure) -> OpenEpisode<'_, 'a> {
        let mut episode = self.failure(component, failure);
        episode.is_over = true;
        episode
    }

    /// Like [`failure`](Recorder::failure), for one that is inferred from the absence of a message since its start, such
    /// as a request to leave. Returns `None` if the capture may lack that message.
    pub(crate) fn absence(&mut self, component: Component, failure: Failure) -> Option<OpenEpisode<'_, 'a>> {
        let failure = failure.without_gap(component, self.state)?;
        Some(self.failure(component, failure))
    }

    /// Records a stall: a failure that a check derives from the accumulated state, including its start time. The state
    /// forgets it when the component goes on or is replaced. So the check runs for the messages that show it, as well
    /// as at the end.
    ///
    /// Stalls of one detail that overlap are one episode, which a [recovery](Recorder::recovery) ends. Returns `None` if the
    /// failure adds nothing to what is recorded.
    pub(crate) fn stall(&mut self, component: Component, failure: Failure) -> Option<OpenEpisode<'_, 'a>> {
        let length = failure.length(self.state.now, &self.state.capture.clock);
        let is_alarm = !failure.is_excused() && !failure.is_normal_step(length);
        let earlier = self.open_stall(component, failure.detail).cloned();
        if !self.is_at_end {
            return if is_alarm {
                self.snapshot(component, failure, earlier)
            } else {
                None
            };
        }
        match earlier.filter(|earlier| earlier.overlaps(&failure)) {
            Some(same) if !is_alarm && same.seen().duration() >= MIN_OUTAGE_TIME => return None,
            Some(same) => self.engine.discard(&same),
            None => {}
        }
        Some(self.failure(component, failure))
    }

    /// Records a stall as it is now. Of two that overlap, the one that is less likely intended stays, or else the longer one.
    fn snapshot(
        &mut self,
        component: Component,
        mut failure: Failure,
        earlier: Option<Rc<Episode>>,
    ) -> Option<OpenEpisode<'_, 'a>> {
        if failure.persistence() == Persistence::Held {
            failure.last = self.origin.location;
        }
        // The text contains the offsets of this stall, so it must not be merged with other stalls.
        let start = failure.first.at.frame;
        let failure = failure
            .lasting(Persistence::Snapshot)
            .normal_for(MIN_OUTAGE_TIME)
            .separate_for(start);

        let weight = |stall: &Failure| (!stall.is_mitigated(), stall.seen().duration());
        let mut causes = SmallVec::new();
        match earlier {
            Some(earlier) if !earlier.overlaps(&failure) => self.engine.end(earlier, None, &self.state.capture.clock),
            Some(same) if weight(&same) > weight(&failure) => return None,
            Some(same) => {
                causes.clone_from(&same.causes);
                self.engine.discard(&same);
            }
            None => {}
        }
        let mut episode = self.failure(component, failure);
        episode.explained_by(causes);
        Some(episode)
    }

    /// At the end of the capture, ends each `Held` episode at its last evidence if a capture gap may hide its recovery.
    /// Such an episode is dropped if it is shorter than `MAX_FAILOVER_TIME`.
    fn release_unconfirmed(&mut self) {
        let is_unconfirmed = |episode: &&Rc<Episode>| {
            if episode.persistence() != Persistence::Held {
                false
            } else if let Detail::Server(_) = episode.detail {
                // One connection shows this state and would show its end, so gaps in others do not matter.
                self.state.capture.clock.is_interrupted_since(episode.last.at.frame)
            } else {
                let senders = episode.senders(episode.component, self.state);
                !self.state.would_show(senders, episode.last.at)
            }
        };
        let unconfirmed: Vec<_> = self.open.iter().filter(is_unconfirmed).cloned().collect();
        for mut episode in unconfirmed {
            self.engine.discard(&episode);
            if episode.seen().duration() >= MAX_FAILOVER_TIME {
                Rc::make_mut(&mut episode).release();
                self.engine.end(episode, None, &self.state.capture.clock);
            }
        }
    }

    /// Records a finding that stands alone: a lint, or a symptom with its own expert item.
    pub(crate) fn report(&mut self, finding: Finding) -> FindingId {
        self.report_for(finding.target.map_or(Detail::Whole, Detail::Target), finding)
    }

    /// Like [`report`](Recorder::report), for a symptom that a success of this `detail` ends.
    pub(crate) fn report_for(&mut self, detail: Detail, finding: Finding) -> FindingId {
        let origin = self.origin_of(&finding);
        let key = self.key_of(&finding).and(origin.attributes.cluster);
        let is_lint = finding.rule.role == RuleRole::Lint;
        // Only a report needs an episode that cannot end.
        if is_lint || (!self.depth.prepares_report() && !finding.rule.can_end) {
            let owner = if is_lint {
                origin.affected()
            } else {
                origin.component.as_node()
            };
            self.engine.make_room(self.state);
            // The key has the target already.
            let part = if matches!(detail, Detail::Target(_)) {
                Detail::Whole
            } else {
                detail
            };
            return self.log(key.and((owner, part)), finding, None);
        }
        let mut failure = Failure::new(finding.rule, origin.location).of(detail);
        failure.variant = key;
        self.open_for(failure, &origin, finding)
    }

    /// At the end of the capture, records a finding about a component that the messages `seen` have shown.
    pub(crate) fn conclude(&mut self, component: Component, seen: Occurrences<PduRef>, finding: Finding) -> FindingId {
        let failure = Failure::repeated(finding.rule, seen).separate_for((self.key_of(&finding), seen.first.pdu));
        let origin = FindingOrigin {
            component,
            attributes: failure.attributes,
            ..self.origin
        };
        self.open_for(failure, &origin, finding)
    }

    /// Records the failure that a finding describes.
    fn open_for(&mut self, mut failure: Failure, origin: &FindingOrigin, finding: Finding) -> FindingId {
        failure.attributes = origin.attributes;
        let persistence = if finding.rule.can_end {
            Persistence::Final
        } else {
            Persistence::Damage
        };
        // A node may turn out to be a broker before the success that ends the episode.
        let component = if self.is_at_end {
            origin.component
        } else {
            origin.component.as_node()
        };
        self.failure(component, failure.lasting(persistence))
            .record_cause(finding)
    }

    /// Records that a part of a component works again. This ends those of its episodes for which `is_over` holds, such as
    /// [`any_of`] some symptoms.
    #[inline]
    pub(crate) fn recovery(&mut self, component: Component, detail: Detail, is_over: impl Fn(&Failure) -> bool) {
        if self.ignores_successes {
            return;
        }
        let is_over = |episode: &&Rc<Episode>| episode.persistence() != Persistence::Damage && is_over(episode);
        while let Some(episode) = self.open.of_detail(component, detail).iter().find(is_over).cloned() {
            self.recover(episode);
        }
    }

    fn recover(&mut self, episode: Rc<Episode>) {
        let location = self.origin.location;
        if let (Detail::Target(_), Some(pdu), Some(cause)) = (episode.detail, location.pdu, episode.causes.first()) {
            self.engine.log.recoveries.push((pdu, *cause));
        }
        self.engine.end(episode, Some(location), &self.state.capture.clock);
    }

    /// Ends the episodes with this symptom of a component, or of one `detail`, without any evidence that it works again.
    pub(crate) fn end_without_recovery(&mut self, component: Component, detail: Option<Detail>, symptom: &Rule) {
        let open = match detail {
            Some(detail) => self.open.of_detail(component, detail),
            None => self.open.of(component),
        };
        let ended: Vec<_> = open
            .iter()
            .filter(|episode| episode.symptom == symptom)
            .cloned()
            .collect();
        for episode in ended {
            self.engine.end(episode, None, &self.state.capture.clock);
        }
    }

    /// Removes the [current](Engine::current) episode with this symptom, because it has turned out to be no failure.
    pub(crate) fn retract(&mut self, component: Component, symptom: &Rule) {
        if let Some(episode) = self.current(component, symptom).cloned() {
            self.engine.discard(&episode);
        }
    }

    /// At the end of the capture, ends the open episodes with these symptoms if the state shows that they are over.
    pub(crate) fn resolve(&mut self, symptoms: &[&Rule], is_over: impl Fn(&Episode, &State) -> bool) {
        for episode in self.with_symptoms(symptoms) {
            if episode.is_open() && is_over(&episode, self.state) {
                let last = episode.last;
                self.engine.end(episode, Some(last), &self.state.capture.clock);
            }
        }
    }

    /// Counts a failure that gets no episode because there are too many, like one whose episode is evicted.
    pub(crate) fn count_untracked_failure(&mut self) {
        self.engine.evicted_episodes.serious += 1;
    }

    /// At the end of the capture, adds a circumstance to the episodes with these symptoms to which it `applies`.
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

    /// At the end of the capture, lets a check change the words, causes and circumstances of the open and past episodes
    /// with these symptoms, and of each of their periods. The closure returns whether to keep the episode or period.
    pub(crate) fn revise(&mut self, symptoms: &[&Rule], revise: impl Fn(&mut Episode, &Engine) -> bool) {
        for mut episode in self.with_symptoms(symptoms) {
            self.engine.discard(&episode);
            let sum = Rc::make_mut(&mut episode);
            sum.parts.retain_mut(|part| {
                part.causes = self.engine.causes_during(&sum.causes, part.extent());
                revise(part, self.engine)
            });
            if revise(sum, self.engine) {
                self.engine.restore(episode);
            }
        }
    }

    /// At the end of the capture, removes the episodes of groups and partitions whose state is a mix of two clusters. An
    /// error that a server has sent is true in either.
    pub(crate) fn retract_mixed(&mut self) {
        let namespaces = self.state.names.namespaces();
        let is_mixed = |episode: &&Rc<Episode>| {
            episode.attributes.error.is_none()
                && episode
                    .component
                    .group_and_topic()
                    .any(|name| namespaces.is_mixed(name))
        };
        let mixed: Vec<_> = self.episodes().filter(is_mixed).cloned().collect();
        for episode in mixed {
            self.engine.discard(&episode);
        }
    }

    /// At the end of the capture, withdraws the causes with this rule that later traffic has refuted. Their expert items stay.
    pub(crate) fn withdraw(&mut self, rule: &Rule, is_refuted: impl Fn(&LoggedFinding) -> bool) {
        self.engine
            .log
            .findings
            .retain(|_, finding| finding.rule != rule || !is_refuted(finding));
    }

    /// At the end of the capture, replaces the text and the remedy of a cause, for a conclusion that is drawn from
    /// several findings. Its expert items stay.
    pub(crate) fn reword(&mut self, cause: FindingId, text: Sentence, remedy: &'static str) {
        if let Some(logged) = self.engine.log.findings.get_mut(&cause) {
            let finding = &mut Rc::make_mut(logged).finding;
            finding.text = text;
            finding.remedy = remedy.into();
        }
    }

    /// At the end of the capture, adds a cause to the open and past episodes of a component that it explains.
    pub(crate) fn explain(&mut self, component: Component, cause: FindingId, is_explained: impl Fn(&Episode) -> bool) {
        for episode in self
            .engine
            .open
            .of_mut(component)
            .iter_mut()
            .chain(self.engine.past.of_mut(component))
        {
            if is_explained(episode) {
                Rc::make_mut(episode).add_cause(cause);
            }
        }
    }

    fn with_symptoms(&self, symptoms: &[&Rule]) -> Vec<Rc<Episode>> {
        self.episodes()
            .filter(|episode| symptoms.contains(&episode.symptom))
            .cloned()
            .collect()
    }

    fn origin_of(&self, finding: &Finding) -> FindingOrigin {
        let mut origin = self.origin;
        if let Some(component) = finding.component {
            origin.component = component;
            origin.attributes.client = None;
        }
        origin.attributes.target = finding.target.or(origin.attributes.target);
        origin
    }

    /// Tells a finding from the others of its episode or sender.
    fn key_of(&self, finding: &Finding) -> FindingKey {
        let key = match finding.once_per {
            Some(key) => key,
            None if self.origin.event.is_some() => 0,
            None if finding.rule.violation.is_some() => hash_of(&finding.text),
            None => hash_of((&finding.text, &finding.remedy)),
        };
        FindingKey {
            hash: hash_of((finding.rule.name, key)),
            target: finding.target,
        }
    }

    /// Counts a finding in the log, and shows it if it is due.
    fn log(&mut self, key: FindingKey, finding: Finding, episode: Option<&Episode>) -> FindingId {
        let origin = match episode {
            Some(stall) if stall.is_snapshot() => origin_at_last_evidence(stall.component, stall),
            _ => self.origin_of(&finding),
        };

        let known = self.engine.log.repeat(key, &origin);
        let id = known.unwrap_or_else(|| self.engine.log.new_id());

        let rule = finding.rule;
        let counts_repetitions = finding.once_per.is_some() || origin.event.is_some();
        let is_due = rule.has_expert_item && (known.is_none() || !counts_repetitions);
        if is_due && (self.shown.len() < MAX_ITEMS || !self.shown.contains(&rule)) {
            self.shown.push(rule);
            let item = ExpertItem::new(id, &finding, origin.location, counts_repetitions);
            self.engine.log.show(item);
        } else if let (Some(pdu), false) = (origin.location.pdu, rule.is_only_in_report()) {
            self.engine.log.repeats.push((pdu, id));
        }

        if known.is_none() {
            let mut logged = LoggedFinding::new(id, finding, origin, self.state);

            if let Some(episode) = episode {
                self.adopt_attempts(&mut logged, episode);
            }
            self.engine.log.insert(key, logged);
        }
        id
    }

    /// Counts the earlier attempts of an episode as occurrences of a new cause, because some causes are only reported
    /// after several attempts. Does not do so if a cause of at least the same severity already covers them.
    fn adopt_attempts(&self, cause: &mut LoggedFinding, episode: &Episode) {
        if self.is_at_end || episode.is_snapshot() {
            cause.finding.evidence = episode.first.pdu;
            cause.occurrences = episode.seen();
            cause.frames = episode.frames.clone();
            return;
        }
        let streak = episode.streak;
        let previous = episode.causes.last().and_then(|id| self.engine.log.get(*id));
        let is_taken = previous.is_some_and(|previous| {
            previous.rule.severity >= cause.rule.severity && previous.occurrences.last.frame >= streak.first.frame
        });
        if streak.count > 1 && !episode.symptom.is_state && !is_taken {
            cause.occurrences = streak;
            cause.frames = episode.frames.since(streak.first);
            cause.clients.clone_from(&episode.earlier_clients);
            add_client(&mut cause.clients, cause.origin.attributes.client);
        }
    }
}

/// The origin for the causes of a failure that was found in the state, and not in the current message.
fn origin_at_last_evidence(component: Component, failure: &Failure) -> FindingOrigin {
    FindingOrigin {
        location: failure.last,
        event: None,
        component,
        attributes: failure.attributes.with(component),
    }
}

/// The episode to which a failure was just added. It is stored when this is dropped.
pub(crate) struct OpenEpisode<'r, 'a> {
    out: &'r mut Recorder<'a>,
    episode: Rc<Episode>,
    is_over: bool,
}

impl Deref for OpenEpisode<'_, '_> {
    type Target = Episode;

    fn deref(&self) -> &Episode {
        &self.episode
    }
}

impl Drop for OpenEpisode<'_, '_> {
    fn drop(&mut self) {
        self.out.origin.attributes.error = None;
        let episode = Rc::clone(&self.episode);
        if self.is_over {
            self.out
                .engine
                .end(episode, Some(self.episode.last), &self.out.state.capture.clock);
        } else {
            self.out.engine.keep(episode, self.out.state);
        }
    }
}

impl OpenEpisode<'_, '_> {
    /// Names the cause of the episode, if one was found, and returns its id. A note also has an episode of its own, so it can
    /// outlast this one. A lint is only shown.
    pub(crate) fn because(&mut self, finding: impl Into<Option<Finding>>) -> Option<FindingId> {
        Some(self.record_cause(finding.into()?))
    }

    fn record_cause(&mut self, finding: Finding) -> FindingId {
        let rule = finding.rule;
        let id = if rule.role == RuleRole::Cause || rule == self.symptom {
            let key = self.key_of(&finding);
            self.out.log(key, finding, Some(&self.episode))
        } else {
            self.out.report(finding)
        };
        if rule.role != RuleRole::Lint {
            self.explained_by(Some(id));
        }
        id
    }

    /// Whether the episode has this cause already. It is then only counted, so its words need not be made again.
    pub(crate) fn knows(&self, cause: &Finding) -> bool {
        self.out.engine.log.has_key(self.key_of(cause))
    }

    fn key_of(&self, cause: &Finding) -> FindingKey {
        self.out.key_of(cause).and(self.number)
    }

    /// Names causes that are already recorded, because they explain other symptoms, too.
    pub(crate) fn explained_by(&mut self, causes: impl IntoIterator<Item = FindingId>) {
        for cause in causes {
            Rc::make_mut(&mut self.episode).add_cause(cause);
        }
    }

    /// Shares the causes that `explains` selects from the open episodes of another component or detail.
    pub(crate) fn inherit(&mut self, component: Component, detail: Detail, explains: impl Fn(&LoggedFinding) -> bool) {
        for cause in self.out.engine.open_causes(component, detail) {
            if explains(cause) {
                Rc::make_mut(&mut self.episode).add_cause(cause.id);
            }
        }
    }
}

/// Selects the failures with one of these symptoms, or the causes with one of these rules.
pub(crate) fn any_of<T: AsRef<Rule>>(rules: &[&Rule]) -> impl Fn(&T) -> bool {
    move |recorded| rules.contains(&recorded.as_ref())
}
