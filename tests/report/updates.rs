//! Tests the problem updates that are emitted while a capture is read.

use std::path::Path;

use kraft::{Entry, ProblemUpdate, ReadStep, Reader, Report};

use crate::support::corpus::{bundled, captures, name};

/// The problems whose cause only shows after their updates: the capture, the rule in the updates, and that in the report.
const EXPLAINED_LATER: [(&str, &str, &str); 3] = [
    (
        "problem-dead-port-3.3.pcap",
        "connection_refused",
        "controller_unreachable",
    ),
    (
        "problem-no-majority.pcap",
        "connection_refused",
        "controller_unreachable",
    ),
    (
        "problem-stopped-process-3.3.pcap",
        "heartbeats_stopped",
        "heartbeat_gap",
    ),
];

#[test]
fn a_problem_has_an_update_each_time_it_begins_or_is_resolved() {
    for frames in [1, 20] {
        let (updates, _) = follow(Path::new("captures/faults/down-twice.pcap"), frames);
        let updated_rules: Vec<_> = updates
            .iter()
            .map(|update| (&*update.problem.rule, update.resolved_at.is_some()))
            .collect();
        let rule = "broker_unreachable";
        assert_eq!(
            updated_rules,
            [(rule, false), (rule, true), (rule, false)],
            "after {frames} frames"
        );
    }
}

/// As in the report, the episode that goes on stands for a symptom, so the earlier one has no update.
#[test]
fn a_problem_that_has_returned_before_the_first_poll_has_one_update() {
    let (updates, report) = follow(Path::new("captures/faults/down-twice.pcap"), usize::MAX);
    let [update] = &updates[..] else { panic!("{updates:#?}") };
    assert_eq!(update.resolved_at, None);
    for entry in [&update.problem, &report.problems[0]] {
        assert_eq!((&*entry.rule, entry.first_frame), ("broker_unreachable", 84));
    }
}

#[test]
fn a_long_episode_that_has_ended_between_two_polls_has_an_update() {
    let (updates, report) = follow(Path::new("captures/faults/tls-hangs-sarama.pcap"), usize::MAX);
    assert!(report.problems.is_empty() && !report.warnings.is_empty(), "{report}");
    let recoveries: Vec<bool> = updates.iter().map(|update| update.has_recovered).collect();
    assert_eq!(recoveries, [true]);
}

#[test]
fn updates_agree_with_the_report_however_rarely_they_are_polled() {
    for (path, frames) in captures().iter().flat_map(|path| [(path, 50), (path, usize::MAX)]) {
        let (updates, report) = follow(path, frames);
        let context = format!("{}, polled every {frames} frames", name(path));

        let mut open = Vec::new();
        let mut recovered = Vec::new();
        for (index, update) in updates.iter().enumerate() {
            assert!(!updates[..index].contains(update), "{context}: repeats {update:#?}");
            let (mut rule, component) = rule_and_component(&update.problem);
            for (file, early_rule, final_rule) in EXPLAINED_LATER {
                if frames < usize::MAX && file == name(path) && rule == early_rule {
                    rule = final_rule;
                }
            }
            let problem = (rule, component);
            if update.resolved_at.is_none() {
                open.push(problem);
                continue;
            }
            // An episode that was never seen as a problem only has an update for its recovery.
            let has_begun = remove_one(&mut open, &problem);
            assert!(has_begun || update.has_recovered, "{context}: {problem:?} has no start");
            if update.has_recovered {
                recovered.push(problem);
            }
        }

        for problem in report.resolved.iter().map(rule_and_component) {
            assert!(
                remove_one(&mut recovered, &problem),
                "{context}: {problem:?} has no recovery"
            );
        }
        for problem in report.problems.iter().map(rule_and_component) {
            assert!(open.contains(&problem), "{context}: {problem:?} is not open");
        }
        // Each open problem needs an entry of its own, which may be folded under another one.
        for entry in report.problems.iter().flat_map(Entry::with_related) {
            remove_one(&mut open, &rule_and_component(entry));
        }
        assert_eq!(open, [], "{context}: the report lacks these problems");
    }
}

#[test]
fn a_problem_is_followed_once_although_its_words_change() {
    for name in ["slow-request-queue", "report-poison-pill", "report-unknown-magic-byte"] {
        let (updates, _) = follow(&bundled(&format!("{name}.pcap")), 20);
        let ends: Vec<_> = updates
            .iter()
            .map(|update| (&update.problem.rule, update.resolved_at))
            .collect();
        assert!(
            !ends.is_empty() && ends.iter().all(|(_, end)| end.is_none()),
            "{name}: {ends:?}"
        );
    }
}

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

fn rule_and_component(entry: &Entry) -> (&str, &str) {
    (&entry.rule, &entry.component.name.text)
}

/// Removes the first occurrence of `item`. Returns whether there was one.
fn remove_one<T: PartialEq>(items: &mut Vec<T>, item: &T) -> bool {
    let Some(index) = items.iter().position(|other| other == item) else {
        return false;
    };
    items.remove(index);
    true
}
