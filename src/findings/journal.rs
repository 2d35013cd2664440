//! All problems of a capture, and where they were found.
//!
//! A broker in problem has the same findings for hours. So a repetition is recognized by its key, and only counted.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, Hash};

use foldhash::quality::RandomState;
use foldhash::{HashMap, HashSet};
use smallvec::SmallVec;

use super::problem::{Explanation, Finding, Problem, ProblemId, Site};
use super::subject::{Goal, Party, Subject, Who};
use crate::bytes::expert::Severity;
use crate::facts::errors::TopicPartition;
use crate::state::occurrences::Occurrences;
use crate::util::bounded::BoundedMap;
use crate::util::cursor::SearchCursor;
use crate::util::name::Name;
use crate::util::pdu::{FrameRef, PduId};

/// The maximum number of problems in each [`Pool`].
const MAX_PROBLEMS: usize = 11_000;

/// Where a problem is kept. Each pool has its own limit, so notes never use the room of errors, and what is over does not use that of what
/// goes on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pool {
    Notes,
    Open,
    Resolved,
}

impl Pool {
    const ALL: [Pool; 3] = [Pool::Open, Pool::Notes, Pool::Resolved];

    fn of(problem: &Problem) -> Pool {
        let is_serious = problem
            .explanation()
            .is_some_and(|said| said.rule.severity > Severity::Note);
        match problem.resolved_at {
            _ if !is_serious => Pool::Notes,
            None => Pool::Open,
            Some(_) => Pool::Resolved,
        }
    }
}

/// The problems that wait for each goal of a party, each with its [scope](Subject::scope).
type Awaited = BTreeMap<Goal, SmallVec<[(ProblemId, Option<Name>); 1]>>;

/// All problems and findings.
#[derive(Debug, Default)]
pub struct Journal {
    /// Whether nobody reads the findings, so that the rules for messages need not run.
    pub(crate) is_skipped: bool,
    pools: [BoundedMap<ProblemId, Box<Problem>, MAX_PROBLEMS>; Pool::ALL.len()],
    /// The problems that can still be repeated, by key.
    open: HashMap<u64, (ProblemId, Pool)>,
    hasher: RandomState,
    /// The number of the next new problem.
    next: u32,
    awaited: BoundedMap<Party, Awaited, { 5 * MAX_PROBLEMS }>,
    /// The findings in PDUs, in the order of the capture.
    in_pdus: Vec<Finding>,
    /// The findings about connections, in the same order.
    in_frames: Vec<Finding>,
    /// The PDUs that repeat a problem without a finding of their own, so that a filter can count them.
    repeats: Vec<(PduId, ProblemId)>,
    /// The PDUs that end a problem with a topic or partition.
    endings: Vec<(PduId, ProblemId)>,
    /// Where the last searches in `in_pdus`, `repeats` and `endings` ended.
    places: [SearchCursor; 3],
}

impl Journal {
    /// A problem, unless it had to make room.
    pub(crate) fn problem(&self, id: ProblemId) -> Option<&Problem> {
        Pool::ALL
            .iter()
            .find_map(|pool| self.pools[*pool as usize].get(&id))
            .map(|problem| &**problem)
    }

    /// All problems, in the order in which they have opened.
    pub fn problems(&self) -> Vec<(ProblemId, &Problem)> {
        let mut all: Vec<_> = self
            .pools
            .iter()
            .flat_map(BoundedMap::iter)
            .map(|(id, problem)| (id, &**problem))
            .collect();
        all.sort_unstable_by_key(|(id, _)| *id);
        all
    }

    /// The words of a finding, unless its problem was evicted.
    pub(crate) fn explanation(&self, finding: &Finding) -> Option<&Explanation> {
        self.problem(finding.problem)?.explanation_by(finding.rule)
    }

    /// The findings in a PDU. The newest one usually has none, and then nothing is searched.
    #[inline]
    pub fn findings_of(&self, pdu: PduId) -> &[Finding] {
        let is_before = |finding: &Finding| matches!(finding.site, Site::Pdu(of) if of < pdu);
        if self.in_pdus.last().is_none_or(is_before) {
            return &[];
        }
        let rest = &self.in_pdus[self.places[0].partition_point(&self.in_pdus, is_before)..];
        &rest[..rest.iter().take_while(|finding| finding.site == Site::Pdu(pdu)).count()]
    }

    /// Each PDU in which a problem was found, with that problem.
    pub(crate) fn occurrences(&self) -> impl Iterator<Item = (PduId, ProblemId)> {
        let shown = self.in_pdus.iter().filter_map(|it| {
            if let Site::Pdu(pdu) = it.site {
                Some((pdu, it.problem))
            } else {
                None
            }
        });
        shown.chain(self.repeats.iter().copied())
    }

    /// The findings about all connections.
    pub fn connection_findings(&self) -> &[Finding] {
        &self.in_frames
    }

    /// The findings about the connection in a frame.
    #[inline]
    pub(crate) fn findings_in(&self, frame: u32) -> &[Finding] {
        let start = self
            .in_frames
            .partition_point(|finding| matches!(finding.site, Site::Frame(of) if of < frame));
        let rest = &self.in_frames[start..];
        &rest[..rest
            .iter()
            .take_while(|finding| finding.site == Site::Frame(frame))
            .count()]
    }

    /// The problems that a PDU repeats without a finding of its own.
    pub(crate) fn repeated_in(&self, pdu: PduId) -> impl Iterator<Item = ProblemId> {
        of_pdu(pdu, &self.repeats, &self.places[1])
    }

    /// The problems with a topic or partition that a PDU ends.
    pub(crate) fn ended_in(&self, pdu: PduId) -> impl Iterator<Item = ProblemId> {
        of_pdu(pdu, &self.endings, &self.places[2])
    }

    /// Forgets what was found in all other PDUs than these, and where problems were found that had to make room.
    pub(crate) fn retain_pdus(&mut self, needed: &HashSet<PduId>) {
        self.in_pdus
            .retain(|finding| matches!(finding.site, Site::Pdu(pdu) if needed.contains(&pdu)));
        self.in_frames
            .retain(|finding| self.pools.iter().any(|pool| pool.get(&finding.problem).is_some()));
        self.repeats.retain(|(pdu, _)| needed.contains(pdu));
        self.endings.retain(|(pdu, _)| needed.contains(pdu));
    }

    /// The numbers of evicted problems and notes.
    pub(crate) fn evicted(&self) -> [(&'static str, u64); 2] {
        let [notes, open, over] =
            [Pool::Notes, Pool::Open, Pool::Resolved].map(|pool| self.pools[pool as usize].evictions());
        [("problems", open + over + self.awaited.evictions()), ("notes", notes)]
    }

    /// The key of a problem. It is another one in each run, so no capture can be made to confuse two.
    pub(super) fn key(&self, values: impl Hash) -> u64 {
        self.hasher.hash_one(values)
    }

    /// The problem with this key that can still be repeated.
    pub(super) fn current(&self, key: u64) -> Option<&Problem> {
        let (id, pool) = self.open.get(&key)?;
        self.pools[*pool as usize].get(id).map(|problem| &**problem)
    }

    /// Counts that something has happened. If it has not before, or `goes_on` denies that it is the same, a problem opens.
    pub(super) fn count(
        &mut self,
        key: u64,
        subject: &Subject,
        at: FrameRef,
        goes_on: &dyn Fn(&Occurrences) -> bool,
    ) -> (ProblemId, &Problem) {
        let known = self.open.get(&key).copied();
        let repeated = known.filter(|(id, pool)| {
            let problem = self.pools[*pool as usize]
                .get_mut(id)
                .filter(|problem| goes_on(&problem.occurrences));
            problem.map(|it| it.record(at)).is_some()
        });
        let (id, pool) = repeated.unwrap_or_else(|| {
            let id = ProblemId(self.next);
            let streak = Occurrences::once(at);
            self.next += 1;
            self.open.insert(key, (id, Pool::Notes));
            (id, self.keep(id, Box::new(Problem::new(*subject, streak, key))))
        });
        (id, self.pools[pool as usize].get(&id).expect("it was just put there"))
    }

    /// Puts a problem into its pool.
    fn keep(&mut self, id: ProblemId, problem: Box<Problem>) -> Pool {
        let pool = Pool::of(&problem);
        let key = problem.key;
        // One of several goals has ended it. While the others wait, each response is compared with them.
        if problem.resolved_at.is_some() && problem.awaits.len() > 1 {
            self.stop_waiting(id, &problem);
        }
        if self.open.get(&key).is_some_and(|(current, _)| *current == id) {
            match problem.resolved_at {
                Some(_) => self.open.remove(&key),
                None => self.open.insert(key, (id, pool)),
            };
        }
        if let Some((id, idlest)) = self.pools[pool as usize].insert(id, problem) {
            if self.open.get(&idlest.key) == Some(&(id, pool)) {
                self.open.remove(&idlest.key);
            }
            self.stop_waiting(id, &idlest);
        }
        pool
    }

    /// A problem that is over, or has made room, waits for nothing.
    fn stop_waiting(&mut self, id: ProblemId, problem: &Problem) {
        let party = problem.subject.who.party();
        let Some(all) = self.awaited.get_mut(&party) else {
            return;
        };
        for goal in &problem.awaits {
            let Some(waiting) = all.get_mut(goal) else { continue };
            if let Some(place) = waiting.iter().position(|(other, _)| *other == id) {
                waiting.remove(place);
            }
            if waiting.is_empty() {
                all.remove(goal);
            }
        }
        if all.is_empty() {
            self.awaited.remove(&party);
        }
    }

    /// Changes a problem that has not ended in a way that may move it to another pool.
    fn change(&mut self, id: ProblemId, change: impl FnOnce(&mut Problem)) {
        if let Some(mut problem) = [Pool::Notes, Pool::Open]
            .iter()
            .find_map(|pool| self.pools[*pool as usize].remove(&id))
        {
            change(&mut problem);
            self.keep(id, problem);
        }
    }

    /// Adds what a rule says of a problem.
    pub(super) fn explain(&mut self, id: ProblemId, explanation: Explanation) {
        self.change(id, |problem| problem.explanations.push(explanation));
    }

    /// Records that a problem hits another client, too.
    pub(super) fn hit(&mut self, id: ProblemId, who: Who) {
        self.change(id, |problem| problem.others.push(who));
    }

    /// Adds a finding about the newest PDU or frame.
    pub(super) fn show(&mut self, finding: Finding) {
        match finding.site {
            Site::Pdu(_) => self.in_pdus.push(finding),
            Site::Frame(_) => self.in_frames.push(finding),
        }
    }

    /// Records that the newest PDU repeats a problem.
    pub(super) fn repeat(&mut self, pdu: PduId, problem: ProblemId) {
        self.repeats.push((pdu, problem));
    }

    /// Lets a problem wait until its party reaches a goal. If it waits for several, one is enough.
    pub(super) fn wait(&mut self, id: ProblemId, subject: &Subject, goal: Goal) {
        self.awaited
            .entry(subject.who.party())
            .entry(goal)
            .or_default()
            .push((id, subject.scope));
        if let Some(problem) = self.pools.iter_mut().find_map(|pool| pool.get_mut(&id)) {
            problem.awaits.push(goal);
        }
    }

    /// Whether any problem waits for a goal. In a healthy capture, none does.
    #[inline]
    pub fn awaits_any(&self) -> bool {
        !self.awaited.is_empty()
    }

    /// Whether any problem of a party does.
    pub(crate) fn awaits(&self, party: Party) -> bool {
        self.awaited.get(&party).is_some()
    }

    /// Whether a problem of a party waits for a server, whatever that answers.
    pub(crate) fn awaits_server(&self, party: Party) -> bool {
        let last = self.awaited.get(&party).and_then(|all| all.last_key_value());
        last.is_some_and(|(goal, _)| !matches!(goal, Goal::Succeeds(..) | Goal::SucceedsFor(..) | Goal::Uses(..)))
    }

    /// Whether a problem of a party waits until an API succeeds for a topic or partition.
    pub(crate) fn awaits_target(&self, party: Party, api: i16) -> bool {
        let next = self
            .awaited
            .get(&party)
            .and_then(|all| all.range(Goal::Uses(api, TopicPartition::FIRST)..).next());
        matches!(next, Some((Goal::Uses(of, _), _)) if *of == api)
    }

    /// A party has reached a goal. The problems that wait for it are over, unless they have another scope.
    pub(crate) fn resolve(&mut self, (party, scope): (Party, Option<Name>), goal: Goal, at: (FrameRef, Option<PduId>)) {
        let Some(all) = self.awaited.get_mut(&party) else {
            return;
        };
        let Some(waiting) = all.remove(&goal) else { return };
        let (over, others): (SmallVec<_>, _) = waiting
            .into_iter()
            .partition(|(_, of)| of.zip(scope).is_none_or(|(of, scope)| of == scope));
        if !others.is_empty() {
            all.insert(goal, others);
        } else if all.is_empty() {
            self.awaited.remove(&party);
        }
        for (id, _) in over {
            let mut has_target = false;
            self.change(id, |problem| {
                has_target = problem.resolved_at.is_none() && problem.subject.target.is_some();
                problem.resolved_at.get_or_insert(at);
            });
            if let (true, (_, Some(pdu))) = (has_target, at) {
                self.endings.push((pdu, id));
            }
        }
    }
}

/// The problems that a list in the order of the capture has for a PDU.
fn of_pdu(pdu: PduId, list: &[(PduId, ProblemId)], place: &SearchCursor) -> impl Iterator<Item = ProblemId> {
    let start = place.partition_point(list, |(of, _)| *of < pdu);
    list[start..]
        .iter()
        .take_while(move |(of, _)| *of == pdu)
        .map(|(_, problem)| *problem)
}
