//! The section for failed connections, with a row for each server, outcome and cause. Several tables include it.
//!
//! A client that is rejected before its first request has no client id, so these rows do not name clients.

use std::fmt::Write;
use std::sync::Arc;

use foldhash::HashSet;
use kraft_diagnosis::{ConnectionOutcome, EntryState, FailedConnections, LoggedFinding};
use kraft_protocol::bytes::ExpertGroup;
use kraft_protocol::util::Endpoint;
use kraft_state::State;

use super::counters::Period;
use crate::sections::columns::{flag, integer, named, report_section, status, text, timestamp, word};
use crate::sections::menu::Submenu;
use crate::sections::row_entries::RowOwner;
use crate::sections::rows::{Column, CountedRows, Row, TableContext, to_integer, write_server_filter};
use crate::sections::section::Shown::{IfRoom, JsonOnly, Main};
use crate::sections::section::{InOverview, TableSection};

/// A server, and how and why connections to it fail.
#[derive(Clone, Debug)]
struct FailureRow {
    server: Endpoint,
    outcome: ConnectionOutcome,
    headline: Arc<LoggedFinding>,
    /// What is known about the end of its failures.
    state: EntryState,
    attempts: u32,
    period: Period,
}

impl Row for FailureRow {
    const NAME: &'static str = "failed_connections";
    const TITLE: &'static str = "Failed connections";
    const SUBMENU: Option<Submenu> = Some(Submenu::Cluster);
    const OVERVIEW: InOverview = InOverview::SHORT;
    const COLUMNS: &'static [Column<FailureRow>] = &[
        named("address", "Address", Main(1), |row, _| Some(row.server.into())),
        status(Main(2)),
        report_section(),
        word("state", "State", Main(3), |row, _| Some(row.outcome.name())),
        timestamp("first_seen", "First seen", IfRoom(1), |row| Some(row.period.first)),
        timestamp("last_seen", "Last seen", IfRoom(2), |row| Some(row.period.last)),
        integer("attempts", "Attempts", Main(4), |row: &Self, _| {
            to_integer(row.attempts)
        })
        .sorts_rows(),
        flag("recovered", "Recovered", Main(5), |row| match row.state {
            EntryState::Ongoing => Some(false),
            EntryState::LastSeen => None,
            EntryState::Ended => Some(true),
        }),
        text("filter", "Filter", JsonOnly, |row, state, out| {
            write_server_filter(row.server, state, out);
        }),
        text("finding", "Finding", JsonOnly, |row, state, out| {
            row.headline.finding.write(&state.names, out);
            let frame = row.headline.origin.location.at.frame;
            let _ = write!(out.text, " ({}, frame {frame})", row.state);
        }),
    ];

    fn owner(&self, _: &State) -> Option<RowOwner> {
        Some(RowOwner::FailedConnections(self.server, self.outcome))
    }
}

impl FailureRow {
    /// Counts some attempts of an episode. The row shows its most severe finding, and of those the last one.
    fn add(&mut self, failed: &FailedConnections, attempts: u32, period: Period) {
        self.attempts = self.attempts.saturating_add(attempts);
        self.state = self.state.min(failed.state);
        self.period = self.period.including(Some(period));
        let rank = |logged: &LoggedFinding| {
            (
                !logged.finding.rule.is_only_in_report(),
                logged.finding.rule.info.severity,
            )
        };
        if rank(&self.headline) <= rank(&failed.headline) {
            self.headline = Arc::clone(&failed.headline);
        }
    }
}

/// The servers that the section has.
pub(super) fn servers(context: &TableContext) -> HashSet<Endpoint> {
    context.failed_connections.iter().map(|failed| failed.server).collect()
}

/// Builds the section.
pub(crate) fn section(context: &TableContext) -> TableSection {
    let mut rows: CountedRows<_, FailureRow> = CountedRows::default();
    for failed in &context.failed_connections {
        // Failures that only TCP shows share one row for each server and outcome.
        let finding = &failed.headline.finding;
        let cause = (finding.rule.info.group != ExpertGroup::Sequence).then(|| finding.text.wording());
        for (outcome, attempts) in failed.episode.failed_connections.iter() {
            let period = Period {
                first: attempts.first.time,
                last: attempts.last.time,
            };
            let new_row = || FailureRow {
                server: failed.server,
                outcome,
                headline: Arc::clone(&failed.headline),
                state: failed.state,
                attempts: 0,
                period,
            };
            if let Some(row) = rows.get_or_insert_with((failed.server, outcome, cause), new_row) {
                row.add(failed, attempts.count, period);
            }
        }
    }
    rows.section(context)
}
