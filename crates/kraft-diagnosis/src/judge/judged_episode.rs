//! An episode with its status and its cause, and the questions that a report asks about it.

use std::sync::Arc;

use kraft_protocol::schema::error_codes::ClientReaction;
use kraft_protocol::schema::errors::client_reaction;
use kraft_protocol::util::{Endpoint, FindingId, TimeDelta};
use kraft_state::facts::ClientKey;
use kraft_state::facts::redirects::is_unavailable;
use kraft_state::thresholds::MIN_OUTAGE_TIME;
use kraft_state::{ClusterKey, State, UNKNOWN_TOPIC};

use crate::engine::episode::Episode;
use crate::engine::failure_kind::{FailureKind, Persistence};
use crate::engine::key::Detail;
use crate::vocabulary::component::{Component, ComponentKind, Status};
use crate::vocabulary::finding::{Citation, Location, LoggedFinding};
use crate::vocabulary::hash::hash_of;
use crate::vocabulary::outcomes::ConnectionOutcome;
use crate::vocabulary::period::{EntryState, Period};
use crate::vocabulary::rule::{Blame, Rule};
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

    /// Whether the problem is that records are proven not to add up.
    pub fn is_remainder(&self) -> bool {
        matches!(self.episode.failure.kind, FailureKind::Remainder { .. }) && self.status <= Status::Warning
    }

    /// Whether the problem only repeats an error that healthy clients get, too. The table of errors has those.
    pub(super) fn is_routine(&self, state: &State) -> bool {
        let Component::Client(client, Some(api)) = self.component else {
            return false;
        };
        let Some(error) = self.headline.origin.attributes.error else {
            return false;
        };
        let Some(routine) = self.headline.finding.rule.routine_errors else {
            return false;
        };
        if self.status <= Status::Warning {
            return false;
        }
        if self.status == Status::Resolved && routine.if_soon_resolved.contains(&error) {
            return self.period.length() < MIN_OUTAGE_TIME;
        }
        if routine.always.contains(&error) {
            return true;
        }

        // If the client stopped after the error, the error may have made a command-line tool fail.
        let is_brief_retry = self.symptom.is_none() && client_reaction(api, error) == ClientReaction::Retriable;
        is_brief_retry && self.is_over && self.is_followed_by_request_of(client, state)
    }

    /// Whether a client has sent a request after the last evidence of the problem.
    fn is_followed_by_request_of(&self, client: ClientKey, state: &State) -> bool {
        let Some(client) = state.clients.get(client) else {
            return false;
        };
        let mut activity = state.activity_of(client);
        activity.any(|(_, work)| work.last_request_at > self.period.last.time)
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

    /// Whether the problem is an error about the request itself, which no retry would cure.
    pub(super) fn is_mistake(&self) -> bool {
        let (Component::Client(_, Some(api)), Some(error)) = (self.component, self.episode.failure.attributes.error)
        else {
            return false;
        };
        // A topic may be missing because its creation was rejected.
        client_reaction(api, error) == ClientReaction::Fatal && error != UNKNOWN_TOPIC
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
            self.episode.failure.key.variant.hash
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
