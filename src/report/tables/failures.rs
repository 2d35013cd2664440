//! The section for connections that failed, with a row for each server and cause. Several tables have it.
//!
//! A client that was rejected before its first request has no id, so these rows have none.

use std::fmt::Write;

use crate::analysis::Analysis;
use crate::bytes::expert::Group;
use crate::bytes::name::Machine;
use crate::bytes::pdu::Sighting;
use crate::findings::trouble::Explanation;
use crate::report::rows::{Column, Row, Rows, Section, moment, text};
use crate::report::selection::Selection;

/// A server and why connections to it fail.
#[derive(Clone, Debug)]
struct FailureRow {
    server: Machine,
    said: Explanation,
    last: Sighting,
}

impl Row for FailureRow {
    const SECTION: (&'static str, &'static str) = ("failed_connections", "Connections that failed");
    const COLUMNS: &'static [Column<FailureRow>] = &[
        text("Address", |row, analysis, out| analysis.state.names.write_machine(row.server, out)),
        text("State", |row, _, out| out.text.extend(row.said.rule.outcome)),
        text("Why", |row, analysis, out| {
            row.said.write(&analysis.state.names, out);
            let _ = write!(out.text, " (frame {})", row.said.at.frame);
        }),
        moment("Last seen", |row| row.last.time),
        text("Filter", |row, _, out| _ = write!(out.text, "tcp.port == {}", row.server.port)),
    ];
}

/// The section. Of what TCP and TLS show of a server, it has the most serious.
pub(crate) fn failures(analysis: &Analysis, selection: &Selection) -> Section {
    let mut rows: Rows<_, FailureRow> = Rows::default();
    for trouble in selection.troubles(&analysis.journal) {
        let Some(said) = trouble.explanation().filter(|said| said.rule.outcome.is_some()) else { continue };
        let failure = FailureRow { server: trouble.subject.server, said: said.clone(), last: trouble.streak.last };
        let cause = (said.rule.group != Group::Sequence).then(|| said.cause_key());
        let known = rows.of((failure.server, cause), || failure.clone());
        if known.said.rule.severity <= said.rule.severity {
            *known = failure;
        }
    }
    rows.section(analysis)
}
