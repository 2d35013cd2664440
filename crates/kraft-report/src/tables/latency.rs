//! The latency table: the latency breakdown of each client at each broker, the latency of each API, and the slowest
//! requests.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::sync::LazyLock;

use hdrhistogram::Histogram;
use kraft_protocol::schema::{self, Api};
use kraft_protocol::util::{Endpoint, OrderBy, RedactableText, TimeDelta};
use kraft_state::facts::ClientKey;
use kraft_state::{BreakdownKey, ConnectionRole, LatencyBreakdown, Phase, PhaseTimes, RequestStats, State};

use super::table::Table;
use crate::data::cell::{Cell, ColumnType, Keys, abbreviate, keys};
use crate::sections::columns::{client, client_address, data, duration, integer, named, text, word};
use crate::sections::menu::Submenu;
use crate::sections::rows::{Column, CountedRows, Row, TableContext, to_integer};
use crate::sections::section::Shown::{IfRoom, JsonOnly, Main};
use crate::sections::section::{InOverview, TableSection};
use crate::select::scope::Labels;
use crate::select::selection::TappedPdu;

/// The length of the list of the slowest requests.
const MAX_SLOWEST: usize = 10;

/// The phases that the table shows, each with the `Phase` values that it is the sum of.
const PHASES: [(&str, &[Phase]); 11] = [
    ("client", &[Phase::Client, Phase::ClientZeroWindow]),
    ("network", &[Phase::Network]),
    ("transfer", &[Phase::Transfer]),
    ("retransmit", &[Phase::Retransmission]),
    ("broker", &[Phase::Broker]),
    ("replication", &[Phase::Replication, Phase::SlowFollower]),
    ("rebalance", &[Phase::Rebalance]),
    ("long poll", &[Phase::LongPoll]),
    ("throttle", &[Phase::Throttle]),
    ("idle", &[Phase::Idle]),
    ("not captured", &[Phase::NotCaptured]),
];

/// The latency breakdown of one client at one broker.
#[derive(Debug)]
struct BreakdownRow {
    key: BreakdownKey,
    phases: PhaseTimes,
    round_trip: Option<TimeDelta>,
    stats: RequestStats,
}

impl Row for BreakdownRow {
    const NAME: &'static str = "latency";
    const TITLE: &'static str = "Latency breakdown";
    const SUBMENU: Option<Submenu> = Some(Submenu::Latency);
    const OVERVIEW: InOverview = InOverview::NEVER;
    const COLUMNS: &'static [Column<BreakdownRow>] = &[
        client(Main(1)),
        named("broker", "Broker", Main(2), |row, _| Some(row.key.server.into())),
        word("role", "Role", Main(3), |row, _| Some(role_name(row.key.role))),
        integer("requests", "Requests", Main(4), |row: &Self, _| {
            to_integer(row.stats.requests)
        })
        .sorts_rows(),
        duration("rtt", "RTT", IfRoom(3), |row| row.round_trip),
        duration("queue_time", "Queue time", IfRoom(2), |row| {
            row.stats.mean(row.stats.queue)
        }),
        duration("service_time", "Service time", IfRoom(1), |row| {
            row.stats.mean(row.stats.service)
        }),
        duration("total_time", "Total time", JsonOnly, |row| Some(row.phases.total())),
        integer("client_percent", "Client %", JsonOnly, |row, _| row.percent("client")),
        integer("network_percent", "Network %", JsonOnly, |row, _| {
            row.percent("network")
        }),
        integer("transfer_percent", "Transfer %", JsonOnly, |row, _| {
            row.percent("transfer")
        }),
        integer("retransmit_percent", "Retransmit %", JsonOnly, |row, _| {
            row.percent("retransmit")
        }),
        integer("broker_percent", "Broker %", JsonOnly, |row, _| row.percent("broker")),
        integer("replication_percent", "Replication %", JsonOnly, |row, _| {
            row.percent("replication")
        }),
        integer("rebalance_percent", "Rebalance %", JsonOnly, |row, _| {
            row.percent("rebalance")
        }),
        integer("long_poll_percent", "Long poll %", JsonOnly, |row, _| {
            row.percent("long poll")
        }),
        integer("throttle_percent", "Throttle %", JsonOnly, |row, _| {
            row.percent("throttle")
        }),
        integer("idle_percent", "Idle %", JsonOnly, |row, _| row.percent("idle")),
        integer("not_captured_percent", "Not captured %", JsonOnly, |row, _| {
            row.percent("not captured")
        }),
        data(
            "main_phases",
            "Main phases",
            Main(5),
            ColumnType::List(format_phases),
            |row, _| row.main_phases(),
        ),
        integer("records_per_request", "Records/request", JsonOnly, |row, _| {
            row.records_per_request()
        }),
        client_address(JsonOnly),
    ];

    fn labels(&self, _: &State) -> Labels {
        Labels::client(self.key.client)
    }
}

impl BreakdownRow {
    /// The share of one of the [`PHASES`] in the total time. Returns `None` if no time was accounted for.
    fn percent(&self, name: &str) -> Option<i64> {
        let (_, phases) = PHASES.iter().find(|(known, _)| *known == name)?;
        let total = self.phases.total();
        if total <= TimeDelta::ZERO {
            return None;
        }
        Some(self.phases.sum(phases).percent_of(total))
    }

    /// The phases that take at least a tenth of the time, the longest first.
    fn main_phases(&self) -> Cell {
        static KEYS: LazyLock<Keys> = LazyLock::new(|| keys(&["phase", "percent"]));
        let mut shares = Vec::new();
        for (name, _) in PHASES {
            if let Some(percent @ 10..) = self.percent(name) {
                shares.push((name.to_owned(), percent));
            }
        }
        shares.order_by(|(_, percent)| -percent);
        let to_cell = |(name, percent)| Cell::object(&KEYS, [RedactableText::from(name).into(), Cell::Number(percent)]);
        shares.into_iter().map(to_cell).collect()
    }

    fn records_per_request(&self) -> Option<i64> {
        let carries_records = matches!(self.key.role, ConnectionRole::Producer | ConnectionRole::Consumer);
        if !carries_records || self.stats.records == 0 {
            return None;
        }
        let mean = self.stats.records as f64 / f64::from(self.stats.requests);
        Some(mean.round() as i64)
    }
}

/// Returns `network 80%, broker 15%`.
fn format_phases(phases: &[Cell]) -> String {
    abbreviate(phases, |share| {
        format!("{} {}%", share.member("phase"), share.member("percent"))
    })
}

const fn role_name(role: ConnectionRole) -> &'static str {
    match role {
        ConnectionRole::Producer => "producer",
        ConnectionRole::Consumer => "consumer",
        ConnectionRole::Cluster => "cluster",
        ConnectionRole::Other => "other",
    }
}

/// The request latency of one API.
#[derive(Debug)]
struct ApiRow {
    api: &'static Api,
    /// Whether the row is for the Fetch requests of brokers and controllers.
    is_replication: bool,
    /// The latencies in microseconds, with a precision of 1 %.
    histogram: Histogram<u32>,
    max: TimeDelta,
}

impl Row for ApiRow {
    const NAME: &'static str = "latency_by_api";
    const TITLE: &'static str = "Request latency by API, excluding long polls";
    const SUBMENU: Option<Submenu> = Some(Submenu::Latency);
    const OVERVIEW: InOverview = InOverview::NEVER;
    const COLUMNS: &'static [Column<ApiRow>] = &[
        word("api", "API", Main(1), |row, _| Some(row.api.name)),
        word("role", "Role", IfRoom(1), |row, _| {
            row.is_replication.then_some(role_name(ConnectionRole::Cluster))
        }),
        integer("requests", "Requests", IfRoom(2), |row, _| {
            to_integer(row.histogram.len())
        }),
        duration("p50", "p50", IfRoom(3), |row| Some(row.quantile(0.5))),
        duration("p99", "p99", IfRoom(4), |row: &Self| Some(row.quantile(0.99))).sorts_rows(),
        duration("max", "Max", IfRoom(5), |row| Some(row.max)),
    ];
}

impl ApiRow {
    fn quantile(&self, quantile: f64) -> TimeDelta {
        let micros = self.histogram.value_at_quantile(quantile);
        (TimeDelta(micros as i64) * 1000).min(self.max)
    }
}

/// One of the slowest requests.
#[derive(Debug)]
struct SlowRequestRow {
    client: ClientKey,
    server: Endpoint,
    api: &'static Api,
    latency: TimeDelta,
    queue_and_service: Option<(TimeDelta, TimeDelta)>,
    /// The frame of the response.
    frame: u32,
}

impl Row for SlowRequestRow {
    const NAME: &'static str = "slowest_requests";
    const TITLE: &'static str = "Slowest requests";
    const SUBMENU: Option<Submenu> = Some(Submenu::Latency);
    const OVERVIEW: InOverview = InOverview::NEVER;
    const COLUMNS: &'static [Column<SlowRequestRow>] = &[
        client(Main(1)),
        named("broker", "Broker", IfRoom(2), |row, _| Some(row.server.into())),
        word("api", "API", Main(2), |row, _| Some(row.api.name)),
        duration("latency", "Latency", Main(3), |row: &Self| Some(row.latency)).sorts_rows(),
        duration("queue_time", "Queue time", IfRoom(3), |row| {
            Some(row.queue_and_service?.0)
        }),
        duration("service_time", "Service time", IfRoom(4), |row| {
            Some(row.queue_and_service?.1)
        }),
        client_address(JsonOnly),
        integer("frame", "Frame", IfRoom(1), |row, _| to_integer(row.frame)),
        text("filter", "Filter", JsonOnly, |row, _, out| {
            let _ = write!(out.text, "frame.number == {0} or kraft.response_in == {0}", row.frame);
        }),
    ];

    fn labels(&self, _: &State) -> Labels {
        Labels::client(self.client)
    }
}

/// The table `-z kraft,latency`.
#[derive(Debug, Default)]
pub(crate) struct LatencyTable {
    /// The pairs of client and broker for which a message has passed the filter.
    pairs: CountedRows<(ClientKey, Endpoint), ()>,
    /// By API key and [`ApiRow::is_replication`].
    apis: BTreeMap<(i16, bool), ApiRow>,
    /// Sorted by descending latency.
    slowest: Vec<SlowRequestRow>,
}

impl LatencyTable {
    /// Adds a request to the list of the slowest ones, if it is slow enough.
    fn add_if_slow(&mut self, row: SlowRequestRow) {
        let index = self.slowest.partition_point(|slower| slower.latency >= row.latency);
        if index < MAX_SLOWEST {
            self.slowest.insert(index, row);
            self.slowest.truncate(MAX_SLOWEST);
        }
    }
}

impl Table for LatencyTable {
    fn name(&self) -> &'static str {
        "latency"
    }

    fn add_pdu(&mut self, pdu: &TappedPdu, _: &State) {
        let TappedPdu { client, server, .. } = *pdu;
        if pdu.request.is_none() {
            self.pairs.get_or_insert_with((client, server), || ());
            return;
        }
        let api = pdu.api_key().and_then(schema::api);
        let (Some(latency), Some((_, timing)), Some(api)) = (pdu.latency(), pdu.timing, api) else {
            return;
        };
        self.pairs.get_or_insert_with((client, server), || ());

        let is_replication = pdu.is_replication();
        let row = self
            .apis
            .entry((api.request.key, is_replication))
            .or_insert_with(|| ApiRow {
                api,
                is_replication,
                histogram: Histogram::new(2).expect("two significant digits are within the limits"),
                max: latency,
            });
        row.histogram
            .record(latency.0 as u64 / 1000)
            .expect("the histogram grows as needed");
        row.max = row.max.max(latency);

        if !is_replication && !pdu.waits_for_group() {
            let queue_and_service = timing
                .queue_and_service
                .map(|(queue, service)| (queue - timing.behind_hold, service - timing.long_poll));
            self.add_if_slow(SlowRequestRow {
                client,
                server,
                api,
                latency,
                queue_and_service,
                frame: pdu.frame_ref.frame,
            });
        }
    }

    fn omit_evicted(&mut self, state: &State) {
        self.pairs.omit(|(client, _), ()| state.was_evicted(client));
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let state = context.state;
        let is_shown = |(key, breakdown): &(BreakdownKey, &LatencyBreakdown)| {
            // This omits the short bootstrap connection that every client has.
            (breakdown.has_worked || breakdown.phases.total() >= TimeDelta::from_secs(1))
                && self.pairs.get(&(key.client, key.server)).is_some()
        };
        let mut breakdowns: Vec<_> = state.latency.breakdowns.iter().filter(is_shown).collect();
        breakdowns.order_by(|(key, breakdown)| (key.role, breakdown.exchanges.first.pdu));
        let rows = breakdowns.into_iter().map(|(key, breakdown)| BreakdownRow {
            key,
            phases: breakdown.phases,
            round_trip: breakdown.round_trip,
            stats: breakdown.load,
        });
        vec![
            context.section::<BreakdownRow>(rows, self.pairs.omitted()),
            context.section::<ApiRow>(self.apis.values(), 0),
            context.section::<SlowRequestRow>(self.slowest.iter(), 0),
        ]
    }
}
