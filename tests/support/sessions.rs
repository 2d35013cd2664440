//! A client that produces and fetches records, and the export of these records.

use std::path::Path;

use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{
    FetchRequest, MetadataRequest, MetadataResponse, RequestHeader, ResponseHeader, TopicName,
};
use kraft_capture::Reader;
use kraft_export::Record;
use kraft_report::NotRead;
use serde_json::{Value as Json, json};
use uuid::Uuid;

use super::batches::{batch, fetch_response, record};
use super::capture_writer::{CaptureWriter, Connection, End};
use super::files::in_repository;
use super::produce::{self, framed};

/// The version of a session's Produce messages.
pub const PRODUCE_VERSION: i16 = 9;
/// The version of a session's Fetch messages, which have topic ids instead of names.
pub const FETCH_VERSION: i16 = 13;
/// The id of the topic `orders`.
pub const TOPIC_ID: Uuid = Uuid::from_u128(u128::MAX / 5);

/// One client and its broker.
pub struct Session {
    /// The packets so far.
    pub capture: CaptureWriter,
    /// The only connection.
    pub connection: Connection,
    /// The correlation id of the last request.
    pub correlation_id: i32,
}

impl Default for Session {
    fn default() -> Session {
        Session::new()
    }
}

impl Session {
    /// Opens a connection to port 9092.
    pub fn new() -> Session {
        let mut capture = CaptureWriter::new();
        Session {
            connection: capture.open(40_000, 9092),
            capture,
            correlation_id: 0,
        }
    }

    /// Sends bytes in as many segments as they need.
    pub fn send(&mut self, from: End, bytes: &[u8]) {
        for segment in bytes.chunks(60_000) {
            self.capture.send(&mut self.connection, from, segment);
        }
    }

    /// Sends a Produce request for partition 0 of `orders`.
    pub fn produce(&mut self, batches: Vec<u8>) {
        self.correlation_id += 1;
        let request = produce::request_with_batches(PRODUCE_VERSION, self.correlation_id, "app", batches);
        self.send(End::Client, &request);
    }

    /// Responds to the last Produce request without an error.
    pub fn acknowledge(&mut self, base_offset: i64) {
        self.send(
            End::Server,
            &produce::result(PRODUCE_VERSION, self.correlation_id, 0, base_offset),
        );
    }

    /// The header of a request with the next correlation id.
    pub fn next_header(&mut self, key: i16, version: i16) -> RequestHeader {
        self.correlation_id += 1;
        RequestHeader::default()
            .with_request_api_key(key)
            .with_request_api_version(version)
            .with_correlation_id(self.correlation_id)
    }

    /// The header of the response to the last request.
    pub fn response_header(&self) -> ResponseHeader {
        ResponseHeader::default().with_correlation_id(self.correlation_id)
    }

    /// Fetches partition 0 of the topic with this id from `offset`, and gets `batches`.
    pub fn fetch_topic(&mut self, id: Uuid, offset: i64, batches: Vec<u8>) {
        self.request_fetch(id, offset);
        self.send(End::Server, &self.fetched(id, batches));
    }

    /// Sends a Fetch request for partition 0 of the topic with this id.
    pub fn request_fetch(&mut self, id: Uuid, offset: i64) {
        let partition = FetchPartition::default().with_fetch_offset(offset);
        let topic = FetchTopic::default().with_topic_id(id).with_partitions(vec![partition]);
        let request = framed(
            &self.next_header(1, FETCH_VERSION),
            &FetchRequest::default().with_topics(vec![topic]),
            FETCH_VERSION,
        );
        self.send(End::Client, &request);
    }

    /// The response to the last Fetch request, with its size prefix.
    pub fn fetched(&self, id: Uuid, batches: Vec<u8>) -> Vec<u8> {
        let mut response = fetch_response("", batches);
        response.responses[0].topic_id = id;
        response.responses[0].partitions[0].high_watermark = 1000;
        framed(&self.response_header(), &response, FETCH_VERSION)
    }

    /// Like [`fetch_topic`](Self::fetch_topic), for [`TOPIC_ID`].
    pub fn fetch(&mut self, offset: i64, batches: Vec<u8>) {
        self.fetch_topic(TOPIC_ID, offset, batches);
    }

    /// Exchanges the metadata that gives [`TOPIC_ID`] its name.
    pub fn name_topic(&mut self, name: &'static str) {
        let request = framed(&self.next_header(3, 12), &MetadataRequest::default(), 12);
        self.send(End::Client, &request);
        let topic = MetadataResponseTopic::default()
            .with_name(Some(TopicName(name.into())))
            .with_topic_id(TOPIC_ID);
        let response = MetadataResponse::default().with_topics(vec![topic]);
        self.send(End::Server, &framed(&self.response_header(), &response, 12));
    }

    /// Finishes the capture, and exports its records.
    pub fn export(self) -> Export {
        Export::of(Reader::new().stream("", &self.capture.finish()[..]))
    }
}

/// All that the library finds in a capture.
#[derive(Debug)]
pub struct Export {
    /// The records, in the order of the export.
    pub records: Vec<Record>,
    /// The texts under *Not read*.
    pub not_read: Vec<String>,
}

impl Export {
    /// Exports all records that can be read.
    pub fn of(reader: Reader) -> Export {
        let mut records = reader
            .allow_incomplete()
            .records()
            .expect("the capture should be valid");
        Export {
            records: records.by_ref().collect(),
            not_read: records
                .not_read()
                .iter()
                .map(|entry: &NotRead| entry.text.to_string())
                .collect(),
        }
    }

    /// The offset, the value and the status of each record: `7 a ok`.
    pub fn lines(&self) -> Vec<String> {
        let describe = |record: &Record| {
            let value = String::from_utf8_lossy(record.payload.as_bytes().unwrap_or_default());
            format!("{} {value} {}", json!(record.offset), record.status)
        };
        self.records.iter().map(describe).collect()
    }
}

/// A batch with a record for each character of `values`.
pub fn batch_of(base_offset: i64, values: &str) -> Vec<u8> {
    let records: Vec<Vec<u8>> = (0..)
        .zip(values.bytes())
        .map(|(delta, value)| record(delta, &[value]))
        .collect();
    batch(base_offset, 0, &records)
}

/// Parses JSON Lines.
pub fn parse_lines(text: &str) -> Vec<Json> {
    text.lines()
        .map(|line| serde_json::from_str(line).expect("each line should be JSON"))
        .collect()
}

/// The lines of `Reader::write_messages` for these APIs, or for all if there are none.
pub fn lines_of(capture: impl AsRef<Path>, apis: &[&str]) -> Vec<Json> {
    let mut out = Vec::new();
    let written = Reader::new()
        .file(in_repository(capture))
        .write_messages(apis, &mut out);
    let lines = parse_lines(std::str::from_utf8(&out).expect("JSON is UTF-8"));
    assert_eq!(written.expect("it is a capture").count, lines.len() as u64);
    lines
}
