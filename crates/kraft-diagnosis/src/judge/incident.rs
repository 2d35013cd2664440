//! An incident is one fault (the culprit) during one period, with its consequences (the victims). Problems with the
//! same text are cut into pieces at quiet gaps, and each piece is folded under the piece that likely caused it.

use std::collections::BTreeMap;

use foldhash::HashMap;
use kraft_protocol::util::{FindingId, OrderBy, TimeDelta, Timestamp};
use kraft_state::State;
use kraft_state::thresholds::{MAX_ISR_SHRINK_DELAY, MAX_NORMAL_WAIT, MIN_SUSTAINED_TIME, QUIET, STALE};
use smallvec::SmallVec;

use super::entry_group::{EntryGroup, group_by_cause, order};
use super::judged_episode::JudgedEpisode;
use super::links::{Entity, Links, holds_up_node};
use super::problems::JudgedCapture;
use crate::engine::failure_kind::Persistence;
use crate::vocabulary::component::{Component, ComponentKind, Status};
use crate::vocabulary::hash::hash_of;
use crate::vocabulary::period::{EntryState, Period};
use crate::vocabulary::rule::Blame;
use crate::vocabulary::sentence::Certainty;

/// The maximum number of incidents with the same entity and time that are tried as the culprit of another one.
const MAX_CULPRITS: usize = 8;

/// The problems with the same words in one period, and those that follow from them.
#[derive(Debug)]
pub struct Incident<'a> {
    /// The problems.
    pub group: EntryGroup<'a>,
    /// The same number for all incidents with the same words.
    pub(crate) wording: u64,
    /// The time in which the incident can explain others. Only victims that are outages extend it. If all victims did,
    /// unrelated incidents would be chained together.
    reach: Period,
    /// The pieces that are folded under it, until they are moved to `group`.
    victims: Vec<Incident<'a>>,
}

/// The incidents of a capture, worst first.
pub fn incidents<'a>(judged: &'a JudgedCapture, state: &State) -> Vec<Incident<'a>> {
    let (independent, consequences): (Vec<_>, Vec<_>) = judged
        .problems
        .iter()
        .partition(|problem| problem.follows_from.is_none());
    let mut pieces = Vec::with_capacity(independent.len());
    for (wording, members) in (0..).zip(group_by_cause(independent.into_iter().chain(&judged.blips))) {
        pieces.extend(cut(members, wording, state));
    }
    add_consequences(&mut pieces, &consequences);
    pieces.order_by(|piece| {
        let main = piece.group.main();
        // At equal rank, a delay between nodes comes first: it holds up their clients, and not the other way round.
        let is_foldable = main.status <= Status::Warning;
        let rank = is_foldable.then(|| (order(main), !holds_up_node(main, state)));
        // Records may come to harm through a fault that is itself only a warning.
        let is_harm = main.is_remainder() && main.is_consequence();
        let status = if is_harm { Status::Warning } else { main.status };
        (status.section(), is_harm, rank, main.headline.occurrences.first.frame)
    });

    let mut incidents = fold(pieces, state);
    for incident in &mut incidents {
        incident.lead_with_earliest();
        incident.lead_with_worst();
        incident.take_in_victims();
    }
    incidents
}

/// Splits problems with the same words at quiet gaps. A milder problem joins a worse one of the same time, so that the times
/// and the count of an entry cover all its failures. A blip only does that, and is no incident by itself.
fn cut<'a>(mut problems: Vec<&'a JudgedEpisode>, wording: u64, state: &State) -> Vec<Incident<'a>> {
    problems.order_by(|problem| (problem.is_blip, problem.status.section(), problem.period.first.time));
    let mut pieces: Vec<(Period, Vec<&JudgedEpisode>)> = Vec::new();
    let mut by_start: BTreeMap<Timestamp, usize> = BTreeMap::new();
    for problem in problems {
        let reach = problem.reach(state);
        let is_near = |index: &usize| {
            let (period, members) = &pieces[*index];
            let is_milder = members[0].status != problem.status;
            // A failure that goes on must not hide among others that have ended.
            let is_other_and_over =
                |member: &&JudgedEpisode| member.is_over && member.headline.id != problem.headline.id;
            if is_milder && problem.state == EntryState::Ongoing && members.iter().all(is_other_and_over) {
                return false;
            }
            // An outage that has ended is no part of a worse one that follows.
            let is_apart = is_milder && problem.is_outage() && problem.recovery().is_some();
            period.is_near(reach, if is_apart { TimeDelta::ZERO } else { QUIET })
        };
        // Pieces of different statuses may overlap, so also try the one before the last that may be near.
        let candidates = by_start.range(..=reach.last.time + QUIET).rev().take(2);
        if let Some(index) = candidates.map(|(_, index)| *index).find(is_near) {
            let (period, members) = &mut pieces[index];
            if !problem.is_blip {
                *period = period.join(reach);
            }
            members.push(problem);
        } else if !problem.is_blip {
            by_start.insert(reach.first.time, pieces.len());
            pieces.push((reach, vec![problem]));
        }
    }
    let to_incident = |(reach, members)| Incident {
        group: EntryGroup::new(members),
        wording,
        reach,
        victims: Vec::new(),
    };
    pieces.into_iter().map(to_incident).collect()
}

/// Folds the symptoms that follow from a violation of the protocol under it.
fn add_consequences<'a>(pieces: &mut [Incident<'a>], consequences: &[&'a JudgedEpisode]) {
    let mut by_violation: HashMap<Option<FindingId>, Vec<&JudgedEpisode>> = HashMap::default();
    for consequence in consequences {
        by_violation
            .entry(consequence.follows_from)
            .or_default()
            .push(consequence);
    }
    for piece in pieces.iter_mut().filter(|piece| piece.group.main().is_violation()) {
        let keys = piece.group.members.iter().map(|member| Some(member.headline.id));
        let own = group_by_cause(keys.filter_map(|key| by_violation.remove(&key)).flatten());
        piece.group.related = own.into_iter().map(EntryGroup::new).collect();
    }
}

/// Folds each piece under an earlier one with which it shares an entity and its time.
fn fold<'a>(pieces: Vec<Incident<'a>>, state: &State) -> Vec<Incident<'a>> {
    let mut culprits: Vec<Incident> = Vec::with_capacity(pieces.len());
    let mut by_entity: HashMap<Entity, SmallVec<usize, 2>> = HashMap::default();
    for piece in pieces {
        let links = Links::of(&piece.group, state);
        let first_sharing = |entity: &Entity| {
            let is_culprit = |index: &usize| piece.may_follow_from(&culprits[*index], *entity, state);
            by_entity.get(entity)?.iter().copied().filter(is_culprit).min()
        };
        let sought = links.named.iter().chain(&links.depends_on);
        let culprit = sought.filter_map(first_sharing).min();

        // What waits for a victim of an outage also waits for that outage.
        let is_wait = piece.group.main().is_unexplained_wait();
        let passes_on = culprit.is_none_or(|index| culprits[index].group.main().is_outage() && is_wait);
        let index = culprit.unwrap_or(culprits.len());
        if passes_on {
            for entity in links.named.union(&links.disturbs) {
                let indexes = by_entity.entry(*entity).or_default();
                let rivals = indexes
                    .iter()
                    .filter(|other| culprits[**other].reach.is_near(piece.reach, MIN_SUSTAINED_TIME));
                if rivals.count() < MAX_CULPRITS && !indexes.contains(&index) {
                    indexes.push(index);
                }
            }
        }
        match culprit {
            Some(index) => culprits[index].add_victim(piece),
            None => culprits.push(piece),
        }
    }
    culprits
}

/// Whether a `culprit` is the kind of fault that can explain a `victim`, given that they share this entity.
fn can_explain(culprit: &JudgedEpisode, victim: &JudgedEpisode, entity: Entity) -> bool {
    if culprit.is_rejection() && victim.is_rejection() {
        // One error response may be both a failed request and damage.
        let has_same_error = victim.episode.failure.attributes.error == culprit.episode.failure.attributes.error;
        let is_same_response = has_same_error && victim.described().frames.is_subset_of(&culprit.described().frames);
        // An invalid request is not invalid because of another one, unless that is the same client's mistake in another API.
        let is_other_client = culprit.episode.client() != victim.episode.client();
        let is_other_reason = !has_same_error || culprit.component == victim.component;
        let is_own_mistake = victim.is_mistake() && (is_other_client || is_other_reason);
        return is_same_response
            || match entity {
                // Records that are lost for one reason are not lost because of another.
                Entity::Partition(_) => !is_own_mistake && !victim.is_damage(),
                Entity::Group(_) => !(victim.is_mistake() && is_other_client),
                _ => false,
            };
    }
    // A producer that gives up records causes nothing else. But the errors that it gets for them belong to its entry.
    let has_given_up =
        culprit.is_remainder() && culprit.status == Status::Problem && culprit.component.client().is_some();
    if has_given_up && !culprit.is_rejection() {
        let [error, other] = [culprit, victim].map(|problem| problem.episode.failure.attributes.error);
        return error.is_some() && error == other;
    }
    let is_delay = culprit.is_outage() || culprit.episode.failure.symptom.blame == Blame::Consequence;
    // The programs on a host may share a client id. So a rejection says nothing about their other requests, one group says
    // nothing about another, and neither does one slow server.
    if matches!(entity, Entity::Client(_) | Entity::Component(Component::Client(..))) {
        let groups = culprit.component.group().zip(victim.component.group());
        let is_other_group = groups.is_some_and(|(one, other)| one != other);
        let is_other_server = is_delay
            && culprit.headline.finding.rule == victim.headline.finding.rule
            && culprit.server() != victim.server();
        if culprit.is_rejection() || (victim.is_rejection() && !is_delay) || is_other_group || is_other_server {
            return false;
        }
    }
    // No outage or slowness explains a wrong password.
    if is_delay && victim.is_rejection() && victim.headline.finding.certainty() == Certainty::Proven {
        return false;
    }
    // Neither a rejected client nor lost records cause an outage or a delay. But a rejected follower explains delays at its
    // leader, and a producer that duplicates records explains its own.
    let is_delayed = victim.episode.failure.is_slowness() || victim.is_waiting_client();
    let is_beyond_client = victim.is_outage() || (is_delayed && !matches!(entity, Entity::Host(_) | Entity::Client(_)));
    let is_loss = culprit.is_damage() && culprit.component.target().is_some();
    !(is_beyond_client && (culprit.is_rejection() || is_loss))
}

impl<'a> Incident<'a> {
    /// Whether this may follow from another incident, with which it shares an entity.
    fn may_follow_from(&self, other: &Incident, entity: Entity, state: &State) -> bool {
        let own = self.group.main();
        let culprit = other.group.main();
        if !self.is_concurrent_with(other) || (entity.is_in_each_cluster() && !self.may_share_cluster(other, state)) {
            return false;
        }
        // Only their timing links the waits at two brokers, so this incident must lie mostly within the other one.
        if entity == Entity::Brokers && self.reach.join(other.reach).length() > other.reach.length() + MAX_NORMAL_WAIT {
            return false;
        }

        if self.precedes(other) {
            return false;
        }

        // Retransmissions and queues may delay responses for a while after a repair, but no longer.
        if own.episode.failure.is_slowness() && self.reach.last.time > other.reach.last.time + MAX_NORMAL_WAIT {
            return false;
        }

        // An ongoing problem must not be hidden under one that ended long ago.
        let still_fails =
            culprit.status == Status::Problem && culprit.episode.failure.persistence() != Persistence::Damage;
        let outlasts =
            !own.is_over && culprit.is_over && !still_fails && own.period.last.time > other.reach.last.time + STALE;
        let are_brokers = [own, culprit]
            .iter()
            .all(|problem| problem.component.kind() == ComponentKind::Broker);
        let are_peers = are_brokers
            && own.component != culprit.component
            && own.headline.finding.rule == culprit.headline.finding.rule;
        !outlasts && !are_peers && can_explain(culprit, own, entity)
    }

    /// Whether this began too long before a `culprit` to follow from it. A wrong setting may be older than its first evidence, and
    /// so may a lasting state, whose own cause then [leads](Self::lead_with_earliest).
    fn precedes(&self, culprit: &Incident) -> bool {
        let main = culprit.group.main();
        let may_be_older = main.symptom.is_none() || self.may_lead(culprit);
        !may_be_older && culprit.reach.first.time - self.reach.first.time > MAX_ISR_SHRINK_DELAY
    }

    /// Whether this has the same status as an incident that is a lasting state, began clearly earlier, and is an outage or has a
    /// known cause.
    fn may_lead(&self, other: &Incident) -> bool {
        let own = self.group.main();
        let main = other.group.main();
        let lead = other.group.span().first.time - self.group.span().first.time;
        let is_cause =
            own.headline.finding.certainty() != Certainty::Symptom && !own.headline.finding.rule.is_only_in_report();
        // A leader only drops a follower long after their link has broken.
        let is_clear = if own.is_outage() {
            lead > MAX_ISR_SHRINK_DELAY
        } else {
            is_cause && lead > MIN_SUSTAINED_TIME
        };
        main.episode.failure.symptom.is_state && is_clear && own.status == main.status
    }

    /// Whether this shows at a time at which a `culprit` can explain it.
    fn is_concurrent_with(&self, culprit: &Incident) -> bool {
        let main = culprit.group.main();
        let own = self.group.main();
        let earlier = if self.reach.last.time < culprit.reach.last.time {
            own
        } else {
            main
        };
        let gap = if own.is_outage() && main.is_outage() {
            // After a recovery, it is another outage.
            earlier.recovery().map_or(STALE, |_| TimeDelta::ZERO)
        } else if main.component.as_counted().as_node() == own.component.as_counted().as_node() {
            QUIET
        } else if main.symptom.is_none() && !main.headline.finding.rule.can_end {
            // A wrong setting that was seen once is not the reason for what happens to others later.
            TimeDelta::ZERO
        } else {
            STALE
        };
        let is_near = |period: &Period| self.reach.is_near(*period, gap);
        let periods = &culprit.group.periods;
        is_near(&culprit.reach) && (periods.len() == 1 || periods.iter().any(is_near))
    }

    /// Whether two incidents are not known to be in different clusters.
    fn may_share_cluster(&self, other: &Incident, state: &State) -> bool {
        let Some(own) = self.group.main().cluster(state) else {
            return true;
        };
        // Voters with different cluster ids are in one incident.
        let members = other.group.members.iter().copied().take(MAX_CULPRITS);
        let victims = other
            .victims
            .iter()
            .take(MAX_CULPRITS)
            .map(|victim| victim.group.main());
        other.group.main().cluster(state).is_none()
            || members
                .chain(victims)
                .any(|problem| problem.cluster(state) == Some(own))
    }

    /// Folds a piece under this incident. A victim that is itself an outage extends the `reach` of the incident.
    fn add_victim(&mut self, victim: Incident<'a>) {
        let main = victim.group.main();
        if main.is_outage() && !main.episode.failure.is_excused() {
            self.reach = self.reach.join(victim.reach);
        }
        self.victims.push(victim);
    }

    /// Swaps the main problem with a victim that [may lead](Self::may_lead).
    fn lead_with_earliest(&mut self) {
        if let Some(index) = self.victims.iter().position(|victim| victim.may_lead(self)) {
            self.swap_with_victim(index);
        }
    }

    /// If a victim is a problem and the culprit is not, swaps them.
    fn lead_with_worst(&mut self) {
        let is_problem = |incident: &Incident| incident.group.main().status == Status::Problem;
        if !is_problem(self)
            && let Some(index) = self.victims.iter().position(is_problem)
        {
            self.group.is_culprit = true;
            self.swap_with_victim(index);
        }
    }

    fn swap_with_victim(&mut self, index: usize) {
        let victim = &mut self.victims[index];
        std::mem::swap(&mut self.group, &mut victim.group);
        std::mem::swap(&mut self.wording, &mut victim.wording);
    }

    /// Turns the victims into related entries. Slow servers wait for each other, and their clients cannot tell which one
    /// holds up the others, so they become one entry.
    fn take_in_victims(&mut self) {
        for victim in self.victims.drain(..) {
            if self.group.main().is_bare_slowness() && victim.group.main().is_bare_slowness() {
                self.wording = hash_of((self.wording, victim.wording));
                self.group.members.extend(victim.group.members);
                self.group.add_periods(victim.group.periods);
            } else {
                self.group.related.push(victim.group);
            }
        }
    }
}
