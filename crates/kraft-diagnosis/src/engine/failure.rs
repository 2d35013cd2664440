//! A failure: the evidence that a component does not work, as a check records it.

use std::hash::Hash;

use kraft_net::CaptureClock;
use kraft_protocol::util::{FindingId, Name, NameTable, PduRef, TimeDelta, Timestamp};
use kraft_state::facts::ClientKey;
use kraft_state::thresholds::{EPISODE_GAP, MAX_NORMAL_WAIT, MIN_SUSTAINED_TIME, REPEATED, STALE};
use kraft_state::{ClusterKey, Occurrences, Senders, State};

use super::failure_kind::{FailureKind, Persistence};
use super::key::{Detail, StoreKey};
use crate::vocabulary::circumstance::{Circumstance, Circumstances, Effect};
use crate::vocabulary::component::{Attributes, Component};
use crate::vocabulary::finding::{Citation, Finding, FindingOrigin, Location};
use crate::vocabulary::frames::FrameSet;
use crate::vocabulary::hash::hash_of;
use crate::vocabulary::join_step::JoinStep;
use crate::vocabulary::outcomes::ConnectionOutcome;
use crate::vocabulary::period::Period;
use crate::vocabulary::repeat::Repeat;
use crate::vocabulary::rule::{Blame, Rule};
use crate::vocabulary::sentence::Sentence;

/// What a symptom says.
#[derive(Clone, Debug)]
pub(crate) struct Words {
    /// The observation, which may have [extents](crate::Extent).
    pub(crate) text: Sentence,
    pub(crate) remedy: &'static str,
}

/// Evidence that a component does not work: one failed attempt, or several in a row.
#[derive(Clone, Debug)]
#[must_use]
pub struct Failure {
    pub symptom: &'static Rule,
    /// The part of the component that fails.
    pub(crate) detail: Detail,
    pub(crate) key: StoreKey,
    pub(crate) kind: FailureKind,
    /// The SASL user of a client, if it is known. A success of another user does not end the episode.
    pub(crate) user: Option<Name>,
    /// The words of the symptom with its latest numbers. If `None`, only findings describe the episode.
    pub(crate) words: Option<Box<Words>>,
    /// The client, server, partition and error code of the latest failure.
    pub attributes: Attributes,
    /// The cluster of the server whose message or event shows the failure, if that is known. A failure at an unidentified
    /// server has the cluster of the episode that it continues.
    pub(crate) seen_in: Option<ClusterKey>,
    /// The cluster that was last seen on the hosts around that server at the time, if its id was known.
    pub(crate) seen_beside: Option<ClusterKey>,
    /// The step of joining that fails, in case the component is a node.
    pub(crate) step: Option<JoinStep>,
    /// For a connection that fails, how it ends.
    pub outcome: Option<ConnectionOutcome>,
    /// After a longer time without a failure, the next one starts a new episode.
    pub(crate) max_gap: TimeDelta,
    /// After a longer time without a failure, the next one starts a new [streak](super::episode::Episode::streak).
    pub(crate) max_pause: TimeDelta,
    /// The start of the failure.
    pub first: Location,
    /// The latest evidence of the failure.
    pub last: Location,
    /// The packets that show a state. Without any, `first` and `last` are cited.
    pub citations: Vec<Citation>,
    /// The number of failed attempts.
    pub(crate) attempts: u32,
    /// How long the component is considered failing after the last evidence.
    pub(super) persistence: Persistence,
    /// The time for which this is a normal step, such as a rebalance. A shorter episode does not count at all.
    pub(super) grace: TimeDelta,
    pub(super) circumstances: Circumstances,
}

impl AsRef<Rule> for Failure {
    fn as_ref(&self) -> &Rule {
        self.symptom
    }
}

impl Failure {
    /// One failed attempt.
    pub(crate) fn new(symptom: &'static Rule, at: impl Into<Location>) -> Failure {
        let at = at.into();
        Failure {
            symptom,
            detail: Detail::Whole,
            key: StoreKey::default(),
            kind: FailureKind::Plain,
            user: None,
            words: None,
            attributes: Attributes::default(),
            seen_in: None,
            seen_beside: None,
            step: symptom.step,
            outcome: None,
            max_gap: EPISODE_GAP,
            max_pause: EPISODE_GAP,
            first: at,
            last: at,
            citations: Vec::new(),
            attempts: 1,
            persistence: Persistence::Transient,
            grace: TimeDelta::ZERO,
            circumstances: Circumstances::NONE,
        }
    }

    /// A series of failed attempts.
    pub(crate) fn repeated(symptom: &'static Rule, seen: Occurrences<PduRef>) -> Failure {
        Failure {
            attempts: seen.count,
            ..Failure::new(symptom, seen.last).since(seen.first)
        }
    }

    /// The failure that a finding proves by itself.
    pub(crate) fn of_finding(finding: &Finding, origin: &FindingOrigin, detail: Detail) -> Failure {
        Failure {
            detail,
            key: StoreKey {
                variant: finding.key(origin.event).and(origin.attributes.cluster),
                ..StoreKey::default()
            },
            attributes: origin.attributes,
            ..Failure::new(finding.rule, origin.location).proven()
        }
    }

    /// Makes the failure count at once, and until the end of the capture unless its rule [can end](Rule::can_end()).
    pub(crate) const fn proven(self) -> Failure {
        let persistence = if self.symptom.can_end {
            Persistence::Final
        } else {
            Persistence::Damage
        };
        self.lasting(persistence)
    }

    /// Sets the start of the failure.
    pub(crate) fn since(mut self, first: impl Into<Location>) -> Failure {
        self.first = first.into();
        self
    }

    /// Moves the start of the failure to the last capture gap in the traffic of `client`, if there was a gap since that
    /// start. This is for failures that are inferred from the absence of periodic messages, such as commits. Returns
    /// `None` if less than `MAX_NORMAL_WAIT` remains after the gap.
    pub(crate) fn after_last_gap(self, client: ClientKey, state: &State) -> Option<Failure> {
        match state.gap_after(client.into(), self.first.at) {
            None => Some(self),
            Some(gap) if self.last.at.time - gap.time < MAX_NORMAL_WAIT => None,
            Some(gap) => Some(self.since(gap)),
        }
    }

    /// Returns `None` if the capture may lack a message since the start of the failure that would refute it.
    pub(crate) fn without_gap(self, component: Component, state: &State) -> Option<Failure> {
        if state.would_show(self.senders(component, state), self.first.at) {
            Some(self)
        } else {
            None
        }
    }

    /// Sets the text, which only states what was observed, and the remedy. The text may have
    /// [extents](crate::Extent).
    pub(crate) fn saying(mut self, text: Sentence, remedy: &'static str) -> Failure {
        self.words = Some(Box::new(Words { text, remedy }));
        self
    }

    /// Adds a packet that shows the failure, and what it proves, in a few words that are true of that packet. An episode
    /// keeps its very first citation and the citations of its latest failure.
    pub(crate) fn shown_by(mut self, at: impl Into<Location>, reason: impl Into<Sentence>) -> Failure {
        self.citations.reserve_exact(1);
        self.citations.push(Citation::new(at, reason));
        self
    }

    /// Sets the part of the component that fails.
    pub(crate) const fn of(mut self, detail: Detail) -> Failure {
        self.detail = detail;
        match detail {
            Detail::Server(server) => self.attributes.server = Some(server),
            Detail::Client(client) => self.attributes.client = Some(client),
            Detail::Target(target) => self.attributes.target = Some(target),
            _ => {}
        }
        self
    }

    /// Gives each `key` its own episode.
    pub(crate) fn separate_for(mut self, key: impl Hash) -> Failure {
        self.key.variant.hash = hash_of(key);
        self
    }

    /// Whether the failure is [separate for](Failure::separate_for) this key.
    pub(crate) fn is_for(&self, key: impl Hash) -> bool {
        self.key.variant.hash == hash_of(key)
    }

    /// Sets the client that shows the failure.
    pub(crate) const fn of_client(mut self, client: ClientKey) -> Failure {
        self.attributes.client = Some(client);
        self
    }

    /// Sets the cluster of a component that does not name it.
    pub(crate) const fn in_cluster(mut self, cluster: ClusterKey) -> Failure {
        self.attributes.cluster = Some(cluster);
        self
    }

    /// Sets how long the component is considered failing. Any value but `Transient` also disables `max_gap`.
    pub(crate) const fn lasting(mut self, persistence: Persistence) -> Failure {
        self.persistence = persistence;
        if !matches!(persistence, Persistence::Transient) {
            self.max_gap = TimeDelta::MAX;
        }
        self
    }

    /// Sets the time without a failure after which the next one starts a new episode.
    pub(crate) const fn max_gap(mut self, gap: TimeDelta) -> Failure {
        self.max_gap = gap;
        self
    }

    /// Says that a connection fails, and how it ends.
    pub(crate) const fn outcome(mut self, outcome: ConnectionOutcome) -> Failure {
        self.outcome = Some(outcome);
        self
    }

    /// Sets the time for which this is a normal step.
    pub(crate) const fn normal_for(mut self, grace: TimeDelta) -> Failure {
        self.grace = grace;
        self
    }

    /// Adds a circumstance.
    pub(crate) const fn given(self, circumstance: Circumstance) -> Failure {
        self.given_if(true, circumstance)
    }

    /// Adds a circumstance if it `applies`.
    pub(crate) const fn given_if(mut self, applies: bool, circumstance: Circumstance) -> Failure {
        self.circumstances = self.circumstances.and_if(applies, circumstance);
        self
    }

    /// Sets the kind, which is otherwise [plain](FailureKind::Plain).
    pub(crate) fn of_kind(mut self, kind: FailureKind) -> Failure {
        self.kind = kind;
        self
    }

    /// Makes it a [setback](FailureKind::Setback).
    pub(crate) fn setback(self) -> Failure {
        self.of_kind(FailureKind::Setback)
    }

    /// Makes it a [remainder](FailureKind::Remainder) that replaces no other episode.
    pub(crate) fn remainder(self) -> Failure {
        self.of_kind(FailureKind::Remainder { earlier_cause: None })
    }

    /// Makes it one repeat of a [loop](FailureKind::Loop).
    pub(crate) fn looping(self, repeat: Repeat) -> Failure {
        self.of_kind(FailureKind::Loop(Box::new(repeat)))
    }

    /// Makes its attempts the repeats of a loop in which the component is [stuck](FailureKind::Stuck).
    pub(crate) fn stuck_in(self, repeat: Repeat) -> Failure {
        self.of_kind(FailureKind::Stuck(Box::new(repeat)))
            .lasting(Persistence::Final)
    }
}

impl Failure {
    /// For slow responses, the latency that the text states.
    pub const fn peak(&self) -> Option<TimeDelta> {
        match self.kind {
            FailureKind::Slow { peak } => Some(peak),
            _ => None,
        }
    }

    /// For a remainder, the cause of an episode that it replaces. The log has the occurrences under that id.
    pub const fn earlier_cause(&self) -> Option<FindingId> {
        match self.kind {
            FailureKind::Remainder { earlier_cause } => earlier_cause,
            _ => None,
        }
    }

    /// Whether the failure is known to last beyond this time.
    pub(super) fn outlasts(&self, time: Timestamp) -> bool {
        self.kind.known_end() > Some(time)
    }

    /// The time of the latest evidence, or the known end if that is later.
    fn end(&self) -> Timestamp {
        self.kind
            .known_end()
            .map_or(self.last.at.time, |end| end.max(self.last.at.time))
    }

    /// Its words with another text, if it has any.
    pub(crate) fn words_with(&self, text: Sentence) -> Option<Words> {
        let remedy = self.words.as_ref()?.remedy;
        Some(Words { text, remedy })
    }

    /// The facts that have changed the status.
    pub fn circumstances(&self) -> impl Iterator<Item = Circumstance> + use<> {
        self.circumstances.iter()
    }

    /// Whether a circumstance has this effect.
    pub(crate) fn has(&self, effect: Effect) -> bool {
        self.circumstances.have(effect)
    }

    /// The persistence of the failure, given its circumstances.
    pub(crate) fn persistence(&self) -> Persistence {
        if self.has(Effect::Problem) || self.has(Effect::Final) {
            Persistence::Final
        } else {
            self.persistence
        }
    }

    /// The time for which this is a normal step, given its circumstances.
    pub(crate) fn grace(&self) -> TimeDelta {
        if self.has(Effect::Ignored) {
            TimeDelta::MAX
        } else if self.has(Effect::WarningIfLasting) {
            MIN_SUSTAINED_TIME
        } else if self.has(Effect::Immediate) {
            TimeDelta::ZERO
        } else {
            self.grace
        }
    }

    /// Whether the failure passes by itself, given its circumstances.
    pub(crate) fn fades(&self) -> bool {
        (self.kind.fades() || self.has(Effect::Fades)) && !self.has(Effect::Problem)
    }

    /// Whether the circumstances limit the failure to a note.
    pub(crate) fn is_excused(&self) -> bool {
        self.has(Effect::Note)
    }

    /// Whether the circumstances limit the failure to a warning.
    pub(crate) fn is_mitigated(&self) -> bool {
        (self.has(Effect::Warning) || self.has(Effect::WarningIfLasting)) && !self.has(Effect::Problem)
    }

    /// Whether the client was sent to another broker. That is only a failure if the client keeps getting the error.
    pub(crate) fn is_redirect(&self) -> bool {
        self.has(Effect::OnlyIfRepeated)
    }

    /// Whether this is a stall that was recorded before the end of the capture.
    pub fn is_snapshot(&self) -> bool {
        self.persistence() == Persistence::Snapshot
    }

    /// Whether this is a past stall that may have been intended. It is no warning, however long it was.
    pub fn is_pause(&self) -> bool {
        self.is_snapshot() && self.is_mitigated()
    }

    /// Whether the attempts are repeats, but too few or too rare for a loop.
    pub(crate) fn is_routine(&self) -> bool {
        self.kind.repeat().is_some_and(|repeat| !repeat.is_loop(self.seen()))
    }

    /// Whether the attempts are redirects that the client seems to have followed, because they were few or stopped
    /// soon. Some libraries first retry at the same broker.
    pub(crate) fn is_followed_redirect(&self) -> bool {
        self.is_redirect() && (self.attempts < REPEATED || self.seen().duration() < MIN_SUSTAINED_TIME)
    }

    /// Whether an episode of this length is no failure at all.
    pub(crate) fn is_normal_step(&self, length: TimeDelta) -> bool {
        length < self.grace() || self.is_routine()
    }

    /// Whether the failure is excused, or is still a normal step at the current time.
    pub(crate) fn is_harmless(&self, state: &State) -> bool {
        self.is_excused() || self.is_normal_step(self.length(state.now, &state.capture.clock))
    }

    /// The last evidence as the origin of findings, for a failure that was found in the state and not in a message.
    pub(crate) fn origin(&self, component: Component) -> FindingOrigin {
        FindingOrigin {
            location: self.last,
            event: None,
            component,
            attributes: self.attributes.with(component),
        }
    }

    /// Whether the episode is at most a warning: a circumstance mitigates it, or it is a loop with progress.
    pub(crate) fn is_tolerable(&self) -> bool {
        let has_progress = |repeat: &Repeat| repeat.has_progress(self.seen());
        self.is_mitigated() || self.kind.repeat().is_some_and(has_progress)
    }

    /// Whether the last evidence is too old to show that the failure still exists at `now`. A loop only becomes stale
    /// when its next repeat is overdue.
    pub(crate) fn is_stale(&self, now: Timestamp) -> bool {
        let silence = now - self.last.at.time;
        match self.persistence() {
            _ if self.has(Effect::LastSeen) => !self.has(Effect::Problem),
            Persistence::Transient => match self.kind {
                FailureKind::Loop(_) | FailureKind::Stuck(_) => silence > STALE.max(self.seen().mean_interval() * 2),
                // The next slow response may be on its way, or its client may send rarely.
                FailureKind::Slow { peak } => silence > STALE + self.seen().duration().min(peak.max(MAX_NORMAL_WAIT)),
                _ => silence > STALE,
            },
            // A client that has moved to another broker never shows the end of its slowness.
            Persistence::Final => self.fades() && silence > MAX_NORMAL_WAIT,
            Persistence::Snapshot => true,
            Persistence::Held | Persistence::Damage => false,
        }
    }

    /// Whether a failure that was found `later` has begun by the last evidence of this one.
    pub(crate) fn overlaps(&self, later: &Failure) -> bool {
        later.first.at.frame <= self.last.at.frame
    }

    /// Whether two failures have different error codes, or different outcomes.
    pub(super) fn differs_from(&self, other: &Failure) -> bool {
        let outcomes = self.outcome.zip(other.outcome);
        self.attributes.error != other.attributes.error || outcomes.is_some_and(|(own, other)| own != other)
    }

    /// Merges an `earlier` failure into this one, but does not add up `attempts`. For a loop, only the properties that
    /// both repeats share are kept.
    pub(super) fn after(mut self, earlier: &Failure) -> Failure {
        self.first = std::cmp::min_by_key(earlier.first, self.first, |first| first.at.frame);
        self.last = std::cmp::max_by_key(earlier.last, self.last, |last| last.at.frame);
        self.outcome = self.outcome.or(earlier.outcome);
        self.seen_in = self.seen_in.or(earlier.seen_in);
        if earlier.peak() > self.peak() {
            self.words.clone_from(&earlier.words);
            self.citations.clone_from(&earlier.citations);
        } else if !self.citations.is_empty()
            && let Some(first) = earlier.citations.first()
        {
            self.citations.insert(0, first.clone());
        }
        self.kind.merge(&earlier.kind);
        self
    }

    /// The frame of a single failed attempt. The frames of a state or of a series of attempts are unknown.
    pub(super) fn frames(&self) -> FrameSet {
        if self.attempts == 1 && !self.symptom.is_state {
            FrameSet::of(self.last.at)
        } else {
            FrameSet::unknown()
        }
    }

    /// The length of the episode at the time `now`. A transient failure has only lasted until its latest evidence.
    pub(crate) fn length(&self, now: Timestamp, clock: &CaptureClock) -> TimeDelta {
        if self.is_followed_redirect() {
            return TimeDelta::ZERO;
        }
        let end = match self.persistence() {
            Persistence::Held => now,
            Persistence::Transient | Persistence::Snapshot | Persistence::Final | Persistence::Damage => self.end(),
        };
        clock.observed_time(self.first.at.time, end).max(TimeDelta::ZERO)
    }

    /// The senders whose messages would show that `component` does not have this failure.
    pub(crate) fn senders(&self, component: Component, state: &State) -> Senders {
        if let Some(client) = self.attributes.client.or(component.client()) {
            return client.into();
        }
        let cluster = self.attributes.cluster_of(component, state);
        Senders::Nodes(cluster.unwrap_or_else(|| state.unknown_cluster()))
    }

    /// The time from the start of the failure to its latest evidence, or to its known end.
    pub(crate) fn period(&self) -> Period {
        let mut period = Period::between(self.first.at, self.last.at);
        // If the clock has stepped back, the period ends at the first evidence.
        period.last.time = period.last.time.max(self.end());
        period
    }

    /// Whether the failure holds between its attempts and beyond them, as a state, an outage, slowness or a loop does.
    pub(crate) fn is_continuous(&self) -> bool {
        self.symptom.is_state
            || self.symptom.blame == Blame::Outage
            || self.is_slowness()
            || self.kind.repeat().is_some()
            || self.persistence == Persistence::Held
    }

    /// Whether the failure is a state that needs no new evidence to go on: an open request, a server that is still down,
    /// a broker that is out of service, or a wrong setting.
    pub(crate) fn is_held(&self) -> bool {
        let is_wrong_setting = self.words.is_none() && !self.symptom.is_note();
        let is_standing = self.symptom.blame == Blame::Outage || is_wrong_setting;
        self.persistence() == Persistence::Held
            || self.circumstances.contains(Circumstance::ServerStillDown)
            || (self.symptom.is_state && is_standing)
    }

    /// Whether the failure is that requests to a server are slow.
    pub(crate) const fn is_slowness(&self) -> bool {
        self.peak().is_some()
    }

    /// The failed attempts.
    pub(crate) const fn seen(&self) -> Occurrences {
        Occurrences::new(self.first.at, self.last.at, self.attempts)
    }

    /// The client and the API key that show the failure, if the `component` is a server.
    pub(super) fn request_at(&self, component: Component) -> Option<(ClientKey, i16)> {
        match component {
            Component::Server(_) => self.attributes.client.zip(self.attributes.api),
            _ => None,
        }
    }

    /// The cluster in the key of the failure's episode, if it is [kept apart](StoreKey::is_kept_apart).
    pub(crate) fn cluster_in_key(&self) -> Option<ClusterKey> {
        if self.key.is_kept_apart { self.seen_in } else { None }
    }

    /// Whether the failure is known to be in another cluster than this one, which is `None` if it is unknown.
    pub(crate) fn is_of_other_cluster(&self, cluster: Option<ClusterKey>) -> bool {
        self.seen_in.zip(cluster).is_some_and(|(own, other)| own != other)
    }

    /// Whether a success of this SASL user says anything about the failure.
    pub(crate) fn may_be_of_user(&self, user: Option<Name>) -> bool {
        self.user.zip(user).is_none_or(|(own, other)| own == other)
    }

    /// Replaces topic ids with the topic names that are known by now.
    pub(super) fn name_topics(&mut self, names: &NameTable) {
        self.key.variant = self.key.variant.named(names);
        self.attributes.target = self.attributes.target.map(|target| target.named(names));
        if let Detail::Target(target) = &mut self.detail {
            *target = target.named(names);
        }
        if let Some(Words { text, .. }) = self.words.as_deref_mut() {
            text.name_topics(names);
        }
        for citation in &mut self.citations {
            citation.reason.name_topics(names);
        }
    }
}
