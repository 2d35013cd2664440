//! Sorts the problems: what is wrong at the end, what is over, and what may be intended.

use std::cmp::Reverse;

use foldhash::{HashMap, HashSet};

use super::entry::{Entry, ExplainedProblem};
use super::selection::Selection;
use crate::analysis::Analysis;
use crate::bytes::expert::ExpertGroup;
use crate::bytes::name::Name;
use crate::facts::client::ClientKey;
use crate::findings::problem::{Explanation, Problem};
use crate::findings::rule::{Depth, Tier};
use crate::findings::sentence::Certainty;
use crate::findings::subject::{Subject, Who};
use crate::rules::END_RULES;
use crate::state::State;

/// The problems, the earlier ones and the notes. Each list has the problems with the same cause together.
pub(crate) type Causes<'a> = [Vec<Vec<ExplainedProblem<'a>>>; 3];

/// Sorts what was found, and what was [`concluded`] at the end.
pub(crate) fn causes<'a>(analysis: &'a Analysis, selection: &Selection, concluded: &'a [Problem]) -> Causes<'a> {
    let [mut open, over, mut notes] = sorted(analysis, selection, concluded);
    keep_what_tells_most(&mut open, &mut notes, &analysis.state);
    let mut told = HashSet::default();
    [open, over, notes].map(|section| by_cause(section, &mut told))
}

/// One entry for each cause, however many it hits.
pub(crate) fn entries(causes: &Causes, state: &State) -> [Vec<Entry>; 3] {
    let mut uses: HashMap<&str, usize> = HashMap::default();
    causes
        .iter()
        .flatten()
        .for_each(|cause| *uses.entry(cause[0].explanation.rule.name).or_default() += 1);
    causes.each_ref().map(|section| {
        section
            .iter()
            .filter_map(|all| Entry::from_problems(all, uses[all[0].explanation.rule.name] > 1, &state.names))
            .collect()
    })
}

/// What the rules for the end find now.
pub(crate) fn concluded(Analysis { state, journal, .. }: &Analysis, selection: &Selection) -> Vec<Problem> {
    let all = END_RULES
        .iter()
        .flat_map(|check| check.problems(state, journal))
        .filter(|(pdu, _)| selection.contains(*pdu));
    let mut all: Vec<Problem> = all.map(|(_, problem)| problem).collect();
    all.sort_by_key(|problem| problem.occurrences.first.frame);
    all
}

/// What is open, the worst first; what is over; and the notes.
pub(crate) fn sorted<'a>(
    analysis: &'a Analysis,
    selection: &Selection,
    concluded: &'a [Problem],
) -> [Vec<ExplainedProblem<'a>>; 3] {
    let Analysis { state, journal, .. } = analysis;
    let found = selection.problems(journal).into_iter().map(|problem| (problem, false));
    let is_one_way = state.capture_defects().is_one_way();
    let [mut open, mut over, mut notes] = [const { Vec::new() }; 3];
    for (problem, is_of_end) in found.chain(concluded.iter().map(|problem| (problem, true))) {
        let is_seen = |said: &&Explanation| {
            !(is_one_way && said.rule.outcome.is_some() && said.rule.group == ExpertGroup::Sequence)
        };
        let Some(said) = problem.explanation().filter(is_seen) else {
            continue;
        };
        let section = match said.rule.tier {
            Tier::Detail | Tier::Event => continue,
            tier => {
                let is_problem = match tier {
                    Tier::ProblemIf(holds) | Tier::FailureIf(holds) => {
                        holds(&problem.subject, &problem.occurrences, state)
                    }
                    _ => matches!(tier, Tier::Problem),
                };
                match (is_problem && !problem.is_harmless, problem.is_resolved(state)) {
                    (true, false) => &mut open,
                    (true, true) if !matches!(tier, Tier::ProblemIf(_)) => &mut over,
                    (false, false) => &mut notes,
                    (_, true) => continue,
                }
            }
        };
        section.push(ExplainedProblem {
            problem,
            explanation: said,
            found_at_end: is_of_end,
        });
    }
    // A cause comes before a symptom. A refusal is what people have read in a log. What came first has likely led to the rest.
    open.sort_by_key(
        |ExplainedProblem {
             explanation: said,
             found_at_end: is_of_end,
             ..
         }| {
            (
                Reverse(said.rule.severity),
                *is_of_end,
                said.certainty(),
                said.rule.group != ExpertGroup::Response,
            )
        },
    );
    [open, over, notes]
}

/// Leaves out what likely follows from other problems.
pub(crate) fn keep_what_tells_most(open: &mut Vec<ExplainedProblem>, notes: &mut Vec<ExplainedProblem>, state: &State) {
    keep_worst_of_nodes(open, state);
    let deepest = Deepest::of(open.iter());
    // Of two symptoms in one partition, one is enough.
    let mut symptoms = HashMap::default();
    open.retain(|it| {
        let Subject { who, target, .. } = it.problem.subject;
        let is_first = it.explanation.rule.depth > Depth::Partition
            || target.is_none()
            || *symptoms
                .entry((who, target, it.explanation.rule.depth))
                .or_insert(it.explanation.rule.name)
                == it.explanation.rule.name;
        is_first && deepest.beside(&it.problem.subject) <= Some(it.explanation.rule.depth)
    });
    let is_cause = |it: &ExplainedProblem| it.explanation.certainty() != Certainty::Symptom;
    let of_topics = Deepest::of(notes.iter().filter(|it| {
        is_cause(it) && it.explanation.rule.group == ExpertGroup::Response && it.problem.subject.target.is_some()
    }));
    notes.retain(|it| {
        is_cause(it) || it.problem.subject.target.is_none() || of_topics.beside(&it.problem.subject).is_none()
    });
    notes.retain(|it| is_cause(it) || deepest.beside(&it.problem.subject) < Some(it.explanation.rule.depth));
}

/// For each client, how much its problems tell at most: those about each topic, those about no topic, and all.
#[derive(Default)]
struct Deepest {
    by_topic: HashMap<(ClientKey, Option<Name>), Depth>,
    of_all: HashMap<ClientKey, Depth>,
}

impl Deepest {
    fn of<'a>(open: impl Iterator<Item = &'a ExplainedProblem<'a>>) -> Deepest {
        let mut deepest = Deepest::default();
        for ExplainedProblem {
            problem,
            explanation: said,
            ..
        } in open
        {
            let topic = problem.subject.target.map(|target| target.topic);
            let depth = said.rule.depth;
            for client in problem.who().filter_map(Who::client) {
                for known in [
                    deepest.by_topic.entry((client, topic)).or_insert(depth),
                    deepest.of_all.entry(client).or_insert(depth),
                ] {
                    *known = depth.max(*known);
                }
            }
        }
        deepest
    }

    /// The same for the problems from which one may follow. A connection that cannot be made only tells the host of its client.
    fn beside(&self, subject: &Subject) -> Option<Depth> {
        let client = subject.who.client()?;
        let of_host = self
            .of_all
            .get(&ClientKey { id: None, ..client })
            .filter(|_| client.id.is_some());
        let own = match subject.target {
            Some(target) => [Some(target.topic), None]
                .iter()
                .filter_map(|topic| self.by_topic.get(&(client, *topic)))
                .max(),
            None => self.of_all.get(&client).filter(|_| client.id.is_some()),
        };
        own.max(of_host).copied()
    }
}

/// The problems of a broker or node follow from each other. So it is only named with its worst rule, and with those that stand alone.
fn keep_worst_of_nodes(open: &mut Vec<ExplainedProblem>, state: &State) {
    let mut worst = HashMap::default();
    let has_several_clusters = state.has_several_clusters();
    open.retain(
        |ExplainedProblem {
             problem,
             explanation: said,
             ..
         }| {
            let Some(id) = problem.subject.who.id().filter(|_| !said.rule.stands_alone) else {
                return true;
            };
            let kind = (said.rule.name, said.certainty());
            *worst
                .entry((problem.subject.scope.filter(|_| has_several_clusters), id))
                .or_insert(kind)
                == kind
        },
    );
}

/// Puts problems with the same cause together, and keeps their order. A cause that was `told` in another section is left out.
pub(crate) fn by_cause<'a>(
    section: Vec<ExplainedProblem<'a>>,
    told: &mut HashSet<u64>,
) -> Vec<Vec<ExplainedProblem<'a>>> {
    let mut causes = Vec::<Vec<ExplainedProblem>>::new();
    let mut places = HashMap::default();
    for it in section {
        let key = it.explanation.cause_key();
        if told.insert(key) {
            places.insert(key, causes.len());
            causes.push(Vec::new());
        }
        places.get(&key).into_iter().for_each(|place| causes[*place].push(it));
    }
    causes
}
