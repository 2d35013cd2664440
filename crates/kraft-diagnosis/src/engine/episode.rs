//! Consecutive failures of a component with the same symptom and detail form an episode, which ends when the component
//! works again.

use std::collections::BTreeSet;
use std::hash::Hash;

use kraft_net::CaptureClock;
use kraft_protocol::util::{Endpoint, FindingId, FrameRef, Name, NameTable, PduRef, TimeDelta, Timestamp};
use kraft_state::facts::{ClientKey, TopicPartition};
use kraft_state::thresholds::{
    EPISODE_GAP, MANY_BLIPS, MAX_NORMAL_WAIT, MIN_OUTAGE_TIME, MIN_SUSTAINED_TIME, QUIET, REPEATED, SAME_EVENT, STALE,
    WINDOW,
};
use kraft_state::{ClusterKey, Occurrences, Senders, State};
use smallvec::SmallVec;

use crate::vocabulary::circumstance::{Circumstance, Circumstances, Effect};
use crate::vocabulary::component::{Attributes, Component, ComponentKind};
use crate::vocabulary::finding::{
    Citation, Clients, Finding, FindingKey, FindingOrigin, Location, LoggedFinding, add_client,
};
use crate::vocabulary::frames::FrameSet;
use crate::vocabulary::hash::hash_of;
use crate::vocabulary::join_step::JoinStep;
use crate::vocabulary::outcomes::{ConnectionOutcome, OutcomeCounts};
use crate::vocabulary::period::Period;
use crate::vocabulary::repeat::Repeat;
use crate::vocabulary::rule::{Blame, Rule};
use crate::vocabulary::sentence::Sentence;

/// The maximum number of causes of an episode.
pub(crate) const MAX_CAUSES: usize = 1024;

/// The maximum number of periods of an episode.
const MAX_PARTS: usize = 8;

/// The maximum number of clients and API keys that the episode of a server remembers.
const MAX_REQUESTS: usize = 10_000;

/// How long a component is considered failing after the last evidence of a failure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Persistence {
    /// A failed attempt. Unless it is repeated, it says nothing about later times.
    Transient,
    /// A state that lasts until the component works again, for as long as the capture would show that. With
    /// [`Detail::Server`], it is the state of one connection, which must have no gap since.
    Held,
    /// A [stall](super::open_episode::FailureSink::stall) as it was at its last evidence. If it goes on, its check finds it again
    /// at the end of the capture.
    Snapshot,
    /// A failure that no retry cures. It lasts until the component works again.
    Final,
    /// Something that cannot be undone, such as lost records.
    Damage,
}

/// The part of a component that fails. Only a success of the same part ends the episode.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Detail {
    /// The component as a whole.
    Whole,
    /// The requests to one server.
    Server(Endpoint),
    /// One of its clients.
    Client(ClientKey),
    /// The requests with this API key.
    Api(i16),
    /// The requests with this API key that are meant for one voter.
    Voter(i16, i32),
    /// The requests with this API version.
    Version(i16),
    /// The requests for a group or a transactional id.
    Key(Name),
    /// A partition while its topic has this id.
    TopicId([u8; 16]),
    /// The admin requests for a config resource or a group, by the hash of its type and name.
    Resource(u64),
    /// The requests for a topic or a partition. This and `Resource` must sort last.
    Target(TopicPartition),
}

impl Detail {
    /// The topic or partition that a finding is about, or else the whole component.
    pub(crate) fn of(finding: &Finding) -> Detail {
        finding.target.map_or(Detail::Whole, Detail::Target)
    }
}

/// Evidence that a component does not work: one failed attempt, or several in a row.
#[derive(Clone, Debug)]
#[must_use]
pub struct Failure {
    pub symptom: &'static Rule,
    /// The part of the component that fails.
    pub(crate) detail: Detail,
    /// Tells apart the episodes that the same success ends.
    pub(crate) variant: FindingKey,
    /// Set once no later episode may be merged into this past one. The value is the episode's number, which gives it a
    /// key of its own in the store.
    pub(crate) closed_as: Option<u32>,
    /// Whether `seen_in` is part of the episode's key. That is only so if another cluster has had a failure with the same key
    /// first, so that an episode goes on when its cluster is identified.
    pub(crate) is_kept_apart: bool,
    /// The SASL user of a client, if it is known. A success of another user does not end the episode.
    pub(crate) user: Option<Name>,
    /// The text of the symptom with its latest numbers, and the remedy. If `None`, only findings describe the episode.
    pub(crate) words: Option<Box<(Sentence, &'static str)>>,
    /// For slow responses, the latency that the text states. An episode keeps the text of its slowest failure.
    pub peak: TimeDelta,
    /// The client, server, partition and error code of the latest failure.
    pub attributes: Attributes,
    /// The cluster of the server whose message or event shows the failure, if that is known. A failure at an unidentified
    /// server has the cluster of the episode that it continues.
    pub(crate) seen_in: Option<ClusterKey>,
    /// The cluster that was last seen on the hosts around that server at the time, if its id was known.
    pub(crate) seen_beside: Option<ClusterKey>,
    /// The cause of an episode that this one replaces at the end of the capture. The log has the occurrences under that id.
    pub earlier_cause: Option<FindingId>,
    /// The step of joining that fails, in case the component is a node.
    pub(crate) step: Option<JoinStep>,
    /// For a connection that fails, how it ends.
    pub outcome: Option<ConnectionOutcome>,
    /// After a longer time without a failure, the next one starts a new episode.
    pub(crate) max_gap: TimeDelta,
    /// After a longer time without a failure, the next one starts a new [streak](Episode::streak).
    pub(crate) max_pause: TimeDelta,
    /// The start of the failure.
    pub first: Location,
    /// The latest evidence of the failure.
    pub last: Location,
    /// The time until which the failure is known to last beyond its latest evidence, as a throttle that announces its
    /// length does. `Timestamp::MIN` for others.
    pub(crate) known_end: Timestamp,
    /// The packets that show a state. Without any, `first` and `last` are cited.
    pub citations: Vec<Citation>,
    /// The number of failed attempts.
    pub(crate) attempts: u32,
    /// How long the component is considered failing after the last evidence.
    persistence: Persistence,
    /// The time for which this is a normal step, such as a rebalance. A shorter episode does not count at all.
    grace: TimeDelta,
    circumstances: Circumstances,
    /// Whether the episode is serious however short it is, like a restart.
    pub(crate) is_setback: bool,
    /// Whether the failure passes by itself, like slowness or a retriable error.
    fades: bool,
    /// Set if each attempt is a normal step, so that only a loop of them counts.
    pub(crate) repeat: Option<Box<Repeat>>,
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
            variant: FindingKey::default(),
            closed_as: None,
            is_kept_apart: false,
            user: None,
            words: None,
            peak: TimeDelta::ZERO,
            attributes: Attributes::default(),
            seen_in: None,
            seen_beside: None,
            earlier_cause: None,
            step: symptom.step,
            outcome: None,
            max_gap: EPISODE_GAP,
            max_pause: EPISODE_GAP,
            first: at,
            last: at,
            known_end: Timestamp::MIN,
            citations: Vec::new(),
            attempts: 1,
            persistence: Persistence::Transient,
            grace: TimeDelta::ZERO,
            circumstances: Circumstances::default(),
            is_setback: false,
            fades: false,
            repeat: None,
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
            variant: finding.key(origin.event).and(origin.attributes.cluster),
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
        self.words = Some(Box::new((text, remedy)));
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
        self.variant.hash = hash_of(key);
        self
    }

    /// Whether the failure is [separate for](Failure::separate_for) this key.
    pub(crate) fn is_for(&self, key: impl Hash) -> bool {
        self.variant.hash == hash_of(key)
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
        if applies {
            self.circumstances.insert(circumstance);
        }
        self
    }

    /// Makes the episode serious however short it is.
    pub(crate) const fn setback(mut self) -> Failure {
        self.is_setback = true;
        self
    }

    /// Marks a failure that goes away by itself. It can be over without evidence of a recovery, and its short episodes
    /// are no longer a warning after `LONG_AGO`.
    pub(crate) const fn fading(mut self) -> Failure {
        self.fades = true;
        self
    }

    /// Makes each attempt a repeat. The episode only counts once they form a [loop](crate::vocabulary::repeat).
    pub(crate) fn looping(mut self, repeat: Repeat) -> Failure {
        self.repeat = Some(Box::new(repeat));
        self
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
        (self.fades || self.has(Effect::Fades)) && !self.has(Effect::Problem)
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
        self.repeat.as_ref().is_some_and(|repeat| !repeat.is_loop(self.seen()))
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
        self.is_mitigated() || self.repeat.as_deref().is_some_and(has_progress)
    }

    /// Whether the last evidence is too old to show that the failure still exists at `now`. A loop only becomes stale
    /// when its next repeat is overdue.
    pub(crate) fn is_stale(&self, now: Timestamp) -> bool {
        let silence = now - self.last.at.time;
        match self.persistence() {
            _ if self.has(Effect::LastSeen) => !self.has(Effect::Problem),
            Persistence::Transient if self.repeat.is_some() => silence > STALE.max(self.seen().mean_interval() * 2),
            // The next slow response may be on its way, or its client may send rarely.
            Persistence::Transient if self.is_slowness() => {
                silence > STALE + self.seen().duration().min(self.peak.max(MAX_NORMAL_WAIT))
            }
            Persistence::Transient => silence > STALE,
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
    fn differs_from(&self, other: &Failure) -> bool {
        let outcomes = self.outcome.zip(other.outcome);
        self.attributes.error != other.attributes.error || outcomes.is_some_and(|(own, other)| own != other)
    }

    /// Merges an `earlier` failure into this one, but does not add up `attempts`. For a loop, only the properties that
    /// both repeats share are kept.
    fn after(mut self, earlier: &Failure) -> Failure {
        self.first = std::cmp::min_by_key(earlier.first, self.first, |first| first.at.frame);
        self.last = std::cmp::max_by_key(earlier.last, self.last, |last| last.at.frame);
        self.known_end = self.known_end.max(earlier.known_end);
        self.outcome = self.outcome.or(earlier.outcome);
        self.seen_in = self.seen_in.or(earlier.seen_in);
        if let (Some(repeat), Some(earlier)) = (&mut self.repeat, &earlier.repeat) {
            repeat.intersect(earlier);
        }
        if earlier.peak > self.peak {
            self.peak = earlier.peak;
            self.words.clone_from(&earlier.words);
            self.citations.clone_from(&earlier.citations);
        } else if let (Some(first), false) = (earlier.citations.first(), self.citations.is_empty()) {
            self.citations.insert(0, first.clone());
        }
        self
    }

    /// The frame of a single failed attempt. The frames of a state or of a series of attempts are unknown.
    fn frames(&self) -> FrameSet {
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
            Persistence::Transient | Persistence::Snapshot | Persistence::Final | Persistence::Damage => {
                self.last.at.time.max(self.known_end)
            }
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
        period.last.time = period.last.time.max(self.known_end);
        period
    }

    /// Whether the failure holds between its attempts and beyond them, as a state, an outage, slowness or a loop does.
    pub(crate) fn is_continuous(&self) -> bool {
        self.symptom.is_state
            || self.symptom.blame == Blame::Outage
            || self.is_slowness()
            || self.repeat.is_some()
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
    pub(crate) fn is_slowness(&self) -> bool {
        self.peak > TimeDelta::ZERO
    }

    /// The failed attempts.
    pub(crate) const fn seen(&self) -> Occurrences {
        Occurrences::new(self.first.at, self.last.at, self.attempts)
    }

    /// The client and the API key that show the failure, if the `component` is a server.
    fn request_at(&self, component: Component) -> Option<(ClientKey, i16)> {
        match component {
            Component::Server(_) => self.attributes.client.zip(self.attributes.api),
            _ => None,
        }
    }

    /// The cluster in the key of the failure's episode, if it is [kept apart](Failure::is_kept_apart).
    pub(crate) fn cluster_in_key(&self) -> Option<ClusterKey> {
        if self.is_kept_apart { self.seen_in } else { None }
    }

    /// Whether the failure is known to be in another cluster than this one, which is `None` if it is unknown.
    pub(crate) fn is_of_other_cluster(&self, cluster: Option<ClusterKey>) -> bool {
        self.seen_in.zip(cluster).is_some_and(|(own, other)| own != other)
    }

    /// Whether a success of this SASL user says anything about the failure.
    pub(crate) fn may_be_of_user(&self, user: Option<Name>) -> bool {
        self.user.zip(user).is_none_or(|(own, other)| own == other)
    }
}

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
    pub causes: SmallVec<[FindingId; 2]>,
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

/// Statistics about the past episodes with the same key.
#[derive(Clone, Debug, Default)]
pub(crate) struct PastEpisodes {
    /// The number of episodes.
    pub(crate) count: u32,
    /// The length of the longest episode.
    pub(crate) longest: TimeDelta,
    /// The place where the component worked again after the last episode. `None` if it just made no further attempt.
    pub(crate) recovered_at: Option<Location>,
    /// The longest time for which the sliding window has had too many episodes. `None` if it never had.
    pub(crate) recurring_for: Option<TimeDelta>,
    window: EpisodeWindow,
}

impl PastEpisodes {
    /// Whether one episode, or the warning for many short ones, has lasted so long that it never fades.
    pub(crate) fn has_lasted(&self) -> bool {
        self.longest >= MIN_OUTAGE_TIME || self.recurring_for >= Some(MIN_OUTAGE_TIME)
    }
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

    /// Adds a circumstance that only the rest of the capture has shown.
    pub(crate) const fn add_circumstance(&mut self, circumstance: Circumstance) {
        self.failure.circumstances.insert(circumstance);
    }

    /// Removes a circumstance that the rest of the capture has refuted.
    pub(crate) const fn refute(&mut self, circumstance: Circumstance) {
        self.failure.circumstances.remove(circumstance);
    }

    /// Makes a `Held` failure `Transient`, so that it only lasts until its last evidence.
    pub(crate) const fn release(&mut self) {
        self.failure.persistence = Persistence::Transient;
    }

    /// Takes back the end of a past episode, because its component has not worked since.
    pub(crate) fn reopen(&mut self) {
        self.past = None;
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
        self.failure = Failure {
            attempts: self.failure.attempts.saturating_add(attempts),
            is_setback: self.failure.is_setback || failure.is_setback,
            ..failure.after(&self.failure)
        };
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
        let failure = &mut self.failure;
        failure.variant = failure.variant.named(names);
        failure.attributes.target = failure.attributes.target.map(|target| target.named(names));
        if let Detail::Target(target) = &mut failure.detail {
            *target = target.named(names);
        }
        if let Some((text, _)) = failure.words.as_deref_mut() {
            text.name_topics(names);
        }
        for citation in &mut failure.citations {
            citation.reason.name_topics(names);
        }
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

    /// Records that an episode has ended with this [final length](Episode::final_length). If `next` is given, `next`
    /// has ended and is merged into this sum of past episodes. Otherwise `self` has ended. No success lies between the
    /// parts of one episode, so each part is judged by the whole `length`.
    pub(crate) fn end(&mut self, next: Option<&Episode>, length: TimeDelta, recovery: Option<Location>) {
        match next {
            Some(next) => self.add_parts_of(next, length, recovery),
            None => {
                for part in &mut self.parts {
                    part.add_ended(None, length, recovery);
                }
            }
        }
        self.add_ended(next, length, recovery);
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
            part.add_ended(None, length, recovery);
            self.begin_part(part);
        } else if let Some(part) = self.parts.last_mut() {
            part.add_ended(Some(next), length, recovery);
        }
    }

    /// Like [`end`](Episode::end), but leaves the parts as they are.
    fn add_ended(&mut self, next: Option<&Episode>, length: TimeDelta, recovery: Option<Location>) {
        let latest = next.map_or(&self.failure, |next| &next.failure);
        let past = self.past.get_or_insert_default();
        // Several parties may show the same state at once, as the members of one generation show its rebalance.
        let is_counted =
            next.is_some() && latest.symptom.is_state && latest.first.at.frame < self.failure.last.at.frame;
        if !is_counted {
            past.recurring_for = past.recurring_for.max(past.window.add(latest, length));
            past.count = past.count.saturating_add(1);
        }
        past.longest = past.longest.max(length);
        past.recovered_at = recovery;

        let Some(next) = next else { return };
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

/// The episodes in the sliding window.
#[derive(Clone, Debug, Default)]
pub(crate) struct EpisodeWindow {
    /// The start of each episode, and whether it was more than a blip.
    starts: SmallVec<[(Timestamp, bool); 1]>,
    /// The time since which the window has had too many episodes.
    crowded_since: Option<Timestamp>,
}

impl EpisodeWindow {
    /// Adds an episode to the sliding window. If the window now has too many episodes, returns for how long that has
    /// been the case.
    pub(crate) fn add(&mut self, episode: &Failure, length: TimeDelta) -> Option<TimeDelta> {
        let start = episode.first.at.time;
        let is_serious = episode.is_setback || length >= MIN_SUSTAINED_TIME;
        self.starts.retain(|(earlier, _)| start - *earlier <= WINDOW);
        // Failures on several connections at once are one event.
        match self.starts.last_mut() {
            Some((earlier, was_serious)) if (start - *earlier).abs() < SAME_EVENT => *was_serious |= is_serious,
            _ => self.starts.push((start, is_serious)),
        }

        if self.starts.len() > MANY_BLIPS as usize {
            self.starts.remove(0);
        }

        let serious = self.starts.iter().filter(|(_, is_serious)| *is_serious).count();
        let is_full = self.starts.len() >= MANY_BLIPS as usize;
        if is_full || serious >= REPEATED as usize {
            Some(start - *self.crowded_since.get_or_insert(start))
        } else {
            self.crowded_since = None;
            None
        }
    }
}
