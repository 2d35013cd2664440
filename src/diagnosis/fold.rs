//! Sorts problems into the sections of the report. Those with one cause become one entry, and an entry is folded under the
//! one from which it likely follows.

use std::cmp::Reverse;

use foldhash::{HashMap, HashSet};

use super::component::{Component, ComponentKind, Status};
use super::problems::{Diagnosed, FailedConnections, JudgedCapture};
use crate::bytes::expert::ExpertGroup;
use crate::diagnosis::sentence::{Argument, Certainty};
use crate::facts::errors::TopicPartition;
use crate::state::State;
use crate::util::name::{Endpoint, Name, NameKind};
use crate::util::pdu::FindingId;

/// The maximum number of entries with the same entity that are tried as the culprit of another one.
const MAX_CULPRITS: usize = 8;

/// The entries of a report.
#[derive(Debug, Default)]
pub(crate) struct Diagnosis<'a> {
    /// The components that are failing, worst first.
    pub(crate) problems: Vec<EntryGroup<'a>>,
    /// The components that are degraded.
    pub(crate) warnings: Vec<EntryGroup<'a>>,
    /// The episodes that have ended.
    pub(crate) resolved: Vec<EntryGroup<'a>>,
    /// The facts that may explain a complaint, and the failures that cannot be judged.
    pub(crate) notes: Vec<EntryGroup<'a>>,
    /// The episodes in which connections have failed, whether or not they have an entry.
    pub(crate) failed_connections: &'a [FailedConnections],
}

impl<'a> Diagnosis<'a> {
    /// Groups, folds and orders the problems of a [`JudgedCapture`].
    pub(crate) fn new(judged: &'a JudgedCapture, state: &State) -> Diagnosis<'a> {
        let (independent, consequences): (Vec<&Diagnosed>, Vec<&Diagnosed>) = judged
            .problems
            .iter()
            .partition(|problem| problem.follows_from.is_none());

        // A finding that explains several symptoms, or that a component has again and again, is told once, in its worst section.
        let mut told_findings = HashSet::default();
        let mut told_wordings = HashSet::default();
        let mut section = |status| {
            let finding = |problem: &Diagnosed| problem.headline.id;
            let wording = |problem: &Diagnosed| (problem.component.as_counted(), problem.headline.text.wording());
            let mut own: Vec<&Diagnosed> = independent
                .iter()
                .copied()
                .filter(|problem| problem.status == status)
                .collect();
            own.retain(|problem| {
                !told_findings.contains(&finding(problem)) && !told_wordings.contains(&wording(problem))
            });
            told_findings.extend(own.iter().copied().map(finding));
            told_wordings.extend(own.iter().copied().map(wording));
            group_by_cause(own.into_iter())
        };
        let mut open = section(Status::Failing);
        add_consequences(&mut open, &consequences);
        open.extend(section(Status::Degraded));
        let resolved = section(Status::Recovered);
        let mut notes = section(Status::Unsure);
        // Without messages, only its frequency suggests that something matters.
        if !state.coverage.has_requests {
            notes.sort_by_key(|group| Reverse(group.main().episode.attempts));
        }

        let (problems, warnings) = fold(open, state)
            .into_iter()
            .partition(|group| group.main().status == Status::Failing);
        Diagnosis {
            problems,
            warnings,
            resolved,
            notes,
            failed_connections: &judged.failed_connections,
        }
    }

    /// The sections in the order of the report.
    pub(crate) fn sections(&self) -> [&[EntryGroup<'a>]; 4] {
        [&self.problems, &self.warnings, &self.resolved, &self.notes]
    }
}

/// The problems that make one entry of the report.
#[derive(Clone, Debug)]
pub(crate) struct EntryGroup<'a> {
    /// The problems with the same cause or symptom, in the order in which they began. Never empty.
    pub(crate) members: Vec<&'a Diagnosed>,
    /// The entries that likely follow from this one.
    pub(crate) related: Vec<EntryGroup<'a>>,
}

impl<'a> EntryGroup<'a> {
    /// The problem that provides the wording.
    pub(crate) fn main(&self) -> &'a Diagnosed {
        self.members[0]
    }

    /// Whether two entries are about different brokers with the same symptom. Neither follows from the other.
    fn is_peer_of(&self, other: &EntryGroup) -> bool {
        let own = self.main();
        let other = other.main();
        let are_brokers =
            own.component.kind() == ComponentKind::Broker && other.component.kind() == ComponentKind::Broker;
        are_brokers && own.component != other.component && own.headline.rule == other.headline.rule
    }

    /// The first and the last frame. A problem that goes on has no last frame, unless it only does so because nothing
    /// can end it: a wrong setting that was seen once is not the reason for all that happens later.
    fn frames(&self) -> std::ops::RangeInclusive<u32> {
        let mut first = u32::MAX;
        let mut last = 0;
        for member in &self.members {
            let problem = member.symptom.as_ref().unwrap_or(&member.headline);
            let ended_at = member
                .recovery()
                .map_or(problem.occurrences.last.frame, |recovery| recovery.at.frame);
            first = first.min(problem.occurrences.first.frame);
            let is_permanent = member.symptom.is_none() && !member.headline.rule.can_end;
            last = last.max(if member.is_ongoing && !is_permanent {
                u32::MAX
            } else {
                ended_at
            });
        }
        first..=last
    }
}

/// Joins the problems whose headlines say the same about different clients or partitions, and keeps their order.
pub(crate) fn group_by_cause<'a>(problems: impl Iterator<Item = &'a Diagnosed>) -> Vec<EntryGroup<'a>> {
    let mut groups: Vec<EntryGroup> = Vec::new();
    let mut indexes = HashMap::default();
    for problem in problems {
        let index = *indexes.entry(problem.headline.text.wording()).or_insert(groups.len());
        if index == groups.len() {
            groups.push(EntryGroup {
                members: Vec::new(),
                related: Vec::new(),
            });
        }
        groups[index].members.push(problem);
    }
    for group in &mut groups {
        group.members.sort_by_key(|member| order(member));
    }
    groups
}

/// Folds the symptoms that follow from a violation of the protocol under its entry.
fn add_consequences<'a>(entries: &mut [EntryGroup<'a>], consequences: &[&'a Diagnosed]) {
    let mut by_violation: HashMap<Option<FindingId>, Vec<&Diagnosed>> = HashMap::default();
    for consequence in consequences {
        by_violation
            .entry(consequence.follows_from)
            .or_default()
            .push(consequence);
    }
    for entry in entries.iter_mut().filter(|entry| entry.main().is_violation()) {
        let keys = entry.members.iter().map(|member| Some(member.headline.id));
        entry.related = group_by_cause(keys.filter_map(|key| by_violation.remove(&key)).flatten());
    }
}

/// The position of a problem in the report: the culprit before its victims, and a cause before a symptom.
pub(crate) fn order(problem: &Diagnosed) -> impl Ord + use<> {
    let headline = &problem.headline;
    let kind = if headline.rule.blames_endpoint {
        ComponentKind::Endpoint
    } else {
        problem.component.kind()
    };
    let is_cause = headline.certainty() != Certainty::Symptom;
    // The nodes of a cluster depend on each other, so among them a cause counts for more than the kind.
    let is_cause_in_cluster = is_cause && kind <= ComponentKind::Broker;
    // A violation of the protocol follows from nothing else.
    let is_root = is_cause_in_cluster || problem.is_violation();
    // A client whose requests are rejected for a proven reason also holds up its group.
    let is_rejected = headline.certainty() == Certainty::Proven && headline.rule.group == ExpertGroup::Response;
    let kind = if is_rejected {
        kind.min(ComponentKind::Group)
    } else {
        kind
    };
    (
        problem.status,
        if is_root { None } else { Some(kind) },
        Reverse(headline.rule.severity),
        headline.certainty(),
        problem.headline.rule.is_only_in_report(),
        // People have read the error in a log.
        headline.rule.group != ExpertGroup::Response,
    )
}

/// Orders entries, and folds each under an earlier one with which it shares an entity and overlaps in time.
fn fold<'a>(mut groups: Vec<EntryGroup<'a>>, state: &State) -> Vec<EntryGroup<'a>> {
    groups.sort_by_key(|group| order(group.main()));
    let has_several_clusters = state.has_several_clusters();
    let mut culprits: Vec<EntryGroup> = Vec::new();
    let mut culprit_frames = Vec::<std::ops::RangeInclusive<u32>>::new();
    let mut by_entity: HashMap<Entity, Vec<usize>> = HashMap::default();

    for group in groups {
        let frames = group.frames();
        let mut entities = HashSet::default();
        // A violation of the protocol already has its consequences, and follows from nothing else.
        for member in group.members.iter().filter(|member| !member.is_violation()) {
            add_entities(member, has_several_clusters, state, &mut entities);
        }
        let may_follow_from = |index: &usize| {
            let overlaps =
                culprit_frames[*index].start() <= frames.end() && frames.start() <= culprit_frames[*index].end();
            overlaps && !group.is_peer_of(&culprits[*index])
        };
        let sharing = entities.iter().filter_map(|entity| by_entity.get(entity)).flatten();
        if let Some(index) = sharing.copied().filter(may_follow_from).min() {
            culprits[index].related.push(group);
            continue;
        }

        for entity in entities {
            let indexes = by_entity.entry(entity).or_default();
            if indexes.len() < MAX_CULPRITS {
                indexes.push(culprits.len());
            }
        }
        culprits.push(group);
        culprit_frames.push(frames);
    }
    culprits
}

/// Something that two problems can have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Entity {
    /// A broker or controller, with its cluster id if the capture has several.
    Node(Option<Name>, i32),
    Server(Endpoint),
    Partition(TopicPartition),
    Group(Name),
    Component(Component),
}

/// Adds the component of a problem, and the entities that its words name.
fn add_entities(problem: &Diagnosed, has_several_clusters: bool, state: &State, entities: &mut HashSet<Entity>) {
    entities.insert(Entity::Component(problem.component.as_counted()));
    for explained in problem.symptom.iter().chain([&problem.headline]) {
        let involved = explained.occasion.involved;
        let cluster = if has_several_clusters {
            involved.cluster_id(state)
        } else {
            None
        };
        entities.extend(
            explained
                .occasion
                .component
                .node_id()
                .map(|id| Entity::Node(cluster, id)),
        );
        entities.extend(involved.target.map(Entity::Partition));
        for (_, argument) in explained.text.values() {
            match *argument {
                Argument::Node(id) => _ = entities.insert(Entity::Node(cluster, id)),
                Argument::Target(target) => _ = entities.insert(Entity::Partition(target)),
                Argument::Name(name) if name.kind() == NameKind::Group => _ = entities.insert(Entity::Group(name)),
                Argument::Machine(server) if server.port != 0 => {
                    entities.insert(Entity::Server(server));
                    let advertised = state
                        .advertised
                        .find(server, &state.names)
                        .filter(|found| found.is_certain);
                    entities.extend(
                        advertised
                            .and_then(|found| found.broker)
                            .map(|id| Entity::Node(cluster, id)),
                    );
                }
                _ => {}
            }
        }
    }
}
