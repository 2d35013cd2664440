//! Judges each episode at the end of the capture, and picks its best cause. Nothing is deleted because of another
//! problem: what follows from one is later [folded](super::incident) under it.

use std::cmp::Reverse;
use std::sync::Arc;

use foldhash::HashSet;
use kraft_protocol::bytes::Severity;
use kraft_protocol::util::{Endpoint, FindingId, OrderBy};
use kraft_state::thresholds::MAX_NORMAL_WAIT;
use kraft_state::{Occurrences, State};

use super::judged_episode::JudgedEpisode;
use crate::engine::Engine;
use crate::engine::episode::{Episode, MAX_CAUSES};
use crate::engine::failure::Words;
use crate::engine::failure_kind::Persistence;
use crate::engine::log::ExpertLog;
use crate::engine::status::{Judgment, judge};
use crate::engine::store::EpisodeStore;
use crate::vocabulary::component::{Component, Status};
use crate::vocabulary::finding::{EventLabel, Finding, LoggedFinding};
use crate::vocabulary::frames::FrameSet;
use crate::vocabulary::period::{EntryState, Period};
use crate::vocabulary::rule::{Blame, RuleRole};
use crate::vocabulary::sentence::Certainty;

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
    pub(super) engine: Engine,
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
            judged.add_problems(episode);
        }

        judged.drop_tolerated_violations();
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

    /// Adds the problems of all episodes with the key of `episode`. If one of them is open, only that one adds them.
    fn add_problems(&mut self, episode: &Episode) {
        let open = self.engine.open.get(episode.component, &episode.failure).cloned();
        if open.is_some() && !episode.is_open() {
            return;
        }
        if let Some(judgment) = self.judge(episode) {
            self.add_periods(&judgment);
        }
        if let Some(open) = open {
            self.add_causes_as_notes(&open);
        }
    }

    /// Adds the causes of a failure that no success has followed. They are worth a note, even if it cannot be judged.
    fn add_causes_as_notes(&mut self, open: &Arc<Episode>) {
        // After a redirect, the success is at another broker.
        if open.failure.words.is_none() || open.failure.is_redirect() || open.failure.is_snapshot() {
            return;
        }
        let is_stale = open.failure.is_stale(self.state.now);
        let causes = self.all_causes(open);
        let best = causes.iter().find(|cause| fits(cause, open));
        for cause in &causes {
            if cause.finding.rule.role != RuleRole::Cause {
                continue;
            }
            if fits(cause, open) && best.is_some_and(|best| adds_nothing_to(&best.finding, &cause.finding)) {
                continue;
            }
            let is_ongoing = !is_stale && cause.period().reaches(self.state.now);
            self.problems.push(JudgedEpisode {
                component: self.latest_component(open),
                episode: Arc::clone(open),
                status: Status::Note,
                state: if is_ongoing {
                    EntryState::Ongoing
                } else {
                    EntryState::LastSeen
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

    /// Adds the problems of a judged symptom, separately for each period if the periods may be different incidents.
    /// `whole` is the judgment of all periods together, so that flapping still counts.
    fn add_periods(&mut self, whole: &Judgment) {
        let sum = &whole.episode;
        // An open episode does not include the past episodes with its key, so add those separately.
        if sum.is_open() {
            let past = self.engine.past.get(sum.component, &sum.failure);
            if let Some(earlier) = past.and_then(|past| self.judge_past(past)) {
                self.add_periods(&earlier);
            }
        }

        let mut problems = self.problems_of(whole);
        let mut parts: Vec<_> = sum.parts.iter().map(|part| self.judge_part(part, whole)).collect();
        if !have_own_statuses(&parts, whole) {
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
            if problem.is_blip {
                self.blips.push(problem);
            } else {
                self.problems.push(problem);
            }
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
        let lacks_causes = self.lacks_causes(episode);
        let period = judgment.period(self.state);
        // A finding that holds without being repeated, such as a wrong setting, has no `symptom`, and does not expire.
        let is_long_ago = symptom.is_some() && self.is_long_ago(episode, period);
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

    /// Whether some causes of an episode may have been dropped or evicted.
    fn lacks_causes(&self, episode: &Episode) -> bool {
        if episode.causes.len() == MAX_CAUSES {
            return true;
        }
        let log = &self.engine.log;
        log.evictions > 0 && episode.causes.iter().any(|id| log.get(*id).is_none())
    }

    /// Whether the next failure of an episode with this `period` is overdue.
    fn is_long_ago(&self, episode: &Episode, period: Period) -> bool {
        // The check of a stall has found it again at the end of its cluster.
        let confirmed_at = if episode.failure.symptom.is_state && !episode.failure.fades() {
            episode.judged_at(self.state)
        } else {
            period.last
        };
        let patience = MAX_NORMAL_WAIT.max(episode.failure.seen().mean_interval() * 2);
        self.state.now - confirmed_at.time > patience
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

    /// Drops the violations that only count if the peer reacts to them, unless a problem follows from them.
    fn drop_tolerated_violations(&mut self) {
        let with_reaction = HashSet::from_iter(self.problems.iter().filter_map(|problem| problem.follows_from));
        self.problems.retain(|problem| {
            !problem.headline.finding.rule.needs_reaction || with_reaction.contains(&problem.headline.id)
        });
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
        if episode.is_open() {
            // A note that has ended does not explain an episode that goes on.
            causes.retain(|cause| !cause.finding.rule.is_note() || self.holding.contains(&cause.id));
        }
        causes.order_by(|cause| rank(&cause.finding));
        causes
    }

    /// The words of a symptom with their numbers. Returns `None` if only findings describe it.
    fn describe(&mut self, judgment: &Judgment) -> Option<Arc<LoggedFinding>> {
        let episode = &judgment.episode;
        let Words { text, remedy } = *episode.failure.words.clone()?;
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
}

/// Whether the `parts` of a symptom keep the statuses that they have by themselves. Otherwise, they are one fault.
fn have_own_statuses(parts: &[Judgment], whole: &Judgment) -> bool {
    if !whole.is_notable() {
        return true;
    }
    let sum = &whole.episode;
    let Some(past) = &sum.past else { return false };
    // A server that keeps going away is one fault, even if only some of its outages are long. A failure that still
    // recurs at the end of the capture is one fault, too.
    if past.recurring_for.is_some() && (sum.failure.symptom.blame == Blame::Outage || whole.is_ongoing) {
        return false;
    }
    let is_as_serious = |part: &Judgment| part.status.section() <= whole.status.section() && part.is_notable();
    parts.iter().any(is_as_serious)
}

/// Whether a cause is worse than the `best` one, and either has the same rule or only describes the symptom.
fn adds_nothing_to(best: &Finding, cause: &Finding) -> bool {
    rank(cause) != rank(best) && (cause.rule == best.rule || cause.certainty() == Certainty::Symptom)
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
