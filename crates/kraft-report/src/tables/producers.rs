//! The producers table: what has become of the records of each producer, by topic and by partition.

use foldhash::HashMap;
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_protocol::util::{Direction, Name, OrderBy};
use kraft_state::facts::{BatchCodecs, ClientKey, ProducedRecords, TopicPartition};
use kraft_state::{ProducerAccount, State};

use super::clients::{write_acks, write_codecs};
use super::counters::{Durations, PARTIAL_COUNTS, TopicCounters, TopicsByClient, sum_of};
use super::table::Table;
use crate::data::cell::{Cells, ColumnType};
use crate::sections::columns::{
    client, client_address, cluster, data, duration, integer, named, observed, report_section, status, text, timestamp,
};
use crate::sections::menu::Submenu;
use crate::sections::reported_rows::{ClientName, ReportedRow};
use crate::sections::row_entries::RowOwner;
use crate::sections::rows::{Column, CountedRows, Row, TableContext, to_integer};
use crate::sections::section::Shown::{IfRoom, JsonOnly, Main, Verbose};
use crate::sections::section::{InOverview, TableSection};
use crate::select::scope::Labels;
use crate::select::selection::TappedPdu;

// The key that is read back from a report.
const SENT: &str = "sent";
const ACKNOWLEDGED: &str = "acknowledged";
const FAILED: &str = "failed";
const ACKS: &str = "acks";

/// The counters of the requests of a producer that carry one topic.
#[derive(Clone, Copy, Debug, Default)]
struct Producer {
    /// The `acks` of the last request.
    acks: Option<i16>,
    /// The age of the first record of each request when it was sent. This compares two clocks, so it may be negative.
    record_age: Durations,
    latency: Durations,
    codecs: BatchCodecs,
    /// The number of batches. A request has one for each partition.
    batches: u64,
}

impl Producer {
    fn merge(&mut self, later: &Producer) {
        self.acks = later.acks.or(self.acks);
        self.codecs.add(later.codecs);
        self.batches += later.batches;
        self.record_age.merge(later.record_age);
        self.latency.merge(later.latency);
    }
}

/// The outcomes of some records. A count is `None` if it is unknown.
#[derive(Clone, Copy, Debug, Default)]
struct Outcomes {
    acknowledged: Option<i64>,
    failed: Option<i64>,
}

impl Outcomes {
    fn of(accounts: &[&ProducerAccount]) -> Outcomes {
        Outcomes {
            acknowledged: sum_of(accounts.iter().map(|account| account.acknowledged)),
            failed: sum_of(accounts.iter().map(|account| account.failed)),
        }
    }
}

/// A producer in a topic.
struct ProducerRow {
    client: ClientKey,
    topic: Name,
    sent: TopicCounters,
    outcomes: Outcomes,
    partitions: Option<usize>,
    producer: Producer,
}

impl Row for ProducerRow {
    const NAME: &'static str = "producers";
    const TITLE: &'static str = "Producers";
    const SUBMENU: Option<Submenu> = Some(Submenu::Producers);
    const OVERVIEW: InOverview = InOverview::SHORT;
    const COLUMNS: &'static [Column<ProducerRow>] = &[
        client(Main(1)),
        status(Main(2)),
        report_section(),
        client_address(Verbose(4)),
        named("topic", "Topic", Main(3), |row, _| Some(row.topic.into())),
        integer("partitions", "Partitions", JsonOnly, |row, _| {
            to_integer(row.partitions?)
        }),
        observed(SENT, "Sent", Main(5), |row: &Self| to_integer(row.sent.records)).sorts_rows(),
        observed(ACKNOWLEDGED, "Acked", IfRoom(5), |row| row.outcomes.acknowledged),
        observed(FAILED, "Got error", IfRoom(3), |row: &Self| row.outcomes.failed).rare(),
        integer("bytes", "Bytes", Verbose(1), |row, _| to_integer(row.sent.bytes)),
        integer("records_per_request", "Records/request", Verbose(2), |row, _| {
            row.sent.records_per_message()
        }),
        text("compression", "Compression", IfRoom(1), |row, _, out| {
            write_codecs(row.producer.codecs, out);
        }),
        integer("batch_size", "Batch size", IfRoom(2), |row, _| {
            to_integer(row.sent.bytes.checked_div(row.producer.batches)?)
        }),
        text(ACKS, "Acks", IfRoom(4), |row, _, out| {
            if let Some(acks) = row.producer.acks {
                write_acks(acks, out);
            }
        }),
        duration("record_age", "Age at send", IfRoom(6), |row| {
            row.producer.record_age.mean()
        }),
        duration("latency", "Latency", IfRoom(7), |row| row.producer.latency.mean()),
        duration("max_latency", "Max latency", JsonOnly, |row| row.producer.latency.max),
        timestamp("first", "First", JsonOnly, |row| Some(row.sent.period?.first)),
        timestamp("last", "Last", Verbose(3), |row| Some(row.sent.period?.last)),
        data("filter", "Filter", JsonOnly, ColumnType::Text, |row, context| {
            context.client_filter(row.client).into()
        }),
        cluster(Main(4)),
    ];

    fn owner(&self, _: &State) -> Option<RowOwner> {
        Some(RowOwner::Producer(self.client, self.topic))
    }

    fn labels(&self, state: &State) -> Labels {
        Labels::client(self.client).with_topic(self.topic, state)
    }

    fn activity(&self) -> i64 {
        to_integer(self.sent.records).unwrap_or(i64::MAX)
    }
}

/// A producer in a partition.
struct ProducedPartitionRow {
    client: ClientKey,
    target: TopicPartition,
    sent: u64,
    outcomes: Outcomes,
}

impl Row for ProducedPartitionRow {
    const NAME: &'static str = "produced";
    const TITLE: &'static str = "Produced records by partition";
    const FOOTNOTE: Option<&'static str> = Some(PARTIAL_COUNTS);
    const SUBMENU: Option<Submenu> = Some(Submenu::Producers);
    const OVERVIEW: InOverview = InOverview::NEVER;
    const COLUMNS: &'static [Column<ProducedPartitionRow>] = &[
        client(Main(1)),
        client_address(JsonOnly),
        named("partition", "Partition", Main(2), |row, _| Some(row.target.into())),
        observed("sent", "Sent", Main(4), |row: &Self| to_integer(row.sent)).sorts_rows(),
        observed("acknowledged", "Acked", IfRoom(1), |row| row.outcomes.acknowledged),
        observed("failed", "Got error", IfRoom(2), |row: &Self| row.outcomes.failed).rare(),
        cluster(Main(3)),
    ];

    fn labels(&self, state: &State) -> Labels {
        Labels::client(self.client).with_topic(self.target.topic, state)
    }

    fn activity(&self) -> i64 {
        to_integer(self.sent).unwrap_or(i64::MAX)
    }
}

/// A producer in a topic, in a finished report.
pub(crate) struct ReportedProducer<'a> {
    pub(crate) client: ClientName<'a>,
    /// Whether any of its records was acknowledged.
    pub(crate) has_records: bool,
    /// The records that were acknowledged or sent with `acks=0`, and those without a result.
    pub(crate) records: ProducedRecords,
}

impl<'a> ReportedRow<'a> for ReportedProducer<'a> {
    const SECTION: &'static str = ProducerRow::NAME;

    fn read(row: &'a Cells) -> Self {
        let [sent, acknowledged, failed] = [SENT, ACKNOWLEDGED, FAILED].map(|key| row.number(key).unwrap_or(0));
        let completed = if row.text(ACKS) == Some("0") {
            sent
        } else {
            acknowledged
        };
        ReportedProducer {
            client: ClientName::read(row),
            has_records: acknowledged > 0,
            records: ProducedRecords {
                completed: completed.unsigned_abs(),
                pending: sent.saturating_sub(completed).saturating_sub(failed),
            },
        }
    }
}

/// The table `-z kraft,producers`.
#[derive(Debug, Default)]
pub(crate) struct ProducerTable {
    producers: CountedRows<(ClientKey, Name), Producer>,
    topics: TopicsByClient,
}

impl ProducerTable {
    fn add_request(&mut self, request: &TappedPdu) {
        for traffic in &request.traffic.topics {
            self.topics.add(request, traffic);
        }
        let Some(settings) = &request.traffic.producer else {
            return;
        };
        let mut created_at = settings.first_batch.as_ref().and_then(|batch| batch.created_at);
        for traffic in &request.traffic.topics {
            let Some(topic) = traffic.topic else { continue };
            let Some(producer) = self
                .producers
                .get_or_insert_with((request.client, topic), Producer::default)
            else {
                return;
            };
            producer.acks = Some(settings.acks);
            producer.codecs.add(traffic.codecs);
            producer.batches += traffic.partitions as u64;
            // The first batch belongs to the first topic.
            if let Some(created_at) = created_at.take() {
                producer.record_age.add(request.frame_ref.time - created_at);
            }
        }
    }

    fn add_response(&mut self, response: &TappedPdu) {
        let Some(latency) = response.latency() else { return };
        for &topic in &response.traffic.named_topics {
            if let Some(producer) = self
                .producers
                .get_or_insert_with((response.client, topic), Producer::default)
            {
                producer.latency.add(latency);
            }
        }
    }

    /// The counters under the latest name of each topic.
    fn by_latest_name(&self, state: &State) -> HashMap<(ClientKey, Name), Producer> {
        let mut merged = HashMap::<_, Producer>::default();
        for ((client, topic), producer) in self.producers.iter() {
            let topic = state.names.resolve_placeholder(topic);
            merged.entry((client, topic)).or_default().merge(producer);
        }
        merged
    }

    /// The number of accounts that were evicted, or whose row for the topic was omitted because the table is full.
    fn omitted_partitions(&self, state: &State) -> u64 {
        let accounts = &state.partitions.producer_accounts;
        let keys = accounts.iter().map(|((client, target), _)| (client, target.topic));
        let unlisted = keys.filter(|key @ (client, _)| self.producers.is_omitted(key) && !state.was_evicted(*client));
        state.evicted.producer_accounts + accounts.evictions() + unlisted.count() as u64
    }

    /// The row of a producer in a topic, and its rows for the partitions.
    fn rows(
        (client, topic): (ClientKey, Name),
        sent: TopicCounters,
        producer: Producer,
        accounts: &[(TopicPartition, &ProducerAccount)],
    ) -> (ProducerRow, Vec<ProducedPartitionRow>) {
        // The accounts lack records if some were evicted, and have more if a filter has excluded requests.
        let accounted: u64 = accounts.iter().map(|(_, account)| account.sent).sum();
        let accounts = if accounted == sent.records { accounts } else { &[] };

        let mut partitions = Vec::new();
        for &(target, account) in accounts {
            partitions.push(ProducedPartitionRow {
                client,
                target,
                sent: account.sent,
                outcomes: Outcomes::of(&[account]),
            });
        }
        let of_topic: Vec<_> = accounts.iter().map(|(_, account)| *account).collect();
        let row = ProducerRow {
            client,
            topic,
            sent,
            outcomes: Outcomes::of(&of_topic),
            partitions: Some(partitions.len()).filter(|count| *count > 0),
            producer,
        };
        (row, partitions)
    }
}

impl Table for ProducerTable {
    fn name(&self) -> &'static str {
        "producers"
    }

    fn add_pdu(&mut self, pdu: &TappedPdu, _: &State) {
        if pdu.api_key() != Some(PRODUCE_REQUEST.key) {
            return;
        }
        if pdu.direction == Direction::Request {
            self.add_request(pdu);
        } else {
            self.add_response(pdu);
        }
    }

    fn omit_evicted(&mut self, state: &State) {
        self.producers.omit(|(client, _), _| state.was_evicted(client));
        self.topics.omit_evicted(state);
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        let state = context.state;
        let mut accounts = HashMap::<_, Vec<_>>::default();
        for ((client, target), account) in state.partitions.producer_accounts.iter() {
            accounts
                .entry((client, target.topic))
                .or_default()
                .push((target, account));
        }

        let producers = self.by_latest_name(state);
        let mut by_topic = Vec::new();
        let mut by_partition = Vec::new();
        for (key, sent) in self.topics.by_latest_name(state) {
            let mut accounts = accounts.remove(&key).unwrap_or_default();
            accounts.order_by(|(target, _)| *target);
            let (row, partitions) =
                ProducerTable::rows(key, sent, producers.get(&key).copied().unwrap_or_default(), &accounts);
            by_topic.push(row);
            by_partition.extend(partitions);
        }
        let omitted = self.omitted_partitions(state);
        vec![
            context.section::<ProducerRow>(by_topic, self.topics.omitted()),
            context.section::<ProducedPartitionRow>(by_partition, omitted),
        ]
    }
}
