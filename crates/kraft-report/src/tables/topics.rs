//! The topics table: the producers and consumers of each topic, their throughput, and the time from produce to fetch.

use foldhash::HashSet;
use kraft_protocol::util::text::rfc4122;
use kraft_protocol::util::{Cache, Name, NameKind, RedactableText, TextSink, Timestamp, limits};
use kraft_state::State;
use kraft_state::facts::{ClientKey, ProducedRecords, TopicLayout, TopicUse};
use kraft_state::thresholds::METADATA_AGE;

use super::counters::{Durations, PARTIAL_COUNTS};
use super::table::Table;
use crate::data::cell::{Cell, Cells, ColumnType, PLAIN_LIST};
use crate::sections::columns::{
    cluster, data, duration, integer, named, observed, problem, report_section, status, text, timestamp,
};
use crate::sections::row_entries::RowOwner;
use crate::sections::rows::{Column, CountedRows, Row, TableContext, to_integer, write_filter};
use crate::sections::section::Shown::{IfRoom, JsonOnly, Main, Verbose};
use crate::sections::section::{InOverview, RowRank, TableSection};
use crate::select::scope::Labels;
use crate::select::selection::TappedPdu;

/// The maximum number of producers and consumers that all topics together list.
const MAX_LISTED_CLIENTS: usize = limits::PARTITIONS;
/// The maximum number of batches that wait for a consumer. Many are never consumed during the capture.
const MAX_UNCONSUMED_BATCHES: usize = 100_000;

// The keys that are read back from a report.
const PRODUCERS: &str = "producers";
const CONSUMERS: &str = "consumers";
const RECORDS_PRODUCED: &str = "records_produced";
const RECORDS_CONSUMED: &str = "records_consumed";
const OFFLINE: &str = "offline";
const UNDER_REPLICATED: &str = "under_replicated";

/// The producers or the consumers of a topic, and their traffic.
#[derive(Debug, Default)]
struct TopicThroughput {
    clients: HashSet<Name>,
    /// Whether a client has not fitted into the list.
    lacks_clients: bool,
    bytes: i64,
}

impl TopicThroughput {
    fn merge_earlier(&mut self, earlier: TopicThroughput) {
        self.bytes += earlier.bytes;
        self.clients.extend(earlier.clients);
        self.lacks_clients |= earlier.lacks_clients;
    }

    /// Lists a client, if it has an id. `listed` counts the clients of all topics.
    fn add_client(&mut self, client: ClientKey, listed: &mut usize) {
        let Some(id) = client.id.filter(|id| !self.clients.contains(id)) else {
            return;
        };
        if *listed == MAX_LISTED_CLIENTS {
            self.lacks_clients = true;
            return;
        }
        self.clients.insert(id);
        *listed += 1;
    }

    /// An amount per second of the capture. There is no rate without traffic, or in less than a second.
    fn rate(&self, amount: Option<i64>, context: &TableContext) -> Cell {
        let state = context.state;
        let seconds = (state.now - state.capture.coverage.start).as_secs_f64();
        match amount {
            Some(amount) if seconds >= 1.0 && self.bytes > 0 => Cell::Float(amount as f64 / seconds),
            _ => Cell::Unknown,
        }
    }

    /// The client ids, in the order in which they have appeared in the capture.
    fn clients(&self, context: &TableContext) -> Cell {
        if self.lacks_clients {
            return Cell::Unknown;
        }
        let mut clients = Vec::from_iter(&self.clients);
        clients.sort_unstable();
        clients.into_iter().map(|client| context.name_cell(*client)).collect()
    }
}

/// The counters of a topic.
#[derive(Debug)]
pub(crate) struct TopicRow {
    topic: Name,
    /// The topic id, if the name was unknown and `topic` is a placeholder.
    unresolved_id: Option<[u8; 16]>,
    produced: TopicThroughput,
    consumed: TopicThroughput,
    records_produced: ProducedRecords,
    records_consumed: i64,
    errors: u32,
    /// The times from a batch's Produce request to the first Fetch response that delivers it to a consumer.
    latency: Durations,
    /// The partitions according to the last Metadata response, and its time.
    layout: Option<Box<(TopicLayout, Timestamp)>>,
}

impl Row for TopicRow {
    const NAME: &'static str = "topics";
    const TITLE: &'static str = "Topics";
    const FOOTNOTE: Option<&'static str> = Some(PARTIAL_COUNTS);
    const OVERVIEW: InOverview = InOverview::LONG.ranked(|row| RowRank::routine_unless(!is_unused(row)));
    const COLUMNS: &'static [Column<TopicRow>] = &[
        named("topic", "Topic", Main(1), |row, _| Some(row.topic.into())),
        status(Main(3)),
        report_section(),
        data(PRODUCERS, "Producers", Verbose(6), PLAIN_LIST, |row, context| {
            row.produced.clients(context)
        }),
        observed(
            RECORDS_PRODUCED,
            "Records produced",
            IfRoom(1),
            TopicRow::produced_count,
        ),
        observed("bytes_produced", "Bytes in", Main(4), |row: &Self| {
            Some(row.produced.bytes)
        })
        .sorts_rows(),
        data(CONSUMERS, "Consumers", Verbose(7), PLAIN_LIST, |row, context| {
            row.consumed.clients(context)
        }),
        observed(RECORDS_CONSUMED, "Records consumed", IfRoom(2), |row| {
            Some(row.records_consumed)
        }),
        observed("bytes_consumed", "Bytes consumed", Verbose(2), |row| {
            Some(row.consumed.bytes)
        }),
        integer("errors", "Errors", IfRoom(3), |row: &Self, _| to_integer(row.errors)).rare(),
        data(
            "produced_per_second",
            "Produced/s",
            Verbose(1),
            ColumnType::Decimal,
            |row, context| row.produced.rate(row.produced_count(), context),
        ),
        data(
            "bytes_produced_per_second",
            "Bytes in/s",
            JsonOnly,
            ColumnType::Decimal,
            |row, context| row.produced.rate(Some(row.produced.bytes), context),
        ),
        data(
            "consumed_per_second",
            "Consumed/s",
            JsonOnly,
            ColumnType::Decimal,
            |row, context| row.consumed.rate(Some(row.records_consumed), context),
        ),
        data(
            "bytes_consumed_per_second",
            "Bytes consumed/s",
            JsonOnly,
            ColumnType::Decimal,
            |row, context| row.consumed.rate(Some(row.consumed.bytes), context),
        ),
        duration("end_to_end_latency", "Produce to fetch", Verbose(3), |row| {
            row.latency.mean()
        }),
        duration("max_end_to_end_latency", "Max produce to fetch", Verbose(4), |row| {
            row.latency.max
        }),
        integer("partitions", "Partitions", IfRoom(7), |row, _| {
            Some(row.layout()?.partitions.into())
        }),
        integer("replicas", "Replicas", IfRoom(8), |row, _| {
            Some(row.layout()?.replicas.into())
        }),
        data("leaders", "Leaders", Verbose(5), PLAIN_LIST, |row, _| {
            let Some(leaders) = row.layout().and_then(|layout| layout.leaders.as_ref()) else {
                return Cell::Unknown;
            };
            leaders.iter().map(|id| Cell::Number((*id).into())).collect()
        }),
        integer(OFFLINE, "Offline", IfRoom(4), |row: &Self, state| {
            let (layout, seen_at) = row.layout.as_deref()?;
            (state.now - *seen_at <= METADATA_AGE).then_some(layout.offline.into())
        })
        .rare(),
        integer(UNDER_REPLICATED, "Under-replicated", IfRoom(6), |row: &Self, _| {
            Some(row.layout()?.under_replicated.into())
        })
        .rare(),
        // This time says how old the column after it in the text is.
        timestamp("last_metadata", "Last metadata", IfRoom(5), |row: &Self| {
            row.layout.as_deref().map(|(_, time)| *time)
        })
        .only_with(UNDER_REPLICATED),
        problem(),
        text("filter", "Filter", JsonOnly, TopicRow::write_filter),
        cluster(Main(2)),
    ];

    fn owner(&self, _: &State) -> Option<RowOwner> {
        Some(RowOwner::Topic(self.topic))
    }

    fn labels(&self, state: &State) -> Labels {
        Labels::default().with_topic(self.topic, state)
    }

    fn activity(&self) -> i64 {
        self.produced.bytes.saturating_add(self.consumed.bytes)
    }
}

/// Whether a topic is only listed in Metadata responses, and has no offline partition.
fn is_unused(topic: &Cells) -> bool {
    let has_no_clients = [PRODUCERS, CONSUMERS]
        .iter()
        .all(|key| topic.get(key).is_none_or(|cell| cell.items().is_empty()));
    let has_no_records = [RECORDS_PRODUCED, RECORDS_CONSUMED]
        .iter()
        .all(|key| topic.number(key) <= Some(0));
    has_no_clients && has_no_records && topic.number(OFFLINE) <= Some(0)
}

impl TopicRow {
    fn produced_count(&self) -> Option<i64> {
        to_integer(self.records_produced.count()?)
    }

    fn layout(&self) -> Option<&TopicLayout> {
        self.layout.as_deref().map(|(layout, _)| layout)
    }

    fn new(topic: Name, unresolved_id: Option<[u8; 16]>) -> TopicRow {
        TopicRow {
            topic,
            unresolved_id,
            produced: TopicThroughput::default(),
            consumed: TopicThroughput::default(),
            records_produced: ProducedRecords::default(),
            records_consumed: 0,
            errors: 0,
            latency: Durations::default(),
            layout: None,
        }
    }

    /// Adds the row that was counted under the topic's id before its name was known.
    fn merge_earlier(&mut self, earlier: TopicRow) {
        self.produced.merge_earlier(earlier.produced);
        self.consumed.merge_earlier(earlier.consumed);
        self.records_produced.add(earlier.records_produced);
        self.records_consumed += earlier.records_consumed;
        self.errors = self.errors.saturating_add(earlier.errors);
        self.latency.merge(earlier.latency);
    }

    fn write_filter(&self, state: &State, out: &mut RedactableText) {
        let Some(id) = self.unresolved_id.map(rfc4122) else {
            write_filter("kraft.topic", self.topic, state, out);
            return;
        };
        out.text += "kraft.topic_id == ";
        out.write_name(NameKind::Id, |text| text.push_str(&id));
    }
}

/// The table `-z kraft,topics`.
#[derive(Debug, Default)]
pub(crate) struct TopicTable {
    topics: CountedRows<Name, TopicRow>,
    /// When each batch that has not been consumed yet was produced, by topic and checksum.
    unconsumed: Cache<(Name, u32), Timestamp, MAX_UNCONSUMED_BATCHES>,
    /// The number of clients that the rows list.
    listed_clients: usize,
}

impl Table for TopicTable {
    fn name(&self) -> &'static str {
        "topics"
    }

    fn add_pdu(&mut self, pdu: &TappedPdu, _: &State) {
        // Replication does not count as consuming.
        if pdu.is_replica {
            return;
        }
        let now = pdu.frame_ref.time;
        self.add_layouts(&pdu.traffic.layouts, now);
        for traffic in &pdu.traffic.topics {
            let Some(topic) = traffic.topic else {
                continue;
            };
            let Some(row) = self
                .topics
                .get_or_insert_with(topic, || TopicRow::new(topic, traffic.unresolved_id))
            else {
                continue;
            };
            row.errors = row.errors.saturating_add(traffic.errors);
            match traffic.usage {
                TopicUse::Produce => {
                    row.records_produced.add(traffic.produced);
                    row.produced.bytes += i64::from(traffic.bytes);
                    row.produced.add_client(pdu.client, &mut self.listed_clients);
                    for checksum in &traffic.batch_checksums {
                        self.unconsumed.get_or_insert_with((topic, *checksum), || now);
                    }
                }
                TopicUse::Consume => {
                    row.records_consumed += i64::from(traffic.records);
                    row.consumed.bytes += i64::from(traffic.bytes);
                    row.consumed.add_client(pdu.client, &mut self.listed_clients);
                    for checksum in &traffic.batch_checksums {
                        if let Some(produced_at) = self.unconsumed.remove(&(topic, *checksum)) {
                            row.latency.add(now - produced_at);
                        }
                    }
                }
            }
        }
    }

    fn sections(&mut self, context: &TableContext) -> Vec<TableSection> {
        self.merge_named_ids(context.state);
        self.add_waiting_consumers(context);
        vec![self.topics.section(context)]
    }
}

impl TopicTable {
    fn add_layouts(&mut self, layouts: &[TopicLayout], now: Timestamp) {
        for layout in layouts {
            if let Some(row) = self
                .topics
                .get_or_insert_with(layout.topic, || TopicRow::new(layout.topic, None))
            {
                row.layout = Some(Box::new((layout.clone(), now)));
            }
        }
    }

    /// Merges the rows of topic ids whose name has become known since, or was inferred.
    fn merge_named_ids(&mut self, state: &State) {
        let mut renames = Vec::new();
        for (placeholder, row) in self.topics.iter() {
            let name = state.names.resolve_placeholder(placeholder);
            if name != placeholder {
                // No message has an inferred name together with the id, so the filter needs the id.
                let inferred_id = row.unresolved_id.filter(|id| state.names.topic_name(*id).is_none());
                renames.push((placeholder, name, inferred_id));
            }
        }
        for (placeholder, name, inferred_id) in renames {
            let Some(earlier) = self.topics.remove(&placeholder) else {
                continue;
            };
            if let Some(row) = self
                .topics
                .get_or_insert_with(name, || TopicRow::new(name, inferred_id))
            {
                row.merge_earlier(earlier);
            }
        }
    }

    /// Adds the consumers that fetch a topic without getting any record.
    fn add_waiting_consumers(&mut self, context: &TableContext) {
        for ((client, target), consumed) in context.state.partitions.consumed.iter() {
            let is_selected = consumed
                .last
                .is_some_and(|last| context.selection.contains(last.response.pdu));
            let row = self.topics.get_mut(&target.topic);
            if let (true, Some(row)) = (is_selected, row) {
                row.consumed.add_client(client, &mut self.listed_clients);
            }
        }
    }
}
