//! Tells troubles as they begin and end, while a capture is still running.

use foldhash::{HashMap, HashSet};

use super::entry::{Entry, ExplainedProblem};
use super::selection::Selection;
use super::verdict::{by_cause, concluded, keep_what_tells_most, sorted};
use crate::analysis::Analysis;
use crate::bytes::time::Timestamp;
use crate::state::State;

/// A trouble has begun or ended.
#[derive(Clone, Debug, PartialEq)]
pub struct ProblemUpdate {
    /// The trouble.
    pub problem: Entry,
    /// When it has ended, if that is the news. Its beginning was told before.
    pub resolved_at: Option<Timestamp>,
}

/// What was told so far.
#[derive(Debug, Default)]
pub(crate) struct ProblemTracker {
    /// The troubles whose end was not told yet, by cause, as they were last seen.
    open: HashMap<u64, Entry>,
    /// The last frame at that time.
    frame: u32,
}

/// The causes that go on, each with the frame in which it began.
type OngoingCauses = HashMap<u64, u32>;

impl ProblemTracker {
    /// What has changed since the last call, in the order of the capture. A trouble may have begun and ended in between.
    pub(crate) fn updates(&mut self, analysis: &Analysis) -> Vec<ProblemUpdate> {
        let state = &analysis.state;
        let all = Selection::all();
        let concluded = concluded(analysis, &all);
        let [mut open, over, _] = sorted(analysis, &all, &concluded);
        // A trouble that another one hides is not over.
        let lasting = lasting(&open);
        keep_what_tells_most(&mut open, &mut Vec::new(), state);
        // What is over comes first, because the same cause may have begun again.
        let mut news = self.tell_over(over, &lasting, state);
        for all in by_cause(open, &mut HashSet::default()) {
            let Some(trouble) = Entry::from_problems(&all, true, &state.names) else {
                continue;
            };
            if self
                .open
                .insert(all[0].explanation.cause_key(), trouble.clone())
                .is_none()
            {
                news.push(ProblemUpdate {
                    problem: trouble,
                    resolved_at: None,
                });
            }
        }
        // What a rule for the end has found is simply not found any more.
        self.open.retain(|cause, trouble| {
            let lasts = lasting.contains_key(cause);
            news.extend((!lasts).then(|| ProblemUpdate {
                problem: trouble.clone(),
                resolved_at: Some(state.now),
            }));
            lasts
        });
        self.frame = state.coverage.frames;
        news.sort_by_key(|it| {
            it.resolved_at
                .map_or(it.problem.first_time, |at| at.max(it.problem.first_time))
        });
        news
    }

    /// The ends since the last call, each behind its beginning if that was not told yet.
    fn tell_over(
        &mut self,
        mut over: Vec<ExplainedProblem>,
        lasting: &OngoingCauses,
        state: &State,
    ) -> Vec<ProblemUpdate> {
        let since = self.frame;
        let mut news = Vec::new();
        over.retain(|it| {
            it.problem.occurrences.last.frame > since || self.open.contains_key(&it.explanation.cause_key())
        });
        for all in by_cause(over, &mut HashSet::default()) {
            let cause = all[0].explanation.cause_key();
            let ended = all
                .iter()
                .filter_map(|it| it.problem.resolved_at)
                .map(|(at, _)| at)
                .max_by_key(|at| at.frame);
            // A cause that goes on has only ended if that was before it began again.
            let is_between = |began: &u32| ended.is_some_and(|at| (since + 1..*began).contains(&at.frame));
            if !lasting.get(&cause).is_none_or(is_between) {
                continue;
            }
            let Some(trouble) = Entry::from_problems(&all, true, &state.names) else {
                continue;
            };
            if self.open.remove(&cause).is_none() {
                news.push(ProblemUpdate {
                    problem: trouble.clone(),
                    resolved_at: None,
                });
            }
            news.push(ProblemUpdate {
                problem: trouble,
                resolved_at: Some(ended.map_or(state.now, |at| at.time)),
            });
        }
        news
    }
}

fn lasting(open: &[ExplainedProblem]) -> OngoingCauses {
    let mut lasting = OngoingCauses::default();
    for ExplainedProblem {
        problem: trouble,
        explanation: said,
        ..
    } in open
    {
        let began = lasting.entry(said.cause_key()).or_insert(u32::MAX);
        *began = trouble.occurrences.first.frame.min(*began);
    }
    lasting
}
