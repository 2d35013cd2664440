//! The section for failed connections, with a row for each server and cause. Several tables include it.
//!
//! A client that is rejected before its first request has no client id, so these rows do not name clients.

use std::fmt::Write;

use foldhash::HashSet;

use super::counters::Period;
use crate::analysis::Analysis;
use crate::bytes::expert::ExpertGroup;
use crate::findings::problem::{Explanation, Problem};
use crate::report::row_entries::RowOwner;
use crate::report::rows::{
    Column, CountedRows, Row, TableContext, TableSection, count, status, text, timestamp, write_server_filter,
};
use crate::util::name::Endpoint;

/// A server, and why connections to it fail.
#[derive(Clone, Debug)]
struct FailureRow {
    server: Endpoint,
    explanation: Explanation,
    attempts: u32,
    period: Period,
}

impl Row for FailureRow {
    const NAME: &'static str = "failed_connections";
    const TITLE: &'static str = "Failed connections";
    const COLUMNS: &'static [Column<FailureRow>] = &[
        text("Address", |row, analysis, out| {
            analysis.state.names.write_endpoint(row.server, out);
        }),
        status(),
        text("State", |row, _, out| out.text.extend(row.explanation.rule.outcome)),
        timestamp("First seen", |row| row.period.first),
        timestamp("Last seen", |row| row.period.last),
        count("Attempts", |row| row.attempts),
        text("Filter", |row, analysis, out| {
            write_server_filter(row.server, analysis, out);
        }),
        text("Finding", |row, analysis, out| {
            row.explanation.write(&analysis.state.names, out);
            let _ = write!(out.text, " (frame {})", row.explanation.at.frame);
        }),
    ];

    fn owner(&self, _: &Analysis) -> Option<RowOwner> {
        Some(RowOwner::Server(self.server))
    }
}

/// The problems that are failed connections, each with its explanation.
fn failures<'a>(context: &TableContext<'a>) -> impl Iterator<Item = (&'a Problem, &'a Explanation)> + use<'a> {
    let problems = context.selection.problems(&context.analysis.journal).into_iter();
    let explained = problems.filter_map(|problem| Some((problem, problem.explanation()?)));
    explained.filter(|(_, explanation)| explanation.rule.outcome.is_some())
}

/// The servers that the section has.
pub(super) fn servers(context: &TableContext) -> HashSet<Endpoint> {
    failures(context).map(|(problem, _)| problem.subject.server).collect()
}

/// Builds the section. Each row shows its most severe failure, and of those the last one.
pub(crate) fn section(context: &TableContext) -> TableSection {
    let mut rows: CountedRows<_, FailureRow> = CountedRows::default();
    for (problem, explanation) in failures(context) {
        let failure = FailureRow {
            server: problem.subject.server,
            explanation: explanation.clone(),
            attempts: problem.occurrences.count,
            period: Period {
                first: problem.occurrences.first.time,
                last: problem.occurrences.last.time,
            },
        };
        // Failures that only TCP shows share one row for each server.
        let cause = if explanation.rule.group == ExpertGroup::Sequence {
            None
        } else {
            Some(explanation.cause.wording())
        };
        let new_row = || FailureRow {
            attempts: 0,
            ..failure.clone()
        };
        let Some(row) = rows.get_or_insert_with((failure.server, cause), new_row) else {
            continue;
        };
        row.attempts = row.attempts.saturating_add(failure.attempts);
        row.period = row.period.including(Some(failure.period));
        if row.explanation.rule.severity <= explanation.rule.severity {
            row.explanation = failure.explanation;
        }
    }
    rows.section(context)
}
