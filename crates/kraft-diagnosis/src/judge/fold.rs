//! Sorts incidents into the sections of the report. Those with the same words become one entry, with a list of periods.

use std::cmp::Reverse;

use foldhash::HashMap;
use kraft_protocol::util::OrderBy;
use kraft_state::State;

use super::entry_group::EntryGroup;
use super::incident::incidents;
use super::judged_episode::JudgedEpisode;
use super::problems::{FailedConnections, JudgedCapture};

/// The entries of a report.
#[derive(Debug, Default)]
pub struct Diagnosis<'a> {
    /// The components that are failing, worst first.
    pub problems: Vec<EntryGroup<'a>>,
    /// The components that are degraded.
    pub warnings: Vec<EntryGroup<'a>>,
    /// The episodes that have ended.
    pub resolved: Vec<EntryGroup<'a>>,
    /// The facts that may explain a complaint, and the failures that cannot be judged.
    pub(crate) notes: Vec<EntryGroup<'a>>,
    /// The episodes in which connections have failed, whether or not they have an entry.
    pub failed_connections: &'a [FailedConnections],
}

impl<'a> Diagnosis<'a> {
    /// Groups, folds and orders the problems of a [`JudgedCapture`].
    pub fn new(judged: &'a JudgedCapture, state: &State) -> Diagnosis<'a> {
        let mut entries: Vec<Vec<EntryGroup>> = Vec::new();
        let mut indexes = HashMap::default();
        for incident in incidents(judged, state) {
            let key = (incident.wording, incident.group.main().status);
            let index = *indexes.entry(key).or_insert(entries.len());
            if index == entries.len() {
                entries.push(Vec::with_capacity(1));
            }
            entries[index].push(incident.group);
        }

        let mut diagnosis = Diagnosis {
            failed_connections: &judged.failed_connections,
            ..Diagnosis::default()
        };
        for group in entries.into_iter().map(EntryGroup::join) {
            diagnosis.sections_mut()[group.main().status.section()].push(group);
        }
        // If the capture has no Kafka request, the number of attempts is the only hint at which notes matter.
        if !state.capture.coverage.has_requests {
            diagnosis
                .notes
                .order_by(|group| Reverse(group.main().episode.failure.attempts));
        }
        for section in diagnosis.sections_mut() {
            // What goes on stays in the order of its rank. What is over follows, in the order of time.
            section.order_by(|group| group.main().is_over.then(|| group.span().first.time));
            for (number, group) in (1..).zip(section) {
                group.number = Some(number);
            }
        }
        diagnosis
    }

    /// Keeps the entries in which any problem `is_wanted`, including related problems. Entries are not renumbered.
    pub fn retain(&mut self, is_wanted: impl Fn(&JudgedEpisode) -> bool) {
        for section in self.sections_mut() {
            section.retain(|group| group.all_members().any(&is_wanted));
        }
    }

    /// Reduces each entry that merges several problems to those for which `is_wanted` holds. It keeps its section and number.
    pub fn narrow_entries(&mut self, is_wanted: impl Fn(&JudgedEpisode) -> bool) {
        for group in self.sections_mut().into_iter().flatten() {
            group.narrow(&is_wanted);
        }
    }

    fn sections_mut(&mut self) -> [&mut Vec<EntryGroup<'a>>; 4] {
        [
            &mut self.problems,
            &mut self.warnings,
            &mut self.resolved,
            &mut self.notes,
        ]
    }

    /// The sections in the order of the report.
    pub fn sections(&self) -> [&[EntryGroup<'a>]; 4] {
        [&self.problems, &self.warnings, &self.resolved, &self.notes]
    }
}
