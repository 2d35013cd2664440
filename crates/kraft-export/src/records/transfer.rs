//! Copies the batches of a Produce request, or of a response to a consumer, with all that is needed to export them.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;

use kraft_analysis::{Dissection, Pdu};
use kraft_protocol::bytes::{StructView, WorkBudget};
use kraft_protocol::decode::schema_registry::MessageNumbering;
use kraft_protocol::decode::{METADATA_TOPIC, METADATA_TOPIC_ID};
use kraft_protocol::schema::messages::{FETCH_RESPONSE, PRODUCE_REQUEST, SHARE_FETCH_RESPONSE};
use kraft_protocol::util::text::kafka_uuid;
use kraft_protocol::util::{ConnectionId, Name, NameKind, PduId, Timestamp};
use kraft_protocol::views::{ProduceRequest, View};
use kraft_state::facts::produce::expects_response;
use kraft_state::facts::{Acknowledgment, PartitionEntry, PartitionKey, read_partitions};
use kraft_state::{ClusterKey, OutcomeTrace, RequestPlace, State, TracedRecords};

use super::datum::DiscardBudget;
use super::record::{FilePlace, RecordDirection, TransactionOutcome};
use super::transactions::TransactionalWrite;
use crate::topic_filter::TopicFilter;

/// The batches in one message, by partition.
#[derive(Debug)]
pub struct Transfer {
    /// The id of the message.
    pub(super) pdu: PduId,
    pub(super) connection: ConnectionId,
    /// The frame that completes the message.
    pub frame: u32,
    /// The time of that frame.
    pub(super) time: Timestamp,
    pub(super) direction: RecordDirection,
    pub(super) client_id: Option<Arc<[u8]>>,
    pub(super) client_address: SocketAddr,
    /// The transactional id in a Produce request.
    pub(super) transactional_id: Option<String>,
    /// `None` unless this is a Produce request in a transaction.
    pub(super) write: Option<TransactionalWrite>,
    pub(super) transaction: Option<TransactionOutcome>,
    /// `None` unless this is a Produce request.
    pub(super) place: Option<RequestPlace>,
    /// False if the records are not exported, and only read for the delays of others.
    pub(super) is_selected: bool,
    pub(super) broker: Option<i32>,
    pub(super) layout_version: Option<i16>,
    /// Whether this is a Produce request that has not asked for `acks=0`.
    pub(super) expects_response: bool,
    /// Whether an earlier pass has seen the response to a Produce request.
    pub(super) has_response: bool,
    /// The partitions that have batches and pass the filter.
    pub(super) partitions: Vec<PartitionBatches>,
    /// The placeholders of the topic ids that the filter has rejected without knowing their names.
    pub(super) skipped_ids: Vec<Name>,
    /// The work that remains for all partitions.
    pub(super) budget: WorkBudget,
    /// The work that remains for keys and values that fail to be decoded.
    pub(super) discard_budget: DiscardBudget,
    /// Whether records are missing because of a limit.
    pub(super) is_limited: bool,
    /// Where the batches are from, if that is not a message of a client.
    pub(super) source: Option<Box<OtherSource>>,
}

/// The origin of batches that no client has produced or consumed.
#[derive(Debug)]
pub(super) enum OtherSource {
    /// One of Kafka's files, with whether the batch belongs to a transaction.
    File(FilePlace, bool),
    /// A response with the metadata log.
    Quorum {
        cluster: ClusterKey,
        high_watermark: i64,
        leader_epoch: i32,
    },
}

/// The topic of one or more partitions in a message.
#[derive(Debug)]
pub(super) struct ExportedTopic {
    /// The name of the topic, or its id in Kafka's form.
    pub(super) name: String,
    /// Whether `name` is an id.
    pub(super) is_id: bool,
    /// How its records number the messages of a Protobuf schema, if the capture tells.
    pub(super) numbering: Option<MessageNumbering>,
}

/// The batches for one partition.
#[derive(Debug)]
pub(super) struct PartitionBatches {
    /// The topic, which all its partitions share: a name may have 32 kB.
    pub(super) topic: Arc<ExportedTopic>,
    pub(super) index: i32,
    pub(super) key: PartitionKey,
    /// The batches as they are on the wire. The last one may be incomplete.
    pub(super) bytes: Vec<u8>,
    pub(super) delivery: Delivery,
    /// The byte offset of the partition in its message.
    pub(super) at: u32,
    /// The records whose final outcome is not that of their response, each run with the index of its first record. `None` if the
    /// final outcomes are not known.
    pub(super) traced: Option<Vec<(u32, TracedRecords)>>,
}

/// Determines which records of a partition count, and their outcome.
#[derive(Debug)]
pub(super) enum Delivery {
    /// The records were produced. Contains the broker's answer, if one was seen.
    Produced(Option<Acknowledgment>),
    /// The records were fetched. The first batch may begin before the fetch offset.
    Fetched {
        /// `None` if the capture begins after the request that has set it.
        fetch_offset: Option<i64>,
        /// The producer id and the first offset of each aborted transaction.
        aborted: BTreeSet<(i64, i64)>,
    },
    /// A share consumer has received whole batches, and acquired these offsets (KIP-932), in ascending order.
    Acquired(Vec<Range<i64>>),
}

/// The direction of the records in a message; `None` unless its type can have records from a client, or records
/// that a client reads.
pub fn record_direction(dissection: &Dissection, pdu: &Pdu, state: &State) -> Option<RecordDirection> {
    let key = dissection.api?.key;
    let is_response = dissection.request.is_some();
    if key == PRODUCE_REQUEST.key && !is_response {
        return Some(RecordDirection::Produce);
    }
    if pdu.is_too_late(state.connection(pdu.connection)) {
        return None;
    }
    if key == SHARE_FETCH_RESPONSE.key && is_response {
        return Some(RecordDirection::Fetch);
    }
    let is_fetch_response = key == FETCH_RESPONSE.key && is_response;
    if is_fetch_response && !state.connection(pdu.connection).is_from_node() {
        return Some(RecordDirection::Fetch);
    }
    None
}

/// A message with records in a known direction, and its body.
pub(super) struct RecordMessage<'a> {
    pub(super) id: PduId,
    pub(super) dissection: &'a Dissection,
    pub(super) pdu: &'a Pdu<'a>,
    pub(super) direction: RecordDirection,
    pub(super) body: StructView<'a>,
    pub(super) is_selected: bool,
}

impl RecordMessage<'_> {
    /// Copies the batches that pass the filter.
    pub(super) fn to_transfer(&self, filter: &mut TopicFilter, state: &State) -> Transfer {
        let connection = state.connection(self.pdu.connection);
        let client_id = connection.client_id(self.dissection.request.unwrap_or(self.id));
        let client_side = self.dissection.client_side(self.pdu.sender);
        let server = connection.endpoints[client_side.other()];
        let advertised = state.advertiser_of(server);
        let mut transfer = Transfer {
            pdu: self.id,
            connection: self.pdu.connection,
            frame: self.pdu.frame.frame,
            time: self.pdu.frame.time,
            direction: self.direction,
            client_id: client_id.filter(|id| id.is_known()).map(|id| state.names.bytes(id)),
            client_address: state.names.socket_address(connection.endpoints[client_side]),
            transactional_id: self.transactional_id(),
            write: TransactionalWrite::of(self.body, self.pdu.frame.frame),
            transaction: None,
            place: (self.direction == RecordDirection::Produce).then(|| state.place_of(self.id, self.pdu.frame.frame)),
            is_selected: self.is_selected,
            layout_version: self.dissection.older_layout(),
            broker: advertised.and_then(|advertised| advertised.broker),
            expects_response: self.direction == RecordDirection::Produce && expects_response(self.body),
            has_response: self.dissection.counterpart.is_some(),
            partitions: Vec::new(),
            skipped_ids: Vec::new(),
            budget: WorkBudget::of_message(self.pdu.captured.len()),
            discard_budget: DiscardBudget::of_message(self.pdu.captured.len()),
            is_limited: false,
            source: None,
        };
        let entries = read_partitions(self.body);
        for of_topic in entries.chunk_by(|first, second| first.topic.at == second.topic.at) {
            self.add_topic(of_topic, filter, state, &mut transfer);
        }
        transfer
    }

    fn transactional_id(&self) -> Option<String> {
        let request: ProduceRequest = self.body.cast()?;
        let id = request.transactional_id().filter(|id| !id.is_empty())?;
        Some(String::from_utf8_lossy(id).into_owned())
    }

    /// Adds the partitions of one topic, if it passes the filter.
    fn add_topic(&self, entries: &[PartitionEntry], filter: &mut TopicFilter, state: &State, transfer: &mut Transfer) {
        // Consumers ignore the records of a partition with an error.
        let with_records = entries
            .iter()
            .filter(|entry| !entry.batches().is_empty() && !entry.has_error());
        let Some(first) = with_records.clone().next() else {
            return;
        };
        let Some(target) = first.target(state.topic_names()) else {
            return;
        };
        let id = first.topic.uuid();
        let resolved = target.topic;
        let is_id = resolved.kind() == NameKind::Id && id != Some(METADATA_TOPIC_ID);
        let name: Arc<[u8]> = match (first.topic.text(), id) {
            (Some(text), _) => text.into(),
            (None, Some(METADATA_TOPIC_ID)) => METADATA_TOPIC.into(),
            (None, Some(id)) if is_id => kafka_uuid(id).as_bytes().into(),
            (None, _) => state.topic_names().bytes(resolved),
        };
        let is_wanted = filter.selects(&name) || id.is_some_and(|id| filter.selects(kafka_uuid(id).as_bytes()));
        if !is_wanted {
            if is_id && self.is_selected {
                transfer.skipped_ids.push(resolved);
            }
            return;
        }

        let topic = Arc::new(ExportedTopic {
            name: String::from_utf8_lossy(&name).into_owned(),
            is_id,
            numbering: self.dissection.message_numbering(self.pdu, &name, state),
        });
        for entry in with_records {
            transfer.partitions.push(PartitionBatches {
                topic: Arc::clone(&topic),
                index: entry.index,
                key: entry.key(),
                bytes: entry.batches().to_vec(),
                delivery: self.delivery(entry, state),
                at: entry.range.at,
                traced: None,
            });
        }
    }

    fn delivery(&self, entry: &PartitionEntry, state: &State) -> Delivery {
        if self.direction == RecordDirection::Produce {
            return Delivery::Produced(None);
        }
        if self.body.message() == FETCH_RESPONSE.id {
            return Delivery::Fetched {
                fetch_offset: state
                    .partitions
                    .lags
                    .fetch_offset(self.id, entry.range.at, entry.offset),
                aborted: entry.aborted_transactions(),
            };
        }
        Delivery::Acquired(entry.acquired_offsets())
    }
}

impl Transfer {
    /// Calls `find` for the outcome of the transaction, if there are exported records that are produced in one.
    pub fn resolve_transaction(&mut self, find: impl FnOnce(TransactionalWrite) -> Option<TransactionOutcome>) {
        if self.is_selected && !self.partitions.is_empty() {
            self.transaction = self.write.and_then(find);
        }
    }

    /// Calls `find` for the final outcomes in a frame, if there are exported records that are produced.
    pub fn resolve_outcomes<'a>(&mut self, find: impl FnOnce(u32) -> Option<&'a OutcomeTrace>) {
        if let Some(place) = self.place
            && self.is_selected
            && !self.partitions.is_empty()
            && let Some(trace) = find(place.frame)
        {
            for partition in &mut self.partitions {
                partition.traced = Some(trace.of_partition(place, partition.at).collect());
            }
        }
    }

    /// The memory that the transfer takes, in bytes.
    pub(super) fn memory_usage(&self) -> usize {
        let mut bytes = self.partitions.capacity() * size_of::<PartitionBatches>();
        for of_topic in self
            .partitions
            .chunk_by(|first, second| Arc::ptr_eq(&first.topic, &second.topic))
        {
            bytes += size_of::<ExportedTopic>() + of_topic[0].topic.name.len();
            bytes += of_topic.iter().map(|batches| batches.bytes.len()).sum::<usize>();
        }
        bytes += self.transactional_id.as_ref().map_or(0, String::len);
        // A node of a B-tree may be half empty.
        bytes + 2 * size_of::<Transfer>()
    }
}
