//! The brokers table, with a row for the latest process of each broker. Two processes that claim the same `node.id` have a
//! row each.

use std::fmt::Write;
use std::sync::Arc;

use foldhash::{HashMap, HashSet};
use kraft_diagnosis::Argument;
use kraft_protocol::schema::messages::{
    BROKER_HEARTBEAT_REQUEST as HEARTBEAT, BROKER_REGISTRATION_REQUEST as REGISTRATION,
};
use kraft_protocol::schema::values::{SECURITY_PROTOCOLS, enum_name};
use kraft_protocol::util::{Direction, FrameRef, Name, OrderBy, PduRef, RedactableText, TimeDelta, Timestamp};
use kraft_state::facts::image::{NodeListener, NodeProfile};
use kraft_state::{
    BrokerChange, BrokerProcess, BrokerStatus, Change, MAX_PROCESSES, ProcessId, ProcessStatus, RegisteredNode,
    SessionEnd, Stage, State,
};

use super::counters::Period;
use super::failures;
use super::table::Table;
use crate::data::cell::{Cell, Cells, ColumnType, WHOLE_LIST};
use crate::sections::columns::{data, duration, integer, named, problem, report_section, status, text, timestamp};
use crate::sections::menu::Submenu;
use crate::sections::reported_rows::ReportedRow;
use crate::sections::row_entries::RowOwner;
use crate::sections::rows::{Column, CountedRows, Row, TableContext, to_integer};
use crate::sections::section::Shown::{IfRoom, JsonOnly, Main};
use crate::sections::section::{CLUSTER, InOverview, RowRank, TableSection};
use crate::select::selection::TappedPdu;
use crate::words::filter;
use crate::words::texts::build_text;

// The keys that are read back from a report.
const BROKER: &str = "broker";
const STATE: &str = "state";

/// The counters of a broker process.
#[derive(Clone, Debug, Default)]
pub(crate) struct BrokerRow {
    /// `None` for a broker that is only known from Kafka's files.
    process: Option<ProcessId>,
    /// The source address of its requests.
    host: Option<Name>,
    /// When its registration was accepted.
    accepted: Option<FrameRef>,
    /// When its registration was seen in the metadata log.
    logged: Option<FrameRef>,
    unfenced: Option<FrameRef>,
    last_request_at: Option<Timestamp>,
    /// The time from its first registration or heartbeat to its last. Other requests do not tell their process.
    active: Option<Period>,
    /// Whether the controller has granted its shutdown.
    has_shut_down: bool,
    /// The offset in the metadata log that its last heartbeat reports.
    metadata_offset: Option<i64>,
    heartbeats: u32,
    last_heartbeat: Option<FrameRef>,
    max_heartbeat_gap: Option<TimeDelta>,
    registration_attempts: u32,
    /// It is added when the row is rendered.
    registration: BrokerRegistration,
}

/// What a registration and the image of its cluster say about a broker.
#[derive(Clone, Debug, Default)]
struct BrokerRegistration {
    id: Option<i32>,
    epoch: Option<i64>,
    profile: Option<Arc<NodeProfile>>,
    rack: Option<Name>,
    /// The status in Kafka's files. It is `None` in a capture, where the process has the status.
    status: Option<BrokerStatus>,
}

impl Row for BrokerRow {
    const NAME: &'static str = "brokers";
    const TITLE: &'static str = "Brokers";
    // The brokers that only talk to clients are in the table of servers.
    const TITLE_IF_EMPTY: &'static str = "Brokers that register or send heartbeats";
    const SUBMENU: Option<Submenu> = Some(Submenu::Cluster);
    const OVERVIEW: InOverview = InOverview::SHORT.about_cluster().ranked(|row| {
        if row.text(STATE) == Some(BrokerStatus::Running.name()) {
            RowRank::Ordinary
        } else {
            RowRank::Notable
        }
    });
    const COLUMNS: &'static [Column<BrokerRow>] = &[
        integer(BROKER, "Broker", Main(1), |row, _| to_integer(row.registration.id?)),
        status(Main(3)),
        report_section(),
        named("address", "Address", IfRoom(1), BrokerRow::address),
        named("source", "Source", JsonOnly, |row, _| Some(row.host?.into())),
        text(STATE, "State", Main(4), BrokerRow::write_state),
        problem(),
        data(
            "registered",
            "Registered",
            JsonOnly,
            ColumnType::Time,
            |row, context| {
                let registered = row.registered(context.state);
                registered.map_or(Cell::Unknown, |(at, _)| context.time_cell(at.time))
            },
        ),
        integer("registered_frame", "Registered frame", JsonOnly, |row, state| {
            Some(row.registered(state)?.0.frame.into())
        }),
        integer("broker_epoch", "Broker epoch", JsonOnly, |row, state| {
            row.registered(state).map(|(_, epoch)| epoch).or(row.registration.epoch)
        }),
        timestamp("unfenced", "Unfenced", JsonOnly, |row| Some(row.unfenced?.time)),
        integer("unfenced_frame", "Unfenced frame", JsonOnly, |row, _| {
            Some(row.unfenced?.frame.into())
        }),
        timestamp("last_seen", "Last seen", IfRoom(2), |row| row.last_request_at),
        integer("heartbeats", "Heartbeats", IfRoom(3), |row, _| {
            row.process.and(to_integer(row.heartbeats))
        }),
        duration("longest_gap", "Longest gap", IfRoom(4), |row| row.max_heartbeat_gap),
        integer("metadata_offset", "Metadata offset", IfRoom(5), |row, _| {
            row.metadata_offset
        }),
        integer("attempts", "Attempts", IfRoom(6), |row, _| {
            row.process.and(to_integer(row.registration_attempts))
        }),
        named("process", "Process", JsonOnly, |row, state| {
            let incarnation = row.process(state).and_then(|process| process.incarnation);
            incarnation
                .or(row.profile().map(|profile| profile.incarnation))
                .map(Argument::Process)
        }),
        text("filter", "Filter", JsonOnly, BrokerRow::write_filter),
        named(CLUSTER, "Cluster", Main(2), |row: &Self, state| {
            Some(state.distinct_cluster_id(row.process(state)?.node.cluster)?.into())
        })
        .optional(),
        named("rack", "Rack", IfRoom(7), |row, _| Some(row.registration.rack?.into())),
        integer("directories", "Directories", IfRoom(8), |row, _| {
            to_integer(row.profile()?.directories.len()).filter(|count| *count > 0)
        }),
        data("listeners", "Listeners", IfRoom(9), WHOLE_LIST, BrokerRow::listeners).open_ended(),
    ];

    fn owner(&self, state: &State) -> Option<RowOwner> {
        let process = self.process(state)?;
        Some(RowOwner::Broker(process.node))
    }
}

impl BrokerRow {
    fn process<'a>(&self, state: &'a State) -> Option<&'a BrokerProcess> {
        state.cluster.brokers.process(self.process?)
    }

    fn status(&self, state: &State) -> Option<ProcessStatus> {
        let status = self.registration.status.map(ProcessStatus::Known);
        status.or_else(|| Some(state.process_status(self.process?)))
    }

    fn profile(&self) -> Option<&NodeProfile> {
        self.registration.profile.as_deref()
    }

    /// The listeners as in `advertised.listeners`, each with its security protocol.
    fn listeners(&self, context: &TableContext) -> Cell {
        let Some(profile) = self.profile() else {
            return Cell::Unknown;
        };
        let names = &context.state.names;
        let cell = |listener: &NodeListener| {
            let text = build_text(|out| {
                names.write(listener.name, out);
                out.text.push_str("://");
                names.write_endpoint(listener.address, out);
                if let Some(protocol) = enum_name(SECURITY_PROTOCOLS, listener.protocol) {
                    let _ = write!(out.text, " ({protocol})");
                }
            });
            Cell::from(text)
        };
        profile.listeners.iter().map(cell).collect()
    }

    /// The row with the content of its registration.
    fn with_registration(&self, context: &TableContext) -> BrokerRow {
        let state = context.state;
        let mut row = self.clone();
        let Some(process) = self.process(state) else {
            return row;
        };
        let id = process.node.id;
        let cluster = state.final_cluster_name(process.node.cluster);
        let image = context.images().iter().find(|image| image.name == cluster);
        let registered = image.and_then(|image| image.broker(id)).filter(|broker| {
            let incarnation = broker.profile.as_ref().map(|profile| profile.incarnation);
            match process.incarnation.zip(incarnation) {
                Some((own, registered)) => own == registered,
                None => process.epoch.is_none() || process.epoch == broker.epoch,
            }
        });

        let own = process
            .incarnation
            .and_then(|incarnation| state.images.profile_of(process.node, incarnation));
        let profile = own.or(registered.and_then(|broker| broker.profile.as_ref()));
        row.registration = BrokerRegistration {
            id: Some(id),
            epoch: None,
            rack: match profile {
                Some(profile) => profile.rack,
                None => image.and_then(|image| image.listed_rack(id)),
            },
            profile: profile.cloned(),
            status: None,
        };
        row
    }

    /// The row of a broker in Kafka's files.
    fn of_logged(id: i32, broker: &RegisteredNode) -> BrokerRow {
        BrokerRow {
            registration: BrokerRegistration {
                id: Some(id),
                epoch: broker.epoch,
                rack: broker.profile.as_ref().and_then(|profile| profile.rack),
                profile: broker.profile.clone(),
                status: Some(broker.status),
            },
            ..BrokerRow::default()
        }
    }

    fn address(&self, state: &State) -> Option<Argument> {
        match self.process(state)?.listener {
            listener if listener.is_known() => Some(listener.into()),
            _ => Some(self.host?.into()),
        }
    }

    fn write_state(&self, state: &State, out: &mut RedactableText) {
        let Some(status) = self.status(state) else { return };
        match status {
            ProcessStatus::Registering => out.text.push_str("registering"),
            ProcessStatus::Rejected => out.text.push_str("rejected"),
            ProcessStatus::Known(state) => out.text.push_str(state.name()),
            ProcessStatus::SessionEnded(_, SessionEnd::FencedInLog(_)) => {
                out.text.push_str(BrokerStatus::Fenced.name());
            }
            ProcessStatus::SessionEnded(_, SessionEnd::TimedOut(_)) => out.text.push_str("no heartbeats"),
            ProcessStatus::NoController(response) => {
                let frame = state.capture.pdus.frame(response).unwrap_or_default();
                let _ = write!(out.text, "unknown since frame {frame}");
            }
        }
    }

    /// The frame that shows the accepted registration, and the broker epoch; `None` if no frame does.
    fn registered(&self, state: &State) -> Option<(FrameRef, i64)> {
        let process = self.process(state)?;
        let at = match process.stage {
            Stage::NotCaptured => self.accepted.or(self.logged),
            _ => self.accepted,
        };
        at.zip(process.epoch)
    }

    fn write_filter(&self, state: &State, out: &mut RedactableText) {
        let Some(process) = self.process(state) else { return };
        if process.is_only_known_by_fetch() {
            out.text.push_str(&filter::of_replica(process.node.id));
        } else {
            let _ = write!(out.text, "kraft.broker_id == {}", process.node.id);
        }
    }

    /// Whether a `later` process with the same id is a restart of this one, and not its rival.
    fn is_succeeded_by(&self, later: &BrokerRow, state: &State) -> bool {
        let (Some(own), Some(next)) = (self.process(state), later.process(state)) else {
            return false;
        };
        let has_same_name = own.listener.is_known() && own.listener.host == next.listener.host;
        let has_same_source = self.host.is_some() && self.host == later.host;
        if !has_same_name && !has_same_source {
            return false;
        }
        let overlaps = self
            .active
            .zip(later.active)
            .is_some_and(|(own, next)| own.last > next.first);
        match self.status(state) {
            Some(ProcessStatus::Known(BrokerStatus::Gone)) => next.accepted.is_some() || !overlaps,
            // A rival that is rejected at the end of the capture may fit between two heartbeats.
            Some(ProcessStatus::Known(_)) => next.accepted.is_some() && !overlaps,
            _ => !overlaps,
        }
    }

    /// Counts a request of the process, or the response to it.
    fn count(&mut self, pdu: &TappedPdu) {
        // Later requests with this broker id come from its successor, which fetches the metadata log before it registers.
        if self.has_shut_down && !pdu.is_request_of(HEARTBEAT.key) {
            return;
        }
        if pdu.direction == Direction::Request {
            self.last_request_at = Some(pdu.frame_ref.time);
        }
        if let Some(offset) = pdu.traffic.metadata_offset {
            self.metadata_offset = Some(offset).filter(|offset| *offset >= 0);
        }
        self.host = Some(pdu.client.host);
        if pdu.is_request_of(REGISTRATION.key) || pdu.is_request_of(HEARTBEAT.key) {
            let time = pdu.frame_ref.time;
            self.active = Some(
                Period {
                    first: time,
                    last: time,
                }
                .including(self.active),
            );
        }
        if pdu.is_request_of(REGISTRATION.key) {
            self.registration_attempts += 1;
        }
        if pdu.is_request_of(HEARTBEAT.key) {
            self.heartbeats += 1;
            let gap = self.last_heartbeat.map(|last| pdu.frame_ref.time - last.time);
            self.max_heartbeat_gap = self.max_heartbeat_gap.max(gap);
            self.last_heartbeat = Some(pdu.frame_ref);
        }
    }
}

/// A broker process in a finished report.
pub(crate) struct ReportedBroker<'a> {
    pub(crate) id: Option<i64>,
    pub(crate) cluster: Option<&'a str>,
}

impl<'a> ReportedRow<'a> for ReportedBroker<'a> {
    const SECTION: &'static str = BrokerRow::NAME;

    fn read(row: &'a Cells) -> Self {
        ReportedBroker {
            id: row.number(BROKER),
            cluster: row.text(CLUSTER),
        }
    }
}

/// The table `-z kraft,brokers`.
#[derive(Debug, Default)]
pub(crate) struct BrokerTable {
    brokers: CountedRows<ProcessId, BrokerRow, MAX_PROCESSES>,
}

impl BrokerTable {
    /// The row of a process, which is created if it is new.
    fn row(&mut self, process: Option<ProcessId>) -> Option<&mut BrokerRow> {
        let process = process?;
        self.brokers.get_or_insert_with(process, || BrokerRow {
            process: Some(process),
            ..BrokerRow::default()
        })
    }

    /// The processes that have a successor on the same host.
    fn replaced_processes(rows: &[BrokerRow], state: &State) -> HashSet<Option<ProcessId>> {
        /// The number of later processes among which a successor is looked for.
        const MAX_COMPARED: usize = 64;

        let mut by_node: HashMap<_, Vec<&BrokerRow>> = HashMap::default();
        for row in rows {
            if let Some(process) = row.process(state) {
                by_node.entry(process.node).or_default().push(row);
            }
        }
        let mut replaced = HashSet::default();
        for rows in by_node.values_mut() {
            rows.order_by(|row| row.accepted.map(|at| at.time).or(row.active.map(|active| active.first)));
            for (index, row) in rows.iter().enumerate() {
                let mut later = rows[index + 1..].iter().take(MAX_COMPARED);
                if later.any(|later| row.is_succeeded_by(later, state)) {
                    replaced.insert(row.process);
                }
            }
        }
        replaced
    }

    /// Counts a change of the process, or of another one that the metadata log names.
    fn count_change(&mut self, change: Change, process: Option<ProcessId>, at: FrameRef) {
        let Some(row) = self.row(process) else { return };
        match change {
            Change::Broker(_, BrokerChange::ShutdownGranted) => row.has_shut_down = true,
            Change::RegistrationAccepted(_) => row.accepted = Some(at),
            Change::Broker(_, BrokerChange::RegisteredInLog { .. }) => row.logged = Some(at),
            Change::Broker(_, BrokerChange::Unfenced | BrokerChange::FencingInLog { is_fenced: false, .. }) => {
                row.unfenced = Some(at);
            }
            _ => {}
        }
    }
}

impl Table for BrokerTable {
    fn name(&self) -> &'static str {
        "brokers"
    }

    fn add_pdu(&mut self, pdu: &TappedPdu, state: &State) {
        if let Some(row) = self.row(pdu.process(state)) {
            row.count(pdu);
        }
        let changes = &state.timeline.changes;
        for (id, change) in changes.caused_by(pdu.id) {
            let at = changes.origin_of(id).map_or(pdu.frame_ref, PduRef::frame_ref);
            self.count_change(change, pdu.changed_process(change, state), at);
        }
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let state = context.state;
        let counted = self.brokers.iter();
        let mut rows: Vec<BrokerRow> = counted.map(|(_, row)| row.with_registration(context)).collect();
        let replaced = BrokerTable::replaced_processes(&rows, state);
        rows.retain(|row| {
            row.process(state).is_none_or(|process| state.is_broker(process)) && !replaced.contains(&row.process)
        });
        if state.images.is_from_files {
            let logged = context.images().iter().flat_map(|image| image.brokers());
            rows.extend(logged.map(|(id, broker)| BrokerRow::of_logged(id, broker)));
        }
        let section = context.section::<BrokerRow>(rows, self.brokers.omitted());
        vec![section, failures::section(context)]
    }
}
