//! The clients table: an inventory with a row for each client id on each host.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::fmt::Write;
use std::sync::LazyLock;

use kraft_protocol::bytes::WorkBudget;
use kraft_protocol::decode::Codec;
use kraft_protocol::schema::messages::{API_VERSIONS_REQUEST, FETCH_REQUEST, PRODUCE_REQUEST, SHARE_FETCH_REQUEST};
use kraft_protocol::schema::{self, Api, ApiVersion};
use kraft_protocol::util::{ConnectionId, Direction, Name, OrderBy, RedactableText, TimeDelta};
use kraft_state::facts::{BatchCodecs, ClientKey, ProducerSettings};
use kraft_state::{ClientRole, Connection, State, is_regular_api};

use super::counters::Period;
use super::table::Table;
use crate::data::cell::{Cell, Cells, ColumnType, Keys, keys};
use crate::sections::columns::{
    data, duration, flag, integer, named, observed, problem, report_section, status, text, word,
};
use crate::sections::reported_rows::{ClientName, ReportedRow, Word};
use crate::sections::row_entries::RowOwner;
use crate::sections::rows::{Column, CountedRows, Row, TableContext, to_integer};
use crate::sections::section::Shown::{IfRoom, JsonOnly, Main, Verbose};
use crate::sections::section::{CLIENT, InOverview, RowRank, TableSection};
use crate::select::scope::Labels;
use crate::select::selection::TappedPdu;

/// The number of batches of each producer that are decompressed for its compression ratio.
const SAMPLED_BATCHES: u32 = 64;
/// The number of decompressed bytes after which the sample of a producer is complete, even with fewer batches.
const SAMPLED_BYTES: usize = 256 << 10;
/// The decompression budget for measuring the compression ratios of all producers. It is an absolute limit, because a
/// limit on the ratio would bias the results.
const SAMPLING_BUDGET: WorkBudget = WorkBudget {
    bytes: 16 << 20,
    parts: 4096,
    values: 0,
};

// The keys that are read back from a report.
const ADDRESS: &str = "address";
const ROLE: &str = "role";
const LAST_OUTCOME: &str = "last_outcome";
const REQUESTS_BY_API: &str = "requests_by_api";

/// The requests of a client with one API.
#[derive(Clone, Copy, Debug)]
struct ApiUsage {
    api: &'static Api,
    lowest_version: i16,
    highest_version: i16,
    requests: u32,
    period: Period,
}

/// The things that a client says about itself when it opens a connection.
#[derive(Clone, Copy, Debug, Default)]
struct Identity {
    software: Option<Name>,
    mechanism: Option<Name>,
    uses_tls: bool,
    /// Whether the start of the connection was captured up to a regular response, so that SASL would have been seen.
    is_complete: bool,
}

impl Identity {
    /// This identity with what a connection adds to it. A connection that was evicted adds nothing.
    fn with(self, connection: &Connection) -> Identity {
        let session = &connection.session;
        let is_complete = session.has_sent_api_versions && connection.usage.first_regular_response.is_some();
        Identity {
            software: session.software.or(self.software),
            mechanism: session.mechanism.or(self.mechanism),
            uses_tls: self.uses_tls || connection.tls.is_decrypted,
            is_complete: self.is_complete || is_complete,
        }
    }

    /// Writes `SASL/PLAIN`, `TLS, SASL/PLAIN`, `TLS` or `none`.
    fn write_authentication(&self, state: &State, out: &mut RedactableText) {
        match (self.uses_tls, self.mechanism) {
            (true, Some(_)) => out.text.push_str("TLS, SASL/"),
            (false, Some(_)) => out.text.push_str("SASL/"),
            (true, None) => out.text.push_str("TLS"),
            (false, None) if self.is_complete => out.text.push_str("none"),
            (false, None) => {}
        }
        if let Some(mechanism) = self.mechanism {
            state.names.write(mechanism, out);
        }
    }
}

/// The settings and the batches of a producer.
#[derive(Debug, Default)]
struct ProducerProfile {
    /// The `acks` of the last request.
    acks: i16,
    is_transactional: bool,
    /// `None` if no batch has shown it.
    is_idempotent: Option<bool>,
    codecs: BatchCodecs,
    batches: u64,
    records: u64,
    sampled_batches: u32,
    /// The sizes of the sampled batches, in bytes.
    compressed_bytes: usize,
    uncompressed_bytes: usize,
}

impl ProducerProfile {
    /// Adds a Produce request. `budget` is what remains of [`SAMPLING_BUDGET`].
    fn add(&mut self, settings: &ProducerSettings, request: &TappedPdu, budget: &mut WorkBudget) {
        self.acks = settings.acks;
        self.is_transactional |= settings.is_transactional;
        for traffic in &request.traffic.topics {
            self.codecs.add(traffic.codecs);
            // A request has one batch for each partition.
            if traffic.batch_checksums.len() == traffic.partitions {
                self.batches += traffic.partitions as u64;
                self.records += u64::from(traffic.records);
            }
        }

        let Some(batch) = &settings.first_batch else { return };
        self.is_idempotent = Some(batch.is_idempotent);
        let Some(compressed) = &batch.compressed else { return };

        let is_complete = self.sampled_batches == SAMPLED_BATCHES || self.uncompressed_bytes >= SAMPLED_BYTES;
        if is_complete || budget.bytes == 0 || budget.parts == 0 {
            return;
        }
        self.sampled_batches += 1;
        if let Some(size) = compressed.uncompressed_size(budget) {
            self.compressed_bytes += compressed.size();
            self.uncompressed_bytes += size;
        }
    }

    /// The size of the sampled records over their compressed size; `None` if none were compressed.
    fn compression_ratio(&self) -> Option<f64> {
        if self.compressed_bytes == 0 {
            return None;
        }
        Some(self.uncompressed_bytes as f64 / self.compressed_bytes as f64)
    }
}

/// Writes the setting `acks` as it is configured: `all`, `1` or `0`.
pub(super) fn write_acks(acks: i16, out: &mut RedactableText) {
    const ALL: i16 = -1;
    let _ = match acks {
        ALL => write!(out.text, "all"),
        acks => write!(out.text, "{acks}"),
    };
}

/// Writes `none`, `lz4`, or for mixed batches the share of each codec: `lz4 (2 %)`. Writes nothing without batches.
pub(super) fn write_codecs(codecs: BatchCodecs, out: &mut RedactableText) {
    let total: u64 = codecs.counts().map(|(_, count)| count).sum();
    for (codec, count) in codecs.counts() {
        let comma = if out.is_empty() { "" } else { ", " };
        let _ = match (codec.map(Codec::name), count * 100 / total) {
            (name, 100) => write!(out.text, "{}", name.unwrap_or("none")),
            (None, _) => continue,
            (Some(name), 0) => write!(out.text, "{comma}{name} (<1 %)"),
            (Some(name), percent) => write!(out.text, "{comma}{name} ({percent} %)"),
        };
    }
}

/// The part of a connection that was seen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ConnectionStage {
    /// The connection was opened before the capture began, or without ApiVersions.
    Unknown,
    /// The client has sent ApiVersions.
    Opened,
    /// The server has then responded to a regular request, so any authentication is over.
    Served,
}

/// The connections on which a client has sent requests.
#[derive(Debug, Default)]
struct ConnectionCount {
    total: usize,
    /// The ids in ascending order. Those of evicted connections may be missing.
    ids: Vec<ConnectionId>,
    /// The connections that were open when they were last counted, and those that were added since.
    open: Vec<ConnectionId>,
    max_open: usize,
}

impl ConnectionCount {
    /// With more open connections than this, they are not counted for each new one, which would take quadratic time.
    const MAX_EXACT: usize = 500;

    fn add(&mut self, pdu: &TappedPdu, state: &State) {
        let Err(index) = self.ids.binary_search_by_key(&pdu.connection.0, |known| known.0) else {
            return;
        };
        self.total += 1;
        self.ids.insert(index, pdu.connection);
        if self.ids.len() == self.ids.capacity() {
            self.ids.retain(|id| state.has_connection(*id));
        }

        if self.total.is_multiple_of(self.open.len() / Self::MAX_EXACT + 1) {
            self.open.retain(|id| state.is_open_at(*id, pdu.frame_ref.frame));
            self.max_open = self.max_open.max(self.open.len() + 1);
        }
        self.open.push(pdu.connection);
    }
}

/// The counters of a client.
#[derive(Debug)]
struct ClientRow {
    client: ClientKey,
    /// The connection that identifies the client.
    connection: ConnectionId,
    stage: ConnectionStage,
    /// A copy from that connection, for when it is evicted.
    identity: Identity,
    /// The SASL users of its connections, for when those are evicted. Programs on one host may share a client id.
    users: BTreeSet<Name>,
    apis: Vec<ApiUsage>,
    producer: Option<Box<ProducerProfile>>,
    requests: u32,
    /// The number of responses with an error. `None` if no response was captured.
    errors: Option<u32>,
    /// The sizes of the requests and of the responses.
    bytes_sent: i64,
    bytes_received: i64,
    connections: ConnectionCount,
    throttled: TimeDelta,
}

/// What a client does, by the APIs that it uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ClientKind {
    /// A broker or a controller that does not produce.
    Node,
    ProducerAndConsumer,
    Producer,
    Consumer,
    Other,
}

impl Word for ClientKind {
    const ALL: &'static [Self] = &[
        Self::Node,
        Self::ProducerAndConsumer,
        Self::Producer,
        Self::Consumer,
        Self::Other,
    ];

    fn word(self) -> &'static str {
        match self {
            Self::Node => "cluster",
            Self::ProducerAndConsumer => "producer, consumer",
            Self::Producer => "producer",
            Self::Consumer => "consumer",
            Self::Other => "other",
        }
    }
}

/// How the last Produce or Fetch requests of a client have ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LastOutcome {
    Ok,
    Error,
    NoResponse,
}

impl Word for LastOutcome {
    const ALL: &'static [Self] = &[Self::Ok, Self::Error, Self::NoResponse];

    fn word(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Error => "error",
            Self::NoResponse => "no response",
        }
    }
}

/// The outcome of the last Produce or Fetch requests of a client. Returns `None` if none of them has a response,
/// unless a connection has ended with unanswered Produce requests.
fn last_outcome(client: ClientKey, state: &State) -> Option<LastOutcome> {
    if state.unanswered_produce(client).is_some() {
        return Some(LastOutcome::NoResponse);
    }
    let has_error = state.clients.get(client)?.has_transfer_error?;
    Some(if has_error { LastOutcome::Error } else { LastOutcome::Ok })
}

impl Row for ClientRow {
    const NAME: &'static str = "clients";
    const TITLE: &'static str = "Clients";
    const OVERVIEW: InOverview = InOverview::LONG.ranked(|row| RowRank::routine_unless(!is_node(row)));
    const COLUMNS: &'static [Column<ClientRow>] = &[
        named(CLIENT, "Client", Main(1), |row, _| Some(row.client.id?.into())),
        status(Main(2)),
        report_section(),
        named(ADDRESS, "Address", Main(3), |row, _| Some(row.client.host.into())),
        word(ROLE, "Role", JsonOnly, |row, state| Some(row.kind(state).word())),
        named("software", "Software", IfRoom(5), |row, state| {
            Some(row.identity(state).software?.into())
        }),
        text("authentication", "Authentication", Verbose(1), |row, state, out| {
            row.identity(state).write_authentication(state, out);
        }),
        text("user", "User", IfRoom(4), ClientRow::write_users),
        integer("requests", "Requests", Verbose(6), |row, _| to_integer(row.requests)),
        integer("errors", "Errors", JsonOnly, |row, _| to_integer(row.errors?)),
        word(LAST_OUTCOME, "Last outcome", JsonOnly, |row, state| {
            Some(last_outcome(row.client, state)?.word())
        }),
        integer("bytes", "Bytes", JsonOnly, |row: &Self, _| {
            Some(row.bytes_sent + row.bytes_received)
        })
        .sorts_rows(),
        integer("bytes_sent", "Bytes sent", Main(4), |row, _| Some(row.bytes_sent)),
        observed("bytes_received", "Bytes received", Main(5), |row| {
            Some(row.bytes_received)
        }),
        integer("connections", "Connections", IfRoom(1), |row, _| {
            to_integer(row.connections.total)
        }),
        integer("max_open", "Max open", IfRoom(2), |row, _| {
            to_integer(row.connections.max_open)
        }),
        duration("throttled", "Throttled", IfRoom(3), |row| {
            Some(row.throttled).filter(|time| *time > TimeDelta::ZERO)
        }),
        text("acks", "Acks", JsonOnly, |row, _, out| {
            if let Some(producer) = &row.producer {
                write_acks(producer.acks, out);
            }
        }),
        flag("idempotent", "Idempotent", Verbose(2), |row| {
            row.producer.as_ref()?.is_idempotent
        }),
        flag("transactional", "Transactional", Verbose(3), |row: &Self| {
            Some(row.producer.as_ref()?.is_transactional)
        })
        .rare(),
        text("codec", "Codec", JsonOnly, |row, _, out| {
            if let Some(producer) = &row.producer {
                write_codecs(producer.codecs, out);
            }
        }),
        data(
            "compression_ratio",
            "Compression ratio",
            Verbose(4),
            ColumnType::Decimal,
            |row, _| {
                let ratio = row.producer.as_ref().and_then(|producer| producer.compression_ratio());
                ratio.map_or(Cell::Unknown, Cell::Float)
            },
        ),
        integer("records_per_batch", "Records/batch", Verbose(5), |row, _| {
            let producer = row.producer.as_ref()?;
            to_integer((producer.records + producer.batches / 2).checked_div(producer.batches)?)
        }),
        data(
            "api_versions",
            "API versions",
            JsonOnly,
            ColumnType::List(format_versions),
            |row, _| row.apis.iter().map(ApiUsage::versions).collect(),
        ),
        data(
            REQUESTS_BY_API,
            "Requests by API",
            Verbose(7),
            ColumnType::List(format_requests),
            ClientRow::requests,
        ),
        problem(),
        data("filter", "Filter", JsonOnly, ColumnType::Text, |row, context| {
            context.client_filter(row.client).into()
        }),
    ];

    fn owner(&self, _: &State) -> Option<RowOwner> {
        Some(RowOwner::Client(self.client))
    }

    fn labels(&self, _: &State) -> Labels {
        Labels::client(self.client)
    }

    fn activity(&self) -> i64 {
        self.bytes_sent.saturating_add(self.bytes_received)
    }
}

/// Whether a client is a broker or a controller. Those have tables of their own.
pub(crate) fn is_node(client: &Cells) -> bool {
    ClientKind::read(client, ROLE) == Some(ClientKind::Node)
}

impl ClientRow {
    fn new(first_request: &TappedPdu) -> ClientRow {
        ClientRow {
            client: first_request.client,
            connection: first_request.connection,
            stage: ConnectionStage::Unknown,
            identity: Identity::default(),
            users: BTreeSet::new(),
            apis: Vec::new(),
            producer: None,
            requests: 0,
            errors: None,
            bytes_sent: 0,
            bytes_received: 0,
            connections: ConnectionCount::default(),
            throttled: TimeDelta::ZERO,
        }
    }

    fn add_pdu(&mut self, pdu: &TappedPdu, state: &State) {
        self.identify(pdu, state);
        self.users.extend(state.connection(pdu.connection).session.user);
        if pdu.direction == Direction::Request {
            self.requests += 1;
            self.bytes_sent += i64::from(pdu.bytes);
            self.count_api(pdu);
        } else {
            *self.errors.get_or_insert(0) += u32::from(pdu.traffic.error.is_some());
            self.bytes_received += i64::from(pdu.bytes);
        }
        self.connections.add(pdu, state);
        self.throttled = self.throttled + pdu.traffic.throttle;
    }

    /// Picks the connection that identifies the client: the latest one with an ApiVersions request, until the picked
    /// connection gets a regular response. The choice only depends on the PDUs, because the state of a connection
    /// differs between passes.
    fn identify(&mut self, pdu: &TappedPdu, state: &State) {
        if self.stage != ConnectionStage::Served && pdu.is_request_of(API_VERSIONS_REQUEST.key) {
            self.connection = pdu.connection;
            self.identity = Identity::default();
            self.stage = ConnectionStage::Opened;
        }

        let is_regular = pdu.api_key().is_some_and(is_regular_api);
        if pdu.connection != self.connection {
            return;
        }
        self.identity = self.identity.with(state.connection(pdu.connection));
        if self.stage == ConnectionStage::Opened && is_regular && pdu.direction == Direction::Response {
            self.stage = ConnectionStage::Served;
        }
    }

    fn count_api(&mut self, request: &TappedPdu) {
        let Some(ApiVersion { key, version }) = request.api else {
            return;
        };
        let Some(api) = schema::api(key) else { return };
        let now = request.frame_ref.time;
        if let Some(usage) = self.apis.iter_mut().find(|usage| usage.api.request.key == key) {
            usage.lowest_version = usage.lowest_version.min(version);
            usage.highest_version = usage.highest_version.max(version);
            usage.requests += 1;
            usage.period = Period::at(now).including(Some(usage.period));
            return;
        }
        self.apis.reserve_exact(1);
        self.apis.push(ApiUsage {
            api,
            lowest_version: version,
            highest_version: version,
            requests: 1,
            period: Period::at(now),
        });
    }

    fn identity(&self, state: &State) -> Identity {
        self.identity.with(state.connection(self.connection))
    }

    /// Whether the row only has successful SASL authentications. Java clients authenticate without their client id.
    fn has_only_anonymous_logins(&self, state: &State) -> bool {
        let has_regular_request = self.apis.iter().any(|usage| is_regular_api(usage.api.request.key));
        let is_anonymous = self.client.id.is_none();
        is_anonymous && !has_regular_request && self.errors == Some(0) && self.identity(state).is_complete
    }

    /// Writes the users that have tried to authenticate, with commas between them.
    fn write_users(&self, state: &State, out: &mut RedactableText) {
        // The Java client authenticates without its client id, so the user may only appear after the last PDU of this
        // row.
        let sessions = self.connections.ids.iter().map(|id| &state.connection(*id).session);
        let mut users = self.users.clone();
        users.extend(sessions.filter_map(|session| session.user));
        for user in users {
            if !out.is_empty() {
                out.text.push_str(", ");
            }
            state.names.write(user, out);
        }
    }

    fn kind(&self, state: &State) -> ClientKind {
        let uses = |key| self.apis.iter().any(|usage| usage.api.request.key == key);
        let is_node = state.role_of(self.client) != ClientRole::Application;
        let is_consumer = uses(FETCH_REQUEST.key) || uses(SHARE_FETCH_REQUEST.key);
        match (uses(PRODUCE_REQUEST.key), is_consumer) {
            (false, _) if is_node => ClientKind::Node,
            (true, true) => ClientKind::ProducerAndConsumer,
            (true, false) => ClientKind::Producer,
            (false, true) => ClientKind::Consumer,
            (false, false) => ClientKind::Other,
        }
    }

    /// The requests of each API, the most frequent first. ApiVersions and SASL are only listed if the client has not got
    /// beyond them.
    fn requests(&self, context: &TableContext) -> Cell {
        let mut apis: Vec<&ApiUsage> = self
            .apis
            .iter()
            .filter(|usage| is_regular_api(usage.api.request.key))
            .collect();
        if apis.is_empty() {
            apis.extend(&self.apis);
        }
        apis.order_by(|usage| Reverse(usage.requests));
        apis.into_iter().map(|usage| usage.requests(context)).collect()
    }
}

impl ApiUsage {
    fn name(&self) -> Cell {
        RedactableText::from(self.api.name.to_owned()).into()
    }

    fn versions(&self) -> Cell {
        static KEYS: LazyLock<Keys> = LazyLock::new(|| keys(&["api", "min_version", "max_version"]));
        let lowest = Cell::Number(self.lowest_version.into());
        let highest = Cell::Number(self.highest_version.into());
        Cell::object(&KEYS, [self.name(), lowest, highest])
    }

    fn requests(&self, context: &TableContext) -> Cell {
        static KEYS: LazyLock<Keys> = LazyLock::new(|| keys(&["api", "requests", "first", "last"]));
        let first = context.time_cell(self.period.first);
        let last = context.time_cell(self.period.last);
        Cell::object(&KEYS, [self.name(), Cell::Number(self.requests.into()), first, last])
    }
}

/// Returns `Metadata v12, Produce v9-11`.
fn format_versions(apis: &[Cell]) -> String {
    let format = |api: &Cell| {
        let versions = format_range(api.member("min_version"), api.member("max_version"));
        format!("{} v{versions}", api.member("api"))
    };
    apis.iter().map(format).collect::<Vec<_>>().join(", ")
}

/// Returns `Heartbeat 18 (7-58 s), Fetch 12 (4-10 s)`. The times show what a client has stopped doing.
fn format_requests(apis: &[Cell]) -> String {
    let format = |api: &Cell| {
        let period = format_range(api.member("first"), api.member("last"));
        format!("{} {} ({period} s)", api.member("api"), api.member("requests"))
    };
    apis.iter().map(format).collect::<Vec<_>>().join(", ")
}

/// Returns `7-58` in whole numbers, or `7` if both are the same.
fn format_range(first: &Cell, last: &Cell) -> String {
    let first = format!("{first:.0}");
    let last = format!("{last:.0}");
    if first == last {
        first
    } else {
        format!("{first}-{last}")
    }
}

/// A client in a finished report.
pub(crate) struct ReportedClient<'a> {
    pub(crate) id: Option<&'a str>,
    pub(crate) address: Option<&'a str>,
    pub(crate) last_outcome: Option<LastOutcome>,
    requests_by_api: &'a [Cell],
}

impl<'a> ReportedRow<'a> for ReportedClient<'a> {
    const SECTION: &'static str = ClientRow::NAME;

    fn read(row: &'a Cells) -> Self {
        ReportedClient {
            id: row.text(CLIENT),
            address: row.text(ADDRESS),
            last_outcome: LastOutcome::read(row, LAST_OUTCOME),
            requests_by_api: row.get(REQUESTS_BY_API).map_or(&[], Cell::items),
        }
    }
}

impl<'a> ReportedClient<'a> {
    /// The client as the other tables name it. They use the address of one without an id.
    pub(crate) fn name(&self) -> ClientName<'a> {
        ClientName {
            name: self.id.or(self.address),
            address: self.address,
        }
    }

    /// The text of the column *Requests by API*.
    pub(crate) fn describe_requests(&self) -> String {
        format_requests(self.requests_by_api)
    }
}

/// The table `-z kraft,clients`.
#[derive(Debug)]
pub(crate) struct ClientTable {
    clients: CountedRows<ClientKey, ClientRow>,
    /// The rest of [`SAMPLING_BUDGET`].
    budget: WorkBudget,
}

impl Default for ClientTable {
    fn default() -> Self {
        ClientTable {
            clients: CountedRows::default(),
            budget: SAMPLING_BUDGET,
        }
    }
}

impl Table for ClientTable {
    fn name(&self) -> &'static str {
        "clients"
    }

    fn add_pdu(&mut self, pdu: &TappedPdu, state: &State) {
        // A response whose request was not captured does not say who its client is.
        if pdu.client.id.is_none() && pdu.api.is_none() {
            return;
        }
        let Some(row) = self.clients.get_or_insert_with(pdu.client, || ClientRow::new(pdu)) else {
            return;
        };
        row.add_pdu(pdu, state);
        if let Some(settings) = &pdu.traffic.producer {
            row.producer
                .get_or_insert_default()
                .add(settings, pdu, &mut self.budget);
        }
    }

    fn omit_evicted(&mut self, state: &State) {
        // A row that is never shown must not count as omitted.
        self.clients
            .omit(|client, row| state.was_evicted(client) && !row.has_only_anonymous_logins(state));
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let rows = self.clients.iter().map(|(_, row)| row);
        let clients = rows.filter(|row| !row.has_only_anonymous_logins(context.state));
        vec![context.section::<ClientRow>(clients, self.clients.omitted())]
    }
}
