//! The servers table: the addresses to which clients send requests, those that brokers advertise to them, and those that
//! the report blames.

use foldhash::{HashMap, HashSet};
use kraft_diagnosis::Component;
use kraft_protocol::util::{Direction, Endpoint, OrderBy, TimeDelta, Timestamp, limits};
use kraft_state::State;

use super::counters::Durations;
use super::failures;
use super::table::Table;
use crate::sections::columns::{duration, integer, named, problem, report_section, status, text, timestamp};
use crate::sections::menu::Submenu;
use crate::sections::row_entries::RowOwner;
use crate::sections::rows::{Column, CountedRows, Row, TableContext, to_integer, write_server_filter};
use crate::sections::section::Shown::{IfRoom, JsonOnly, Main};
use crate::sections::section::{InOverview, TableSection};
use crate::select::selection::TappedPdu;

/// The counters of one address.
#[derive(Clone, Copy, Debug)]
struct ServerRow {
    address: Endpoint,
    /// The broker that advertises the address, if that is certain.
    advertised_by: Option<i32>,
    requests: u32,
    errors: u32,
    latency: Durations,
    /// The median of the round-trip times of the clients. A single estimate may include a delayed ACK.
    round_trip: Option<TimeDelta>,
    last_response_at: Option<Timestamp>,
}

impl Row for ServerRow {
    const NAME: &'static str = "servers";
    const TITLE: &'static str = "Servers";
    const SUBMENU: Option<Submenu> = Some(Submenu::Cluster);
    const OVERVIEW: InOverview = InOverview::SHORT.about_cluster();
    const MAX_SHOWN: usize = limits::SERVER_ROWS;
    const COLUMNS: &'static [Column<ServerRow>] = &[
        named("address", "Address", Main(1), |row, _| Some(row.address.into())),
        status(Main(2)),
        report_section(),
        text("role", "Role", IfRoom(1), |row, state, out| {
            if state.endpoints.servers.get(row.address).is_controller {
                out.text.push_str("controller");
            } else if row.advertised_by.is_some() {
                out.text.push_str("broker");
            }
        }),
        integer("advertised_by", "Advertised by", IfRoom(2), |row, _| {
            to_integer(row.advertised_by?)
        }),
        integer("requests", "Requests", IfRoom(3), |row: &Self, _| {
            to_integer(row.requests).filter(|count| *count > 0)
        })
        .sorts_rows(),
        integer("errors", "Errors", IfRoom(4), |row: &Self, _| {
            row.last_response_at.and(to_integer(row.errors))
        })
        .rare(),
        duration("rtt", "RTT", IfRoom(5), |row| row.round_trip),
        duration("latency", "Latency", IfRoom(6), |row| row.latency.mean()),
        duration("max_latency", "Max latency", IfRoom(7), |row| row.latency.max),
        timestamp("last_response", "Last response", IfRoom(8), |row| row.last_response_at),
        problem(),
        text("filter", "Filter", JsonOnly, |row, state, out| {
            write_server_filter(row.address, state, out);
        }),
    ];

    fn owner(&self, _: &State) -> Option<RowOwner> {
        Some(RowOwner::Server(self.address))
    }

    fn activity(&self) -> i64 {
        self.requests.into()
    }
}

impl ServerRow {
    fn new(address: Endpoint) -> ServerRow {
        ServerRow {
            address,
            advertised_by: None,
            requests: 0,
            errors: 0,
            latency: Durations::default(),
            round_trip: None,
            last_response_at: None,
        }
    }
}

/// The table `-z kraft,servers`. Advertised host names that share their port have rows of their own without counts,
/// because the capture does not tell which IP address each one resolves to.
#[derive(Debug, Default)]
pub(crate) struct ServerTable {
    servers: CountedRows<Endpoint, ServerRow>,
}

impl ServerTable {
    /// Empty rows for the servers that an entry blames, but that have neither a message nor a row among the failed
    /// connections.
    fn blamed_without_row(&self, context: &TableContext) -> Vec<ServerRow> {
        let mut listed = failures::servers(context);
        let mut rows = Vec::new();
        for problem in &context.problems {
            let Component::Endpoint { server, .. } = problem.component else {
                continue;
            };
            if self.servers.get(&server).is_none() && listed.insert(server) {
                rows.push(ServerRow::new(server));
            }
        }
        rows
    }
}

fn median_round_trips(state: &State) -> HashMap<Endpoint, TimeDelta> {
    let mut estimates = HashMap::<Endpoint, Vec<TimeDelta>>::default();
    for (key, breakdown) in state.latency.breakdowns.iter() {
        if let Some(round_trip) = breakdown.round_trip {
            estimates.entry(key.server).or_default().push(round_trip);
        }
    }
    let mut medians = HashMap::default();
    for (server, mut times) in estimates {
        times.sort_unstable();
        medians.insert(server, times[(times.len() - 1) / 2]);
    }
    medians
}

impl Table for ServerTable {
    fn name(&self) -> &'static str {
        "servers"
    }

    fn add_pdu(&mut self, pdu: &TappedPdu, _: &State) {
        let Some(row) = self
            .servers
            .get_or_insert_with(pdu.server, || ServerRow::new(pdu.server))
        else {
            return;
        };
        if pdu.direction == Direction::Request {
            row.requests += 1;
            return;
        }
        row.last_response_at = Some(pdu.frame_ref.time);
        if pdu.traffic.error.is_some() {
            row.errors += 1;
        }
        if let (false, Some(latency)) = (pdu.waits_for_group(), pdu.latency()) {
            row.latency.add(latency);
        }
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let state = context.state;
        let round_trips = median_round_trips(state);
        let mut rows = Vec::new();
        let mut listed = HashSet::default();
        let blamed = self.blamed_without_row(context);
        for row in self.servers.iter().map(|(_, row)| row).chain(&blamed) {
            let address = row.address;
            listed.insert(address);
            let advertised = state.advertiser_of(address);
            // A host name that may be this address gets no second row.
            listed.extend(advertised.map(|found| found.address));
            rows.push(ServerRow {
                advertised_by: advertised
                    .filter(|found| found.is_certain)
                    .and_then(|found| found.broker),
                round_trip: round_trips.get(&address).copied(),
                ..*row
            });
        }
        if !rows.is_empty() {
            let mut advertised: Vec<_> = state
                .endpoints
                .advertised
                .all()
                .filter(|(address, _)| !listed.contains(address))
                .collect();
            advertised.order_by(|(address, broker)| (*broker, *address));
            rows.extend(advertised.into_iter().map(|(address, broker)| ServerRow {
                advertised_by: Some(broker),
                ..ServerRow::new(address)
            }));
        }
        vec![
            context.section::<ServerRow>(rows, self.servers.omitted()),
            failures::section(context),
        ]
    }
}
