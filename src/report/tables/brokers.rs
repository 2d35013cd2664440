//! The brokers table: a row for each process of a broker. If two processes have the same node.id, both have a row.

use std::fmt::Write;

use super::failures::failures;
use super::problems::RowProblems;
use super::table::Table;
use crate::analysis::Analysis;
use crate::bytes::name::{Name, RedactableText};
use crate::bytes::pdu::{Direction, FrameRef};
use crate::bytes::time::TimeDelta;
use crate::findings::sentence::Argument;
use crate::findings::subject::Who;
use crate::report::rows::{
    Column, Row, Rows, TableSection, count, number, seconds, text, timestamp, write_cluster, write_time_and_frame,
};
use crate::report::selection::{Selection, TappedPdu};
use crate::schema::messages::{BROKER_HEARTBEAT_REQUEST as HEARTBEAT, BROKER_REGISTRATION_REQUEST as REGISTRATION};
use crate::state::broker::BrokerStatus;
use crate::state::changes::{BrokerChange, Change};
use crate::state::heartbeat::SessionEnd;
use crate::state::process::{BrokerProcess, MAX_PROCESSES, ProcessId, RegistrationStatus};
use crate::state::status::ProcessStatus;

/// A process of a broker, and what is counted for it.
#[derive(Debug)]
pub(crate) struct BrokerRow {
    process: ProcessId,
    /// Where its requests come from.
    host: Option<Name>,
    why: RowProblems,
    /// When it was accepted.
    accepted: Option<FrameRef>,
    /// When a record of the metadata log with its registration was read.
    logged: Option<FrameRef>,
    unfenced: Option<FrameRef>,
    last_seen: FrameRef,
    heartbeats: u32,
    last_heartbeat: Option<FrameRef>,
    longest_gap: TimeDelta,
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
        text("Problem", BrokerRow::write_why),
        text("Registered", BrokerRow::write_registered),
        text("Unfenced", |row, analysis, out| {
            row.unfenced
                .into_iter()
                .for_each(|at| write_time_and_frame(at, analysis, out))
        }),
        timestamp("Last seen", |row| row.last_seen.time),
        count("Heartbeats", |row| row.heartbeats),
        seconds("Longest gap", |row| row.longest_gap),
        count("Attempts", |row| row.attempts),
        text("Process", |row, analysis, out| {
            let incarnation = row.of(analysis).and_then(|process| process.incarnation);
            incarnation
                .into_iter()
                .for_each(|id| Argument::Process(id).write(&analysis.state.names, out));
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
    fn new(process: ProcessId, at: FrameRef) -> BrokerRow {
        BrokerRow {
            process,
            host: None,
            why: RowProblems::default(),
            accepted: None,
            logged: None,
            unfenced: None,
            last_seen: at,
            heartbeats: 0,
            last_heartbeat: None,
            longest_gap: TimeDelta::ZERO,
            attempts: 0,
            is_leaving: false,
        }
    }

    fn of<'a>(&self, analysis: &'a Analysis) -> Option<&'a BrokerProcess> {
        analysis.state.processes.get(self.process)
    }

    fn write_address(&self, analysis: &Analysis, out: &mut RedactableText) {
        match (
            self.of(analysis)
                .map(|process| process.listener)
                .filter(|listener| listener.is_known()),
            self.host,
        ) {
            (Some(listener), _) => analysis.state.names.write_endpoint(listener, out),
            (None, Some(host)) => analysis.state.names.write(host, out),
            (None, None) => {}
        }
    }

    fn write_state(&self, analysis: &Analysis, out: &mut RedactableText) {
        match analysis.state.process_status(self.process) {
            ProcessStatus::Registering => out.text.push_str("registering"),
            ProcessStatus::Rejected => out.text.push_str("rejected"),
            ProcessStatus::Known(state) => out.text.push_str(state.name()),
            ProcessStatus::SessionEnded(_, SessionEnd::FencedInLog(_)) => {
                out.text.push_str(BrokerStatus::Fenced.name())
            }
            ProcessStatus::SessionEnded(_, SessionEnd::TimedOut(_)) => out.text.push_str(BrokerStatus::Gone.name()),
            ProcessStatus::NoController(answer) => {
                _ = write!(
                    out.text,
                    "unknown since frame {}",
                    analysis.state.pdus.frame(answer).unwrap_or_default()
                )
            }
        }
    }

    fn write_why(&self, analysis: &Analysis, out: &mut RedactableText) {
        let ProcessStatus::SessionEnded(heartbeat, over) = analysis.state.process_status(self.process) else {
            return self.why.write(analysis, out);
        };
        let _ = write!(
            out.text,
            "No heartbeat since frame {}, ",
            analysis.state.pdus.frame(heartbeat).unwrap_or_default()
        );
        let _ = match over {
            SessionEnd::FencedInLog(offset) => {
                write!(out.text, "so the controller fenced the broker (offset {offset})")
            }
            SessionEnd::TimedOut(timeout) => {
                write!(
                    out.text,
                    "longer than the session timeout of {:.1} s",
                    timeout.as_secs_f64()
                )
            }
        };
    }

    fn write_registered(&self, analysis: &Analysis, out: &mut RedactableText) {
        let Some(process) = self.of(analysis) else { return };
        let logged = self
            .logged
            .filter(|_| process.registration == RegistrationStatus::NotCaptured);
        if let Some((at, epoch)) = self.accepted.or(logged).zip(process.epoch) {
            write_time_and_frame(at, analysis, out);
            let _ = write!(out.text, ", epoch {epoch}");
        }
    }

    /// Counts a request of the process, or the response to it.
    fn count(&mut self, seen: &TappedPdu) {
        if seen.direction == Direction::Request {
            self.last_seen = seen.frame_ref;
        }
        self.host = Some(seen.client.host);
        if seen.is_request_of(REGISTRATION.key) {
            self.attempts += 1;
        }
        if seen.is_request_of(HEARTBEAT.key) {
            self.heartbeats += 1;
            let gap = self
                .last_heartbeat
                .map_or(TimeDelta::ZERO, |last| seen.frame_ref.time - last.time);
            self.longest_gap = self.longest_gap.max(gap);
            self.last_heartbeat = Some(seen.frame_ref);
        }
    }
}

/// The table.
#[derive(Debug, Default)]
pub(crate) struct BrokerTable {
    brokers: Rows<ProcessId, BrokerRow, MAX_PROCESSES>,
}

impl BrokerTable {
    fn row(&mut self, process: Option<ProcessId>, at: FrameRef) -> Option<&mut BrokerRow> {
        let process = process?;
        Some(self.brokers.get_or_insert_with(process, || BrokerRow::new(process, at)))
    }

    /// Counts a change of the process, or of another one that the metadata log names.
    fn count_change(&mut self, change: Change, process: Option<ProcessId>, at: FrameRef) {
        let Some(row) = self.row(process, at) else { return };
        match change {
            Change::RegistrationAccepted(_) => (row.accepted, row.is_leaving) = (Some(at), false),
            Change::Broker(_, BrokerChange::ShutdownRequested) => row.is_leaving = true,
            Change::Broker(_, BrokerChange::RegisteredInLog { .. }) => row.logged = Some(at),
            Change::Broker(_, BrokerChange::Unfenced | BrokerChange::FencingInLog { is_fenced: false, .. }) => {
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

    fn add_pdu(&mut self, seen: &TappedPdu, analysis: &Analysis) {
        let state = &analysis.state;
        if let Some(row) = self.row(seen.process(state), seen.frame_ref) {
            row.count(seen);
            row.why.add_findings(seen, analysis);
        }
        for (_, change) in state.changes.caused_by(seen.id) {
            self.count_change(change, seen.changed_process(change, state), seen.frame_ref);
        }
        for finding in analysis
            .journal
            .findings_of(seen.id)
            .iter()
            .filter(|finding| finding.rule.is_about_log)
        {
            let who = analysis
                .journal
                .problem(finding.problem)
                .map(|trouble| trouble.subject.who);
            let process = if let Some(Who::Broker(_, broker)) = who {
                seen.process_of(broker, state)
            } else {
                None
            };
            // After its own request to shut down, it is normal that a broker is fenced.
            if let Some(row) = self.row(process, seen.frame_ref).filter(|row| !row.is_leaving) {
                row.why.add(finding.problem, seen.frame_ref.frame, analysis);
            }
        }
    }

    fn sections(&mut self, analysis: &Analysis, selection: &Selection) -> Vec<TableSection> {
        vec![self.brokers.section(analysis), failures(analysis, selection)]
    }
}
