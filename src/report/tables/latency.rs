//! The time table: where the time of each client goes at each broker, how long the calls of each API take, and the slowest ones.

use std::collections::BTreeMap;
use std::fmt::Write;

use hdrhistogram::Histogram;

use super::table::Table;
use crate::analysis::Analysis;
use crate::bytes::name::{Endpoint, RedactableText};
use crate::bytes::time::TimeDelta;
use crate::facts::client::ClientKey;
use crate::report::rows::{
    Column, MAX_ROWS, Row, Rows, TableSection, count, number, optional_seconds, seconds, text, total,
};
use crate::report::selection::{Selection, TappedPdu};
use crate::schema::{self, Api};
use crate::state::latency::breakdown::{
    BreakdownKey, ConnectionRole, LatencyBreakdown, Phase, PhaseTimes, RequestStats,
};

/// The number of the slowest calls that are listed.
const SLOWEST: usize = 10;

/// A client with a broker.
#[derive(Debug)]
struct BreakdownRow {
    key: BreakdownKey,
    shares: PhaseTimes,
    round_trip: Option<TimeDelta>,
    load: RequestStats,
}

impl Row for BreakdownRow {
    const SECTION: (&'static str, &'static str) = ("latency", "Latency breakdown");
    const COLUMNS: &'static [Column<BreakdownRow>] = &[
        text("Client", |row, analysis, out| {
            write_client(row.key.client, analysis, out)
        }),
        text("Broker", |row, analysis, out| {
            analysis.state.names.write_endpoint(row.key.server, out)
        }),
        text("Role", |row, _, out| out.text.push_str(job_name(row.key.role))),
        count("Requests", |row| row.load.requests),
        seconds("Time", |row| row.shares.total()),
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
        optional_seconds("RTT", |row| row.round_trip),
        optional_seconds("Queue time", |row| row.load.mean(row.load.queue)),
        optional_seconds("Service time", |row| row.load.mean(row.load.service)),
        total("Records/request", |row, _| row.records_a_call()),
        text("Address", |row, analysis, out| {
            analysis.state.names.write(row.key.client.host, out)
        }),
    ];
}

impl BreakdownRow {
    fn percent(&self, owners: &[Phase]) -> Option<i32> {
        let total = Some(self.shares.total()).filter(|total| *total > TimeDelta::ZERO)?;
        Some(self.shares.sum(owners).percent_of(total) as i32)
    }

    fn records_a_call(&self) -> Option<i64> {
        let has_records =
            [ConnectionRole::Producer, ConnectionRole::Consumer].contains(&self.key.role) && self.load.records > 0;
        has_records.then(|| (self.load.records as f64 / f64::from(self.load.requests)).round() as i64)
    }
}

const fn job_name(job: ConnectionRole) -> &'static str {
    match job {
        ConnectionRole::Producer => "producer",
        ConnectionRole::Consumer => "consumer",
        ConnectionRole::Cluster => "cluster",
        ConnectionRole::Other => "other",
    }
}

fn write_client(client: ClientKey, analysis: &Analysis, out: &mut RedactableText) {
    analysis.state.names.write(client.id.unwrap_or(client.host), out);
}

/// The calls of an API.
#[derive(Debug)]
struct ApiRow {
    api: &'static Api,
    /// Whether they are the Fetch requests of brokers or nodes.
    is_of_cluster: bool,
    /// Their times in microseconds, to 1 %.
    times: Histogram<u32>,
    longest: TimeDelta,
}

impl Row for ApiRow {
    const SECTION: (&'static str, &'static str) = ("latency_by_api", "Request latency by API, excluding long polls");
    const COLUMNS: &'static [Column<ApiRow>] = &[
        text("API", |row, _, out| out.text.push_str(row.api.name)),
        text("Role", |row, _, out| {
            out.text.push_str(if row.is_of_cluster {
                job_name(ConnectionRole::Cluster)
            } else {
                ""
            })
        }),
        count("Requests", |row| row.times.len().try_into().unwrap_or(u32::MAX)),
        seconds("p50", |row| row.quantile(0.5)),
        seconds("p99", |row| row.quantile(0.99)),
        seconds("Max", |row| row.longest),
    ];
}

impl ApiRow {
    fn quantile(&self, share: f64) -> TimeDelta {
        (TimeDelta(self.times.value_at_quantile(share) as i64) * 1000).min(self.longest)
    }
}

/// One of the slowest calls.
#[derive(Debug)]
struct SlowRequestRow {
    client: ClientKey,
    server: Endpoint,
    api: &'static Api,
    time: TimeDelta,
    queue_and_service: Option<(TimeDelta, TimeDelta)>,
    /// The frame of its response.
    frame: u32,
}

impl Row for SlowRequestRow {
    const SECTION: (&'static str, &'static str) = ("slowest_requests", "Slowest requests");
    const COLUMNS: &'static [Column<SlowRequestRow>] = &[
        text("Client", |row, analysis, out| write_client(row.client, analysis, out)),
        text("Broker", |row, analysis, out| {
            analysis.state.names.write_endpoint(row.server, out)
        }),
        text("API", |row, _, out| out.text.push_str(row.api.name)),
        seconds("Latency", |row| row.time),
        optional_seconds("Queue time", |row| Some(row.queue_and_service?.0)),
        optional_seconds("Service time", |row| Some(row.queue_and_service?.1)),
        text("Filter", |row, _, out| {
            _ = write!(out.text, "frame.number == {0} or kraft.response_in == {0}", row.frame)
        }),
    ];
}

/// The table.
#[derive(Debug, Default)]
pub(crate) struct LatencyTable {
    /// The clients and brokers with a message that has passed the filter.
    pairs: Rows<(ClientKey, Endpoint), ()>,
    apis: BTreeMap<(i16, bool), ApiRow>,
    /// The slowest first.
    slowest: Vec<SlowRequestRow>,
}

impl Table for LatencyTable {
    fn names(&self) -> (&'static str, &'static str) {
        ("latency", "Kafka KRaft Latency")
    }

    fn add_pdu(&mut self, seen: &TappedPdu, _: &Analysis) {
        let TappedPdu { client, server, .. } = *seen;
        if seen.request.is_none() {
            return *self.pairs.get_or_insert_with((client, server), || ());
        }
        let api = seen.api.and_then(|(key, _)| schema::api(key));
        let (Some(time), Some((_, timing)), Some(api)) = (seen.latency(), seen.timing, api) else {
            return;
        };
        self.pairs.get_or_insert_with((client, server), || ());
        let is_of_cluster = seen.is_replication();
        let row = self
            .apis
            .entry((api.request.key, is_of_cluster))
            .or_insert_with(|| ApiRow {
                api,
                is_of_cluster,
                times: Histogram::new(2).expect("two digits are within its limits"),
                longest: time,
            });
        row.times.record(time.0 as u64 / 1000).expect("it grows as needed");
        row.longest = row.longest.max(time);
        if !is_of_cluster && self.slowest.get(SLOWEST - 1).is_none_or(|last| last.time < time) {
            let queue_and_service = timing
                .queue_and_service
                .map(|(queue, service)| (queue, service - timing.long_poll));
            let call = SlowRequestRow {
                client,
                server,
                api,
                time,
                queue_and_service,
                frame: seen.frame_ref.frame,
            };
            self.slowest
                .insert(self.slowest.partition_point(|it| it.time >= time), call);
            self.slowest.truncate(SLOWEST);
        }
    }

    fn sections(&mut self, analysis: &Analysis, _: &Selection) -> Vec<TableSection> {
        let is_shown = |(key, account): &(BreakdownKey, &LatencyBreakdown)| {
            // Each client has a short connection on which it only finds the brokers.
            (account.has_worked || account.phases.total() >= TimeDelta::from_secs(1))
                && self.pairs.contains(&(key.client, key.server))
        };
        let mut accounts: Vec<_> = analysis.state.latency.breakdowns.iter().filter(is_shown).collect();
        accounts.sort_by_key(|(key, account)| (key.role, account.exchanges.first.pdu));
        let left_out = self.pairs.evicted().max(accounts.len().saturating_sub(MAX_ROWS) as u64);
        let rows = accounts.into_iter().take(MAX_ROWS);
        let rows = rows.map(|(key, it)| BreakdownRow {
            key,
            shares: it.phases,
            round_trip: it.round_trip,
            load: it.load,
        });
        vec![
            TableSection::from_rows::<BreakdownRow>(rows, left_out, analysis),
            TableSection::from_rows::<ApiRow>(self.apis.values(), 0, analysis),
            TableSection::from_rows::<SlowRequestRow>(self.slowest.iter(), 0, analysis),
        ]
    }
}
