//! Consecutive failures of a component with the same symptom and detail form an episode, which ends when the component
//! works again.

use std::collections::BTreeSet;

use kraft_net::CaptureClock;
use kraft_protocol::util::{Endpoint, FindingId, FrameRef, NameTable, TimeDelta, Timestamp};
use kraft_state::facts::ClientKey;
use kraft_state::thresholds::{MANY_BLIPS, QUIET};
use kraft_state::{ClusterKey, Occurrences, State};
use smallvec::SmallVec;

use super::failure::Failure;
use super::failure_kind::{FailureKind, Persistence};
use super::recurrence::PastEpisodes;
use crate::vocabulary::component::{Attributes, Component, ComponentKind};
use crate::vocabulary::finding::{Clients, Location, LoggedFinding, add_client};
use crate::vocabulary::frames::FrameSet;
use crate::vocabulary::outcomes::OutcomeCounts;
use crate::vocabulary::period::Period;

/// The maximum number of causes of an episode.
pub(crate) const MAX_CAUSES: usize = 1024;

/// The maximum number of periods of an episode.
const MAX_PARTS: usize = 8;

/// The maximum number of clients and API keys that the episode of a server remembers.
const MAX_REQUESTS: usize = 10_000;

/// An open episode, or the sum of all past episodes with the same key, merged into one.
#[derive(Clone, Debug)]
pub struct Episode {
    /// The component that has failed.
    pub component: Component,
    /// All failures as one: from the start of the first to the evidence of the last, with all attempts.
    pub failure: Failure,
    /// The number of the episode, in the order in which they have opened.
    pub(crate) number: u32,
    /// The frames in which the attempts have failed.
    pub(crate) frames: FrameSet,
    /// The findings that explain or describe the episode.
    pub causes: SmallVec<FindingId, 2>,
    /// The latest attempts that have failed with the same outcome and error code. Some causes are only reported once
    /// this streak is long enough.
    pub(crate) streak: Occurrences,
    /// For an endpoint, the clients that made the first attempts of `streak`. A cause that is only found at a later
    /// attempt lists them as affected, too.
    pub(crate) earlier_clients: Clients,
    /// The failed connections, which are the attempts that have an `outcome`.
    pub failed_connections: OutcomeCounts,
    /// Whether earlier attempts have had another error code or another outcome than the latest.
    pub has_mixed_failures: bool,
    /// `None` while the episode is open.
    pub(crate) past: Option<Box<PastEpisodes>>,
    /// For a server, the clients that have shown its failures, each with the API key.
    pub(crate) requests: BTreeSet<(ClientKey, i16)>,
    /// The same failures, summed for each period between two quiet gaps. Empty if there is only one, or too many.
    pub(crate) parts: Vec<Episode>,
    /// Whether there were too many periods. They are then reported as one period, because dropping some would falsify
    /// the counts.
    pub is_flapping: bool,
}

impl Episode {
    /// The time from the first failure to the last, or the length of the longest episode if this is the sum of several.
    pub(crate) fn longest_span(&self) -> TimeDelta {
        let span = self.failure.seen().duration();
        self.past.as_ref().map_or(span, |past| past.longest.min(span))
    }

    /// Opens an episode.
    pub(crate) fn new(component: Component, failure: Failure, number: u32) -> Episode {
        let mut failed_connections = OutcomeCounts::default();
        failed_connections.add(failure.outcome, failure.seen());
        Episode {
            component,
            frames: failure.frames(),
            failed_connections,
            earlier_clients: Clients::new(),
            has_mixed_failures: false,
            streak: failure.seen(),
            requests: BTreeSet::from_iter(failure.request_at(component)),
            parts: Vec::new(),
            is_flapping: false,
            failure,
            number,
            causes: SmallVec::new(),
            past: None,
        }
    }

    /// For a server, the clients that have shown its failures.
    pub(crate) fn clients(&self) -> Vec<ClientKey> {
        let mut clients = Vec::from_iter(self.requests.iter().map(|(client, _)| *client));
        clients.dedup();
        clients
    }

    /// Adds clients with their API keys, as far as there is room.
    fn add_requests(&mut self, requests: impl IntoIterator<Item = (ClientKey, i16)>) {
        for request in requests {
            if self.requests.len() < MAX_REQUESTS {
                self.requests.insert(request);
            }
        }
    }

    /// Whether a client is among the [`clients`](Episode::clients).
    pub(crate) fn has_client(&self, client: ClientKey) -> bool {
        self.requests
            .range((client, i16::MIN)..=(client, i16::MAX))
            .next()
            .is_some()
    }

    /// The client of the latest failure, if it is about one. For an endpoint, that may be just its host.
    pub(crate) fn client(&self) -> Option<ClientKey> {
        self.failure.attributes.client.or(self.component.client())
    }

    /// The server of the latest failure, if it is about one.
    pub fn server(&self) -> Option<Endpoint> {
        self.failure.attributes.with(self.component).server
    }

    /// The cluster of the latest failure, if it involves a node or a host. Only call this at the end of the capture.
    pub(crate) fn cluster(&self, state: &State) -> Option<ClusterKey> {
        self.cluster_with(self.server(), state)
    }

    /// Like [`cluster`](Self::cluster), for a `server` that the failure itself may not name. What was known at the time of
    /// the failure comes first, because its hosts and addresses may belong to another cluster by now.
    pub(crate) fn cluster_with(&self, server: Option<Endpoint>, state: &State) -> Option<ClusterKey> {
        let failure = &self.failure;
        let attributes = Attributes {
            server,
            ..failure.attributes.with(self.component)
        };
        let is_applicable = |beside: &ClusterKey| {
            let is_of_unknown_server = server.is_some_and(|server| state.known_cluster_at(server).is_none());
            is_of_unknown_server && state.end_of(*beside).frame >= failure.last.at.frame
        };
        attributes
            .cluster
            .or(failure.seen_in)
            .or_else(|| failure.seen_beside.filter(is_applicable))
            .or_else(|| attributes.cluster_of(self.component, state))
    }

    /// The frame at which the episode is judged: the [end of its cluster](State::end_of). Only call this at the end of the
    /// capture.
    pub(crate) fn judged_at(&self, state: &State) -> FrameRef {
        let end = self.cluster(state).map(|cluster| state.end_of(cluster));
        // A later failure shows that somebody still looks for the cluster.
        end.filter(|end| end.frame >= self.failure.last.at.frame)
            .unwrap_or(state.latest_frame())
    }

    /// The place where the component worked again. `None` if the episode is open, or if no further attempt was made.
    pub(crate) fn recovered_at(&self) -> Option<Location> {
        self.past.as_ref()?.recovered_at
    }

    /// Whether each attempt of the episode is also one of another.
    pub(crate) fn is_part_of(&self, other: &Episode) -> bool {
        self.frames.is_subset_of(&other.frames)
    }

    /// Whether the episode has not ended.
    pub(crate) const fn is_open(&self) -> bool {
        self.past.is_none()
    }

    /// Makes a `Held` failure `Transient`, so that it only lasts until its last evidence.
    pub(crate) const fn release(&mut self) {
        self.failure.persistence = Persistence::Transient;
    }

    /// Whether the symptom is shown on packets and not only in the report, and the episode already has its finding.
    pub(crate) fn is_one_finding(&self) -> bool {
        !self.failure.symptom.is_only_in_report() && !self.causes.is_empty()
    }

    /// Whether the episode only counts attempts, which have not added up to a finding.
    pub(crate) fn is_tally(&self) -> bool {
        self.failure.words.is_none() && self.causes.is_empty()
    }

    /// Whether a failure at `now` would be too late to continue the episode.
    pub(crate) fn has_expired(&self, now: Timestamp) -> bool {
        now - self.failure.last.at.time > self.failure.max_gap
    }

    /// Whether the state at the end of the capture may change what a report says about the episode.
    pub fn may_be_revised(&self) -> bool {
        let is_final_note = self.failure.symptom.is_note() && self.failure.persistence() == Persistence::Damage;
        !self.is_tally() && !self.failure.is_routine() && !is_final_note && !self.failure.symptom.needs_reaction
    }

    /// Adds a failure. Several failures in one message are one attempt.
    pub(crate) fn add(&mut self, failure: Failure) {
        // An episode of error responses only gets its text at the end of the capture, so until then it looks like a
        // tally.
        let has_entry = !self.is_tally() || self.failure.attributes.error.is_some();
        if has_entry && !self.failure.is_continuous() && self.is_quiet_until(&failure) {
            self.begin_part(Episode::new(self.component, failure.clone(), self.number));
        } else if let Some(part) = self.parts.last_mut() {
            part.add(failure.clone());
        }
        self.add_requests(failure.request_at(self.component));

        // The finding has its own frames.
        if !self.is_one_finding() {
            self.frames.extend(&failure.frames());
        }
        // A failure without an outcome, such as a further retransmission, prolongs the last failed connection.
        let connections = Occurrences::new(failure.first.at, failure.last.at, failure.outcome.is_some().into());
        let outcome = failure.outcome.or(self.failure.outcome);
        self.failed_connections.add(outcome, connections);
        self.has_mixed_failures |= failure.differs_from(&self.failure);
        let is_alike = failure
            .outcome
            .is_none_or(|outcome| Some(outcome) == self.failure.outcome)
            && failure.attributes.error == self.failure.attributes.error;
        if !is_alike || failure.last.at.time - self.failure.last.at.time > failure.max_pause {
            self.streak = failure.seen();
            self.earlier_clients.clear();
        } else if failure.last != self.failure.last {
            self.streak.record(failure.last.at);
            if self.component.kind() == ComponentKind::Endpoint && self.streak.count <= MANY_BLIPS {
                add_client(&mut self.earlier_clients, self.failure.attributes.client);
            }
        }

        let attempts = if failure.last == self.failure.last {
            0
        } else {
            failure.attempts
        };
        let mut merged = failure.after(&self.failure);
        merged.attempts = self.failure.attempts.saturating_add(attempts);
        if self.failure.kind.is_setback() && matches!(merged.kind, FailureKind::Plain) {
            merged.kind = FailureKind::Setback;
        }
        self.failure = merged;
    }

    /// The time from the start to the last evidence. A held state has lasted until its recovery.
    pub(crate) fn extent(&self) -> Period {
        match self.recovered_at() {
            Some(recovery) if self.failure.persistence == Persistence::Held => {
                Period::between(self.failure.first.at, recovery.at)
            }
            _ => self.failure.period(),
        }
    }

    /// Whether a `later` failure belongs to another period.
    pub(crate) fn is_quiet_until(&self, later: &Failure) -> bool {
        later.first.at.time - self.extent().last.time > QUIET
    }

    /// Whether there is no room for another period.
    pub(crate) fn has_max_parts(&self) -> bool {
        self.is_flapping || self.parts.len() == MAX_PARTS
    }

    /// Adds a period, before its failures are added to the sum.
    fn begin_part(&mut self, part: Episode) {
        if self.has_max_parts() {
            return self.forget_parts();
        }
        if self.parts.is_empty() {
            self.parts = vec![self.clone()];
        }
        self.parts.reserve_exact(1);
        self.parts.push(part);
    }

    /// Drops the separate periods. From now on, the episode is reported as flapping, with a single period.
    pub(crate) fn forget_parts(&mut self) {
        self.parts = Vec::new();
        self.is_flapping = true;
    }

    /// The memory that the episode takes, as a number of plain episodes.
    pub(crate) fn weight(&self) -> usize {
        1 + self.parts.len()
    }

    /// Replaces topic ids with the topic names that are known by now.
    pub(crate) fn name_topics(&mut self, names: &NameTable) {
        for part in &mut self.parts {
            part.name_topics(names);
        }
        self.component = self.component.named(names);
        self.failure.name_topics(names);
    }

    /// Adds an episode with `earlier` last evidence, which has turned out to have the same key.
    pub(crate) fn merge(&mut self, earlier: &Episode) {
        self.parts.clear();
        self.failure.first = std::cmp::min_by_key(self.failure.first, earlier.failure.first, |first| first.at.frame);
        self.failure.attempts = self.failure.attempts.saturating_add(earlier.failure.attempts);
        self.has_mixed_failures |= earlier.has_mixed_failures || earlier.failure.differs_from(&self.failure);
        self.frames.extend(&earlier.frames);
        for cause in &earlier.causes {
            self.add_cause(*cause);
        }
        if let (Some(past), Some(other)) = (&mut self.past, &earlier.past) {
            past.count = past.count.saturating_add(other.count);
            past.longest = past.longest.max(other.longest);
            past.recurring_for = past.recurring_for.max(other.recurring_for);
        }
    }

    /// Counts all attempts as occurrences of a cause that was found in the state, and so has no message of its own.
    pub(crate) fn copy_attempts_to(&self, cause: &mut LoggedFinding) {
        cause.finding.evidence = self.failure.first.pdu;
        cause.occurrences = self.failure.seen();
        cause.frames = self.frames.clone();
    }

    /// Adds a finding that explains the episode.
    pub(crate) fn add_cause(&mut self, cause: FindingId) {
        if self.causes.contains(&cause) {
            return;
        }
        // The latest cause always has room.
        self.causes.truncate(MAX_CAUSES - 1);
        self.causes.push(cause);
    }

    /// The length of the episode if it ends with this `recovery`, or without one. Returns `None` if nothing remains of it,
    /// because it was a normal step or a note.
    pub(crate) fn final_length(&self, recovery: Option<Location>, clock: &CaptureClock) -> Option<TimeDelta> {
        let length = self
            .failure
            .length(recovery.unwrap_or(self.failure.last).at.time, clock);
        if self.failure.is_normal_step(length) || self.failure.symptom.is_note() {
            None
        } else {
            Some(length)
        }
    }

    /// Ends the episode with this [final length](Episode::final_length). No success lies between the parts of one episode,
    /// so each part is judged by the whole `length`.
    pub(crate) fn end(&mut self, length: TimeDelta, recovery: Option<Location>) {
        for part in &mut self.parts {
            part.mark_as_past(length, recovery);
        }
        self.mark_as_past(length, recovery);
    }

    /// Adds the `next` episode, which has just ended with this [final length](Episode::final_length), to this sum of past
    /// episodes.
    pub(crate) fn add_ended(&mut self, next: &Episode, length: TimeDelta, recovery: Option<Location>) {
        self.add_parts_of(next, length, recovery);
        self.add_totals_of(next, length, recovery);
    }

    /// Adds the periods of the `next` episode, which has just ended, to those of this sum.
    fn add_parts_of(&mut self, next: &Episode, length: TimeDelta, recovery: Option<Location>) {
        if next.is_flapping {
            return self.forget_parts();
        }
        if next.parts.is_empty() {
            return self.add_part(next, length, recovery);
        }
        // The first part may continue the only period so far.
        if self.parts.is_empty() && !self.is_flapping {
            self.parts = vec![self.clone()];
        }
        for part in &next.parts {
            self.add_part(part, length, recovery);
        }
    }

    /// Adds the failures of one period to the last part, or after a quiet gap, as a new one.
    fn add_part(&mut self, next: &Episode, length: TimeDelta, recovery: Option<Location>) {
        if self.is_quiet_until(&next.failure) {
            let mut part = next.clone();
            part.mark_as_past(length, recovery);
            self.begin_part(part);
        } else if let Some(part) = self.parts.last_mut() {
            part.add_totals_of(next, length, recovery);
        }
    }

    /// Like [`end`](Episode::end), but leaves the parts as they are.
    fn mark_as_past(&mut self, length: TimeDelta, recovery: Option<Location>) {
        let past = self.past.get_or_insert_default();
        past.count_episode(&self.failure, length);
        past.record_end(length, recovery);
    }

    /// Like [`add_ended`](Episode::add_ended), but leaves the parts as they are.
    fn add_totals_of(&mut self, next: &Episode, length: TimeDelta, recovery: Option<Location>) {
        let past = self.past.get_or_insert_default();
        // Several parties may show the same state at once, as the members of one generation show its rebalance.
        let is_counted = next.failure.symptom.is_state && next.failure.first.at.frame < self.failure.last.at.frame;
        if !is_counted {
            past.count_episode(&next.failure, length);
        }
        past.record_end(length, recovery);

        self.has_mixed_failures |= next.has_mixed_failures || next.failure.differs_from(&self.failure);
        self.failure = Failure {
            attempts: self.failure.attempts.saturating_add(next.failure.attempts),
            ..next.failure.clone().after(&self.failure)
        };
        for (outcome, attempts) in next.failed_connections.iter() {
            self.failed_connections.add(Some(outcome), attempts);
        }
        self.frames.extend(&next.frames);
        self.add_requests(next.requests.iter().copied());
        for cause in &next.causes {
            self.add_cause(*cause);
        }
    }
}
