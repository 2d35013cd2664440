//! The consumers table: what each consumer has fetched, by topic and by partition.

use std::collections::{BTreeMap, BTreeSet};

use kraft_protocol::util::{ConnectionId, Direction, Name, OrderBy, TimeDelta, Timestamp, limits};
use kraft_state::facts::{ClientKey, FetchConfig, TopicPartition};
use kraft_state::{ReaderAccount, ReaderId, State, is_fetch_api};

use super::counters::{Durations, PARTIAL_COUNTS, TopicCounters, TopicsByClient, sum_of};
use super::replication::ReaderPosition;
use super::table::Table;
use crate::data::cell::{Cells, ColumnType};
use crate::sections::columns::{
    client, client_address, cluster, data, duration, integer, named, observed, report_section, status, timestamp, word,
};
use crate::sections::menu::Submenu;
use crate::sections::reported_rows::{ClientName, ReportedRow};
use crate::sections::row_entries::RowOwner;
use crate::sections::rows::{Column, CountedRows, Row, TableContext, to_integer};
use crate::sections::section::Shown::{IfRoom, JsonOnly, Main, Verbose};
use crate::sections::section::{CLIENT, InOverview, TableSection};
use crate::select::scope::Labels;
use crate::select::selection::TappedPdu;

/// The maximum number of connections whose fetches are counted.
const MAX_CONNECTIONS: usize = limits::CONNECTIONS;
/// The maximum number of topics of all those connections together.
const MAX_NAMED_TOPICS: usize = limits::PARTITIONS;

// The keys that are read back from a report.
const RECEIVED: &str = "received";
const MEMBER_OF: &str = "member_of";

/// The counters of the Fetch requests on one connection, or on several. One request may fetch several topics.
#[derive(Clone, Copy, Debug, Default)]
struct Fetches {
    /// The time and the settings of the last request. A share consumer has no settings.
    last_request: Option<(Timestamp, Option<FetchConfig>)>,
    /// The number of responses.
    responses: u32,
    /// The latencies, excluding long polls.
    latency: Durations,
    /// The times from a response with records to the first byte of the next request.
    pause: Durations,
}

impl Fetches {
    fn merge(&mut self, other: &Fetches) {
        let time_of = |fetches: &Fetches| fetches.last_request.map(|(time, _)| time);
        if time_of(other) > time_of(self) {
            self.last_request = other.last_request;
        }
        self.responses = self.responses.saturating_add(other.responses);
        self.latency.merge(other.latency);
        self.pause.merge(other.pause);
    }

    fn config(&self) -> Option<FetchConfig> {
        self.last_request.and_then(|(_, config)| config)
    }
}

/// The fetches of a connection. In a fetch session, most messages do not name the topics that they are about (KIP-227).
#[derive(Debug, Default)]
struct FetchingConnection {
    fetches: Fetches,
    /// The topics that any message has named.
    topics: BTreeSet<Name>,
    /// The time of the last response, if it had records.
    delivered_at: Option<Timestamp>,
}

/// The counts of delivered records. A count is `None` if it is unknown.
#[derive(Clone, Copy, Debug, Default)]
struct Deliveries {
    delivered: Option<i64>,
    again: Option<i64>,
    skipped: Option<i64>,
    aborted: Option<i64>,
}

impl Deliveries {
    fn of(accounts: &[&ReaderAccount]) -> Deliveries {
        Deliveries {
            delivered: sum_of(accounts.iter().map(|account| account.delivered)),
            again: sum_of(accounts.iter().map(|account| account.delivered_again)),
            skipped: sum_of(accounts.iter().map(|account| Some(account.skipped))),
            aborted: sum_of(accounts.iter().map(|account| account.aborted)),
        }
    }
}

/// A consumer in a topic.
struct ConsumerRow {
    client: ClientKey,
    topic: Name,
    received: TopicCounters,
    deliveries: Deliveries,
    partitions: Option<usize>,
    /// The number of records that the consumer has yet to fetch.
    unfetched: Option<i64>,
    /// The fetches on the connections that carry the topic. `None` if there are too many connections.
    fetches: Option<Fetches>,
}

impl Row for ConsumerRow {
    const NAME: &'static str = "consumers";
    const TITLE: &'static str = "Consumers";
    const SUBMENU: Option<Submenu> = Some(Submenu::Consumers);
    const OVERVIEW: InOverview = InOverview::SHORT;
    const COLUMNS: &'static [Column<ConsumerRow>] = &[
        client(Main(1)),
        status(Main(2)),
        report_section(),
        client_address(Verbose(6)),
        named("topic", "Topic", Main(3), |row, _| Some(row.topic.into())),
        integer("partitions", "Partitions", JsonOnly, |row, _| {
            to_integer(row.partitions?)
        }),
        observed(RECEIVED, "Received", Main(5), |row: &Self| {
            to_integer(row.received.records)
        })
        .sorts_rows(),
        integer("delivered", "Delivered", JsonOnly, |row, _| row.deliveries.delivered),
        integer("delivered_again", "Delivered again", IfRoom(1), |row: &Self, _| {
            row.deliveries.again
        })
        .rare(),
        observed("skipped", "Skipped", IfRoom(2), |row: &Self| row.deliveries.skipped).rare(),
        integer("aborted", "Aborted", IfRoom(3), |row: &Self, _| row.deliveries.aborted).rare(),
        integer("unfetched", "Unfetched", IfRoom(4), |row, _| row.unfetched),
        observed("bytes", "Bytes", Verbose(2), |row| to_integer(row.received.bytes)),
        observed("fetches", "Fetches", IfRoom(6), |row| {
            to_integer(row.fetches?.responses)
        }),
        observed("with_records", "With records", Verbose(1), |row| {
            to_integer(row.received.messages)
        }),
        duration("latency", "Latency", JsonOnly, |row| row.fetches?.latency.mean()),
        duration("pause", "Pause", IfRoom(7), |row| row.fetches?.pause.mean()),
        timestamp("last_record", "Last record", JsonOnly, |row| {
            Some(row.received.period?.last)
        }),
        timestamp("last_fetch", "Last fetch", IfRoom(5), |row| {
            row.fetches?.last_request.map(|(time, _)| time)
        }),
        word("isolation", "Isolation", IfRoom(8), |row, _| {
            let config = row.fetches?.config()?;
            Some(if config.is_read_committed {
                "read_committed"
            } else {
                "read_uncommitted"
            })
        }),
        integer("min_bytes", "Min bytes", Verbose(3), |row, _| {
            to_integer(row.fetches?.config()?.min_bytes)
        }),
        named(MEMBER_OF, "Member of", Verbose(5), |row, state| {
            Some(row.member_of(state)?.into())
        }),
        duration("max_wait", "Max wait", Verbose(4), |row| {
            Some(row.fetches?.config()?.max_wait)
        }),
        data("filter", "Filter", JsonOnly, ColumnType::Text, |row, context| {
            context.client_filter(row.client).into()
        }),
        cluster(Main(4)),
    ];

    fn owner(&self, _: &State) -> Option<RowOwner> {
        Some(RowOwner::Consumer(self.client, self.topic))
    }

    fn labels(&self, state: &State) -> Labels {
        Labels::client(self.client).with_topic(self.topic, state)
    }

    fn activity(&self) -> i64 {
        to_integer(self.received.records).unwrap_or(i64::MAX)
    }
}

/// A consumer or a share group in a partition.
struct ConsumedPartitionRow {
    reader: ReaderId,
    target: TopicPartition,
    deliveries: Deliveries,
    position: Option<ReaderPosition>,
}

impl Row for ConsumedPartitionRow {
    const NAME: &'static str = "consumed";
    const TITLE: &'static str = "Consumed records by partition";
    const FOOTNOTE: Option<&'static str> = Some(PARTIAL_COUNTS);
    const SUBMENU: Option<Submenu> = Some(Submenu::Consumers);
    const OVERVIEW: InOverview = InOverview::NEVER;
    const COLUMNS: &'static [Column<ConsumedPartitionRow>] = &[
        named(CLIENT, "Client", Main(1), |row: &Self, _| Some(row.reader.into())).with_client_ids(),
        client_address(JsonOnly),
        named("partition", "Partition", Main(2), |row, _| Some(row.target.into())),
        integer("delivered", "Delivered", Main(4), |row: &Self, _| {
            row.deliveries.delivered
        })
        .sorts_rows(),
        integer("delivered_again", "Delivered again", IfRoom(1), |row: &Self, _| {
            row.deliveries.again
        })
        .rare(),
        observed("skipped", "Skipped", IfRoom(2), |row: &Self| row.deliveries.skipped).rare(),
        integer("aborted", "Aborted", JsonOnly, |row, _| row.deliveries.aborted),
        integer("position", "Position", IfRoom(3), |row, _| row.position?.next_offset),
        integer("log_end", "Log end", IfRoom(4), |row, _| row.position?.end_offset),
        cluster(Main(3)),
    ];

    fn labels(&self, state: &State) -> Labels {
        Labels::reader(self.reader).with_topic(self.target.topic, state)
    }

    fn activity(&self) -> i64 {
        self.deliveries.delivered.unwrap_or(0)
    }
}

/// The accounts of a reader in the partitions of one topic.
type TopicAccounts<'a> = Vec<(TopicPartition, &'a ReaderAccount)>;

/// A consumer in a topic, in a finished report.
pub(crate) struct ReportedConsumer<'a> {
    pub(crate) client: ClientName<'a>,
    /// The number of records that it has received.
    pub(crate) records: u64,
    /// Whether it has joined a group, and not left it.
    pub(crate) has_joined: bool,
}

impl<'a> ReportedRow<'a> for ReportedConsumer<'a> {
    const SECTION: &'static str = ConsumerRow::NAME;

    fn read(row: &'a Cells) -> Self {
        ReportedConsumer {
            client: ClientName::read(row),
            records: row.number(RECEIVED).map_or(0, i64::unsigned_abs),
            has_joined: row.text(MEMBER_OF).is_some(),
        }
    }
}

/// The table `-z kraft,consumers`. An account covers the whole capture, so a display filter does not change its
/// numbers. They are shown if the last response of the account passes the filter.
#[derive(Debug, Default)]
pub(crate) struct ConsumerTable {
    connections: CountedRows<(ClientKey, ConnectionId), FetchingConnection, MAX_CONNECTIONS>,
    /// The total number of topics in `connections`.
    named_topics: usize,
    /// The clients with a connection for which there was no room.
    uncounted: CountedRows<ClientKey, ()>,
    topics: TopicsByClient,
}

impl ConsumerTable {
    /// The fetches of each consumer in each topic. Leaves out the consumers with a connection that was not counted.
    fn fetches_by_topic(&self, state: &State) -> BTreeMap<(ClientKey, Name), Fetches> {
        let mut by_topic = BTreeMap::<_, Fetches>::new();
        if self.uncounted.omitted() > 0 {
            return by_topic;
        }
        for ((client, _), connection) in self.connections.iter() {
            if self.uncounted.get(&client).is_some() {
                continue;
            }
            let name_of = |topic: &Name| state.names.resolve_placeholder(*topic);
            let topics: BTreeSet<Name> = connection.topics.iter().map(name_of).collect();
            for topic in topics {
                by_topic.entry((client, topic)).or_default().merge(&connection.fetches);
            }
        }
        by_topic
    }
}

impl ConsumerRow {
    /// The group that the consumer has joined and not left.
    fn member_of(&self, state: &State) -> Option<Name> {
        let client = state.clients.get(self.client)?;
        let group = client.group()?;
        let has_members = state.groups.all.get(&group)?.protocol.is_some();
        if has_members && !client.membership?.has_left {
            Some(group)
        } else {
            None
        }
    }

    fn new(
        (client, topic): (ClientKey, Name),
        received: TopicCounters,
        fetches: Option<Fetches>,
        accounts: &[(TopicPartition, &ReaderAccount)],
        state: &State,
    ) -> ConsumerRow {
        let reader = ReaderId::Consumer(client);
        let lags = accounts
            .iter()
            .map(|&(target, account)| ReaderPosition::of((reader, target), account, state)?.lag);
        let of_topic: Vec<_> = accounts.iter().map(|(_, account)| *account).collect();
        ConsumerRow {
            client,
            topic,
            received,
            deliveries: Deliveries::of(&of_topic),
            partitions: Some(accounts.len()).filter(|count| *count > 0),
            unfetched: sum_of(lags),
            fetches,
        }
    }
}

/// The accounts of consumers and share groups by topic. The result is empty if the map of accounts has overflowed,
/// because any account may then have lost its earlier counts. For the same reason, a client that has come back after
/// its eviction is left out.
fn accounts_by_topic<'a>(context: &TableContext<'a>) -> BTreeMap<(ReaderId, Name), TopicAccounts<'a>> {
    let all = &context.state.partitions.reader_accounts;
    let mut by_topic = BTreeMap::<_, TopicAccounts>::new();
    if all.evictions() > 0 {
        return by_topic;
    }
    for ((reader, target), account) in all.iter() {
        if matches!(reader, ReaderId::Consumer(client) if context.state.was_evicted(client)) {
            continue;
        }
        // The account mixes topics with the same name in two clusters, so its offsets say nothing about repeated or
        // skipped records.
        if context.state.names.namespaces().is_mixed(target.topic) {
            continue;
        }
        if context.selection.contains(account.last_response.pdu) && !matches!(reader, ReaderId::Replica(_)) {
            by_topic
                .entry((reader, target.topic))
                .or_default()
                .push((target, account));
        }
    }
    by_topic
}

impl Table for ConsumerTable {
    fn name(&self) -> &'static str {
        "consumers"
    }

    fn add_pdu(&mut self, pdu: &TappedPdu, _: &State) {
        let is_fetch = pdu.api_key().is_some_and(is_fetch_api);
        if !is_fetch || pdu.is_replica {
            return;
        }
        for traffic in &pdu.traffic.topics {
            self.topics.add(pdu, traffic);
        }
        let key = (pdu.client, pdu.connection);
        let connection = if self.named_topics < MAX_NAMED_TOPICS {
            self.connections.get_or_insert_with(key, FetchingConnection::default)
        } else {
            None
        };
        let Some(connection) = connection else {
            self.uncounted.get_or_insert_with(pdu.client, || ());
            return;
        };
        for &topic in &pdu.traffic.named_topics {
            self.named_topics += usize::from(connection.topics.insert(topic));
        }

        let fetches = &mut connection.fetches;
        if pdu.direction == Direction::Request {
            // The time of the exchanges that a filter has left out is no pause.
            let configs = pdu.traffic.fetch_config.zip(fetches.config());
            if configs.is_some_and(|(config, previous)| config.skips_epoch_after(previous)) {
                connection.delivered_at = None;
            }
            let config = pdu.traffic.fetch_config.or(fetches.config());
            fetches.last_request = Some((pdu.frame_ref.time, config));
            return;
        }

        fetches.responses += 1;
        if let Some(latency) = pdu.latency() {
            fetches.latency.add(latency);
        }
        let has_request = fetches.last_request.is_some_and(|(time, _)| time >= pdu.began_at());
        if let (Some(delivered_at), true) = (connection.delivered_at.take(), has_request) {
            // A pipelined request was sent before the previous response.
            fetches.pause.add((pdu.began_at() - delivered_at).max(TimeDelta::ZERO));
        }
        if pdu.traffic.topics.iter().any(|traffic| traffic.records > 0) {
            connection.delivered_at = Some(pdu.frame_ref.time);
        }
    }

    fn omit_evicted(&mut self, state: &State) {
        self.connections.omit(|(client, _), _| state.was_evicted(client));
        self.named_topics = self.connections.iter().map(|(_, it)| it.topics.len()).sum();
        self.topics.omit_evicted(state);
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let state = context.state;
        let accounts = accounts_by_topic(context);
        let mut received = self.topics.by_latest_name(state);
        let mut by_partition = Vec::new();
        for (&(reader, topic), of_topic) in &accounts {
            // A topic without records is worth a row: its name may be misspelled.
            match reader {
                ReaderId::Consumer(client) if !self.topics.is_omitted(client, topic) => {
                    received.entry((client, topic)).or_default();
                }
                _ => {}
            }
            by_partition.extend(of_topic.iter().map(|&(target, account)| ConsumedPartitionRow {
                reader,
                target,
                deliveries: Deliveries::of(&[account]),
                position: ReaderPosition::of((reader, target), account, state),
            }));
        }
        by_partition.order_by(|row| (row.reader, row.target));

        let fetches = self.fetches_by_topic(state);
        // Without responses, there are no accounts.
        for &(client, topic) in fetches.keys() {
            if !self.topics.is_omitted(client, topic) {
                received.entry((client, topic)).or_default();
            }
        }

        let by_topic = received.into_iter().map(|((client, topic), received)| {
            let of_topic = accounts.get(&(ReaderId::Consumer(client), topic));
            let of_topic = of_topic.map_or(&[][..], Vec::as_slice);
            let fetches = fetches.get(&(client, topic)).copied();
            ConsumerRow::new((client, topic), received, fetches, of_topic, state)
        });
        vec![
            context.section::<ConsumerRow>(by_topic, self.topics.omitted()),
            context.section::<ConsumedPartitionRow>(by_partition, state.evicted.reader_accounts),
        ]
    }
}
