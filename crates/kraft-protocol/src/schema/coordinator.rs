//! The records in which Kafka's coordinators store their state, and the internal topics that contain them.
//!
//! A key is an int16 type and the fields of that type. A value is an int16 version and the fields of that version, or
//! null for a tombstone. Each topic has its own numbers for types. Source: Kafka's `CoordinatorRecordSerde`.

use super::model::{CoordinatorRecordType, CoordinatorTopic};
use super::tables::COORDINATOR_RECORDS;
use super::tables::messages::{CONSUMER_OFFSETS_RECORDS, SHARE_GROUP_STATE_RECORDS, TRANSACTION_STATE_RECORDS};
use crate::bytes::FieldId;

/// The ids of the fields that surround the key and the value of a record in one topic.
pub(crate) struct CoordinatorFraming {
    /// The struct that contains the type and the fields of the key.
    pub(crate) key: FieldId,
    /// The type, at the start of the key.
    pub(crate) record_type: FieldId,
    /// The version, at the start of the value.
    pub(crate) version: FieldId,
}

const CONSUMER_OFFSETS: CoordinatorFraming = CoordinatorFraming {
    key: CONSUMER_OFFSETS_RECORDS.id_of("ConsumerOffsetsRecord"),
    record_type: CONSUMER_OFFSETS_RECORDS.id_of("ConsumerOffsetsRecord.Type"),
    version: CONSUMER_OFFSETS_RECORDS.id_of("ConsumerOffsetsRecord.Version"),
};
const TRANSACTION_STATE: CoordinatorFraming = CoordinatorFraming {
    key: TRANSACTION_STATE_RECORDS.id_of("TransactionStateRecord"),
    record_type: TRANSACTION_STATE_RECORDS.id_of("TransactionStateRecord.Type"),
    version: TRANSACTION_STATE_RECORDS.id_of("TransactionStateRecord.Version"),
};
const SHARE_GROUP_STATE: CoordinatorFraming = CoordinatorFraming {
    key: SHARE_GROUP_STATE_RECORDS.id_of("ShareGroupStateRecord"),
    record_type: SHARE_GROUP_STATE_RECORDS.id_of("ShareGroupStateRecord.Type"),
    version: SHARE_GROUP_STATE_RECORDS.id_of("ShareGroupStateRecord.Version"),
};

impl CoordinatorTopic {
    /// All of these topics.
    pub const ALL: [CoordinatorTopic; 3] = [
        CoordinatorTopic::ConsumerOffsets,
        CoordinatorTopic::TransactionState,
        CoordinatorTopic::ShareGroupState,
    ];

    /// The topic with this name, or `None` if it belongs to no coordinator. Source: Kafka's `Topic`.
    #[inline]
    pub fn from_name(name: &[u8]) -> Option<CoordinatorTopic> {
        match name {
            b"__consumer_offsets" => Some(CoordinatorTopic::ConsumerOffsets),
            b"__transaction_state" => Some(CoordinatorTopic::TransactionState),
            b"__share_group_state" => Some(CoordinatorTopic::ShareGroupState),
            _ => None,
        }
    }

    /// The topic whose [framing](Self::framing) has the field `id`, or `None` for any other field.
    #[inline]
    pub(crate) fn of_field(id: FieldId) -> Option<CoordinatorTopic> {
        CoordinatorTopic::ALL
            .into_iter()
            .find(|topic| topic.framing().key.message == id.message)
    }

    /// The fields around the keys and values of this topic.
    pub(crate) const fn framing(self) -> &'static CoordinatorFraming {
        match self {
            CoordinatorTopic::ConsumerOffsets => &CONSUMER_OFFSETS,
            CoordinatorTopic::TransactionState => &TRANSACTION_STATE,
            CoordinatorTopic::ShareGroupState => &SHARE_GROUP_STATE,
        }
    }

    /// The record type with this number, or `None` if the schema does not have it.
    pub(crate) fn record_type(self, number: i64) -> Option<&'static CoordinatorRecordType> {
        COORDINATOR_RECORDS
            .iter()
            .find(|record_type| record_type.topic == self && i64::from(record_type.key.key) == number)
    }
}
