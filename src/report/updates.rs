//! Reports problems as they start and are resolved, while a capture is still running.

use foldhash::{HashMap, HashSet};

use super::entry::{Entry, ExplainedProblem};
use super::selection::Selection;
use super::verdict;
use crate::analysis::Analysis;
use crate::bytes::time::Timestamp;
use crate::state::State;

/// A notification that a problem has started or was resolved.
#[derive(Clone, Debug, PartialEq)]
pub struct ProblemUpdate {
    /// The problem.
    pub problem: Entry,
    /// When the problem was resolved, or `None` if it has started. Each resolution follows an update for the start.
    pub resolved_at: Option<Timestamp>,
}

impl ProblemUpdate {
    fn started(problem: Entry) -> ProblemUpdate {
        ProblemUpdate {
            problem,
            resolved_at: None,
        }
    }

    fn resolved(problem: Entry, time: Timestamp) -> ProblemUpdate {
        ProblemUpdate {
            problem,
            resolved_at: Some(time),
        }
    }

    /// The time by which updates are sorted. A resolution never comes before its start.
    fn time(&self) -> Timestamp {
        let started_at = self.problem.first_time;
        self.resolved_at
            .map_or(started_at, |resolved_at| resolved_at.max(started_at))
    }
}

/// Remembers which problems have been reported.
#[derive(Debug, Default)]
pub(crate) struct ProblemTracker {
    /// The problems that were reported as started but not as resolved, by cause key, in their latest form.
    reported: HashMap<u64, Entry>,
    /// The last frame at the time of the previous call.
    last_frame: u32,
}

/// The first frame of each unresolved cause, by cause key.
type OngoingCauses = HashMap<u64, u32>;

impl ProblemTracker {
    /// The changes since the last call, in capture order. A problem may have both started and been resolved since then.
    pub(crate) fn updates(&mut self, analysis: &Analysis) -> Vec<ProblemUpdate> {
        let state = &analysis.state;
        let selection = Selection::all();
        let found_at_end = verdict::concluded(analysis, &selection);
        let [mut unresolved, resolved, _] = verdict::sorted(analysis, &selection, &found_at_end);
        // A problem that is hidden by another one is not resolved, so this comes before the filtering.
        let ongoing = ongoing_causes(&unresolved);
        verdict::keep_what_tells_most(&mut unresolved, &mut Vec::new(), state);

        // Resolved problems come first, because the same cause may have started again.
        let mut updates = self.report_resolved(resolved, &ongoing, state);
        for problems in verdict::by_cause(unresolved, &mut HashSet::default()) {
            let Some(entry) = Entry::from_problems(&problems, true, &state.names) else {
                continue;
            };
            let previous = self.reported.insert(problems[0].explanation.cause_key(), entry.clone());
            if previous.is_none() {
                updates.push(ProblemUpdate::started(entry));
            }
        }

        // A problem from an end-of-capture rule is never marked as resolved. It is just no longer found.
        self.reported.retain(|cause, entry| {
            let is_ongoing = ongoing.contains_key(cause);
            if !is_ongoing {
                updates.push(ProblemUpdate::resolved(entry.clone(), state.now));
            }
            is_ongoing
        });

        self.last_frame = state.coverage.frames;
        updates.sort_by_key(ProblemUpdate::time);
        updates
    }

    /// The problems that were resolved since the last call, each preceded by its start if that was not reported yet.
    fn report_resolved(
        &mut self,
        mut resolved: Vec<ExplainedProblem>,
        ongoing: &OngoingCauses,
        state: &State,
    ) -> Vec<ProblemUpdate> {
        resolved.retain(|explained| {
            let occurred_recently = explained.problem.occurrences.last.frame > self.last_frame;
            occurred_recently || self.reported.contains_key(&explained.explanation.cause_key())
        });

        let mut updates = Vec::new();
        for problems in verdict::by_cause(resolved, &mut HashSet::default()) {
            let cause = problems[0].explanation.cause_key();
            let resolved_at = problems
                .iter()
                .filter_map(|explained| explained.problem.resolved_at)
                .map(|(at, _)| at)
                .max_by_key(|at| at.frame);

            // An ongoing cause counts as resolved only if that happened since the last call, and before it started
            // again.
            if let Some(&restart_frame) = ongoing.get(&cause) {
                let was_interrupted =
                    resolved_at.is_some_and(|at| self.last_frame < at.frame && at.frame < restart_frame);
                if !was_interrupted {
                    continue;
                }
            }

            let Some(entry) = Entry::from_problems(&problems, true, &state.names) else {
                continue;
            };
            let was_reported = self.reported.remove(&cause).is_some();
            if !was_reported {
                updates.push(ProblemUpdate::started(entry.clone()));
            }
            updates.push(ProblemUpdate::resolved(
                entry,
                resolved_at.map_or(state.now, |at| at.time),
            ));
        }
        updates
    }
}

fn ongoing_causes(unresolved: &[ExplainedProblem]) -> OngoingCauses {
    let mut ongoing = OngoingCauses::default();
    for explained in unresolved {
        let first_frame = ongoing.entry(explained.explanation.cause_key()).or_insert(u32::MAX);
        *first_frame = explained.problem.occurrences.first.frame.min(*first_frame);
    }
    ongoing
}
