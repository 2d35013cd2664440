//! Reports incidents as they open and close, while a capture is still running.

use std::collections::BTreeMap;

use foldhash::{HashMap, HashSet};
use kraft_analysis::Analysis;
use kraft_diagnosis::{EntryGroup, EntryState, Incident, JudgedEpisode, Status, incidents};
use kraft_protocol::util::FrameRef;
use kraft_state::State;
use kraft_state::thresholds::QUIET;

use super::entries::EntryBuilder;
use crate::data::entry::Entry;

/// A notification that an incident has become a problem, or is no longer one. Records that are proven not to add up are an
/// incident of their own, even if they are only a warning.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct ProblemUpdate {
    /// The number of the incident, from 1. Both its updates have it, while its headline may change.
    pub number: u64,
    /// The incident as it is known now, in the same form as in a report, but without related entries.
    pub problem: Entry,
    /// Whether the incident has closed. The state of its entry tells whether it has ended, was only last seen, or goes on
    /// as something less than a problem.
    pub is_closed: bool,
    /// Whether the incident is only a warning.
    pub is_warning: bool,
}

/// An incident that has opened, but not closed.
#[derive(Debug)]
struct OpenIncident {
    /// The incident when it last was a problem.
    entry: Entry,
    /// The keys of the main problem of `entry`.
    keys: [u64; 3],
    /// The last frame at that time.
    confirmed_at: FrameRef,
    is_warning: bool,
}

/// Remembers which incidents are open. They are identified by the keys of their problems, so their words may change.
#[derive(Debug, Default)]
pub struct ProblemTracker {
    /// By their numbers.
    open: BTreeMap<u64, OpenIncident>,
    /// The number of the open incident to which each key belongs.
    numbers: HashMap<u64, u64>,
    last_number: u64,
    /// The last frame at the time of the previous call.
    last_frame: u32,
    /// The keys of the problems at that time.
    known: HashSet<u64>,
    /// The size of the judgment at that time.
    judgment_size: usize,
}

impl ProblemTracker {
    /// An estimate of the work in [`updates`](Self::updates), as a number of clients. A judgment adds what only the
    /// end of a capture shows, so its size is taken from the previous one.
    pub fn cost(&self, state: &State) -> u64 {
        /// An episode is copied, sorted and put into words, which takes about 10 µs.
        const EPISODE_WEIGHT: usize = 100;
        (state.population()
            + state.connections.len()
            + state.ledger.tracked_count()
            + self.judgment_size * EPISODE_WEIGHT) as u64
    }

    /// The incidents that have closed since the last call, and then those that have opened.
    pub fn updates(&mut self, analysis: &Analysis) -> Vec<ProblemUpdate> {
        let state = analysis.state();
        let now = state.latest_frame();
        let judged = analysis.judge();
        let incidents = incidents(&judged, state);
        let builder = EntryBuilder::new(state);

        let mut opened = Vec::new();
        let culprits = incidents.iter().map(|incident| &incident.group);
        let victims = culprits.clone().flat_map(|group| &group.related);
        for group in culprits.chain(victims.filter(|group| group.main().is_remainder())) {
            // An incident that was last seen long ago may remain a problem. It must not open again unless it has
            // occurred again.
            let main = group.main();
            let is_known = main.keys().iter().any(|key| self.known.contains(key));
            let is_news = !is_known || main.period.last.frame > self.last_frame;
            // While the capture runs, even a single error may be the first of many.
            let is_ongoing = main.state == EntryState::Ongoing || group.state() == EntryState::Ongoing;
            // An outage stays open between two attempts, however far its clients back off.
            if is_reported(main) && (is_news || is_ongoing || main.may_go_on()) {
                let mut entry = builder.entry(group);
                if is_ongoing {
                    entry.state = EntryState::Ongoing;
                    entry.ongoing = true;
                }
                opened.extend(self.confirm(group, entry, now));
            }
        }
        let mut updates = self.close(&incidents, &builder, now);
        updates.append(&mut opened);
        self.last_frame = now.frame;
        self.judgment_size = judged.size();
        let failing = judged.problems.iter().filter(|problem| is_reported(problem));
        self.known = failing.flat_map(JudgedEpisode::keys).collect();
        updates
    }

    /// Records that an incident is a problem `now`. Returns an update unless it is open already.
    fn confirm(&mut self, group: &EntryGroup, entry: Entry, now: FrameRef) -> Option<ProblemUpdate> {
        // Two incidents may turn out to be one.
        let victims = group.related.iter().filter(|related| !related.main().is_remainder());
        let members = group.members.iter().chain(victims.flat_map(|related| &related.members));
        let mut numbers = self.numbers_of(members.clone().copied());
        let is_warning = group.main().status != Status::Problem;
        let mut update = None;
        if numbers.is_empty() {
            self.last_number += 1;
            numbers.push(self.last_number);
            update = Some(ProblemUpdate {
                number: self.last_number,
                problem: entry.clone(),
                is_closed: false,
                is_warning,
            });
        }
        let failing = members.copied().filter(|member| is_reported(member));
        for key in failing.flat_map(JudgedEpisode::keys) {
            self.numbers.entry(key).or_insert(numbers[0]);
        }
        for number in numbers {
            let entry = entry.clone();
            self.open.insert(
                number,
                OpenIncident {
                    entry,
                    keys: group.main().keys(),
                    confirmed_at: now,
                    is_warning,
                },
            );
        }
        update
    }

    /// Closes the incidents that have ended, or have not been a problem for the duration `QUIET`.
    fn close(&mut self, incidents: &[Incident], builder: &EntryBuilder, now: FrameRef) -> Vec<ProblemUpdate> {
        // The problem of an incident may now be folded under another one.
        let culprits = incidents.iter().map(|incident| &incident.group);
        let mut by_key: HashMap<u64, Vec<&EntryGroup>> = HashMap::default();
        for group in culprits.clone().chain(culprits.flat_map(|group| &group.related)) {
            let keys = group.members.iter().flat_map(|member| member.keys());
            for key in keys.filter(|key| self.numbers.contains_key(key)) {
                by_key.entry(key).or_default().push(group);
            }
        }

        let mut updates = Vec::new();
        self.open.retain(|&number, open| {
            if open.confirmed_at == now {
                return true;
            }
            let mut candidates = open.keys.iter().filter_map(|key| by_key.get(key)).flatten();
            let group = candidates.find(|group| group.span().last.time >= open.entry.first_time);
            let has_ended = group.is_none_or(|group| group.state() == EntryState::Ended);
            if !has_ended && now.time - open.confirmed_at.time < QUIET {
                return true;
            }
            let problem = match group {
                Some(group) => builder.entry(group),
                None => Entry {
                    state: EntryState::LastSeen,
                    ongoing: false,
                    ..open.entry.clone()
                },
            };
            updates.push(ProblemUpdate {
                number,
                problem,
                is_closed: true,
                is_warning: open.is_warning,
            });
            false
        });
        self.numbers.retain(|_, number| self.open.contains_key(number));
        updates
    }

    /// The numbers of the open incidents to which these problems belong, in ascending order.
    fn numbers_of<'a>(&self, problems: impl Iterator<Item = &'a JudgedEpisode>) -> Vec<u64> {
        let keys = problems.flat_map(JudgedEpisode::keys);
        let mut numbers: Vec<u64> = keys.filter_map(|key| self.numbers.get(&key).copied()).collect();
        numbers.sort_unstable();
        numbers.dedup();
        numbers
    }
}

fn is_reported(problem: &JudgedEpisode) -> bool {
    problem.status == Status::Problem || problem.is_remainder()
}
