//! Tests what is told of a capture while it is read.

use std::collections::BTreeSet;
use std::path::Path;

use kraft::{ProblemUpdate, ReadStep, Reader, Report};

use crate::support::corpus::{captures, name};

/// The news if somebody asks after each `frames` frames, and the report.
fn followed(path: &Path, frames: usize) -> (Vec<ProblemUpdate>, Report) {
    let mut reading = Reader::new().file(path).start().expect("it is bundled");
    let mut news = Vec::new();
    loop {
        let goes_on = (0..frames).all(|_| reading.step() != ReadStep::End);
        news.extend(reading.problem_updates());
        if !goes_on {
            return (news, reading.report());
        }
    }
}

#[test]
fn a_trouble_is_told_each_time_it_begins_and_ends() {
    for frames in [1, 20, usize::MAX] {
        let (news, report) = followed(Path::new("captures/cases/down-twice.pcap"), frames);
        let told: Vec<_> = news
            .iter()
            .map(|it| (&*it.problem.rule, it.resolved_at.is_some()))
            .collect();
        let rule = &*report.problems[0].rule;
        assert_eq!(
            told,
            [(rule, false), (rule, true), (rule, false)],
            "after {frames} frames"
        );
    }
}

#[test]
fn the_news_lead_to_the_report_however_seldom_they_are_asked_for() {
    for (path, frames) in captures().iter().flat_map(|path| [(path, 50), (path, usize::MAX)]) {
        let (news, report) = followed(path, frames);
        let told = |has_ended| -> BTreeSet<&str> {
            news.iter()
                .filter(|it| it.resolved_at.is_some() == has_ended)
                .map(|it| &*it.problem.rule)
                .collect()
        };
        let begun = told(false);
        let ended = told(true);
        assert!(
            report.problems.iter().all(|it| begun.contains(&*it.rule)),
            "{}",
            name(path)
        );
        // What a worse trouble of the same node has hidden was not told, so its end is not told either.
        let is_all_told = report.resolved.iter().all(|it| ended.contains(&*it.rule));
        assert!(is_all_told || frames < usize::MAX, "{}", name(path));
        let open = news
            .iter()
            .map(|it| if it.resolved_at.is_some() { -1 } else { 1 })
            .sum::<i32>();
        assert!(
            open >= report.problems.len() as i32 && (open == 0) == report.problems.is_empty(),
            "{}",
            name(path)
        );
    }
}
