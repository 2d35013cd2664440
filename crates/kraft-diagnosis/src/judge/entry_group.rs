//! The problems that say the same, and so make one entry of the report.

use std::cmp::Reverse;

use foldhash::HashMap;
use kraft_protocol::bytes::ExpertGroup;
use kraft_protocol::util::{OrderBy, TimeDelta};
use kraft_state::thresholds::QUIET;

use super::judged_episode::JudgedEpisode;
use crate::vocabulary::component::{ComponentKind, Status};
use crate::vocabulary::finding::LoggedFinding;
use crate::vocabulary::period::{EntryState, Period};
use crate::vocabulary::rule::Blame;
use crate::vocabulary::sentence::Certainty;

/// The problems that make one entry of the report.
#[derive(Clone, Debug)]
pub struct EntryGroup<'a> {
    /// The problems with the same cause or symptom, beginning with the [main](EntryGroup::main) one. Never empty.
    pub members: Vec<&'a JudgedEpisode>,
    /// The entries that likely follow from this one, or that are its [culprit](EntryGroup::is_culprit).
    pub related: Vec<EntryGroup<'a>>,
    /// Whether this is a related entry from which its parent likely follows. It is less serious than the parent.
    pub is_culprit: bool,
    /// The position in its section of the whole report, from 1; `None` if it is in no section.
    pub number: Option<u32>,
    /// The times at which the fault has shown, in order. Never empty.
    pub periods: Vec<Period>,
}

impl<'a> EntryGroup<'a> {
    /// The group of some problems with the same words. There must be at least one.
    pub(crate) fn new(mut members: Vec<&'a JudgedEpisode>) -> EntryGroup<'a> {
        // The first member provides the text of the entry. Among problems of equal rank, prefer an ongoing one, then
        // the one with the highest latency, and among problems that are over, the longest in whole minutes.
        members.order_by(|member| {
            let minutes = member.is_over.then(|| member.period.length().as_secs_f64() as u64 / 60);
            let weight = Reverse((member.episode.failure.peak(), minutes));
            let began = (member.headline.occurrences.first.frame, member.headline.id);
            let has_stopped = member.state != EntryState::Ongoing;
            (
                member.is_blip,
                member.status.section(),
                member.is_over,
                order(member),
                has_stopped,
                weight,
                began,
            )
        });
        let periods = members.iter().flat_map(|member| member.periods()).collect();
        let mut group = EntryGroup {
            members,
            related: Vec::new(),
            is_culprit: false,
            number: None,
            periods: Vec::new(),
        };
        group.add_periods(periods);
        group
    }

    /// Makes one entry of the incidents with the same words, and likewise of their related entries.
    pub(crate) fn join(incidents: Vec<EntryGroup<'a>>) -> EntryGroup<'a> {
        let mut members = Vec::new();
        let mut culprits = Vec::new();
        let mut victims = Vec::new();
        for incident in incidents {
            members.extend(incident.members);
            for related in incident.related {
                let side = if related.is_culprit {
                    &mut culprits
                } else {
                    &mut victims
                };
                side.extend(related.members);
            }
        }
        let mut entry = EntryGroup::new(members);
        for (problems, is_culprit) in [(culprits, true), (victims, false)] {
            let to_group = |members| EntryGroup {
                is_culprit,
                ..EntryGroup::new(members)
            };
            entry.related.extend(group_by_cause(problems).into_iter().map(to_group));
        }
        entry
    }

    /// Drops the problems that are not wanted, so that the words, times and evidence are those of the others. If only
    /// related problems are wanted, all members stay, because they are their cause.
    pub(crate) fn narrow(&mut self, is_wanted: &impl Fn(&JudgedEpisode) -> bool) {
        self.related.retain(|related| related.all_members().any(is_wanted));
        for related in &mut self.related {
            related.narrow(is_wanted);
        }
        let wanted = Vec::from_iter(self.members.iter().copied().filter(|member| is_wanted(member)));
        if !wanted.is_empty() && wanted.len() < self.members.len() {
            let narrowed = EntryGroup::new(wanted);
            self.members = narrowed.members;
            self.periods = narrowed.periods;
        }
    }

    /// The problem that provides the wording.
    pub fn main(&self) -> &'a JudgedEpisode {
        self.members[0]
    }

    /// The problems of this entry, and then those of the related ones.
    pub fn all_members(&self) -> impl Iterator<Item = &'a JudgedEpisode> {
        let related = self.related.iter().flat_map(|related| &related.members);
        self.members.iter().chain(related).copied()
    }

    /// The occurrences of a member that the text of the entry describes. Returns `None` if they are of another rule: two
    /// rules may find the same cause, in a request and in its error response, and that is one occurrence.
    pub fn observation_of(&self, member: &'a JudgedEpisode) -> Option<&'a LoggedFinding> {
        let observed = match (self.main().explained_symptom(), &member.symptom) {
            (Some(_), Some(symptom)) => symptom,
            _ => &member.headline,
        };
        if observed.finding.rule == self.main().described().finding.rule {
            Some(observed)
        } else {
            None
        }
    }

    /// The time from the start of the first period to the end of the last.
    pub fn span(&self) -> Period {
        self.periods.iter().copied().fold(self.periods[0], Period::join)
    }

    /// The state of the entry: `Ongoing` if any member is, because the times of the entry then reach the end of the
    /// capture. Otherwise, it is `Ended` if all of the most recent members with the status of the main problem were seen
    /// to end. A single error says nothing about later times, so it is never ongoing.
    pub fn state(&self) -> EntryState {
        let status = self.main().status;
        let is_single_error =
            self.span().length() == TimeDelta::ZERO && self.members.iter().all(|member| member.is_single_error());
        let goes_on = self.members.iter().any(|member| member.state == EntryState::Ongoing);
        if goes_on && status != Status::Resolved && !is_single_error {
            return EntryState::Ongoing;
        }
        let worst = self.members.iter().filter(|member| member.status == status);
        let end = worst.clone().map(|member| member.period.last.time).max();
        let mut latest = worst.filter(|member| Some(member.period.last.time + QUIET) >= end);
        if latest.all(|member| member.state == EntryState::Ended) {
            EntryState::Ended
        } else {
            EntryState::LastSeen
        }
    }

    /// Adds periods, and merges those without a quiet gap between them.
    pub(crate) fn add_periods(&mut self, periods: Vec<Period>) {
        self.periods.extend(periods);
        self.periods.order_by(|period| period.first.time);
        self.periods.dedup_by(|later, earlier| {
            let continues = earlier.is_near(*later, QUIET);
            if continues {
                *earlier = earlier.join(*later);
            }
            continues
        });
        self.periods.shrink_to_fit();
    }
}

/// Joins the problems whose headlines say the same about different clients or partitions, and keeps their order.
/// Different SASL users stay apart. A problem whose user is unknown joins the first user with the same words.
pub(crate) fn group_by_cause<'a>(problems: impl IntoIterator<Item = &'a JudgedEpisode>) -> Vec<Vec<&'a JudgedEpisode>> {
    let mut groups: Vec<Vec<&JudgedEpisode>> = Vec::new();
    let mut indexes = HashMap::default();
    let mut first_users = HashMap::default();
    for problem in problems {
        let wording = problem.headline.finding.text.wording();
        let user = problem.headline.finding.concerns().user;
        let other_user = user.filter(|user| first_users.entry(wording).or_insert(*user) != user);
        let index = *indexes.entry((wording, other_user)).or_insert(groups.len());
        if index == groups.len() {
            groups.push(Vec::new());
        }
        groups[index].push(problem);
    }
    groups
}

/// The position of a problem in the report: the culprit before its victims, and a cause before a symptom.
pub(crate) fn order(problem: &JudgedEpisode) -> impl Ord + use<> {
    let headline = &problem.headline;
    let kind = if headline.finding.rule.blame == Blame::Endpoint {
        ComponentKind::Endpoint
    } else if problem.is_outage() {
        problem.component.kind().min(ComponentKind::Endpoint)
    } else {
        problem.component.kind()
    };
    let is_cause = headline.finding.certainty() != Certainty::Symptom;
    // The nodes of a cluster depend on each other, so among them a cause counts for more than the kind.
    let is_cause_in_cluster = is_cause && kind <= ComponentKind::Broker;
    // A violation of the protocol follows from nothing else.
    let is_root = is_cause_in_cluster || problem.is_violation();
    // A client whose requests are rejected for a proven reason also holds up its group.
    let is_rejected =
        headline.finding.certainty() == Certainty::Proven && headline.finding.rule.info.group == ExpertGroup::Response;
    let kind = if is_rejected {
        kind.min(ComponentKind::Group)
    } else {
        kind
    };
    (
        problem.is_consequence(),
        if is_root { None } else { Some(kind) },
        Reverse(headline.finding.rule.info.severity),
        headline.finding.certainty(),
        problem.headline.finding.rule.is_only_in_report(),
        // Error responses come first, because users know these errors from their logs.
        headline.finding.rule.info.group != ExpertGroup::Response,
        // A stall shows that something has waited, but not for what.
        problem.episode.failure.is_snapshot(),
    )
}
