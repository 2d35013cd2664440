//! The batches in Kafka's own files, as a source of records.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use kraft_protocol::bytes::WorkBudget;
use kraft_protocol::decode::records::BatchHeader;
use kraft_protocol::util::{ConnectionId, PduId, Timestamp};

use super::datum::DiscardBudget;
use super::record::{FilePlace, RecordDirection, TransactionOutcome};
use super::transfer::{Delivery, ExportedTopic, OtherSource, PartitionBatches, Transfer};

/// The partition that some files belong to.
#[derive(Clone, Debug, Default)]
pub struct StoredPartition {
    /// The name of the topic.
    pub topic: Option<String>,
    /// The id of the topic, in Kafka's form.
    pub topic_id: Option<String>,
    /// The partition index.
    pub index: Option<i32>,
    /// Whether it is the metadata log.
    pub is_metadata_log: bool,
}

/// A whole batch with a valid checksum in a file.
#[derive(Debug)]
pub struct StoredBatch<'a> {
    /// Its partition.
    pub partition: &'a StoredPartition,
    /// Its header and its bytes.
    pub header: BatchHeader<'a>,
    /// Its file and its position.
    pub place: FilePlace,
    /// How its transaction has ended; `None` if it has none, or the files do not show that.
    pub transaction: Option<TransactionOutcome>,
}

impl StoredBatch<'_> {
    /// Copies the batch. `id` tells it from the previous one, and `file_number` takes the place of a frame number.
    pub(super) fn into_transfer(self, id: PduId, file_number: u32) -> Transfer {
        let StoredPartition {
            topic, topic_id, index, ..
        } = self.partition;
        let bytes = self.header.captured;
        let mut aborted = BTreeSet::new();
        if self.transaction == Some(TransactionOutcome::Aborted) {
            aborted.extend(self.header.producer_id().map(|id| (id, i64::MIN)));
        }
        let partition = PartitionBatches {
            topic: Arc::new(ExportedTopic {
                name: topic.clone().or(topic_id.clone()).unwrap_or_default(),
                is_id: topic.is_none(),
                numbering: None,
            }),
            index: index.unwrap_or(-1),
            key: (0, 0),
            bytes: bytes.to_vec(),
            delivery: Delivery::Fetched {
                fetch_offset: None,
                aborted,
            },
            at: 0,
            traced: None,
        };
        Transfer {
            pdu: id,
            connection: ConnectionId(0),
            frame: file_number,
            time: Timestamp(0),
            direction: RecordDirection::Fetch,
            client_id: None,
            client_address: SocketAddr::new(Ipv4Addr::UNSPECIFIED.into(), 0),
            transactional_id: None,
            write: None,
            transaction: self.transaction,
            place: None,
            is_selected: true,
            broker: None,
            layout_version: None,
            expects_response: false,
            has_response: false,
            partitions: vec![partition],
            skipped_ids: Vec::new(),
            budget: WorkBudget::of_message(bytes.len()),
            discard_budget: DiscardBudget::of_message(bytes.len()),
            is_limited: false,
            source: Some(Box::new(OtherSource::File(self.place, self.header.is_transactional))),
        }
    }
}
