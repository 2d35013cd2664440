//! Reports problems as they start and are resolved, while a capture is still running.

use std::collections::BTreeMap;

use foldhash::{HashMap, HashSet};
use kraft_analysis::Analysis;
use kraft_diagnosis::{Diagnosed, EntryGroup, ProblemKey, Status, group_by_cause};
use kraft_protocol::util::{FrameRef, OrderBy, Timestamp};
use kraft_state::thresholds::PATIENCE;

use super::entry::{Entry, EntryBuilder};

/// A notification that a problem has started or was resolved.
#[derive(Clone, Debug, PartialEq)]
pub struct ProblemUpdate {
    /// The entry that describes the problem, in the same form as in a report.
    pub problem: Entry,
    /// When the problem was resolved, or `None` if it has started. An episode that was over before it was
    /// seen as a problem only has the update for its end.
    pub resolved_at: Option<Timestamp>,
    /// Whether the component was seen working again. If not, it has only stopped showing the problem, for example because
    /// the client has exited.
    pub has_recovered: bool,
}

impl ProblemUpdate {
    fn started(problem: Entry) -> ProblemUpdate {
        ProblemUpdate {
            problem,
            resolved_at: None,
            has_recovered: false,
        }
    }

    /// The end of a problem: at the time of its `recovery`, or else `now`.
    fn ended(problem: Entry, recovery: Option<Timestamp>, now: Timestamp) -> ProblemUpdate {
        ProblemUpdate {
            problem,
            resolved_at: Some(recovery.unwrap_or(now)),
            has_recovered: recovery.is_some(),
        }
    }

    /// The time by which updates are sorted. A resolution never comes before its start.
    fn time(&self) -> Timestamp {
        let started_at = self.problem.first_time;
        self.resolved_at
            .map_or(started_at, |resolved_at| resolved_at.max(started_at))
    }
}

/// A problem that was reported as started, but not as resolved.
#[derive(Debug)]
struct OpenProblem {
    /// The problem in its latest form.
    entry: Entry,
    /// The last frame at the time when the problem was last seen to go on.
    confirmed_at: u32,
}

/// Remembers which problems have been reported. They are identified by their keys, so their words may change.
#[derive(Debug, Default)]
pub struct ProblemTracker {
    /// By a number that counts up.
    open: BTreeMap<u64, OpenProblem>,
    /// The number of the open problem to which each key belongs.
    numbers: HashMap<ProblemKey, u64>,
    /// The number of the open problem with each wording. Its component may only be identified later.
    wordings: HashMap<u64, u64>,
    next_number: u64,
    /// The last frame at the time of the previous call.
    last_frame: u32,
}

impl ProblemTracker {
    /// The changes since the last call, in capture order. A problem may have both started and been resolved since then.
    pub fn updates(&mut self, analysis: &Analysis) -> Vec<ProblemUpdate> {
        let state = &analysis.state;
        let problems = analysis.judge().problems;
        let builder = EntryBuilder::new(state);
        let failing_problems = || problems.iter().filter(|problem| problem.status == Status::Failing);
        let finding = |problem: &Diagnosed| problem.headline.id;
        let open_findings: HashSet<_> = failing_problems().map(finding).collect();
        let is_news = |problem: &&Diagnosed| {
            let has_just_recovered = problem.recovery().is_some_and(|end| end.at.frame > self.last_frame);
            // A finding may explain an episode that has ended and one that goes on. As in the report, it is told once.
            let is_episode = problem.status != Status::Unsure && !open_findings.contains(&finding(problem));
            has_just_recovered && is_episode
        };
        let recovered = group_by_cause(problems.iter().filter(is_news));

        let mut updates = Vec::new();
        let last_frame = state.capture.coverage.frames;
        let recoveries = self.confirm_ongoing(&problems, state.latest_frame());
        let failing = group_by_cause(failing_problems());
        for group in recovered.iter().filter(|group| self.number_of(group).is_none()) {
            let entry = builder.entry(group);
            let ends = group
                .members
                .iter()
                .filter_map(|member| member.recovery())
                .map(|end| end.at.time);
            updates.push(ProblemUpdate::ended(entry, ends.max(), state.now));
        }
        for group in &failing {
            updates.extend(self.open(group, builder.entry(group), last_frame));
        }

        self.open.retain(|number, problem| {
            let is_over = problem.confirmed_at != last_frame;
            if is_over {
                let recovery = recoveries.get(number).copied();
                updates.push(ProblemUpdate::ended(problem.entry.clone(), recovery, state.now));
            }
            !is_over
        });
        self.numbers.retain(|_, number| self.open.contains_key(number));
        self.wordings.retain(|_, number| self.open.contains_key(number));
        self.last_frame = last_frame;
        updates.order_by(ProblemUpdate::time);
        updates
    }

    /// Confirms the open problems that go on, even if only as a warning. Returns when the others were resolved, as far
    /// as that is known.
    fn confirm_ongoing(&mut self, problems: &[Diagnosed], now: FrameRef) -> HashMap<u64, Timestamp> {
        let mut recoveries = HashMap::default();
        for problem in problems {
            // A consumer fetches again some seconds before the commit that ends its stall.
            let episode = &problem.episode;
            let may_end_soon =
                episode.is_snapshot() && problem.recovery().is_none() && now.time - episode.last.at.time < PATIENCE;
            for &number in problem.keys().iter().filter_map(|key| self.numbers.get(key)) {
                let Some(open) = self.open.get_mut(&number) else {
                    continue;
                };
                if problem.is_ongoing || may_end_soon {
                    open.confirmed_at = now.frame;
                } else if let Some(end) = problem.recovery().filter(|end| end.at.frame >= open.entry.first_frame) {
                    recoveries.insert(number, end.at.time);
                }
            }
        }
        recoveries
    }

    /// The number of the open problem to which any member of a group belongs.
    fn number_of(&self, group: &EntryGroup) -> Option<u64> {
        let mut keys = group.members.iter().flat_map(|member| member.keys());
        keys.find_map(|key| self.numbers.get(&key).copied())
    }

    /// Records a group of failing components. Returns an update unless one of them was reported before.
    fn open(&mut self, group: &EntryGroup, entry: Entry, last_frame: u32) -> Option<ProblemUpdate> {
        let wording = group.main().headline.text.wording();
        let known = self.number_of(group).or_else(|| self.wordings.get(&wording).copied());
        let number = known.unwrap_or(self.next_number);
        self.wordings.insert(wording, number);
        self.next_number += 1;
        for key in group.members.iter().flat_map(|member| member.keys()) {
            self.numbers.entry(key).or_insert(number);
        }
        let update = if known.is_none() {
            Some(ProblemUpdate::started(entry.clone()))
        } else {
            None
        };
        self.open.insert(
            number,
            OpenProblem {
                entry,
                confirmed_at: last_frame,
            },
        );
        update
    }
}
