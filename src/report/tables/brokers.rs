//! The brokers table: a row for each process of a broker. If two processes have the same node.id, both have a row.

use std::fmt::Write;
use std::net::IpAddr;

use super::failures::FailureRow;
use super::rows::{Column, Row, Rows, Section, count, number, seconds, text};
use super::why::{Why, worst};
use super::{At, CountedPdu, Table};
use crate::analysis::memory::Memory;
use crate::bytes::pdu::{Direction, PduId};
use crate::bytes::text::{kafka_uuid, write_text};
use crate::rules::network::controllers::ConnectionFinding;
use crate::schema::messages::{BROKER_HEARTBEAT_REQUEST as HEARTBEAT, BROKER_REGISTRATION_REQUEST as REGISTRATION};
use crate::state::journal::{BrokerChange, Change};
use crate::state::peers::Requester;
use crate::state::process::{Process, ProcessNumber, Registration};
use crate::state::pulse::SessionEnd;
use crate::state::standing::{BrokerState, Standing};
use crate::state::text::Text;

/// A process of a broker, and what is counted for it.
#[derive(Debug)]
pub struct BrokerRow {
    process: ProcessNumber,
    /// Where its requests come from.
    host: Option<IpAddr>,
    why: Why,
    /// When it was accepted.
    accepted: Option<At>,
    /// When a record of the metadata log with its registration was read.
    logged: Option<At>,
    unfenced: Option<At>,
    last_seen: At,
    heartbeats: u32,
    last_heartbeat: Option<At>,
    longest_gap_ns: i64,
    attempts: u32,
    /// Whether it has requested a shutdown.
    is_leaving: bool,
}

impl Row for BrokerRow {
    type Key = ProcessNumber;
    const SECTION: &'static str = "Brokers";
    const COLUMNS: &'static [Column<BrokerRow>] = &[
        number("Broker", |row, memory| Some(row.of(memory)?.broker)),
        text("Address", BrokerRow::write_address),
        text("State", BrokerRow::write_state),
        text("Why", BrokerRow::write_why),
        text("Registered", BrokerRow::write_registered),
        text("Unfenced", |row, _, out| row.unfenced.into_iter().for_each(|at| at.write(out))),
        seconds("Last seen", |row| row.last_seen.seconds()),
        count("Heartbeats", |row| row.heartbeats),
        seconds("Longest gap", |row| super::seconds(row.longest_gap_ns)),
        count("Attempts", |row| row.attempts),
        text("Process", |row, memory, out| {
            let incarnation = row.of(memory).and_then(|process| process.incarnation);
            incarnation.into_iter().for_each(|id| write_process(id, out));
        }),
        text("Filter", |row, memory, out| {
            let id = row.of(memory).map_or(-1, |process| process.broker);
            let _ = write!(out, "kraft.broker_id == {id}");
        }),
        text("Cluster", |row, memory, out| {
            write_cluster(row.of(memory).and_then(|process| process.cluster), memory, out);
        }),
    ];
}

impl BrokerRow {
    fn new(process: ProcessNumber) -> BrokerRow {
        BrokerRow {
            process,
            host: None,
            why: Why::default(),
            accepted: None,
            logged: None,
            unfenced: None,
            last_seen: At::default(),
            heartbeats: 0,
            last_heartbeat: None,
            longest_gap_ns: 0,
            attempts: 0,
            is_leaving: false,
        }
    }

    fn of<'a>(&self, memory: &'a Memory) -> Option<&'a Process> {
        memory.state.processes.get(self.process)
    }

    fn write_address(&self, memory: &Memory, out: &mut String) {
        match (self.of(memory).map(|process| process.listener).filter(|listener| listener.is_known()), self.host) {
            (Some(listener), _) => listener.write(&memory.state, out),
            (None, Some(host)) => _ = write!(out, "{host}"),
            (None, None) => {}
        }
    }

    fn write_state(&self, memory: &Memory, out: &mut String) {
        match memory.state.standing(self.process) {
            BrokerState::Registering => out.push_str("registering"),
            BrokerState::Refused => out.push_str("refused"),
            BrokerState::Is(state) => out.push_str(state.name()),
            BrokerState::Over(_, SessionEnd::Logged(_)) => out.push_str(Standing::Fenced.name()),
            BrokerState::Over(_, SessionEnd::Silent(_)) => out.push_str(Standing::Gone.name()),
            BrokerState::Unheard(answer) => _ = write!(out, "unknown since frame {}", frame(answer, memory)),
        }
    }

    fn write_why(&self, memory: &Memory, out: &mut String) {
        let BrokerState::Over(heartbeat, over) = memory.state.standing(self.process) else {
            return self.why.write(memory, out);
        };
        let _ = write!(out, "No heartbeat since frame {}, ", frame(heartbeat, memory));
        let _ = match over {
            SessionEnd::Logged(offset) => write!(out, "so the controller fenced the broker (offset {offset})"),
            SessionEnd::Silent(ns) => write!(out, "longer than the session timeout of {:.1} s", super::seconds(ns)),
        };
    }

    fn write_registered(&self, memory: &Memory, out: &mut String) {
        let Some(process) = self.of(memory) else { return };
        let logged = self.logged.filter(|_| process.registration == Registration::Unseen);
        if let Some((at, epoch)) = self.accepted.or(logged).zip(process.epoch) {
            at.write(out);
            let _ = write!(out, ", epoch {epoch}");
        }
    }

    /// Counts a request of the process, or the response to it.
    fn count(&mut self, seen: &CountedPdu, memory: &Memory) {
        if seen.direction == Direction::Request || self.last_seen == At::default() {
            self.last_seen = seen.at;
        }
        if let Some(ends) = memory.transport.ends(seen.connection) {
            self.host = Some(ends[seen.server.other() as usize].ip());
        }
        if seen.requests(REGISTRATION.key) {
            self.attempts += 1;
        }
        if seen.requests(HEARTBEAT.key) {
            self.heartbeats += 1;
            let gap_ns = |last: At| seen.at.since_start_ns - last.since_start_ns;
            self.longest_gap_ns = self.longest_gap_ns.max(self.last_heartbeat.map_or(0, gap_ns));
            self.last_heartbeat = Some(seen.at);
        }
    }
}

/// The frame of a PDU.
fn frame(pdu: PduId, memory: &Memory) -> u32 {
    memory.conversations.sighting(pdu).map_or(0, |sighting| sighting.frame)
}

/// The number of characters of an incarnation id that are shown, enough to distinguish processes.
const SHORT: usize = 6;

/// Writes the start of an incarnation id in Kafka's text form.
pub fn write_process(incarnation: [u8; 16], out: &mut String) {
    out.push_str(&kafka_uuid(incarnation)[..SHORT]);
}

/// Writes a cluster id, if it is known and the capture has several.
pub fn write_cluster(cluster: Option<Text>, memory: &Memory, out: &mut String) {
    if let Some(cluster) = cluster.filter(|_| memory.state.has_several_clusters()) {
        write_text(&memory.state.bytes(cluster), out);
    }
}

/// The table.
#[derive(Debug, Default)]
pub struct BrokerTable {
    brokers: Rows<BrokerRow>,
    failures: Rows<FailureRow>,
}

impl BrokerTable {
    fn row(&mut self, process: Option<ProcessNumber>) -> Option<&mut BrokerRow> {
        let process = process?;
        self.brokers.of(process, || BrokerRow::new(process))
    }

    /// Counts a change of the process, or of another one that the metadata log names.
    fn count_change(&mut self, change: Change, process: Option<ProcessNumber>, at: At) {
        let Some(row) = self.row(process) else { return };
        match change {
            Change::Accepted(_) => (row.accepted, row.is_leaving) = (Some(at), false),
            Change::Broker(_, BrokerChange::AsksToShutDown) => row.is_leaving = true,
            Change::Broker(_, BrokerChange::LogRegisters { .. }) => row.logged = Some(at),
            Change::Broker(_, BrokerChange::Unfenced | BrokerChange::LogFences { is_fenced: false, .. }) => {
                row.unfenced = Some(at);
                row.why.end();
            }
            _ => {}
        }
    }
}

impl Table for BrokerTable {
    fn name(&self) -> &'static str {
        "brokers"
    }

    fn title(&self) -> &'static str {
        "Kafka KRaft Brokers"
    }

    fn sections(&mut self) -> Vec<&mut dyn Section> {
        vec![&mut self.brokers, &mut self.failures]
    }

    fn count(&mut self, seen: &CountedPdu, memory: &Memory) {
        let state = &memory.state;
        let client = state.peers.client(seen.connection, seen.asked());
        let cluster = client.and_then(|client| state.cluster_of_client(client));
        let newest = |broker| state.processes.of_broker(cluster, broker, seen.id);
        let process = match client {
            Some(Requester::Broker(process)) => Some(process),
            // Before a broker registers, it reads the metadata log.
            Some(Requester::Node(node)) => state.members.get(node).and_then(|member| newest(member.node)),
            None => None,
        };
        if let Some(row) = self.row(process) {
            row.count(seen, memory);
            worst(seen.id, memory).into_iter().for_each(|finding| row.why.explain(finding, seen.at.frame));
        } else if client.is_none() {
            self.failures.add_response(seen, memory);
        }
        for (_, change) in state.journal.of(seen.id) {
            let of_log = change.logged_broker();
            self.count_change(change, of_log.map_or(process, newest), seen.at);
        }
        for finding in memory.findings_of(seen.id).iter() {
            let process = finding.broker.and_then(newest);
            // After its own request to shut down, it is normal that a broker is fenced.
            if let Some(row) = self.row(process).filter(|row| !row.is_leaving) {
                row.why.explain(*finding, seen.at.frame);
            }
        }
    }

    fn count_connection(&mut self, finding: &ConnectionFinding, at: At, memory: &Memory) {
        self.failures.add_connection(*finding, at, memory);
    }
}
