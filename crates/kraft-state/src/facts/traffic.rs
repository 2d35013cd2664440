//! Counts the records and errors that a message carries for each topic, for the tables.
//!
//! The input is the decoded message, and not its [`Facts`](super::message::Facts). Those exist only in the first pass,
//! but Wireshark fills a table in a later pass when the user opens it or changes its filter.

use foldhash::HashMap;
use kraft_protocol::bytes::{FieldIndex, FoundValue, StructView};
use kraft_protocol::decode::Codec;
use kraft_protocol::decode::records::batch_checksums;
use kraft_protocol::schema::MessageSpec;
use kraft_protocol::schema::error_codes::code;
use kraft_protocol::schema::messages::{FETCH_REQUEST, FIND_COORDINATOR_REQUEST, PRODUCE_REQUEST};
use kraft_protocol::util::{Name, NameKind, NameTable, TimeDelta, truncate_name};
use kraft_protocol::views::{Body, DataMessage, View};
use smallvec::SmallVec;

use super::errors::{ResponseError, for_each_error, read_throttle};
use super::fetch::FetchConfig;
use super::group::GroupRequest;
use super::metadata::{TopicLayout, resolve_topic, topic_layouts};
use super::offsets::fetched_groups;
use super::partitions::{PartitionEntry, id_or_name_of, read_partitions};
use super::produce::{ProducerSettings, expects_response};

/// The way in which a client uses a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicUse {
    /// The client produces to the topic.
    Produce,
    /// The client consumes from the topic.
    Consume,
}

/// The records of some Produce requests and responses, by their outcome.
#[derive(Clone, Copy, Debug, Default)]
pub struct ProducedRecords {
    /// The records that were acknowledged, or sent with `acks=0`.
    pub completed: u64,
    /// The records without a result. A request adds to them, and its response subtracts from them.
    pub pending: i64,
}

impl ProducedRecords {
    /// Adds the records of other messages.
    pub fn add(&mut self, other: ProducedRecords) {
        self.completed += other.completed;
        self.pending += other.pending;
    }

    /// The number of produced records. Returns `None` instead of 0 if some records have no result, because the broker
    /// may have appended them.
    pub fn count(self) -> Option<u64> {
        (self.completed > 0 || self.pending <= 0).then_some(self.completed)
    }
}

/// The numbers of produced batches by their codec. A library may leave small batches uncompressed.
#[derive(Clone, Copy, Debug, Default)]
pub struct BatchCodecs([u32; BatchCodecs::CODECS.len()]);

impl BatchCodecs {
    const CODECS: [Option<Codec>; 5] = [
        None,
        Some(Codec::Gzip),
        Some(Codec::Snappy),
        Some(Codec::Lz4),
        Some(Codec::Zstd),
    ];

    fn of_batch(codec: Option<Codec>) -> BatchCodecs {
        BatchCodecs(Self::CODECS.map(|known| u32::from(known == codec)))
    }

    /// Adds the batches of other messages.
    pub fn add(&mut self, other: BatchCodecs) {
        for (count, more) in self.0.iter_mut().zip(other.0) {
            *count = count.saturating_add(more);
        }
    }

    /// Each codec that is used, with its number of batches. `None` stands for no compression.
    pub fn counts(self) -> impl Iterator<Item = (Option<Codec>, u64)> {
        Self::CODECS
            .into_iter()
            .zip(self.0.map(u64::from))
            .filter(|(_, count)| *count > 0)
    }
}

/// The records and errors that one message carries for one topic.
#[derive(Clone, Debug)]
pub struct TopicTraffic {
    /// The name of the topic. As long as that is unknown, its id stands in for it.
    pub topic: Option<Name>,
    /// The topic id, if it stands in for the name.
    pub unresolved_id: Option<[u8; 16]>,
    /// Whether the client produces or consumes.
    pub usage: TopicUse,
    /// The number of records.
    pub records: u32,
    /// The size of the record batches on the wire, in bytes.
    pub bytes: u32,
    /// The number of partitions.
    pub partitions: usize,
    /// The number of partitions with an error.
    pub errors: u32,
    /// The effect of a Produce request or response on the number of produced records.
    pub produced: ProducedRecords,
    /// For a Produce request: the batches whose header was captured.
    pub codecs: BatchCodecs,
    /// The CRCs of the record batches.
    pub batch_checksums: SmallVec<u32, 4>,
}

/// The parts of a message that the tables count.
#[derive(Clone, Debug, Default)]
pub struct MessageTraffic {
    /// The group of the client, if the message names it.
    pub group: Option<Name>,
    /// The groups in an OffsetFetch response. A monitoring tool asks for many at once.
    pub fetched_groups: Vec<Name>,
    /// The topics with records, acknowledgments or errors.
    pub topics: SmallVec<TopicTraffic, 1>,
    /// All topics whose partitions the message lists, also those without records and errors.
    pub named_topics: SmallVec<Name, 2>,
    /// The first error code of a response, at any depth. Routine error codes do not count.
    pub error: Option<i16>,
    /// The errors of a response, each once for its topic or group.
    pub errors: Vec<CountedError>,
    /// The time for which a response throttles its client.
    pub throttle: TimeDelta,
    /// The settings in a Produce request.
    pub producer: Option<ProducerSettings>,
    /// The settings in a Fetch request.
    pub fetch_config: Option<FetchConfig>,
    /// The topics in a Metadata response.
    pub layouts: Vec<TopicLayout>,
    /// The offset in the metadata log that a broker reports in its heartbeat.
    pub metadata_offset: Option<i64>,
}

/// An error in a response, for all the partitions of a topic that have it.
#[derive(Clone, Copy, Debug)]
pub struct CountedError {
    /// Kafka's error code.
    pub code: i16,
    /// The topic, or else the group, that the response names.
    pub resource: Option<Name>,
    /// The partition index, if only one partition of the topic has the error.
    pub partition: Option<i32>,
    /// The start of the server's error message.
    pub message: Option<Name>,
}

impl MessageTraffic {
    /// Reads a message. `is_complete` says whether it was decoded to its end. `dropped` has the byte offsets of the
    /// partitions whose records do not count, in ascending order. For a Produce response, `sent` returns the number of
    /// records that its request has for a partition.
    pub fn read(
        message: &'static MessageSpec,
        view: &StructView,
        is_complete: bool,
        dropped: &[u32],
        sent: impl Fn(&PartitionEntry) -> Option<u32>,
        fetch_offset_of: impl Fn(&PartitionEntry) -> Option<i64>,
        names: &NameTable,
    ) -> MessageTraffic {
        let mut traffic = MessageTraffic::default();
        if message.id == FETCH_REQUEST.id {
            let index = FieldIndex::new(view);
            let request = view.indexed(&index);
            traffic.fetch_config = FetchConfig::read(request);
            traffic.named_topics = requested_topics(request, names);
            return traffic;
        }
        traffic.group = GroupRequest::read(*view).map(|request| names.intern(NameKind::Group, request.group));
        traffic.errors = count_errors(message, view, names);
        traffic.error = traffic.errors.first().map(|error| error.code);
        traffic.throttle = TimeDelta::from_millis(read_throttle(view).map_or(0, |(millis, _)| millis.max(0)));

        let mut partitions = read_partitions(*view);
        match Body::new(*view) {
            Body::ProduceRequest(request) => traffic.producer = ProducerSettings::read(request, &partitions),
            Body::MetadataResponse(response) if is_complete => traffic.layouts = topic_layouts(response, names),
            Body::OffsetFetchResponse(response) => {
                traffic.fetched_groups = fetched_groups(response, names).map(|(name, _)| name).collect();
            }
            Body::BrokerHeartbeatRequest(request) => traffic.metadata_offset = request.current_metadata_offset(),
            _ => {}
        }

        let usage = if message.key == PRODUCE_REQUEST.key {
            TopicUse::Produce
        } else {
            TopicUse::Consume
        };
        partitions.retain(|partition| dropped.binary_search(&partition.view.range().at).is_err());
        for of_topic in partitions.chunk_by(|one, next| one.topic.at == next.topic.at) {
            traffic.named_topics.extend(counted_topic(&of_topic[0].topic, names));
            traffic
                .topics
                .extend(TopicTraffic::read(of_topic, usage, &sent, &fetch_offset_of, names));
        }
        if message.id == PRODUCE_REQUEST.id {
            for topic in &mut traffic.topics {
                if expects_response(*view) {
                    topic.produced.pending = topic.records.into();
                } else {
                    topic.produced.completed = topic.records.into();
                }
            }
        }
        traffic
    }

    /// Leaves only the errors of the topics, for a response that its client does not read.
    pub fn discard_records(&mut self) {
        for topic in &mut self.topics {
            topic.records = 0;
            topic.bytes = 0;
            topic.produced = ProducedRecords::default();
            topic.batch_checksums.clear();
        }
        self.topics.retain(|topic| topic.errors > 0);
    }
}

/// The distinct errors of a response, in the order of the message.
fn count_errors(message: &MessageSpec, response: &StructView, names: &NameTable) -> Vec<CountedError> {
    if !response.has_error_or_throttle() {
        return Vec::new();
    }
    // A `LinkedHashMap` would allocate for each error, and a response can have tens of thousands.
    let mut distinct = Vec::<CountedError>::new();
    let mut indexes = HashMap::default();
    for_each_error(message, response, names, |error| {
        let resource = resource_of(message.key, &error, names);
        let code = error.code as i16;
        // A new error gets the index at which it is pushed below.
        let index = *indexes.entry((code, resource)).or_insert(distinct.len());
        if let Some(known) = distinct.get_mut(index) {
            known.partition = known.partition.filter(|partition| Some(*partition) == error.partition);
            return;
        }
        let text = error.message.filter(|text| !text.is_empty());
        distinct.push(CountedError {
            code,
            resource,
            partition: error.partition,
            message: text.map(|text| names.intern(NameKind::ServerMessage, truncate_name(text))),
        });
    });
    distinct
}

/// The topic or the group of an error. `FindCoordinator` and the APIs for configs have one field for all kinds of names.
fn resource_of(api: i16, error: &ResponseError, names: &NameTable) -> Option<Name> {
    const GROUP_AUTHORIZATION_FAILED: i64 = code("GROUP_AUTHORIZATION_FAILED");
    if error.topic.is_some() {
        error.topic
    } else if error.resource == Some("TOPIC") {
        Some(names.intern(NameKind::Topic, error.name?))
    } else if api == FIND_COORDINATOR_REQUEST.key && error.code == GROUP_AUTHORIZATION_FAILED {
        Some(names.intern(NameKind::Group, error.name.filter(|key| !key.is_empty())?))
    } else {
        Some(names.intern(NameKind::Group, error.group?))
    }
}

/// The name under which the tables count a topic. Inferred names of topic ids are not used, because a later message may
/// correct them.
fn counted_topic(id_or_name: &FoundValue, names: &NameTable) -> Option<Name> {
    match id_or_name.uuid() {
        Some(id) => Some(names.stated_topic_name_or_id(id)),
        None => resolve_topic(id_or_name, names),
    }
}

/// The topics of which a Fetch request lists partitions.
fn requested_topics(request: StructView, names: &NameTable) -> SmallVec<Name, 2> {
    let Some(request) = request.cast::<DataMessage>() else {
        return SmallVec::new();
    };
    let topics = request.topics().filter(|topic| topic.partitions().next().is_some());
    topics
        .filter_map(|topic| counted_topic(&id_or_name_of(topic)?, names))
        .collect()
}

impl TopicTraffic {
    /// Adds up the partitions of one topic. Returns `None` if they have no records, acknowledgments or errors.
    fn read(
        partitions: &[PartitionEntry],
        usage: TopicUse,
        sent: impl Fn(&PartitionEntry) -> Option<u32>,
        fetch_offset_of: impl Fn(&PartitionEntry) -> Option<i64>,
        names: &NameTable,
    ) -> Option<TopicTraffic> {
        let id_or_name = partitions.first()?.topic;
        let topic = counted_topic(&id_or_name, names);
        let is_unresolved = topic.is_some_and(|name| name.kind() == NameKind::Id);
        let mut traffic = TopicTraffic {
            topic,
            unresolved_id: if is_unresolved { id_or_name.uuid() } else { None },
            usage,
            records: 0,
            produced: ProducedRecords::default(),
            bytes: 0,
            partitions: partitions.len(),
            errors: 0,
            codecs: BatchCodecs::default(),
            batch_checksums: SmallVec::new(),
        };
        for partition in partitions {
            let answered = sent(partition).unwrap_or(0);
            traffic.produced.pending -= i64::from(answered);
            if partition.has_error() {
                traffic.errors += 1;
            } else {
                traffic.produced.completed += u64::from(answered);
            }
            traffic.bytes = traffic.bytes.saturating_add(partition.size);
            if usage == TopicUse::Produce
                && let Some(batch) = partition.first_batch()
            {
                traffic.codecs.add(BatchCodecs::of_batch(batch.codec_of_any_format()));
            }
            let records = match usage {
                TopicUse::Produce => partition.record_count(),
                TopicUse::Consume if partition.size == 0 => 0,
                TopicUse::Consume => partition.consumed_count(fetch_offset_of(partition)),
            };
            traffic.records = traffic.records.saturating_add(records);
            traffic.batch_checksums.extend(batch_checksums(partition.batches()));
        }
        if traffic.bytes == 0 && traffic.errors == 0 && traffic.produced.completed == 0 {
            return None;
        }
        Some(traffic)
    }
}
