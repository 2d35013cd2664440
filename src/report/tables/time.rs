//! The time table: where the time of each client goes at each broker, how long the calls of each API take, and the slowest ones.

use std::collections::BTreeMap;
use std::fmt::Write;

use hdrhistogram::Histogram;

use super::table::Table;
use crate::analysis::Analysis;
use crate::bytes::name::{Machine, Prose};
use crate::bytes::time::Span;
use crate::facts::client::ClientKey;
use crate::report::rows::{Column, MAX_ROWS, Row, Rows, Section, count, measured, number, seconds, text, total};
use crate::report::selection::{CountedPdu, Selection};
use crate::schema::{self, Api};
use crate::state::time::account::{Account, AccountKey, Job, Load, Owner, Shares};

/// The number of the slowest calls that are listed.
const SLOWEST: usize = 10;

/// A client with a broker.
#[derive(Debug)]
struct AccountRow {
    key: AccountKey,
    shares: Shares,
    round_trip: Option<Span>,
    load: Load,
}

impl Row for AccountRow {
    const SECTION: (&'static str, &'static str) = ("time", "Account: where the time goes");
    const COLUMNS: &'static [Column<AccountRow>] = &[
        text("Client", |row, analysis, out| write_client(row.key.client, analysis, out)),
        text("Broker", |row, analysis, out| analysis.state.names.write_machine(row.key.server, out)),
        text("Job", |row, _, out| out.text.push_str(job_name(row.key.job))),
        count("Calls", |row| row.load.calls),
        seconds("Time", |row| row.shares.total()),
        number("Client %", |row, _| row.percent(&[Owner::Client, Owner::Unread])),
        number("Network %", |row, _| row.percent(&[Owner::Network])),
        number("Transfer %", |row, _| row.percent(&[Owner::Transfer])),
        number("Loss %", |row, _| row.percent(&[Owner::Loss])),
        number("Broker %", |row, _| row.percent(&[Owner::Broker])),
        number("Replicas %", |row, _| row.percent(&[Owner::Replicas, Owner::Follower])),
        number("Group %", |row, _| row.percent(&[Owner::Group])),
        number("Asked %", |row, _| row.percent(&[Owner::Asked])),
        number("Throttle %", |row, _| row.percent(&[Owner::Throttle])),
        number("Idle %", |row, _| row.percent(&[Owner::Idle])),
        number("Unseen %", |row, _| row.percent(&[Owner::Unseen])),
        measured("Round trip", |row| row.round_trip),
        measured("Queue", |row| row.load.mean(row.load.queue)),
        measured("Service", |row| row.load.mean(row.load.service)),
        total("Records a call", |row, _| row.records_a_call()),
        text("Address", |row, analysis, out| analysis.state.names.write(row.key.client.host, out)),
    ];
}

impl AccountRow {
    fn percent(&self, owners: &[Owner]) -> Option<i32> {
        let total = Some(self.shares.total()).filter(|total| *total > Span::ZERO)?;
        Some(self.shares.of(owners).percent_of(total) as i32)
    }

    fn records_a_call(&self) -> Option<i64> {
        let has_records = [Job::Writes, Job::Reads].contains(&self.key.job) && self.load.records > 0;
        has_records.then(|| (self.load.records as f64 / f64::from(self.load.calls)).round() as i64)
    }
}

const fn job_name(job: Job) -> &'static str {
    match job {
        Job::Writes => "writes",
        Job::Reads => "reads",
        Job::Cluster => "cluster",
        Job::Other => "other",
    }
}

fn write_client(client: ClientKey, analysis: &Analysis, out: &mut Prose) {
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
    longest: Span,
}

impl Row for ApiRow {
    const SECTION: (&'static str, &'static str) = ("calls", "Calls, without the wait for records");
    const COLUMNS: &'static [Column<ApiRow>] = &[
        text("API", |row, _, out| out.text.push_str(row.api.name)),
        text("Job", |row, _, out| out.text.push_str(if row.is_of_cluster { job_name(Job::Cluster) } else { "" })),
        count("Calls", |row| row.times.len().try_into().unwrap_or(u32::MAX)),
        seconds("Median", |row| row.quantile(0.5)),
        seconds("99th percentile", |row| row.quantile(0.99)),
        seconds("Maximum", |row| row.longest),
    ];
}

impl ApiRow {
    fn quantile(&self, share: f64) -> Span {
        (Span(self.times.value_at_quantile(share) as i64) * 1000).min(self.longest)
    }
}

/// One of the slowest calls.
#[derive(Debug)]
struct CallRow {
    client: ClientKey,
    server: Machine,
    api: &'static Api,
    time: Span,
    queue_and_service: Option<(Span, Span)>,
    /// The frame of its response.
    frame: u32,
}

impl Row for CallRow {
    const SECTION: (&'static str, &'static str) = ("slowest_calls", "Slowest calls");
    const COLUMNS: &'static [Column<CallRow>] = &[
        text("Client", |row, analysis, out| write_client(row.client, analysis, out)),
        text("Broker", |row, analysis, out| analysis.state.names.write_machine(row.server, out)),
        text("API", |row, _, out| out.text.push_str(row.api.name)),
        seconds("Time", |row| row.time),
        measured("Queue", |row| Some(row.queue_and_service?.0)),
        measured("Service", |row| Some(row.queue_and_service?.1)),
        text("Filter", |row, _, out| {
            _ = write!(out.text, "frame.number == {0} or kraft.response_in == {0}", row.frame)
        }),
    ];
}

/// The table.
#[derive(Debug, Default)]
pub(crate) struct TimeTable {
    /// The clients and brokers with a message that has passed the filter.
    pairs: Rows<(ClientKey, Machine), ()>,
    apis: BTreeMap<(i16, bool), ApiRow>,
    /// The slowest first.
    slowest: Vec<CallRow>,
}

impl Table for TimeTable {
    fn names(&self) -> (&'static str, &'static str) {
        ("time", "Kafka KRaft Time")
    }

    fn count(&mut self, seen: &CountedPdu, _: &Analysis) {
        let CountedPdu { client, server, .. } = *seen;
        if seen.request.is_none() {
            return *self.pairs.of((client, server), || ());
        }
        let api = seen.api.and_then(|(key, _)| schema::api(key));
        let (Some(time), Some((_, timing)), Some(api)) = (seen.call_time(), seen.timing, api) else { return };
        self.pairs.of((client, server), || ());
        let is_of_cluster = seen.is_replication();
        let row = self.apis.entry((api.request.key, is_of_cluster)).or_insert_with(|| ApiRow {
            api,
            is_of_cluster,
            times: Histogram::new(2).expect("two digits are within its limits"),
            longest: time,
        });
        row.times.record(time.0 as u64 / 1000).expect("it grows as needed");
        row.longest = row.longest.max(time);
        if !is_of_cluster && self.slowest.get(SLOWEST - 1).is_none_or(|last| last.time < time) {
            let queue_and_service = timing.queue_and_service.map(|(queue, service)| (queue, service - timing.asked));
            let call = CallRow { client, server, api, time, queue_and_service, frame: seen.at.frame };
            self.slowest.insert(self.slowest.partition_point(|it| it.time >= time), call);
            self.slowest.truncate(SLOWEST);
        }
    }

    fn sections(&mut self, analysis: &Analysis, _: &Selection) -> Vec<Section> {
        let is_shown = |(key, account): &(AccountKey, &Account)| {
            // Each client has a short connection on which it only finds the brokers.
            (account.has_worked || account.shares.total() >= Span::secs(1)) && self.pairs.has(&(key.client, key.server))
        };
        let mut accounts: Vec<_> = analysis.state.times.accounts.iter().filter(is_shown).collect();
        accounts.sort_by_key(|(key, account)| (key.job, account.seen.first.pdu));
        let left_out = self.pairs.forgotten().max(accounts.len().saturating_sub(MAX_ROWS) as u64);
        let rows = accounts.into_iter().take(MAX_ROWS);
        let rows =
            rows.map(|(key, it)| AccountRow { key, shares: it.shares, round_trip: it.round_trip, load: it.load });
        vec![
            Section::of::<AccountRow>(rows, left_out, analysis),
            Section::of::<ApiRow>(self.apis.values(), 0, analysis),
            Section::of::<CallRow>(self.slowest.iter(), 0, analysis),
        ]
    }
}
