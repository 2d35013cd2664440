//! Tests the problem updates that are emitted while a capture is read.

use std::collections::BTreeSet;
use std::path::Path;

use kraft::{ProblemUpdate, ReadStep, Reader, Report};

use crate::support::corpus::{captures, name};

/// Reads a capture and polls for problem updates every `frames` frames. Returns the updates and the final report.
pub fn follow(path: &Path, frames: usize) -> (Vec<ProblemUpdate>, Report) {
    let mut reading = Reader::new()
        .file(path)
        .start()
        .expect("the bundled capture should be readable");
    let mut updates = Vec::new();
    loop {
        let mut is_at_end = false;
        for _ in 0..frames {
            if reading.step() == ReadStep::End {
                is_at_end = true;
                break;
            }
        }
        updates.extend(reading.problem_updates());
        if is_at_end {
            return (updates, reading.report());
        }
    }
}

#[test]
fn a_problem_has_an_update_each_time_it_begins_or_is_resolved() {
    for frames in [1, 20] {
        let (updates, report) = follow(Path::new("captures/cases/down-twice.pcap"), frames);
        let updated_rules: Vec<_> = updates
            .iter()
            .map(|update| (&*update.problem.rule, update.resolved_at.is_some()))
            .collect();
        let rule = &*report.problems[0].rule;
        assert_eq!(
            updated_rules,
            [(rule, false), (rule, true), (rule, false)],
            "after {frames} frames"
        );
    }
}

#[test]
fn a_long_episode_that_has_ended_between_two_polls_has_an_update() {
    let (updates, report) = follow(Path::new("captures/cases/tls-hangs-sarama.pcap"), usize::MAX);
    assert!(report.problems.is_empty() && !report.warnings.is_empty(), "{report}");
    let recoveries: Vec<bool> = updates.iter().map(|update| update.has_recovered).collect();
    assert_eq!(recoveries, [true]);
}

#[test]
fn updates_agree_with_the_report_however_rarely_they_are_polled() {
    for (path, frames) in captures().iter().flat_map(|path| [(path, 50), (path, usize::MAX)]) {
        let (updates, report) = follow(path, frames);
        // The cause of a problem may only show after it has begun.
        let updated_components = |is_resolved| -> BTreeSet<&str> {
            updates
                .iter()
                .filter(|update| update.resolved_at.is_some() == is_resolved)
                .map(|update| &*update.problem.component.name.text)
                .collect()
        };
        let begun = updated_components(false);
        let resolved = updated_components(true);
        assert!(
            report
                .problems
                .iter()
                .all(|entry| begun.contains(&*entry.component.name.text)),
            "{}",
            name(path)
        );
        let has_all_resolutions = report
            .resolved
            .iter()
            .all(|entry| resolved.contains(&*entry.component.name.text));
        assert!(has_all_resolutions || frames < usize::MAX, "{}", name(path));
        // An episode that was never seen as a problem only has an update for its end.
        let mut open = Vec::new();
        for update in &updates {
            let problem = &update.problem;
            let is_same = |other: &&kraft::Entry| {
                other.component == problem.component
                    && (other.rule == problem.rule || other.first_frame == problem.first_frame)
            };
            if update.resolved_at.is_none() {
                open.push(problem);
            } else if let Some(index) = open.iter().position(is_same) {
                open.remove(index);
            }
        }
        let failing: BTreeSet<&str> = report
            .problems
            .iter()
            .map(|entry| &*entry.component.name.text)
            .collect();
        assert!(
            open.len() >= failing.len() && open.is_empty() == report.problems.is_empty(),
            "{}: {updates:#?}",
            name(path)
        );
    }
}
