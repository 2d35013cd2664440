//! Judges each episode at the end of the capture, and picks its best cause. Nothing is deleted because of another
//! problem: what follows from one is later [folded](super::incident) under it.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use foldhash::{HashMap, HashSet};
use kraft_protocol::bytes::Severity;
use kraft_protocol::schema::error_codes::{ClientReaction, code};
use kraft_protocol::schema::errors::client_reaction;
use kraft_protocol::util::{Endpoint, FindingId, OrderBy, TimeDelta};
use kraft_state::facts::redirects::is_unavailable;
use kraft_state::thresholds::{MAX_NORMAL_WAIT, MIN_OUTAGE_TIME};
use kraft_state::{ClusterKey, Occurrences, State};

use crate::engine::Engine;
use crate::engine::episode::{Episode, MAX_CAUSES};
use crate::engine::failure::{Detail, Persistence};
use crate::engine::log::ExpertLog;
use crate::engine::status::{Judgment, judge};
use crate::engine::store::EpisodeStore;
use crate::vocabulary::component::{Component, ComponentKind, Status};
use crate::vocabulary::finding::{Citation, EventLabel, Finding, Location, LoggedFinding};
use crate::vocabulary::frames::FrameSet;
use crate::vocabulary::hash::hash_of;
use crate::vocabulary::outcomes::ConnectionOutcome;
use crate::vocabulary::period::{EntryState, Period};
use crate::vocabulary::rule::{Blame, Claim, Rule, RuleRole};
use crate::vocabulary::sentence::Certainty;

/// An episode of one component with its status, and with its cause if one is known.
#[derive(Clone, Debug)]
pub struct JudgedEpisode {
    /// The component, under its latest name.
    pub component: Component,
    /// The episode, or all episodes with its key.
    pub episode: Arc<Episode>,
    /// The status, which decides the section of the report.
    pub status: Status,
    /// What is known about the end of the problem.
    pub state: EntryState,
    /// The time from the start of the first failure to the last evidence, or to the end of a held state.
    pub period: Period,
    /// Whether the problem lies in the past. Damage stays, but is over once no more is done.
    pub is_over: bool,
    /// Whether the failure is too brief for an entry of its own.
    pub(crate) is_blip: bool,
    /// The words of the symptom. `None` if the headline stands alone.
    pub symptom: Option<Arc<LoggedFinding>>,
    /// The finding that explains or shows the problem, or else the symptom.
    pub headline: Arc<LoggedFinding>,
    /// The violation of the protocol from which the symptom follows, if there is one.
    pub(crate) follows_from: Option<FindingId>,
}

impl JudgedEpisode {
    /// The separate times at which the problem has shown. There are several if only its recurrence makes it serious.
    pub(crate) fn periods(&self) -> Vec<Period> {
        let parts = self.episode.parts.iter().map(Episode::extent);
        let mut periods: Vec<_> = parts
            .filter(|part| part.is_near(self.period, TimeDelta::ZERO))
            .collect();
        match periods.last_mut() {
            Some(latest) => *latest = Period::between(latest.first, self.period.last),
            None => periods.push(self.period),
        }
        // If the entry only describes some of the errors of its episode, it only has their times.
        if self.explained_symptom().is_none() && self.headline.origin.attributes.error.is_some() {
            let own = self.headline.period();
            periods = Vec::from_iter(periods.iter().filter_map(|period| period.overlap(own)));
            if periods.is_empty() {
                periods.push(own);
            }
        }
        periods
    }

    /// Whether the problem holds between its attempts, and the next one is not overdue.
    pub fn may_go_on(&self) -> bool {
        (self.episode.failure.is_continuous() || self.is_outage()) && !self.is_over
    }

    /// Whether the problem is one error response or one failed connection.
    pub(crate) fn is_single_error(&self) -> bool {
        let failure = &self.episode.failure;
        failure.attempts == 1 && (failure.attributes.error.is_some() || failure.outcome.is_some())
    }

    /// The time in which the problem can explain others. An error or damage does not last beyond its evidence.
    pub(crate) fn reach(&self, state: &State) -> Period {
        if self.may_go_on() && self.status <= Status::Warning {
            self.period
                .join(Period::between(self.period.first, self.episode.judged_at(state)))
        } else {
            self.period
        }
    }

    /// Whether the problem only shows that a client has had to wait or to retry.
    pub fn is_waiting_client(&self) -> bool {
        matches!(self.component, Component::Client(..))
            && self.is_unexplained_wait()
            && !self.episode.failure.symptom.is_state
    }

    /// Whether the problem only says that a server is slow, without a cause.
    pub fn is_bare_slowness(&self) -> bool {
        self.episode.failure.is_slowness() && self.headline.finding.rule == self.episode.failure.symptom
    }

    /// Whether the problem is an effect that cannot be undone, such as lost or duplicated records.
    pub fn is_damage(&self) -> bool {
        self.episode.failure.persistence() == Persistence::Damage && self.status <= Status::Warning
    }

    /// Whether the problem only repeats an error that healthy clients get, too. The table of errors has those.
    fn is_routine(&self, state: &State) -> bool {
        const TOPIC_EXISTS: i64 = code("TOPIC_ALREADY_EXISTS");
        const UNKNOWN_TOPIC: i64 = code("UNKNOWN_TOPIC_OR_PARTITION");

        let (Component::Client(client, Some(api)), Some(error)) =
            (self.component, self.headline.origin.attributes.error)
        else {
            return false;
        };
        if self.headline.finding.rule.claim != Claim::ErrorCode || self.status <= Status::Warning {
            return false;
        }
        if self.status == Status::Resolved && error == UNKNOWN_TOPIC {
            // The topic was being created.
            return self.period.length() < MIN_OUTAGE_TIME;
        }

        // If the client stopped after the error, the error may have made a command-line tool fail.
        let mut activity = state
            .clients
            .get(client)
            .into_iter()
            .flat_map(|client| state.activity_of(client));
        let has_gone_on = self.is_over && activity.any(|(_, work)| work.last_request_at > self.period.last.time);
        let is_brief_retry = self.symptom.is_none() && client_reaction(api, error) == ClientReaction::Retriable;
        error == TOPIC_EXISTS || (is_brief_retry && has_gone_on)
    }

    /// Whether the problem is a violation of the protocol.
    pub(crate) fn is_violation(&self) -> bool {
        self.headline.finding.rule.violation.is_some()
    }

    /// Whether the problem has no cause of its own, and a symptom that [follows from other faults](Rule::consequence).
    pub(crate) fn is_consequence(&self) -> bool {
        self.episode.failure.symptom.blame == Blame::Consequence
            && self.headline.finding.certainty() == Certainty::Symptom
            && !self.is_outage()
    }

    /// Whether the problem shows that a node is down or cannot be reached.
    pub fn is_outage(&self) -> bool {
        self.episode.failure.symptom.blame == Blame::Outage || self.headline.finding.rule.blame == Blame::Outage
    }

    /// Whether a server is late, silent or unavailable, and the capture shows no cause of that.
    pub(crate) fn is_unexplained_wait(&self) -> bool {
        let is_wait = match self.episode.failure.attributes.error {
            Some(code) => is_unavailable(code),
            None => {
                matches!(self.episode.failure.detail, Detail::Server(_)) || self.is_consequence() || self.is_outage()
            }
        };
        is_wait && self.headline.finding.certainty() == Certainty::Symptom
    }

    /// Whether a fault of the problem's server would explain it. Damage keeps that link even if it has a cause of its own,
    /// because such a cause only says why the fault was harmful.
    pub(crate) fn may_follow_from_its_server(&self) -> bool {
        self.is_unexplained_wait() || (self.is_damage() && self.episode.failure.symptom.blame == Blame::Consequence)
    }

    /// Whether a server has rejected a client for another reason than being unavailable.
    pub(crate) fn is_rejection(&self) -> bool {
        let failure = &self.episode.failure;
        let has_error = failure.attributes.error.is_some_and(|code| !is_unavailable(code));
        let is_of_client = self.component.client().is_some() || self.component.kind() == ComponentKind::Group;
        (has_error || failure.outcome == Some(ConnectionOutcome::Rejected)) && is_of_client
    }

    /// The server at which the problem shows, if there is one.
    pub fn server(&self) -> Option<Endpoint> {
        self.episode.server().or(self.headline.origin.attributes.server)
    }

    /// The cluster in which the problem shows, if it involves a node or a host.
    pub fn cluster(&self, state: &State) -> Option<ClusterKey> {
        let origin = &self.headline.origin;
        let of_finding = || origin.attributes.cluster_of(origin.component, state);
        self.episode.cluster_with(self.server(), state).or_else(of_finding)
    }

    /// The place where the component was seen working again. `None` if it was not.
    pub fn recovery(&self) -> Option<Location> {
        if self.state == EntryState::Ended {
            self.episode.recovered_at()
        } else {
            None
        }
    }

    /// The keys by which the problem is recognized while a capture grows. As more is seen, a component may get another
    /// symptom with the same cause. Each violation of the protocol is a problem of its own.
    pub fn keys(&self) -> [u64; 3] {
        let variant = if self.is_violation() {
            self.episode.failure.variant.hash
        } else {
            0
        };
        // A stuck group is described by whichever evidence is the best so far.
        let symptom = match (self.component, self.episode.failure.detail) {
            (Component::GroupPartition(..), Detail::Whole) if self.episode.failure.symptom.is_state => "stall",
            // Likewise, the symptom of a broker that is down may change.
            (Component::Broker(_), _) if self.is_outage() => "outage",
            _ => self.episode.failure.symptom.info.name,
        };
        [
            hash_of((self.component, symptom, variant)),
            hash_of((
                self.component.as_counted(),
                self.headline.finding.rule.info.name,
                variant,
            )),
            // The component may only be identified later.
            self.headline.finding.text.wording(),
        ]
    }

    /// The packets that the checks have chosen for the symptom and its cause.
    pub fn citations(&self) -> impl Iterator<Item = &Citation> {
        self.episode
            .failure
            .citations
            .iter()
            .chain(self.headline.finding.citation.as_deref())
    }

    /// Whether the problem only says in other words what another one says about the same component.
    pub fn restates(&self, other: &JudgedEpisode) -> bool {
        if self.component.as_node() != other.component.as_node() {
            return false;
        }
        let own_rules = self.rules();
        let mut restating = other.rules().into_iter().flat_map(|rule| rule.restated_by);
        restating.any(|rule| own_rules.contains(rule))
    }

    /// The rule of the symptom, and that of the headline.
    fn rules(&self) -> [&'static Rule; 2] {
        [self.episode.failure.symptom, self.headline.finding.rule]
    }

    /// The observation that the text of an entry describes: the symptom if it is shown, and otherwise the finding.
    pub fn described(&self) -> &LoggedFinding {
        self.explained_symptom().unwrap_or(&self.headline)
    }

    /// The symptom, if the headline is its cause. A finding that names no cause only describes it more precisely.
    pub fn explained_symptom(&self) -> Option<&LoggedFinding> {
        let symptom = self.symptom.as_deref()?;
        // A proven cause stands alone if it covers other attempts than the symptom, such as those for another topic.
        let cause = &self.headline;
        let attempts = symptom.occurrences.count;
        let has_other_count = attempts > 1 && attempts != cause.occurrences.count;
        let has_other_attempts = has_other_count && !cause.frames.is_subset_of(&symptom.frames);
        // The same goes for a cause that counts the attempts of all nodes of a quorum, whatever its certainty.
        let is_of_all_nodes =
            matches!(cause.origin.component, Component::Quorum(_)) && !matches!(self.component, Component::Quorum(_));
        match cause.finding.certainty() {
            Certainty::Symptom => None,
            Certainty::Proven if has_other_attempts => None,
            Certainty::Likely if has_other_attempts && is_of_all_nodes => None,
            Certainty::Proven | Certainty::Likely => Some(symptom),
        }
    }
}

/// The number of components of each kind that have each status.
pub type ComponentCounts = BTreeMap<ComponentKind, BTreeMap<Status, u64>>;

/// An episode of failed connections.
#[derive(Debug)]
pub struct FailedConnections {
    /// The address to which the client connects.
    pub server: Endpoint,
    /// The episode, which has an outcome.
    pub episode: Arc<Episode>,
    /// The best cause, or else the symptom.
    pub headline: Arc<LoggedFinding>,
    /// What is known about the end of the failures, as their entry would say.
    pub state: EntryState,
}

/// The episodes of a capture, judged as if it ended now.
pub struct JudgedCapture<'a> {
    /// Each problem of each component, before anything is grouped or folded.
    pub problems: Vec<JudgedEpisode>,
    /// The episodes in which connections have failed, however briefly.
    pub failed_connections: Vec<FailedConnections>,
    /// The failures that are too brief for an entry of their own. They count in an entry with their words and their time.
    pub(crate) blips: Vec<JudgedEpisode>,
    /// The findings that are symptoms themselves, and still hold.
    holding: HashSet<FindingId>,
    engine: Engine,
    state: &'a State,
}

impl<'a> JudgedCapture<'a> {
    /// Judges the episodes of `engine`, which is the copy that `checks::at_end` returns.
    pub fn new(engine: Engine, state: &'a State) -> JudgedCapture<'a> {
        let mut episodes: Vec<Arc<Episode>> = engine.episodes().cloned().collect();
        episodes.order_by(|episode| (episode.failure.first.at.frame, episode.component, episode.number));
        let standing_alone = engine.open.iter().filter(|episode| episode.failure.words.is_none());
        let holding = standing_alone.flat_map(|episode| &episode.causes).copied().collect();

        let mut judged = JudgedCapture {
            problems: Vec::new(),
            failed_connections: Vec::new(),
            blips: Vec::new(),
            holding,
            engine,
            state,
        };
        for episode in &episodes {
            judged.add_failed_connections(episode);
            let open = judged.engine.open.get(episode.component, &episode.failure).cloned();
            if episode.is_open() || open.is_none() {
                judged.add(episode, open.as_ref());
            }
        }

        // Some violations only count if the peer reacts to them.
        let with_reaction: HashSet<FindingId> = judged
            .problems
            .iter()
            .filter_map(|problem| problem.follows_from)
            .collect();
        judged.problems.retain(|problem| {
            !problem.headline.finding.rule.needs_reaction || with_reaction.contains(&problem.headline.id)
        });
        judged.drop_told_notes();
        judged.problems.retain(|problem| !problem.is_routine(state));
        judged
            .problems
            .order_by(|problem| (problem.headline.occurrences.first.frame, problem.headline.id));
        // Free memory for the rest of the report, which only needs the working components of the engine.
        judged.engine.log = ExpertLog::default();
        judged.engine.open = EpisodeStore::default();
        judged.engine.past = EpisodeStore::default();
        judged.problems.shrink_to_fit();
        judged
    }

    /// The number of episodes or of problems, whichever is higher. An episode may have many problems, or none.
    pub fn size(&self) -> usize {
        self.engine.episode_count().max(self.problems.len())
    }

    /// Judges all episodes with the key of `episode`. Returns `None` if they were normal steps.
    fn judge(&self, episode: &Episode) -> Option<Judgment> {
        let open = self.engine.open.get(episode.component, &episode.failure);
        let past = self.engine.past.get(episode.component, &episode.failure);
        let has_worked = self.engine.has_worked(episode.component);
        let now = open.or(past)?.judged_at(self.state).time;
        judge(open, past, has_worked, now, &self.state.capture.clock)
    }

    /// Adds the problems of all episodes with the key of `episode`.
    fn add(&mut self, episode: &Episode, open: Option<&Arc<Episode>>) {
        if let Some(judgment) = self.judge(episode) {
            self.add_periods(&judgment);
        }

        // The causes of a failure that no success has followed are worth a note, even if it cannot be judged. After a
        // redirect, that success is at another broker.
        let Some(open) = open
            .filter(|open| open.failure.words.is_some() && !open.failure.is_redirect() && !open.failure.is_snapshot())
        else {
            return;
        };
        let is_stale = open.failure.is_stale(self.state.now);
        let causes = self.all_causes(open);
        let best = causes.iter().find(|cause| fits(cause, open));
        for cause in &causes {
            let says_more = |best: &Arc<LoggedFinding>| {
                rank(&cause.finding) == rank(&best.finding)
                    || (cause.finding.rule != best.finding.rule && cause.finding.certainty() != Certainty::Symptom)
            };
            if cause.finding.rule.role == RuleRole::Cause && (!fits(cause, open) || best.is_some_and(says_more)) {
                self.problems.push(JudgedEpisode {
                    component: self.latest_component(open),
                    episode: Arc::clone(open),
                    status: Status::Note,
                    state: if is_stale || !cause.period().reaches(self.state.now) {
                        EntryState::LastSeen
                    } else {
                        EntryState::Ongoing
                    },
                    period: cause.period(),
                    is_over: is_stale,
                    is_blip: false,
                    symptom: None,
                    headline: Arc::clone(cause),
                    follows_from: None,
                });
            }
        }
    }

    /// Adds the problems of a judged symptom, separately for each period if the periods may be different incidents.
    /// `whole` is the judgment of all periods together, so that flapping still counts.
    fn add_periods(&mut self, whole: &Judgment) {
        let sum = &whole.episode;
        // An open episode does not include the past episodes with its key, so add those separately.
        if let (true, Some(past)) = (sum.is_open(), self.engine.past.get(sum.component, &sum.failure)) {
            if let Some(earlier) = self.judge_past(past) {
                self.add_periods(&earlier);
            }
        }

        let mut problems = self.problems_of(whole);
        let mut parts: Vec<_> = sum.parts.iter().map(|part| self.judge_part(part, whole)).collect();
        // A server that keeps going away is one fault, even if only some of its outages are long. A failure that still
        // recurs at the end of the capture is one fault, too.
        let flaps = (sum.failure.symptom.blame == Blame::Outage || whole.is_ongoing)
            && sum.past.as_ref().is_some_and(|past| past.recurring_for.is_some());
        let is_as_serious = |part: &Judgment| part.status.section() <= whole.status.section() && part.is_notable();
        let are_separate = !whole.is_notable() || (!sum.is_open() && !flaps && parts.iter().any(is_as_serious));
        if !are_separate {
            if !self.may_span_incidents(sum, &problems) {
                parts.clear();
            }
            for part in parts.iter_mut().filter(|part| !part.episode.failure.is_excused()) {
                part.status = whole.status;
            }
        }

        if !parts.is_empty() {
            problems = parts.iter().flat_map(|part| self.problems_of(part)).collect();
            for problem in &mut problems {
                limit_to_part(&mut problem.headline, &problem.episode);
            }
        }
        for problem in problems {
            let list = if problem.is_blip {
                &mut self.blips
            } else {
                &mut self.problems
            };
            list.push(problem);
        }
    }

    /// Whether the periods of an episode may have different culprits: they are waits of a component that otherwise works, or
    /// errors that have done damage. Anything else that recurs is one fault.
    fn may_span_incidents(&self, sum: &Episode, problems: &[JudgedEpisode]) -> bool {
        if sum.failure.persistence() == Persistence::Damage {
            return sum.failure.words.is_some() && matches!(sum.component, Component::Client(..));
        }
        self.engine.has_worked(sum.component) && problems.iter().all(JudgedEpisode::is_unexplained_wait)
    }

    /// Judges episodes that have ended, as if no other had followed. Returns `None` for an open one.
    fn judge_past(&self, past: &Arc<Episode>) -> Option<Judgment> {
        let has_worked = self.engine.has_worked(past.component);
        let now = past.judged_at(self.state).time;
        let judgment = judge(None, Some(past), has_worked, now, &self.state.capture.clock)?;
        Some(Judgment {
            is_ongoing: false,
            ..judgment
        })
    }

    /// Judges one period of a symptom by itself.
    fn judge_part(&self, part: &Episode, whole: &Judgment) -> Judgment {
        let mut part = part.clone();
        part.causes = self.engine.causes_during(&whole.episode.causes, part.extent());
        let part = Arc::new(part);
        let alone = self.judge_past(&part);
        Judgment {
            status: alone.as_ref().map_or(whole.status, |alone| alone.status),
            length: alone.map_or(part.failure.period().length(), |alone| alone.length),
            is_ongoing: whole.is_ongoing && part.failure.last == whole.episode.failure.last,
            episode: part,
        }
    }

    /// One problem for each of the best causes of a symptom, or one for the bare symptom if it has no cause. The causes
    /// do not affect the status.
    fn problems_of(&mut self, judgment: &Judgment) -> Vec<JudgedEpisode> {
        let episode = &judgment.episode;
        let symptom = self.describe(judgment);
        let violation = episode.causes.iter().find(|id| self.is_violation(**id));
        let follows_from = symptom.as_ref().and(violation.copied());

        let mut headlines = self.ranked_causes(episode);
        let best = headlines.first().map(|cause| rank(&cause.finding));
        // Other findings would only guess at what a violation proves.
        headlines.retain(|cause| follows_from.is_none() && Some(rank(&cause.finding)) == best);
        if headlines.is_empty() {
            headlines.extend(symptom.clone());
        }
        let lacks_causes = episode.causes.len() == MAX_CAUSES
            || (self.engine.log.evictions > 0 && episode.causes.iter().any(|id| self.engine.log.get(*id).is_none()));
        let period = judgment.period(self.state);
        // A finding that holds without being repeated, such as a wrong setting, has no `symptom`, and does not expire. Nor
        // does a stall, which its check has found again at the end of its cluster.
        let confirmed_at = if episode.failure.symptom.is_state && !episode.failure.fades() {
            episode.judged_at(self.state)
        } else {
            period.last
        };
        let patience = MAX_NORMAL_WAIT.max(episode.failure.seen().mean_interval() * 2);
        let is_long_ago = symptom.is_some() && self.state.now - confirmed_at.time > patience;
        let mut problems = Vec::new();
        for mut headline in headlines {
            // The causes that remain would give a count that is too low.
            if lacks_causes {
                Arc::make_mut(&mut headline).frames = FrameSet::unknown();
            }
            let mut problem = JudgedEpisode {
                component: self.latest_component(episode),
                episode: Arc::clone(episode),
                status: judgment.status,
                state: EntryState::LastSeen,
                period,
                is_over: !judgment.is_ongoing || is_long_ago,
                is_blip: !judgment.is_notable(),
                symptom: symptom.clone(),
                headline,
                follows_from,
            };
            // The periods depend on the headline.
            let latest = problem.periods().pop().unwrap_or(period);
            problem.state = judgment.entry_state(latest, self.state.now);
            problems.push(problem);
        }
        problems
    }

    /// Whether a finding is a violation of the protocol that is a problem.
    fn is_violation(&self, id: FindingId) -> bool {
        let rule = self.engine.log.get(id).map(|logged| logged.finding.rule);
        self.holding.contains(&id)
            && rule.is_some_and(|rule| rule.violation.is_some() && rule.role == RuleRole::Symptom(Status::Problem))
    }

    fn add_failed_connections(&mut self, episode: &Arc<Episode>) {
        let (Some(_), Some(server)) = (episode.failure.outcome, episode.server()) else {
            return;
        };
        let unjudged = Judgment {
            status: Status::Note,
            episode: Arc::clone(episode),
            length: episode.failure.seen().duration(),
            is_ongoing: episode.is_open(),
        };
        let cause = self.ranked_causes(episode).into_iter().next();
        if let Some(headline) = cause.or_else(|| self.describe(&unjudged)) {
            let judged = self.judge(episode);
            let judgment = judged.as_ref().unwrap_or(&unjudged);
            let state = judgment.entry_state(judgment.period(self.state), self.state.now);
            self.failed_connections.push(FailedConnections {
                server,
                episode: unjudged.episode,
                headline,
                state,
            });
        }
    }

    /// Drops the notes whose finding explains a symptom, or adds nothing to a better cause of that symptom.
    fn drop_told_notes(&mut self) {
        let mut told = HashSet::default();
        let mut episodes = HashSet::default();
        for problem in self.problems.iter().filter(|problem| problem.symptom.is_some()) {
            told.insert(problem.headline.id);
            if !episodes.insert(Arc::as_ptr(&problem.episode)) {
                continue;
            }
            for cause in self.ranked_causes(&problem.episode) {
                if problem.follows_from.is_some()
                    || cause.finding.certainty() == Certainty::Symptom
                    || cause.finding.rule == problem.headline.finding.rule
                {
                    told.insert(cause.id);
                }
            }
        }
        self.problems.retain(|problem| {
            problem.symptom.is_some() || problem.status != Status::Note || !told.contains(&problem.headline.id)
        });
    }

    /// The causes of the latest failure of an episode, best first.
    fn ranked_causes(&self, episode: &Episode) -> Vec<Arc<LoggedFinding>> {
        let mut causes = self.all_causes(episode);
        causes.retain(|cause| fits(cause, episode));
        causes
    }

    /// The causes of an episode, best first. A violation from which it follows is an entry of its own.
    fn all_causes(&self, episode: &Episode) -> Vec<Arc<LoggedFinding>> {
        let mut causes: Vec<_> = episode
            .causes
            .iter()
            .filter_map(|id| self.engine.log.get(*id))
            .cloned()
            .collect();
        causes.retain(|cause| cause.finding.rule.violation.is_none() || cause.finding.rule == episode.failure.symptom);
        // A note that has ended does not explain an episode that goes on.
        causes.retain(|cause| !(episode.is_open() && cause.finding.rule.is_note()) || self.holding.contains(&cause.id));
        causes.order_by(|cause| rank(&cause.finding));
        causes
    }

    /// The words of a symptom with their numbers. Returns `None` if only findings describe it.
    fn describe(&mut self, judgment: &Judgment) -> Option<Arc<LoggedFinding>> {
        let episode = &judgment.episode;
        let (text, remedy) = *episode.failure.words.clone()?;
        let text = text.with_extents(|extent| judgment.extent(extent)).symptom();
        let finding = episode
            .failure
            .symptom
            .says(text, remedy)
            .citing(episode.failure.first.pdu);

        let component = self.latest_component(episode);
        let label = EventLabel {
            text: episode.failure.symptom.info.summary,
            is_from_client: None,
            connection: None,
        };
        let mut origin = episode.failure.origin(component);
        if origin.location.pdu.is_none() {
            origin.event = Some(label);
        }
        let mut described = LoggedFinding::new(self.engine.log.new_id(), finding, origin, self.state);
        described.occurrences = episode.failure.seen();
        described.frames.clone_from(&episode.frames);
        described.clients.extend(episode.clients());
        Some(Arc::new(described))
    }

    /// The component as it is known now: a node can turn out to be a broker.
    fn latest_component(&self, episode: &Episode) -> Component {
        match episode.component {
            Component::Node(node) if episode.failure.attributes.cluster.is_some() => {
                Component::of_node(node, self.state)
            }
            component => component,
        }
    }

    /// Counts the components for which `is_counted` holds, by kind and worst status. Evicted components cannot be
    /// filtered, so `adds_evicted` includes either all of them or none.
    pub fn count_components(&self, is_counted: impl Fn(Component) -> bool, adds_evicted: bool) -> ComponentCounts {
        let working = self.engine.working().map(|component| (component, Status::Ok));
        let judged = self
            .problems
            .iter()
            .filter(|problem| problem.symptom.is_some() || problem.status != Status::Note);
        let reported = judged
            .chain(&self.blips)
            .map(|problem| (problem.component, problem.status));

        let mut statuses: HashMap<Component, Status> = HashMap::default();
        for (component, status) in working.chain(reported) {
            if !is_counted(component) {
                continue;
            }
            let worst = statuses.entry(component.as_counted()).or_insert(status);
            *worst = status.min(*worst);
        }
        let mut counts = ComponentCounts::new();
        if adds_evicted {
            for (&kind, evicted) in &*self.engine.once_working {
                let of_kind = statuses.keys().filter(|component| component.kind() == kind);
                let returned = of_kind.filter(|component| self.engine.has_once_worked(**component));
                let gone = evicted.len().saturating_sub(returned.count());
                if gone > 0 {
                    counts.entry(kind).or_default().insert(Status::Ok, gone as u64);
                }
            }
        }
        for (component, status) in statuses {
            *counts.entry(component.kind()).or_default().entry(status).or_default() += 1;
        }
        counts
    }
}

/// Keeps those occurrences of a finding that lie in one `part` of its episode. Without any there, it stays as it is.
fn limit_to_part(finding: &mut Arc<LoggedFinding>, part: &Episode) {
    let range = part.failure.first.at.frame..=part.failure.last.at.frame;
    let Occurrences { first, last, .. } = finding.occurrences;
    let mut frames = finding.frames.clone();
    frames.retain(&range);
    let count = frames
        .numbers()
        .map_or(part.failure.attempts, |numbers| numbers.len() as u32);
    if count == 0 || (range.contains(&first.frame) && range.contains(&last.frame)) {
        return;
    }
    let first = if range.contains(&first.frame) {
        first
    } else {
        part.failure.first.at
    };
    let last = if range.contains(&last.frame) {
        last
    } else {
        part.failure.last.at
    };
    let finding = Arc::make_mut(finding);
    finding.occurrences = Occurrences::new(first, last, count);
    finding.frames = frames;
}

/// Orders the causes of one episode, best first. Findings of the same rule and certainty are equally good.
fn rank(cause: &Finding) -> (Certainty, Reverse<Severity>, &'static str) {
    (
        cause.certainty(),
        Reverse(cause.rule.info.severity),
        cause.rule.info.name,
    )
}

/// Whether a cause can explain the latest failure of an episode. A cause that was found for another error code cannot.
fn fits(cause: &LoggedFinding, episode: &Episode) -> bool {
    let codes = cause.origin.attributes.error.zip(episode.failure.attributes.error);
    codes.is_none_or(|(explained, latest)| explained == latest)
}
