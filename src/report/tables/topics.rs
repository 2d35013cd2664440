//! The topics table: who writes each topic, who reads it, how much, and how soon.

use std::fmt::Write;

use smallvec::SmallVec;

use super::table::Table;
use crate::analysis::Analysis;
use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::{Name, RedactableText, TextSink};
use crate::bytes::pdu::FrameRef;
use crate::bytes::text::rfc4122;
use crate::bytes::time::Timestamp;
use crate::facts::traffic::{TopicTraffic, TopicUse};
use crate::report::rows::{
    Column, DisplayDuration, Row, Rows, TableSection, count, text, total, write_filter, write_list,
};
use crate::report::selection::{RecentProduces, Selection, TappedPdu};

/// The maximum number of clients that are kept for each topic.
const MOST_CLIENTS: usize = 6;
/// The maximum number of batches that wait for a reader. Many are never read in the capture.
const MAX_UNREAD: usize = 100_000;

/// What clients do with a topic: who they are, and how much they write or read.
#[derive(Debug, Default)]
struct TopicThroughput {
    clients: SmallVec<[Name; MOST_CLIENTS]>,
    records: i64,
    bytes: i64,
    /// The first and the last message.
    span: Option<(FrameRef, FrameRef)>,
}

impl TopicThroughput {
    fn add(&mut self, load: &TopicTraffic, records: i64, client: Option<Name>, at: FrameRef) {
        self.span = Some((self.span.map_or(at, |(first, _)| first), at));
        self.records += records;
        self.bytes += i64::from(load.bytes);
        client.into_iter().for_each(|client| self.add_client(client));
    }

    fn take_over(&mut self, earlier: TopicThroughput) {
        self.span = earlier
            .span
            .map(|(first, last)| (first, self.span.map_or(last, |(_, last)| last)))
            .or(self.span);
        self.records = self.records + earlier.records;
        self.bytes = self.bytes + earlier.bytes;
        earlier.clients.into_iter().for_each(|client| self.add_client(client));
    }

    fn add_client(&mut self, client: Name) {
        if !self.clients.contains(&client) && self.clients.len() < MOST_CLIENTS {
            self.clients.push(client);
        }
    }

    /// Writes `80.0 records, 6.3 kB`. Less than a second of traffic has no rate.
    fn write_rate(&self, out: &mut RedactableText) {
        let seconds = self
            .span
            .map_or(0.0, |(first, last)| (last.time - first.time).as_secs_f64());
        if seconds >= 1.0 && self.bytes > 0 {
            let records = self.records as f64 / seconds;
            let bytes = self.bytes as f64 / seconds;
            let _ = write!(out.text, "{records:.1} records, {:.1} kB", bytes / 1e3);
        }
    }

    fn write_clients(&self, analysis: &Analysis, out: &mut RedactableText) {
        write_list(self.clients.iter(), out, |client, out| {
            analysis.state.names.write(*client, out)
        });
    }
}

/// The times from the Produce request with a batch to the first response that brings it to a consumer, in seconds.
#[derive(Debug, Default)]
struct EndToEndLatency {
    count: u32,
    sum: f64,
    longest: f64,
}

impl EndToEndLatency {
    fn add(&mut self, seconds: f64) {
        *self = EndToEndLatency {
            count: self.count + 1,
            sum: self.sum + seconds,
            longest: self.longest.max(seconds),
        };
    }

    /// Writes the mean and the maximum: `mean 4.12 ms, max 20 ms`.
    fn write(&self, out: &mut RedactableText) {
        if self.count > 0 {
            let _ = write!(
                out.text,
                "mean {}, max {}",
                DisplayDuration(self.sum / f64::from(self.count)),
                DisplayDuration(self.longest)
            );
        }
    }
}

/// A topic, and what is counted for it.
#[derive(Debug)]
pub(crate) struct TopicRow {
    topic: Name,
    /// Its id, if that stands for its name.
    unnamed: Option<[u8; 16]>,
    written: TopicThroughput,
    read: TopicThroughput,
    errors: u32,
    delays: EndToEndLatency,
}

impl Row for TopicRow {
    const SECTION: (&'static str, &'static str) = ("topics", "Topics");
    const COLUMNS: &'static [Column<TopicRow>] = &[
        text("Topic", |row, analysis, out| analysis.state.names.write(row.topic, out)),
        text("Producers", |row, analysis, out| {
            row.written.write_clients(analysis, out)
        }),
        total("Records produced", |row, _| Some(row.written.records)),
        total("Bytes produced", |row, _| Some(row.written.bytes)),
        text("Consumers", |row, analysis, out| row.read.write_clients(analysis, out)),
        total("Records consumed", |row, _| Some(row.read.records)),
        total("Bytes consumed", |row, _| Some(row.read.bytes)),
        count("Errors", |row| row.errors),
        text("Produced/s", |row, _, out| row.written.write_rate(out)),
        text("Consumed/s", |row, _, out| row.read.write_rate(out)),
        text("End-to-end latency", |row, _, out| row.delays.write(out)),
        text("Filter", TopicRow::write_filter),
    ];
}

impl TopicRow {
    fn new(topic: Name, unnamed: Option<[u8; 16]>) -> TopicRow {
        let (written, read, errors, delays) = Default::default();
        TopicRow {
            topic,
            unnamed,
            written,
            read,
            errors,
            delays,
        }
    }

    /// Adds what was counted before the name of the topic was known.
    fn take_over(
        &mut self,
        TopicRow {
            written,
            read,
            errors,
            delays,
            ..
        }: TopicRow,
    ) {
        self.written.take_over(written);
        self.read.take_over(read);
        self.errors = self.errors.saturating_add(errors);
        let EndToEndLatency { count, sum, longest } = self.delays;
        self.delays = EndToEndLatency {
            count: count + delays.count,
            sum: sum + delays.sum,
            longest: longest.max(delays.longest),
        };
    }

    fn write_filter(&self, analysis: &Analysis, out: &mut RedactableText) {
        let Some(id) = self.unnamed.map(rfc4122) else {
            return write_filter("kraft.topic.name", self.topic, analysis, out);
        };
        for field in ["kraft.topic_produce_data", " or kraft.topic", " or kraft.response"] {
            let _ = write!(out.text, "{field}.topic_id == ");
            out.write_name(self.topic.kind(), |text| text.push_str(&id));
        }
    }
}

/// The table.
#[derive(Debug, Default)]
pub(crate) struct TopicTable {
    topics: Rows<Name, TopicRow>,
    sent: RecentProduces,
    /// When the batches that no consumer has read were written, by topic and checksum.
    unread: BoundedMap<(Name, u32), Timestamp, MAX_UNREAD>,
}

impl Table for TopicTable {
    fn names(&self) -> (&'static str, &'static str) {
        ("topics", "Kafka KRaft Topics")
    }

    fn add_pdu(&mut self, seen: &TappedPdu, _: &Analysis) {
        let client = seen.client.id;
        // Replication is not reading.
        for load in seen.traffic.topics.iter().filter(|_| !seen.is_replica) {
            let Some(topic) = load.topic else { continue };
            let row = self
                .topics
                .get_or_insert_with(topic, || TopicRow::new(topic, load.unresolved_id));
            row.errors = row.errors.saturating_add(load.failed_partitions.len() as u32);
            let batches = load.batch_checksums.iter().map(|checksum| (topic, *checksum));
            match load.usage {
                TopicUse::Produce => {
                    row.written
                        .add(load, self.sent.produced_delta(seen, load), client, seen.frame_ref);
                    batches.for_each(|batch| _ = self.unread.get_or_insert_with(batch, || seen.frame_ref.time));
                }
                TopicUse::Consume => {
                    row.read.add(load, load.records.into(), client, seen.frame_ref);
                    let written = batches.filter_map(|batch| self.unread.remove(&batch));
                    written.for_each(|at| row.delays.add((seen.frame_ref.time - at).as_secs_f64()));
                }
            }
        }
    }

    fn sections(&mut self, analysis: &Analysis, _: &Selection) -> Vec<TableSection> {
        let named = |row: &TopicRow| Some((row.topic, analysis.state.names.topic_name(row.unnamed?)?.0));
        for (id, name) in self.topics.in_order().filter_map(named).collect::<Vec<_>>() {
            if let Some(row) = self.topics.remove(&id) {
                self.topics
                    .get_or_insert_with(name, || TopicRow::new(name, None))
                    .take_over(row);
            }
        }
        vec![self.topics.section(analysis)]
    }
}
