//! Tests the problem updates that are emitted while a capture is read.

use std::collections::BTreeMap;
use std::path::Path;

use kraft_capture::{ReadStep, Reader};
use kraft_diagnosis::EntryState;
use kraft_report::{Entry, ProblemUpdate, Report, Style};
use kraft_testing::corpus::{bundled, captures, name};
use kraft_testing::files::in_repository;
use kraft_testing::recordings::duplicate_id_update;
use kraft_testing::reports::written;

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
        let (updates, _) = follow(&in_repository("captures/faults/down-twice.pcap"), frames);
        let updated_rules: Vec<_> = updates
            .iter()
            .map(|update| (&*update.problem.rule, update.is_closed))
            .collect();
        let rule = "broker_unreachable";
        assert_eq!(
            updated_rules,
            [(rule, false), (rule, true), (rule, false)],
            "after {frames} frames"
        );
    }
}

#[test]
fn a_problem_that_has_returned_before_the_first_poll_has_one_update() {
    let (updates, report) = follow(&in_repository("captures/faults/down-twice.pcap"), usize::MAX);
    let [update] = &updates[..] else { panic!("{updates:#?}") };
    assert!(!update.is_closed);
    for entry in [&update.problem, &report.problems[0]] {
        assert_eq!((&*entry.rule, entry.first_frame), ("broker_unreachable", 84));
    }
}

#[test]
fn an_incident_that_was_never_seen_open_has_no_update() {
    let (updates, report) = follow(&in_repository("captures/faults/tls-hangs-sarama.pcap"), usize::MAX);
    assert!(report.problems.is_empty() && !report.warnings.is_empty(), "{report}");
    assert_eq!(updates, []);
}

#[test]
fn updates_agree_with_the_report_however_rarely_they_are_polled() {
    for (path, frames) in captures().iter().flat_map(|path| [(path, 50), (path, usize::MAX)]) {
        let (updates, report) = follow(path, frames);
        let context = format!("{}, polled every {frames} frames", name(path));

        let mut opened = Vec::new();
        let mut open = BTreeMap::new();
        for update in &updates {
            if update.is_closed {
                assert!(
                    open.remove(&update.number).is_some(),
                    "{context}: no start of {update:#?}"
                );
                continue;
            }
            let (mut rule, component) = rule_and_component(&update.problem);
            for (file, early_rule, final_rule) in EXPLAINED_LATER {
                if frames < usize::MAX && file == name(path) && rule == early_rule {
                    rule = final_rule;
                }
            }
            opened.push((rule, component));
            assert_eq!(update.number, opened.len() as u64, "{context}");
            open.insert(update.number, (rule, component));
        }

        // An incident may have opened with a headline that is now related.
        for entry in &report.problems {
            let is_announced = entry.with_related().map(rule_and_component).any(|problem| {
                open.values().any(|other| *other == problem) || (!entry.ongoing && opened.contains(&problem))
            });
            assert!(is_announced, "{context}: {entry} is not among {open:?}");
        }
        for entry in report.problems.iter().flat_map(Entry::with_related) {
            open.retain(|_, problem| *problem != rule_and_component(entry));
        }
        assert!(open.is_empty(), "{context}: the report lacks {open:?}");
    }
}

#[test]
fn a_problem_is_followed_once_although_its_words_change() {
    for name in ["slow-request-queue", "report-poison-pill", "report-unknown-magic-byte"] {
        let (updates, _) = follow(&bundled(&format!("{name}.pcap")), 20);
        let ends: Vec<_> = updates
            .iter()
            .map(|update| (&update.problem.rule, update.is_closed))
            .collect();
        assert!(
            !ends.is_empty() && ends.iter().all(|(_, is_closed)| !is_closed),
            "{name}: {ends:?}"
        );
    }
}

/// Reads a capture and polls for problem updates every `frames` frames. Returns the updates and the final report.
pub(crate) fn follow(path: &Path, frames: usize) -> (Vec<ProblemUpdate>, Report) {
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

#[test]
fn updates_show_when_an_incident_opens_and_closes() {
    let update = |is_closed, state| {
        let mut update = duplicate_id_update();
        update.number = 3;
        update.is_closed = is_closed;
        update.problem.state = state;
        update.problem.text = "It fails".to_owned().into();
        update.problem.cause = None;
        update.problem.errors.clear();
        update.problem.remedy = "Mend it".to_owned().into();
        written(|out| update.write_text(Style::PLAIN, out))
    };
    let when = "It fails.\n  When  21:04:34 to 21:04:42 UTC (8 s), 5 times\n";
    assert_eq!(
        update(false, EntryState::Ongoing),
        format!("Incident 3 opened, ongoing: {when}  Fix   Mend it.\n")
    );
    assert_eq!(
        update(true, EntryState::Ended),
        format!("Incident 3 closed, ended: {when}")
    );
    assert_eq!(
        update(true, EntryState::Ongoing),
        format!("Incident 3 downgraded, ongoing: {when}")
    );
}
