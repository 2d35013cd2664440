//! The brokers table: a row for each process of a broker. If two processes have the same node.id, both have a row.

use std::fmt::Write;

use super::failures::failures;
use super::table::Table;
use super::why::Why;
use crate::analysis::Analysis;
use crate::bytes::name::{Name, Prose};
use crate::bytes::pdu::{Direction, Sighting};
use crate::bytes::time::Span;
use crate::findings::sentence::Value;
use crate::findings::subject::Who;
use crate::report::rows::{Column, Row, Rows, Section, count, moment, number, seconds, text, write_at, write_cluster};
use crate::report::selection::{CountedPdu, Selection};
use crate::schema::messages::{BROKER_HEARTBEAT_REQUEST as HEARTBEAT, BROKER_REGISTRATION_REQUEST as REGISTRATION};
use crate::state::broker::Standing;
use crate::state::changes::{BrokerChange, Change};
use crate::state::process::{Admission, MAX_PROCESSES, Process, ProcessNumber};
use crate::state::pulse::SessionEnd;
use crate::state::standing::BrokerState;

/// A process of a broker, and what is counted for it.
#[derive(Debug)]
pub(crate) struct BrokerRow {
    process: ProcessNumber,
    /// Where its requests come from.
    host: Option<Name>,
    why: Why,
    /// When it was accepted.
    accepted: Option<Sighting>,
    /// When a record of the metadata log with its registration was read.
    logged: Option<Sighting>,
    unfenced: Option<Sighting>,
    last_seen: Sighting,
    heartbeats: u32,
    last_heartbeat: Option<Sighting>,
    longest_gap: Span,
    attempts: u32,
    /// Whether it has requested a shutdown.
    is_leaving: bool,
}

impl Row for BrokerRow {
    const SECTION: (&'static str, &'static str) = ("brokers", "Brokers");
    const COLUMNS: &'static [Column<BrokerRow>] = &[
        number("Broker", |row, analysis| Some(row.of(analysis)?.broker)),
        text("Address", BrokerRow::write_address),
        text("State", BrokerRow::write_state),
        text("Why", BrokerRow::write_why),
        text("Registered", BrokerRow::write_registered),
        text("Unfenced", |row, analysis, out| row.unfenced.into_iter().for_each(|at| write_at(at, analysis, out))),
        moment("Last seen", |row| row.last_seen.time),
        count("Heartbeats", |row| row.heartbeats),
        seconds("Longest gap", |row| row.longest_gap),
        count("Attempts", |row| row.attempts),
        text("Process", |row, analysis, out| {
            let incarnation = row.of(analysis).and_then(|process| process.incarnation);
            incarnation.into_iter().for_each(|id| Value::Process(id).write(&analysis.state.names, out));
        }),
        text("Filter", |row, analysis, out| {
            let id = row.of(analysis).map_or(-1, |process| process.broker);
            let _ = write!(out.text, "kraft.broker_id == {id}");
        }),
        text("Cluster", |row, analysis, out| {
            write_cluster(row.of(analysis).and_then(|process| process.cluster), analysis, out);
        }),
    ];
}

impl BrokerRow {
    fn new(process: ProcessNumber, at: Sighting) -> BrokerRow {
        BrokerRow {
            process,
            host: None,
            why: Why::default(),
            accepted: None,
            logged: None,
            unfenced: None,
            last_seen: at,
            heartbeats: 0,
            last_heartbeat: None,
            longest_gap: Span::ZERO,
            attempts: 0,
            is_leaving: false,
        }
    }

    fn of<'a>(&self, analysis: &'a Analysis) -> Option<&'a Process> {
        analysis.state.processes.get(self.process)
    }

    fn write_address(&self, analysis: &Analysis, out: &mut Prose) {
        match (self.of(analysis).map(|process| process.listener).filter(|listener| listener.is_known()), self.host) {
            (Some(listener), _) => analysis.state.names.write_machine(listener, out),
            (None, Some(host)) => analysis.state.names.write(host, out),
            (None, None) => {}
        }
    }

    fn write_state(&self, analysis: &Analysis, out: &mut Prose) {
        match analysis.state.standing(self.process) {
            BrokerState::Registering => out.text.push_str("registering"),
            BrokerState::Refused => out.text.push_str("refused"),
            BrokerState::Is(state) => out.text.push_str(state.name()),
            BrokerState::Over(_, SessionEnd::Logged(_)) => out.text.push_str(Standing::Fenced.name()),
            BrokerState::Over(_, SessionEnd::Silent(_)) => out.text.push_str(Standing::Gone.name()),
            BrokerState::Unheard(answer) => {
                _ = write!(out.text, "unknown since frame {}", analysis.state.pdus.frame(answer).unwrap_or_default())
            }
        }
    }

    fn write_why(&self, analysis: &Analysis, out: &mut Prose) {
        let BrokerState::Over(heartbeat, over) = analysis.state.standing(self.process) else {
            return self.why.write(analysis, out);
        };
        let _ =
            write!(out.text, "No heartbeat since frame {}, ", analysis.state.pdus.frame(heartbeat).unwrap_or_default());
        let _ = match over {
            SessionEnd::Logged(offset) => write!(out.text, "so the controller fenced the broker (offset {offset})"),
            SessionEnd::Silent(timeout) => {
                write!(out.text, "longer than the session timeout of {:.1} s", timeout.seconds())
            }
        };
    }

    fn write_registered(&self, analysis: &Analysis, out: &mut Prose) {
        let Some(process) = self.of(analysis) else { return };
        let logged = self.logged.filter(|_| process.registration == Admission::Unseen);
        if let Some((at, epoch)) = self.accepted.or(logged).zip(process.epoch) {
            write_at(at, analysis, out);
            let _ = write!(out.text, ", epoch {epoch}");
        }
    }

    /// Counts a request of the process, or the response to it.
    fn count(&mut self, seen: &CountedPdu) {
        if seen.direction == Direction::Request {
            self.last_seen = seen.at;
        }
        self.host = Some(seen.client.host);
        if seen.requests(REGISTRATION.key) {
            self.attempts += 1;
        }
        if seen.requests(HEARTBEAT.key) {
            self.heartbeats += 1;
            let gap = self.last_heartbeat.map_or(Span::ZERO, |last| seen.at.time - last.time);
            self.longest_gap = self.longest_gap.max(gap);
            self.last_heartbeat = Some(seen.at);
        }
    }
}

/// The table.
#[derive(Debug, Default)]
pub(crate) struct BrokerTable {
    brokers: Rows<ProcessNumber, BrokerRow, MAX_PROCESSES>,
}

impl BrokerTable {
    fn row(&mut self, process: Option<ProcessNumber>, at: Sighting) -> Option<&mut BrokerRow> {
        let process = process?;
        Some(self.brokers.of(process, || BrokerRow::new(process, at)))
    }

    /// Counts a change of the process, or of another one that the metadata log names.
    fn count_change(&mut self, change: Change, process: Option<ProcessNumber>, at: Sighting) {
        let Some(row) = self.row(process, at) else { return };
        match change {
            Change::Accepted(_) => (row.accepted, row.is_leaving) = (Some(at), false),
            Change::Broker(_, BrokerChange::AsksToShutDown) => row.is_leaving = true,
            Change::Broker(_, BrokerChange::LogRegisters { .. }) => row.logged = Some(at),
            Change::Broker(_, BrokerChange::Unfenced | BrokerChange::LogFences { is_fenced: false, .. }) => {
                row.unfenced = Some(at);
            }
            _ => {}
        }
    }
}

impl Table for BrokerTable {
    fn names(&self) -> (&'static str, &'static str) {
        ("brokers", "Kafka KRaft Brokers")
    }

    fn count(&mut self, seen: &CountedPdu, analysis: &Analysis) {
        let state = &analysis.state;
        if let Some(row) = self.row(seen.process(state), seen.at) {
            row.count(seen);
            row.why.add_all(seen, analysis);
        }
        for (_, change) in state.changes.of(seen.id) {
            self.count_change(change, seen.changed_process(change, state), seen.at);
        }
        for finding in analysis.journal.findings_of(seen.id).iter().filter(|finding| finding.rule.is_of_log) {
            let who = analysis.journal.trouble(finding.trouble).map(|trouble| trouble.subject.who);
            let process = if let Some(Who::Broker(_, broker)) = who { seen.process_of(broker, state) } else { None };
            // After its own request to shut down, it is normal that a broker is fenced.
            if let Some(row) = self.row(process, seen.at).filter(|row| !row.is_leaving) {
                row.why.add(finding.trouble, seen.at.frame, analysis);
            }
        }
    }

    fn sections(&mut self, analysis: &Analysis, selection: &Selection) -> Vec<Section> {
        vec![self.brokers.section(analysis), failures(analysis, selection)]
    }
}
