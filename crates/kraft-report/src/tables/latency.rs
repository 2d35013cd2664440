//! The latency table: the latency breakdown of each client at each broker, the latency of each API, and the slowest
//! requests.

use std::collections::BTreeMap;
use std::fmt::Write;

use hdrhistogram::Histogram;
use kraft_analysis::Analysis;
use kraft_protocol::schema::{self, Api};
use kraft_protocol::util::{Endpoint, OrderBy, TimeDelta};
use kraft_state::facts::ClientKey;
use kraft_state::{BreakdownKey, ConnectionRole, LatencyBreakdown, Phase, PhaseTimes, RequestStats, State};

use super::table::Table;
use crate::rows::{
    Column, CountedRows, Row, TableContext, TableSection, count, number, optional_seconds, seconds, text, total,
    write_client,
};
use crate::scope::Labels;
use crate::selection::TappedPdu;

/// The length of the list of the slowest requests.
const MAX_SLOWEST: usize = 10;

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
    const COLUMNS: &'static [Column<BreakdownRow>] = &[
        text("Client", |row, analysis, out| {
            write_client(row.key.client, analysis, out);
        }),
        text("Broker", |row, analysis, out| {
            analysis.state.names.write_endpoint(row.key.server, out);
        }),
        text("Role", |row, _, out| out.text.push_str(role_name(row.key.role))),
        count("Requests", |row| row.stats.requests),
        optional_seconds("RTT", |row| row.round_trip),
        optional_seconds("Queue time", |row| row.stats.mean(row.stats.queue)),
        optional_seconds("Service time", |row| row.stats.mean(row.stats.service)),
        seconds("Total time", |row| row.phases.total()),
        number("Client %", |row, _| {
            row.percent(&[Phase::Client, Phase::ClientZeroWindow])
        }),
        number("Network %", |row, _| row.percent(&[Phase::Network])),
        number("Transfer %", |row, _| row.percent(&[Phase::Transfer])),
        number("Retransmit %", |row, _| row.percent(&[Phase::Retransmission])),
        number("Broker %", |row, _| row.percent(&[Phase::Broker])),
        number("Replication %", |row, _| {
            row.percent(&[Phase::Replication, Phase::SlowFollower])
        }),
        number("Rebalance %", |row, _| row.percent(&[Phase::Rebalance])),
        number("Long poll %", |row, _| row.percent(&[Phase::LongPoll])),
        number("Throttle %", |row, _| row.percent(&[Phase::Throttle])),
        number("Idle %", |row, _| row.percent(&[Phase::Idle])),
        number("Not captured %", |row, _| row.percent(&[Phase::NotCaptured])),
        total("Records/request", |row, _| row.records_per_request()),
        text("Client address", |row, analysis, out| {
            analysis.state.names.write(row.key.client.host, out);
        }),
    ];

    fn labels(&self, _: &State) -> Labels {
        Labels::client(self.key.client)
    }
}

impl BreakdownRow {
    /// The share of these phases in the total time. Returns `None` if no time was accounted for.
    fn percent(&self, phases: &[Phase]) -> Option<i32> {
        let total = self.phases.total();
        if total <= TimeDelta::ZERO {
            return None;
        }
        Some(self.phases.sum(phases).percent_of(total) as i32)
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
    const COLUMNS: &'static [Column<ApiRow>] = &[
        text("API", |row, _, out| out.text.push_str(row.api.name)),
        text("Role", |row, _, out| {
            if row.is_replication {
                out.text.push_str(role_name(ConnectionRole::Cluster));
            }
        }),
        count("Requests", |row| row.histogram.len().try_into().unwrap_or(u32::MAX)),
        seconds("p50", |row| row.quantile(0.5)),
        seconds("p99", |row| row.quantile(0.99)),
        seconds("Max", |row| row.max),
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
    const COLUMNS: &'static [Column<SlowRequestRow>] = &[
        text("Client", |row, analysis, out| write_client(row.client, analysis, out)),
        text("Broker", |row, analysis, out| {
            analysis.state.names.write_endpoint(row.server, out);
        }),
        text("API", |row, _, out| out.text.push_str(row.api.name)),
        seconds("Latency", |row| row.latency),
        optional_seconds("Queue time", |row| Some(row.queue_and_service?.0)),
        optional_seconds("Service time", |row| Some(row.queue_and_service?.1)),
        text("Client address", |row, analysis, out| {
            analysis.state.names.write(row.client.host, out);
        }),
        text("Filter", |row, _, out| {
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

    fn title(&self) -> &'static str {
        "Kafka KRaft Latency"
    }

    fn add_pdu(&mut self, pdu: &TappedPdu, _: &Analysis) {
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

    fn omit_evicted(&mut self, analysis: &Analysis) {
        self.pairs.omit(|(client, _), ()| analysis.state.was_evicted(client));
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let analysis = context.analysis;
        let is_shown = |(key, breakdown): &(BreakdownKey, &LatencyBreakdown)| {
            // This omits the short bootstrap connection that every client has.
            (breakdown.has_worked || breakdown.phases.total() >= TimeDelta::from_secs(1))
                && self.pairs.get(&(key.client, key.server)).is_some()
        };
        let mut breakdowns: Vec<_> = analysis.state.latency.breakdowns.iter().filter(is_shown).collect();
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
