//! The topics table: who writes each topic, who reads it, how much, and how soon.

use std::fmt::Write;

use foldhash::HashMap;
use smallvec::SmallVec;

use super::groups::write_list;
use super::rows::{Column, Row, Rows, Section, count, text};
use super::{At, CountedPdu, Table, write_filter};
use crate::analysis::memory::Memory;
use crate::bytes::text::write_text;
use crate::facts::traffic::{TopicData, TopicUse};
use crate::net::clients::{ClientName, is_follower};
use crate::rules::network::controllers::ConnectionFinding;
use crate::state::text::Text;

/// The maximum number of clients that are kept for each topic.
const MOST_CLIENTS: usize = 6;
/// The maximum number of batches that wait for a reader. Many are never read in the capture, so beyond this limit all are forgotten.
const MAX_UNREAD: usize = 100_000;

/// What clients do with a topic: who they are, and how much they write or read.
#[derive(Debug, Default)]
struct Traffic {
    clients: SmallVec<[ClientName; MOST_CLIENTS]>,
    records: u64,
    bytes: u64,
    /// The first and the last message.
    span: Option<(At, At)>,
}

impl Traffic {
    fn add(&mut self, load: &TopicData, client: Option<ClientName>, at: At) {
        self.span = Some((self.span.map_or(at, |(first, _)| first), at));
        self.records += u64::from(load.records);
        self.bytes += u64::from(load.bytes);
        let is_new = |client: &ClientName| !self.clients.contains(client) && self.clients.len() < MOST_CLIENTS;
        let client = client.filter(is_new);
        self.clients.extend(client);
    }

    /// Writes `80.0 records, 6.3 kB`. Less than a second of traffic has no rate.
    fn write_rate(&self, out: &mut String) {
        let seconds = self.span.map_or(0.0, |(first, last)| last.seconds() - first.seconds());
        if seconds >= 1.0 && self.bytes > 0 {
            let (records, bytes) = (self.records as f64 / seconds, self.bytes as f64 / seconds);
            let _ = write!(out, "{records:.1} records, {:.1} kB", bytes / 1e3);
        }
    }

    fn write_clients(&self, memory: &Memory, out: &mut String) {
        write_list(self.clients.iter(), out, |client, out| write_text(memory.conversations.clients.text(*client), out));
    }
}

/// A count for a cell, which has 32 bits.
fn capped(count: u64) -> u32 {
    count.try_into().unwrap_or(u32::MAX)
}

/// The times from the Produce request with a batch to the first response that brings it to a consumer, in seconds.
#[derive(Debug, Default)]
struct Delays {
    count: u32,
    sum: f64,
    longest: f64,
}

impl Delays {
    fn add(&mut self, seconds: f64) {
        *self = Delays { count: self.count + 1, sum: self.sum + seconds, longest: self.longest.max(seconds) };
    }

    /// Writes the mean and the maximum: `0.004 s, at most 0.020 s`.
    fn write(&self, out: &mut String) {
        if self.count > 0 {
            let _ = write!(out, "{:.3} s, at most {:.3} s", self.sum / f64::from(self.count), self.longest);
        }
    }
}

/// A topic, and what is counted for it.
#[derive(Debug)]
pub struct TopicRow {
    topic: Text,
    written: Traffic,
    read: Traffic,
    errors: u32,
    delays: Delays,
}

impl Row for TopicRow {
    type Key = Text;
    const SECTION: &'static str = "Topics";
    const COLUMNS: &'static [Column<TopicRow>] = &[
        text("Topic", |row, memory, out| write_text(&memory.state.bytes(row.topic), out)),
        text("Written by", |row, memory, out| row.written.write_clients(memory, out)),
        count("Records written", |row| capped(row.written.records)),
        count("Bytes written", |row| capped(row.written.bytes)),
        text("Read by", |row, memory, out| row.read.write_clients(memory, out)),
        count("Records read", |row| capped(row.read.records)),
        count("Bytes read", |row| capped(row.read.bytes)),
        count("Errors", |row| row.errors),
        text("Written per second", |row, _, out| row.written.write_rate(out)),
        text("Read per second", |row, _, out| row.read.write_rate(out)),
        text("Write to read", |row, _, out| row.delays.write(out)),
        text("Filter", |row, memory, out| write_filter("kraft.topic.name", &memory.state.bytes(row.topic), out)),
    ];
}

/// The table.
#[derive(Debug, Default)]
pub struct TopicTable {
    topics: Rows<TopicRow>,
    /// When the batches that no consumer has read were written, by topic and checksum.
    unread: HashMap<(Text, u32), At>,
}

impl Table for TopicTable {
    fn name(&self) -> &'static str {
        "topics"
    }

    fn title(&self) -> &'static str {
        "Kafka KRaft Topics"
    }

    fn sections(&mut self) -> Vec<&mut dyn Section> {
        vec![&mut self.topics]
    }

    fn count(&mut self, seen: &CountedPdu, memory: &Memory) {
        let client = memory.conversations.clients.of(seen.connection, seen.asked());
        let is_consumer = !client.is_some_and(|client| is_follower(memory.conversations.clients.text(client)));
        if self.unread.len() >= MAX_UNREAD {
            self.unread.clear();
        }
        for load in &seen.cargo.topics {
            let topic = load.topic;
            let (written, read, errors, delays) = Default::default();
            let new = || TopicRow { topic, written, read, errors, delays };
            let Some(row) = self.topics.of(topic, new) else { return };
            row.errors = row.errors.saturating_add(load.errors);
            let batches = load.batches.iter().take(MAX_UNREAD).map(|checksum| (topic, *checksum));
            match load.does {
                TopicUse::Write => {
                    row.written.add(load, client, seen.at);
                    batches.for_each(|batch| _ = self.unread.entry(batch).or_insert(seen.at));
                }
                TopicUse::Read => {
                    row.read.add(load, client, seen.at);
                    let written = batches.filter(|_| is_consumer).filter_map(|batch| self.unread.remove(&batch));
                    written.for_each(|at| row.delays.add(seen.at.seconds() - at.seconds()));
                }
            }
        }
    }

    fn count_connection(&mut self, _: &ConnectionFinding, _: At, _: &Memory) {}
}
