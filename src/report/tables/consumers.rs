//! The consumers table: what each consumer has fetched, by topic and by partition.

use std::collections::BTreeMap;

use super::counters::{ClientTimes, TopicCounters, TopicsByClient, latest_name, sum_of};
use super::replication::ReaderPosition;
use super::table::Table;
use crate::analysis::Analysis;
use crate::diagnosis::component::ReaderId;
use crate::diagnosis::sentence::Argument;
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::facts::fetch::FetchConfig;
use crate::report::row_entries::RowOwner;
use crate::report::rows::{
    Column, CountedRows, Row, TableContext, TableSection, count, observed, optional_seconds, optional_timestamp,
    status, text, to_total, total, write_client, write_client_filter, write_name,
};
use crate::report::selection::TappedPdu;
use crate::schema::messages::{FETCH_REQUEST, SHARE_FETCH_REQUEST};
use crate::state::partition::reader_account::ReaderAccount;
use crate::util::name::Name;
use crate::util::pdu::Direction;
use crate::util::time::Timestamp;

/// The counters of a consumer for all its topics. One request may fetch several of them.
#[derive(Clone, Copy, Debug, Default)]
struct Consumer {
    /// The settings in the last Fetch request. A share consumer has none.
    config: Option<FetchConfig>,
    /// The number of responses.
    fetches: u32,
    last_request_at: Option<Timestamp>,
    /// The pauses are those after responses with records.
    times: ClientTimes,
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
    consumer: Consumer,
}

impl Row for ConsumerRow {
    const NAME: &'static str = "consumers";
    const TITLE: &'static str = "Consumers";
    const COLUMNS: &'static [Column<ConsumerRow>] = &[
        text("Client", |row, analysis, out| write_client(row.client, analysis, out)),
        status(),
        text("Client address", |row, analysis, out| {
            write_name(Some(row.client.host), analysis, out);
        }),
        text("Topic", |row, analysis, out| write_name(Some(row.topic), analysis, out)),
        total("Partitions", |row, _| to_total(row.partitions?)),
        observed("Received", |row| to_total(row.received.records)),
        total("Delivered", |row, _| row.deliveries.delivered),
        total("Delivered again", |row, _| row.deliveries.again),
        observed("Skipped", |row| row.deliveries.skipped),
        total("Aborted", |row, _| row.deliveries.aborted),
        total("Unfetched", |row, _| row.unfetched),
        observed("Bytes", |row| to_total(row.received.bytes)),
        count("Fetches", |row| row.consumer.fetches),
        observed("With records", |row| to_total(row.received.messages)),
        optional_seconds("Latency", |row| row.consumer.times.latency.mean()),
        optional_seconds("Pause", |row| row.consumer.times.pause.mean()),
        optional_timestamp("Last record", |row| Some(row.received.period?.last)),
        optional_timestamp("Last fetch", |row| row.consumer.last_request_at),
        text("Isolation", |row, _, out| match row.consumer.config {
            Some(config) if config.is_read_committed => out.text.push_str("read_committed"),
            Some(_) => out.text.push_str("read_uncommitted"),
            None => {}
        }),
        total("Min bytes", |row, _| to_total(row.consumer.config?.min_bytes)),
        optional_seconds("Max wait", |row| Some(row.consumer.config?.max_wait)),
        text("Filter", |row, analysis, out| {
            write_client_filter(row.client, analysis, out);
        }),
    ];

    fn owner(&self, _: &Analysis) -> Option<RowOwner> {
        Some(RowOwner::Consumer(self.client, self.topic))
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
    const COLUMNS: &'static [Column<ConsumedPartitionRow>] = &[
        text("Client", |row, analysis, out| {
            row.reader.name().write(&analysis.state.names, out);
        }),
        text("Client address", |row, analysis, out| {
            if let ReaderId::Consumer(client) = row.reader {
                write_name(Some(client.host), analysis, out);
            }
        }),
        text("Partition", |row, analysis, out| {
            Argument::Target(row.target).write(&analysis.state.names, out);
        }),
        total("Delivered", |row, _| row.deliveries.delivered),
        total("Delivered again", |row, _| row.deliveries.again),
        observed("Skipped", |row| row.deliveries.skipped),
        total("Aborted", |row, _| row.deliveries.aborted),
        total("Position", |row, _| row.position?.next_offset),
        total("Log end", |row, _| row.position?.end_offset),
        total("Committed offset", ConsumedPartitionRow::committed_offset),
    ];
}

impl ConsumedPartitionRow {
    /// The last offset that the consumer's group has committed in the partition.
    fn committed_offset(&self, analysis: &Analysis) -> Option<i64> {
        let state = &analysis.state;
        let ReaderId::Consumer(client) = self.reader else {
            return None;
        };
        let resumed_group = state
            .consumed
            .get(&(client, self.target))
            .and_then(|consumed| consumed.group);
        let group = resumed_group.or_else(|| state.clients.get(client)?.group())?;
        let progress = state.groups.get(&group)?.partitions.all().get(&self.target)?;
        Some(progress.committed?.offset)
    }
}

/// The accounts of a reader in the partitions of one topic.
type TopicAccounts<'a> = Vec<(TopicPartition, &'a ReaderAccount)>;

/// The table `-z kraft,consumers`. An account covers the whole capture, so a filter only selects whether its numbers are
/// shown: they are if its last response passes it.
#[derive(Debug, Default)]
pub(crate) struct ConsumerTable {
    consumers: CountedRows<ClientKey, Consumer>,
    topics: TopicsByClient,
}

impl ConsumerTable {
    fn row(
        &self,
        (client, topic): (ClientKey, Name),
        received: TopicCounters,
        accounts: &[&ReaderAccount],
        analysis: &Analysis,
    ) -> ConsumerRow {
        let lags = accounts
            .iter()
            .map(|account| ReaderPosition::of(ReaderId::Consumer(client), account, analysis)?.lag);
        ConsumerRow {
            client,
            topic,
            received,
            deliveries: Deliveries::of(accounts),
            partitions: Some(accounts.len()).filter(|count| *count > 0),
            unfetched: sum_of(lags),
            consumer: self.consumers.get(&client).copied().unwrap_or_default(),
        }
    }
}

/// The accounts of consumers and share groups by topic. Returns none if any was evicted, because the others may then
/// lack their beginning.
fn accounts_by_topic<'a>(context: &TableContext<'a>) -> BTreeMap<(ReaderId, Name), TopicAccounts<'a>> {
    let all = &context.analysis.state.reader_accounts;
    let mut by_topic = BTreeMap::<_, TopicAccounts>::new();
    if all.evictions() > 0 {
        return by_topic;
    }
    for ((reader, target), account) in all.iter() {
        if context.selection.contains(account.last_response.pdu) && !matches!(reader, ReaderId::Replica(_)) {
            let target = latest_name(target, context.analysis);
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

    fn title(&self) -> &'static str {
        "Kafka KRaft Consumers"
    }

    fn add_pdu(&mut self, pdu: &TappedPdu, _: &Analysis) {
        let is_fetch = pdu.api_key() == Some(FETCH_REQUEST.key) || pdu.api_key() == Some(SHARE_FETCH_REQUEST.key);
        if !is_fetch || pdu.is_replica {
            return;
        }
        let Some(consumer) = self.consumers.get_or_insert_with(pdu.client, Consumer::default) else {
            return;
        };
        if pdu.direction == Direction::Request {
            consumer.last_request_at = Some(pdu.frame_ref.time);
            if let Some(config) = pdu.traffic.fetch_config {
                consumer.config = Some(config);
            }
            return;
        }

        consumer.fetches += 1;
        let has_records = pdu.traffic.topics.iter().any(|traffic| traffic.records > 0);
        consumer.times.add_response(pdu, has_records);
        for traffic in &pdu.traffic.topics {
            self.topics.add(pdu, traffic);
        }
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let analysis = context.analysis;
        let accounts = accounts_by_topic(context);
        let mut received = self.topics.by_latest_name(analysis);
        let mut by_partition = Vec::new();
        for (&(reader, topic), of_topic) in &accounts {
            // A topic without records is worth a row: its name may be misspelled.
            if let ReaderId::Consumer(client) = reader {
                received.entry((client, topic)).or_default();
            }
            by_partition.extend(of_topic.iter().map(|&(target, account)| ConsumedPartitionRow {
                reader,
                target,
                deliveries: Deliveries::of(&[account]),
                position: ReaderPosition::of(reader, account, analysis),
            }));
        }
        by_partition.sort_by_key(|row| (row.reader, row.target));

        let by_topic = received.into_iter().map(|((client, topic), received)| {
            let of_topic = accounts.get(&(ReaderId::Consumer(client), topic)).into_iter().flatten();
            let of_topic: Vec<_> = of_topic.map(|(_, account)| *account).collect();
            self.row((client, topic), received, &of_topic, analysis)
        });
        vec![
            context.section::<ConsumerRow>(by_topic, self.topics.omitted()),
            context.section::<ConsumedPartitionRow>(by_partition, 0),
        ]
    }
}
