//! The section for connections that failed, with a row for each server and cause. Several tables have it.
//!
//! A client that was rejected before its first request has no id, so these rows have none.

use std::fmt::Write;

use crate::analysis::Analysis;
use crate::bytes::expert::ExpertGroup;
use crate::bytes::name::Endpoint;
use crate::bytes::pdu::FrameRef;
use crate::findings::problem::Explanation;
use crate::report::rows::{Column, Row, Rows, TableSection, text, timestamp};
use crate::report::selection::Selection;

/// A server and why connections to it fail.
#[derive(Clone, Debug)]
struct FailureRow {
    server: Endpoint,
    said: Explanation,
    last: FrameRef,
}

impl Row for FailureRow {
    const SECTION: (&'static str, &'static str) = ("failed_connections", "Failed connections");
    const COLUMNS: &'static [Column<FailureRow>] = &[
        text("Address", |row, analysis, out| {
            analysis.state.names.write_endpoint(row.server, out)
        }),
        text("State", |row, _, out| out.text.extend(row.said.rule.outcome)),
        text("Problem", |row, analysis, out| {
            row.said.write(&analysis.state.names, out);
            let _ = write!(out.text, " (frame {})", row.said.at.frame);
        }),
        timestamp("Last seen", |row| row.last.time),
        text("Filter", |row, _, out| {
            _ = write!(out.text, "tcp.port == {}", row.server.port)
        }),
    ];
}

/// The section. Of what TCP and TLS show of a server, it has the most serious.
pub(crate) fn failures(analysis: &Analysis, selection: &Selection) -> TableSection {
    let mut rows: Rows<_, FailureRow> = Rows::default();
    for trouble in selection.problems(&analysis.journal) {
        let Some(said) = trouble.explanation().filter(|said| said.rule.outcome.is_some()) else {
            continue;
        };
        let failure = FailureRow {
            server: trouble.subject.server,
            said: said.clone(),
            last: trouble.occurrences.last,
        };
        let cause = (said.rule.group != ExpertGroup::Sequence).then(|| said.cause_key());
        let known = rows.get_or_insert_with((failure.server, cause), || failure.clone());
        if known.said.rule.severity <= said.rule.severity {
            *known = failure;
        }
    }
    rows.section(analysis)
}
