//! Attaches causes to symptoms. Nothing is deleted because of another problem: what follows from one is later
//! [folded](super::fold) under it.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use foldhash::{HashMap, HashSet};

use super::assessment::{Assessment, assess, judge_mark, node_component};
use super::causes::{CauseLink, links_of_finding};
use super::component::{Component, ComponentKind};
use super::health::{Health, broker_component};
use super::status::Status;
use crate::bytes::expert::{ExpertGroup, Severity};
use crate::findings::journal::Journal;
use crate::findings::problem::{Basis, ExplainedProblem, Problem};
use crate::findings::rule::Tier;
use crate::findings::sentence::Certainty;
use crate::findings::subject::Who;
use crate::rules::END_RULES;
use crate::state::State;
use crate::thresholds::RESPONSE_TIMEOUT;
use crate::util::pdu::{Direction, FrameRef, PduId};

/// A problem of one component, with its cause if one is known.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Diagnosed<'a> {
    /// The component.
    pub(crate) component: Component,
    /// The status, which decides the section of the report.
    pub(crate) status: Status,
    /// Whether the problem lasts until the end of the capture.
    pub(crate) is_ongoing: bool,
    /// The place where the component was seen working again. `None` if it was not.
    pub(crate) recovery: Option<FrameRef>,
    /// The symptom. `None` if a finding is the mark itself, or only a note.
    pub(crate) symptom: Option<ExplainedProblem<'a>>,
    /// The finding that explains or shows the problem, or else the symptom.
    pub(crate) headline: ExplainedProblem<'a>,
    /// The [key](Problem::key) of the violation of the protocol from which the symptom follows, if there is one.
    pub(crate) follows_from: Option<u64>,
}

/// Identifies a problem by its component and the name of its symptom. Its numbers, its cause and its words may change.
/// Each violation of the protocol is a problem of its own, so those also have their wording.
pub(crate) type ProblemKey = (Component, &'static str, Option<u64>);

impl<'a> Diagnosed<'a> {
    /// Whether the problem is a violation of the protocol.
    pub(crate) const fn is_violation(&self) -> bool {
        self.headline.explanation.rule.violation.is_some()
    }

    /// The hash of the words of a violation of the protocol. Returns `None` for other problems.
    fn violation_wording(&self) -> Option<u64> {
        if self.is_violation() {
            Some(self.headline.explanation.cause.wording())
        } else {
            None
        }
    }

    /// The identity of the problem.
    fn key(&self) -> ProblemKey {
        (
            self.component,
            self.symptom.unwrap_or(self.headline).explanation.rule.name,
            self.violation_wording(),
        )
    }

    /// The keys by which the problem is recognized while a capture grows. As more is seen, a component may get another
    /// symptom with the same cause.
    pub(crate) fn keys(&self) -> [ProblemKey; 2] {
        [
            self.key(),
            (
                self.component.as_counted(),
                self.headline.explanation.rule.name,
                self.violation_wording(),
            ),
        ]
    }

    /// The symptom, if the headline is its cause. A finding that names no cause only describes it more precisely.
    pub(crate) fn explained_symptom(&self) -> Option<ExplainedProblem<'a>> {
        let symptom = self.symptom?;
        // A symptom follows one failing partition of its client. The others may have another cause, at another broker.
        let partitions = [symptom, self.headline].map(|explained| explained.problem.subject.target);
        if let [Some(followed), Some(explained)] = partitions {
            if followed != explained && followed.partition.is_some() && explained.partition.is_some() {
                return None;
            }
        }
        // A proven cause stands alone if it covers other attempts than the symptom, such as those for another topic.
        let cause = self.headline.problem;
        let attempts = symptom.problem.occurrences.count;
        let has_other_count = attempts > 1 && attempts != cause.occurrences.count;
        let has_other_attempts = has_other_count && !cause.frames.is_subset_of(&symptom.problem.frames);
        // The same goes for a cause that counts the attempts of all nodes of a quorum, whatever its certainty.
        let is_of_all_nodes =
            matches!(cause.subject.who, Who::Quorum(_)) && !matches!(symptom.problem.subject.who, Who::Quorum(_));
        match self.headline.explanation.certainty() {
            Certainty::Symptom => None,
            Certainty::Proven if has_other_attempts => None,
            Certainty::Likely if has_other_attempts && is_of_all_nodes => None,
            Certainty::Proven | Certainty::Likely => Some(symptom),
        }
    }
}

/// The number of components of each kind that have each status.
pub type ComponentCounts = BTreeMap<ComponentKind, BTreeMap<Status, u64>>;

/// The symptoms and findings of a capture, as if it ended now.
pub(crate) struct Observations<'a> {
    /// The symptoms of all components. A caller may remove those that a filter excludes.
    pub(crate) assessments: Vec<Assessment>,
    /// The findings of the rules for the end, each with its last PDU. A caller may remove some, too.
    pub(crate) concluded: Vec<(PduId, Problem)>,
    found: Vec<&'a Problem>,
    health: &'a Health,
    state: &'a State,
}

impl<'a> Observations<'a> {
    /// Judges all components. `found` are the problems of the journal that are to be considered.
    pub(crate) fn new(
        found: Vec<&'a Problem>,
        health: &'a Health,
        journal: &Journal,
        state: &'a State,
    ) -> Observations<'a> {
        let mut concluded: Vec<_> = END_RULES
            .iter()
            .flat_map(|check| check.problems(state, journal))
            .collect();
        concluded.sort_by_key(|(_, problem)| problem.occurrences.first.frame);
        Observations {
            assessments: assess(health, state),
            concluded,
            found,
            health,
            state,
        }
    }

    /// Each problem of each component, before anything is grouped or folded.
    pub(crate) fn problems(&self) -> Vec<Diagnosed<'_>> {
        let (mut all, causes) = self.findings();
        let mut causes = Causes::new(causes, &all);
        let mut worst_first: Vec<&Assessment> = self
            .assessments
            .iter()
            .filter(|assessment| assessment.is_notable)
            .collect();
        worst_first.sort_by_key(|assessment| assessment.status);
        for assessment in worst_first {
            causes.explain(assessment, &mut all);
        }
        drop_tolerated_violations(&mut all);
        all.extend(causes.notes());
        all.sort_by_key(|problem| problem.headline.problem.occurrences.first.frame);
        all
    }

    /// The findings that are marks, with their status, and those that are causes, each as a note.
    fn findings(&self) -> (Vec<Diagnosed<'_>>, Vec<Diagnosed<'_>>) {
        // If only one direction was captured, every connection seems to fail.
        let is_one_way = self.state.capture_defects().is_one_way();
        let found = self.found.iter().map(|problem| (*problem, false));
        let concluded = self.concluded.iter().map(|(_, problem)| (problem, true));

        let mut marks = Vec::new();
        let mut causes = Vec::new();
        for (problem, found_at_end) in found.chain(concluded) {
            let Some(finding) = ExplainedProblem::new(problem, found_at_end) else {
                continue;
            };
            let rule = finding.explanation.rule;
            let is_failed_connection = rule.outcome.is_some() && rule.group == ExpertGroup::Sequence;
            let note = || Diagnosed {
                component: component_of(&finding, self.state),
                status: Status::Unsure,
                is_ongoing: !problem.is_resolved(self.state),
                recovery: None,
                symptom: None,
                headline: finding,
                follows_from: None,
            };
            match rule.tier {
                Tier::Cause if !(is_one_way && is_failed_connection) => causes.push(note()),
                Tier::Mark { may_be_intended } => {
                    marks.extend(judge_mark(&finding, may_be_intended, self.state).map(|judgment| {
                        Diagnosed {
                            status: judgment.status,
                            recovery: judgment
                                .past
                                .and_then(|past| past.recovered_at)
                                .map(|sighting| sighting.at),
                            ..note()
                        }
                    }));
                }
                Tier::Cause | Tier::Detail | Tier::Event => {}
            }
        }
        drop_confirmed_guesses(&mut causes);
        (marks, causes)
    }

    /// The component under the name that its topic has by now.
    fn with_latest_name(&self, component: Component) -> Component {
        let named = |target| self.state.inferred_topics.latest_name(target, &self.state.names);
        match component {
            Component::Partition(target) => Component::Partition(named(target)),
            Component::Producer(client, target) => Component::Producer(client, named(target)),
            Component::Reader(reader, target) => Component::Reader(reader, named(target)),
            _ => component,
        }
    }

    /// Counts the components by status. `problems` is the result of [`Observations::problems`].
    pub(crate) fn count_components(&self, problems: &[Diagnosed]) -> ComponentCounts {
        let working = self
            .health
            .marks
            .working
            .iter()
            .map(|(component, ())| (component, Status::Ok));
        let assessed = self
            .assessments
            .iter()
            .map(|assessment| (assessment.component, assessment.status));
        let reported = problems.iter().filter(|problem| problem.status != Status::Unsure);

        let mut statuses: HashMap<Component, Status> = HashMap::default();
        for (component, status) in working
            .chain(assessed)
            .chain(reported.map(|problem| (problem.component, problem.status)))
        {
            let worst = statuses
                .entry(self.with_latest_name(component).as_counted())
                .or_insert(status);
            *worst = status.min(*worst);
        }
        let mut counts = ComponentCounts::new();
        for (component, status) in statuses {
            *counts.entry(component.kind()).or_default().entry(status).or_default() += 1;
        }
        counts
    }
}

/// Drops the violations of the protocol that only count if the peer reacts to them, unless a symptom follows from them.
fn drop_tolerated_violations(problems: &mut Vec<Diagnosed>) {
    let with_reaction: HashSet<u64> = problems.iter().filter_map(|problem| problem.follows_from).collect();
    problems.retain(|problem| {
        let violation = problem.headline.explanation.rule.violation;
        let has_reaction = problem.is_ongoing && with_reaction.contains(&problem.headline.problem.key);
        has_reaction || violation.is_none_or(|violation| !violation.needs_reaction)
    });
}

/// Drops each guess that its rule has also proven for the same component: they are one problem.
fn drop_confirmed_guesses(findings: &mut Vec<Diagnosed>) {
    let certainty = |finding: &Diagnosed| finding.headline.explanation.certainty();
    let key = |finding: &Diagnosed| {
        (
            finding.key(),
            finding.headline.problem.subject.target,
            finding.is_ongoing,
        )
    };
    let proven: HashSet<_> = findings
        .iter()
        .filter(|finding| certainty(finding) == Certainty::Proven)
        .map(key)
        .collect();
    findings.retain(|finding| certainty(finding) != Certainty::Likely || !proven.contains(&key(finding)));
}

/// The component that a finding is about.
fn component_of(finding: &ExplainedProblem, state: &State) -> Component {
    let subject = finding.problem.subject;
    let is_about_server = match finding.explanation.rule.violation {
        Some(violation) => violation.direction == Direction::Response,
        None => matches!(finding.explanation.basis, Some(Basis::Event(_))),
    };
    match subject.who {
        Who::Broker(cluster, id) => broker_component(Some(cluster), id, state),
        Who::Node(_, id) => node_component(subject.scope, id, state),
        Who::Quorum(cluster) => Component::Quorum(cluster),
        Who::Partition(target) => Component::Partition(target),
        Who::Client(client) if is_about_server => Component::Endpoint {
            client_host: client.host,
            server: subject.server,
        },
        Who::Client(client) => Component::Client(client, subject.api),
    }
}

/// The findings that are causes, while they are attached to symptoms.
struct Causes<'a> {
    all: Vec<Diagnosed<'a>>,
    /// For each finding, whether a symptom has taken it.
    is_attached: Vec<bool>,
    /// The indexes of the findings that have each link.
    by_link: HashMap<CauseLink, Vec<usize>>,
    /// The violations of the protocol that are problems, by their links. They are entries whether they explain anything or not.
    violations: HashMap<CauseLink, Vec<&'a Problem>>,
}

impl<'a> Causes<'a> {
    fn new(findings: Vec<Diagnosed<'a>>, marks: &[Diagnosed<'a>]) -> Causes<'a> {
        let mut violations: HashMap<CauseLink, Vec<&Problem>> = HashMap::default();
        for mark in marks
            .iter()
            .filter(|mark| mark.is_violation() && mark.is_ongoing && mark.status == Status::Failing)
        {
            for link in links_of_finding(&mark.headline) {
                violations.entry(link).or_default().push(mark.headline.problem);
            }
        }

        let mut by_link: HashMap<CauseLink, Vec<usize>> = HashMap::default();
        for (index, finding) in findings.iter().enumerate() {
            for link in links_of_finding(&finding.headline) {
                by_link.entry(link).or_default().push(index);
            }
        }
        Causes {
            is_attached: vec![false; findings.len()],
            all: findings,
            by_link,
            violations,
        }
    }

    /// The findings that explain no symptom, and still hold.
    fn notes(&self) -> impl Iterator<Item = Diagnosed<'a>> {
        let unattached = (0..self.all.len()).filter(|index| !self.is_attached[*index]);
        unattached
            .map(|index| self.all[index])
            .filter(|finding| finding.is_ongoing)
    }

    /// Adds a symptom to `problems`: once for each finding that explains it best, or else by itself. Its status is the
    /// same in either case.
    fn explain(&mut self, assessment: &'a Assessment, problems: &mut Vec<Diagnosed<'a>>) {
        let Some(symptom) = ExplainedProblem::new(&assessment.observed, true) else {
            return;
        };
        let with_headline = |headline| Diagnosed {
            component: assessment.component,
            status: assessment.status,
            is_ongoing: assessment.is_ongoing,
            recovery: assessment.observed.resolved_at.map(|(at, _)| at),
            symptom: Some(symptom),
            headline,
            follows_from: None,
        };

        let candidates = self.candidates(assessment);
        if let Some(violation) = self.violation_behind(assessment) {
            // The other findings would only guess at what the violation proves.
            for (index, _) in candidates {
                self.is_attached[index] = true;
            }
            problems.push(Diagnosed {
                follows_from: Some(violation.key),
                ..with_headline(symptom)
            });
            return;
        }
        let Some(&(_, best)) = candidates.iter().min_by_key(|(_, finding)| rank(finding)) else {
            let record_cause = assessment
                .record_cause
                .as_deref()
                .and_then(|cause| ExplainedProblem::new(cause, true));
            problems.push(with_headline(record_cause.unwrap_or(symptom)));
            return;
        };
        let count_before = problems.len();
        for (index, finding) in candidates {
            let is_best = rank(&finding) == rank(&best);
            if is_best && !self.is_attached[index] {
                problems.push(with_headline(finding.headline));
            }
            let only_repeats_symptom = finding.headline.explanation.certainty() == Certainty::Symptom;
            self.is_attached[index] |= is_best || only_repeats_symptom;
        }
        // One outage shows in several symptoms. They share its cause, and so they become one entry.
        if problems.len() == count_before {
            problems.push(with_headline(best.headline));
        }
    }

    /// The violation of the protocol that has occurred during a symptom, or just before it began.
    fn violation_behind(&self, assessment: &Assessment) -> Option<&'a Problem> {
        let [first, last] = assessment.evidence.map(|sighting| sighting.at);
        let linked = assessment.links.iter().filter_map(|link| self.violations.get(link));
        linked.flatten().copied().find(|violation| {
            let seen = violation.occurrences;
            seen.first.frame <= last.frame && first.time - seen.last.time <= RESPONSE_TIMEOUT
        })
    }

    /// The findings that are linked to a symptom and overlap with it in time.
    fn candidates(&self, assessment: &Assessment) -> Vec<(usize, Diagnosed<'a>)> {
        let [first, last] = assessment.evidence.map(|sighting| sighting.at.frame);
        let mut candidates = Vec::new();
        for &index in assessment
            .links
            .iter()
            .filter_map(|link| self.by_link.get(link))
            .flatten()
        {
            let finding = self.all[index];
            let problem = finding.headline.problem;
            let ended_at = problem
                .resolved_at
                .map_or(problem.occurrences.last.frame, |(at, _)| at.frame);
            // Some findings about connections never end, although their events have.
            let is_about_connection = matches!(finding.component, Component::Endpoint { .. });
            let is_earlier = ended_at < first && (is_about_connection || !finding.is_ongoing);
            let is_later = problem.occurrences.first.frame > last && !assessment.is_ongoing;
            // An episode that has ended does not explain one that goes on.
            let is_over = assessment.is_ongoing && !finding.is_ongoing && assessment.status == Status::Failing;
            if !is_earlier && !is_later && !is_over {
                candidates.push((index, finding));
            }
        }
        candidates
    }
}

/// Orders the findings for one symptom, best first. Findings of the same rule are equally good.
fn rank(finding: &Diagnosed) -> (Certainty, Reverse<Severity>, &'static str) {
    let explanation = finding.headline.explanation;
    (
        explanation.certainty(),
        Reverse(explanation.rule.severity),
        explanation.rule.name,
    )
}
