//! An incident is one fault (the culprit) during one period, with its consequences (the victims). Problems with the
//! same text are cut into pieces at quiet gaps, and each piece is folded under the piece that likely caused it.

use std::cmp::Reverse;

use foldhash::HashMap;
use kraft_protocol::util::{FindingId, OrderBy, TimeDelta};
use kraft_state::State;
use kraft_state::thresholds::{MAX_ISR_SHRINK_DELAY, MAX_NORMAL_WAIT, MIN_SUSTAINED_TIME, QUIET, STALE};
use smallvec::SmallVec;

use super::component::{Component, ComponentKind, Status};
use super::episode::Persistence;
use super::group::{EntryGroup, group_by_cause, order};
use super::links::{Entity, Links, holds_up_node};
use super::period::Period;
use super::problems::JudgedEpisode;
use super::rule::Blame;
use super::sentence::Certainty;

/// The maximum number of incidents with the same entity and time that are tried as the culprit of another one.
const MAX_CULPRITS: usize = 8;

/// The problems with the same words in one period, and those that follow from them.
#[derive(Debug)]
pub struct Incident<'a> {
    /// The problems.
    pub group: EntryGroup<'a>,
    /// The same number for all incidents with the same words.
    pub(crate) wording: usize,
    /// The time in which the incident can explain others. Only victims that are outages extend it. If all victims did,
    /// unrelated incidents would be chained together.
    reach: Period,
    /// The pieces that are folded under it, until they are moved to `group`.
    victims: Vec<Incident<'a>>,
}

/// The incidents that these problems make, worst first.
pub fn incidents<'a>(problems: &'a [JudgedEpisode], state: &State) -> Vec<Incident<'a>> {
    let (independent, consequences): (Vec<_>, Vec<_>) =
        problems.iter().partition(|problem| problem.follows_from.is_none());
    let mut pieces = Vec::with_capacity(independent.len());
    for (wording, members) in group_by_cause(independent).into_iter().enumerate() {
        pieces.extend(cut(members, wording, state));
    }
    add_consequences(&mut pieces, &consequences);
    pieces.order_by(|piece| {
        let main = piece.group.main();
        // At equal rank, a delay between nodes comes first: it holds up their clients, and not the other way round. The
        // next criterion is the number of clients for which a server is slow.
        let is_foldable = main.status <= Status::Warning;
        let rank = is_foldable.then(|| {
            (
                order(main),
                !holds_up_node(main, state),
                Reverse(main.episode.clients().len()),
            )
        });
        (main.status.section(), rank, main.headline.occurrences.first.frame)
    });

    let mut incidents = fold(pieces, state);
    for incident in &mut incidents {
        incident.lead_with_earliest();
        incident.take_in_victims();
    }
    incidents
}

/// Splits problems with the same words by their status, and at quiet gaps. A milder problem joins a worse one of the same
/// time if they share the component or the finding.
fn cut<'a>(mut problems: Vec<&'a JudgedEpisode>, wording: usize, state: &State) -> Vec<Incident<'a>> {
    #[derive(PartialEq, Eq, Hash)]
    enum Shared {
        Component(Component),
        Finding(FindingId),
    }

    problems.order_by(|problem| (problem.status.section(), problem.period.first.time));
    let mut pieces: Vec<(Period, Vec<&JudgedEpisode>)> = Vec::new();
    let mut sharing: HashMap<Shared, SmallVec<[usize; 2]>> = HashMap::default();
    for problem in problems {
        let reach = problem.reach(state);
        let keys = [
            Shared::Component(problem.component.as_counted()),
            Shared::Finding(problem.headline.id),
        ];
        let has_status = |index: &usize| pieces[*index].1[0].status == problem.status;
        // An outage that has ended is no part of a worse one that follows.
        let has_ended = problem.is_outage() && problem.recovery().is_some();
        let is_near = |index: &usize| {
            let gap = if has_ended && !has_status(index) {
                TimeDelta::ZERO
            } else {
                QUIET
            };
            pieces[*index].0.is_near(reach, gap)
        };
        let with_shared = keys.iter().filter_map(|key| sharing.get(key)).flatten().copied();
        let latest = pieces.len().checked_sub(1).filter(has_status);
        let index = with_shared.chain(latest).find(is_near).unwrap_or(pieces.len());
        if index == pieces.len() {
            pieces.push((reach, Vec::new()));
        }
        let (period, members) = &mut pieces[index];
        *period = period.join(reach);
        members.push(problem);
        for key in keys {
            let indexes = sharing.entry(key).or_default();
            if !indexes.contains(&index) {
                indexes.push(index);
            }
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
    let mut by_entity: HashMap<Entity, Vec<usize>> = HashMap::default();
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

        // Retransmissions and queues may delay responses for a while after a repair, but no longer.
        if own.episode.failure.is_slowness() && self.reach.last.time > other.reach.last.time + MAX_NORMAL_WAIT {
            return false;
        }

        // An ongoing problem must not be hidden under one that ended long ago.
        let still_fails =
            culprit.status == Status::Problem && culprit.episode.failure.persistence() != Persistence::Damage;
        let outlasts =
            !own.is_over && culprit.is_over && !still_fails && own.period.last.time > other.reach.last.time + STALE;
        // No outage or slowness explains a wrong password.
        let is_delay = culprit.is_outage() || culprit.episode.failure.symptom.blame == Blame::Consequence;
        let is_proven_rejection = own.is_rejection() && own.headline.finding.certainty() == Certainty::Proven;
        // A rejected client cannot cause an outage. It only explains slow responses to itself or, if it is a follower,
        // at its leader.
        let is_beyond_client = own.is_outage()
            || (own.episode.failure.is_slowness() && !matches!(entity, Entity::Host(_) | Entity::Client(_)));
        let is_independent = (is_delay && is_proven_rejection) || (is_beyond_client && culprit.is_rejection());
        let are_brokers = [own, culprit]
            .iter()
            .all(|problem| problem.component.kind() == ComponentKind::Broker);
        let are_peers = are_brokers
            && own.component != culprit.component
            && own.headline.finding.rule == culprit.headline.finding.rule;
        !outlasts && !is_independent && !are_peers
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

    /// If the main problem is a lasting state, swaps it with a victim that has the same status, began clearly earlier,
    /// and is an outage or has a known cause.
    fn lead_with_earliest(&mut self) {
        let main = self.group.main();
        if !main.episode.failure.symptom.is_state {
            return;
        }
        let began = self.group.span().first.time;
        let is_earlier = |victim: &&mut Incident| {
            let rival = victim.group.main();
            let lead = began - victim.group.span().first.time;
            let is_cause = rival.headline.finding.certainty() != Certainty::Symptom
                && !rival.headline.finding.rule.is_only_in_report();
            // A leader only drops a follower long after their link has broken.
            let is_clear = if rival.is_outage() {
                lead > MAX_ISR_SHRINK_DELAY
            } else {
                is_cause && lead > MIN_SUSTAINED_TIME
            };
            is_clear && rival.status == main.status
        };
        if let Some(earlier) = self.victims.iter_mut().find(is_earlier) {
            std::mem::swap(&mut self.group, &mut earlier.group);
            std::mem::swap(&mut self.wording, &mut earlier.wording);
        }
    }

    /// Turns the victims into related entries. The time of a victim is only added to the periods of the incident if it
    /// exceeds `reach` by at most `QUIET`, and its symptom is not just a note.
    fn take_in_victims(&mut self) {
        let earliest = self.reach.first.time - QUIET;
        let latest = self.reach.last.time + QUIET;
        let mut periods = Vec::new();
        for victim in self.victims.drain(..) {
            let span = victim.group.span();
            if earliest <= span.first.time
                && span.last.time <= latest
                && !victim.group.main().episode.failure.symptom.is_note()
            {
                match self.group.periods[..] {
                    [only] => periods.push(only.join(span)),
                    _ => periods.extend_from_slice(&victim.group.periods),
                }
            }
            self.group.related.push(victim.group);
        }
        self.group.add_periods(periods);
    }
}
