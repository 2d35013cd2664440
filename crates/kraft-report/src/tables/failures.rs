//! The section for failed connections, with a row for each server and cause. Several tables include it.
//!
//! A client that is rejected before its first request has no client id, so these rows do not name clients.

use std::fmt::Write;
use std::sync::Arc;

use foldhash::HashSet;
use kraft_diagnosis::{EntryState, FailedConnections, LoggedFinding};
use kraft_protocol::bytes::ExpertGroup;
use kraft_protocol::util::Endpoint;
use kraft_state::State;

use super::counters::Period;
use crate::row_entries::RowOwner;
use crate::rows::{
    Column, CountedRows, Row, TableContext, TableSection, integer, named, report_section, status, text, timestamp,
    to_integer, word, write_server_filter,
};

/// A server, and why connections to it fail.
#[derive(Clone, Debug)]
struct FailureRow {
    server: Endpoint,
    outcome: Option<&'static str>,
    headline: Arc<LoggedFinding>,
    /// What is known about the end of its failures.
    state: EntryState,
    attempts: u32,
    period: Period,
}

impl Row for FailureRow {
    const NAME: &'static str = "failed_connections";
    const TITLE: &'static str = "Failed connections";
    const COLUMNS: &'static [Column<FailureRow>] = &[
        named("Address", |row, _| Some(row.server.into())),
        status(),
        report_section(),
        word("State", |row, _| row.outcome),
        timestamp("First seen", |row| Some(row.period.first)),
        timestamp("Last seen", |row| Some(row.period.last)),
        integer("Attempts", |row, _| to_integer(row.attempts)),
        text("Filter", |row, state, out| {
            write_server_filter(row.server, state, out);
        }),
        text("Finding", |row, state, out| {
            row.headline.finding.write(&state.names, out);
            let frame = row.headline.origin.location.at.frame;
            let _ = write!(out.text, " ({}, frame {frame})", row.state);
        }),
    ];

    fn owner(&self, _: &State) -> Option<RowOwner> {
        Some(RowOwner::Server(self.server))
    }
}

/// The servers that the section has.
pub(super) fn servers(context: &TableContext) -> HashSet<Endpoint> {
    context.failed_connections.iter().map(|failed| failed.server).collect()
}

/// Builds the section. Each row shows its most severe failure, and of those the last one.
pub(crate) fn section(context: &TableContext) -> TableSection {
    let mut rows: CountedRows<_, FailureRow> = CountedRows::default();
    for FailedConnections {
        server,
        episode,
        headline,
        state,
    } in &context.failed_connections
    {
        let failure = FailureRow {
            server: *server,
            outcome: episode.failure.outcome,
            headline: Arc::clone(headline),
            state: *state,
            attempts: episode.failed_connections,
            period: Period {
                first: episode.failure.first.at.time,
                last: episode.failure.last.at.time,
            },
        };
        // Failures that only TCP shows share one row for each server.
        let cause = if headline.finding.rule.info.group == ExpertGroup::Sequence {
            None
        } else {
            Some(headline.finding.text.wording())
        };
        let new_row = || FailureRow {
            attempts: 0,
            ..failure.clone()
        };
        let Some(row) = rows.get_or_insert_with((failure.server, cause), new_row) else {
            continue;
        };
        row.attempts = row.attempts.saturating_add(failure.attempts);
        row.state = row.state.min(failure.state);
        row.period = row.period.including(Some(failure.period));
        let rank = |logged: &LoggedFinding| {
            (
                !logged.finding.rule.is_only_in_report(),
                logged.finding.rule.info.severity,
            )
        };
        if rank(&row.headline) <= rank(headline) {
            row.outcome = failure.outcome;
            row.headline = failure.headline;
        }
    }
    rows.section(context)
}
