//! The topics table: the producers and consumers of each topic, their throughput, and the end-to-end latency.

use std::fmt::Write;

use smallvec::SmallVec;

use super::counters::{Durations, latest_name};
use super::table::Table;
use crate::analysis::Analysis;
use crate::facts::errors::TopicPartition;
use crate::facts::metadata::TopicLayout;
use crate::facts::traffic::{TopicTraffic, TopicUse};
use crate::report::row_entries::RowOwner;
use crate::report::rows::{
    Column, CountedRows, DisplayDuration, Row, TableContext, TableSection, count, observed, optional_timestamp,
    problem, status, text, total, write_filter, write_list,
};
use crate::report::selection::TappedPdu;
use crate::util::bounded::BoundedMap;
use crate::util::name::{Name, NameKind, RedactableText, TextSink};
use crate::util::pdu::FrameRef;
use crate::util::text::rfc4122;
use crate::util::time::Timestamp;

/// The maximum number of clients that are kept for each topic.
const MAX_CLIENTS: usize = 6;
/// The maximum number of batches that wait for a consumer. Many are never consumed during the capture.
const MAX_UNCONSUMED_BATCHES: usize = 100_000;

/// The producers or the consumers of a topic, and their traffic.
#[derive(Debug, Default)]
struct TopicThroughput {
    clients: SmallVec<[Name; MAX_CLIENTS]>,
    records: i64,
    bytes: i64,
    /// The first message.
    first: Option<FrameRef>,
    /// The last message.
    last: Option<FrameRef>,
}

impl TopicThroughput {
    fn add(&mut self, traffic: &TopicTraffic, records: i64, client: Option<Name>, at: FrameRef) {
        self.first.get_or_insert(at);
        self.last = Some(at);
        self.records += records;
        self.bytes += i64::from(traffic.bytes);
        if let Some(client) = client {
            self.add_client(client);
        }
    }

    fn merge_earlier(&mut self, earlier: TopicThroughput) {
        self.first = earlier.first.or(self.first);
        self.last = self.last.or(earlier.last);
        self.records += earlier.records;
        self.bytes += earlier.bytes;
        for client in earlier.clients {
            self.add_client(client);
        }
    }

    fn add_client(&mut self, client: Name) {
        if !self.clients.contains(&client) && self.clients.len() < MAX_CLIENTS {
            self.clients.push(client);
        }
    }

    /// Writes `80.0 records, 6.3 kB`. Less than a second of traffic has no rate.
    fn write_rate(&self, out: &mut RedactableText) {
        let (Some(first), Some(last)) = (self.first, self.last) else {
            return;
        };
        let seconds = (last.time - first.time).as_secs_f64();
        if seconds >= 1.0 && self.bytes > 0 {
            let records = self.records as f64 / seconds;
            let bytes = self.bytes as f64 / seconds;
            let _ = write!(out.text, "{records:.1} records, {:.1} kB", bytes / 1e3);
        }
    }

    fn write_clients(&self, analysis: &Analysis, out: &mut RedactableText) {
        write_list(self.clients.iter(), out, |client, out| {
            analysis.state.names.write(*client, out);
        });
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
    errors: u32,
    /// The times from a batch's Produce request to the first Fetch response that delivers it to a consumer.
    latency: Durations,
    /// The partitions according to the last Metadata response, and its time.
    layout: Option<Box<(TopicLayout, Timestamp)>>,
}

impl Row for TopicRow {
    const NAME: &'static str = "topics";
    const TITLE: &'static str = "Topics";
    const COLUMNS: &'static [Column<TopicRow>] = &[
        text("Topic", |row, analysis, out| analysis.state.names.write(row.topic, out)),
        status(),
        text("Producers", |row, analysis, out| {
            row.produced.write_clients(analysis, out);
        }),
        observed("Records produced", |row| Some(row.produced.records)),
        observed("Bytes produced", |row| Some(row.produced.bytes)),
        text("Consumers", |row, analysis, out| {
            row.consumed.write_clients(analysis, out);
        }),
        observed("Records consumed", |row| Some(row.consumed.records)),
        observed("Bytes consumed", |row| Some(row.consumed.bytes)),
        count("Errors", |row| row.errors),
        text("Produced/s", |row, _, out| row.produced.write_rate(out)),
        text("Consumed/s", |row, _, out| row.consumed.write_rate(out)),
        text("End-to-end latency", |row, _, out| {
            if let (Some(mean), Some(max)) = (row.latency.mean(), row.latency.max) {
                let [mean, max] = [mean, max].map(|latency| DisplayDuration(latency.as_secs_f64()));
                let _ = write!(out.text, "mean {mean}, max {max}");
            }
        }),
        total("Partitions", |row, _| Some(row.layout()?.partitions.into())),
        total("Replicas", |row, _| Some(row.layout()?.replicas.into())),
        text("Leaders", |row, _, out| {
            let leaders = row.layout().into_iter().flat_map(|layout| &layout.leaders);
            write_list(leaders, out, |leader, out| _ = write!(out.text, "{leader}"));
        }),
        total("Under-replicated", |row, _| Some(row.layout()?.under_replicated.into())),
        total("Offline", |row, _| Some(row.layout()?.offline.into())),
        optional_timestamp("Last metadata", |row| row.layout.as_deref().map(|(_, time)| *time)),
        problem(),
        text("Filter", TopicRow::write_filter),
    ];

    fn owner(&self, _: &Analysis) -> Option<RowOwner> {
        Some(RowOwner::Topic(self.topic))
    }
}

impl TopicRow {
    fn layout(&self) -> Option<&TopicLayout> {
        self.layout.as_deref().map(|(layout, _)| layout)
    }

    fn new(topic: Name, unresolved_id: Option<[u8; 16]>) -> TopicRow {
        TopicRow {
            topic,
            unresolved_id,
            produced: TopicThroughput::default(),
            consumed: TopicThroughput::default(),
            errors: 0,
            latency: Durations::default(),
            layout: None,
        }
    }

    /// Adds the row that was counted under the topic's id before its name was known.
    fn merge_earlier(&mut self, earlier: TopicRow) {
        self.produced.merge_earlier(earlier.produced);
        self.consumed.merge_earlier(earlier.consumed);
        self.errors = self.errors.saturating_add(earlier.errors);
        self.latency.merge(earlier.latency);
    }

    fn write_filter(&self, analysis: &Analysis, out: &mut RedactableText) {
        let Some(id) = self.unresolved_id.map(rfc4122) else {
            write_filter("kraft.topic.name", self.topic, analysis, out);
            return;
        };
        for field in ["kraft.topic_produce_data", " or kraft.topic", " or kraft.response"] {
            let _ = write!(out.text, "{field}.topic_id == ");
            out.write_name(NameKind::Id, |text| text.push_str(&id));
        }
    }
}

/// The table `-z kraft,topics`.
#[derive(Debug, Default)]
pub(crate) struct TopicTable {
    topics: CountedRows<Name, TopicRow>,
    /// When each batch that has not been consumed yet was produced, by topic and checksum.
    unconsumed: BoundedMap<(Name, u32), Timestamp, MAX_UNCONSUMED_BATCHES>,
}

impl Table for TopicTable {
    fn name(&self) -> &'static str {
        "topics"
    }

    fn title(&self) -> &'static str {
        "Kafka KRaft Topics"
    }

    fn add_pdu(&mut self, pdu: &TappedPdu, _: &Analysis) {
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
            row.errors = row.errors.saturating_add(traffic.failed_partitions.len() as u32);
            match traffic.usage {
                TopicUse::Produce => {
                    let records = traffic.produced_delta();
                    row.produced.add(traffic, records, pdu.client.id, pdu.frame_ref);
                    for checksum in &traffic.batch_checksums {
                        self.unconsumed.get_or_insert_with((topic, *checksum), || now);
                    }
                }
                TopicUse::Consume => {
                    row.consumed
                        .add(traffic, traffic.records.into(), pdu.client.id, pdu.frame_ref);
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
        self.merge_named_ids(context.analysis);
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
    fn merge_named_ids(&mut self, analysis: &Analysis) {
        let mut renames = Vec::new();
        for (placeholder, row) in self.topics.iter() {
            let name = latest_name(TopicPartition::topic(placeholder), analysis).topic;
            if name != placeholder {
                // No message has an inferred name together with the id, so the filter needs the id.
                let inferred_id = row
                    .unresolved_id
                    .filter(|id| analysis.state.names.topic_name(*id).is_none());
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
        for ((client, target), consumed) in context.analysis.state.consumed.iter() {
            let is_selected = consumed
                .last
                .is_some_and(|last| context.selection.contains(last.response.pdu));
            let row = self.topics.get_mut(&latest_name(target, context.analysis).topic);
            if let (true, Some(row), Some(id)) = (is_selected, row, client.id) {
                row.consumed.add_client(id);
            }
        }
    }
}
