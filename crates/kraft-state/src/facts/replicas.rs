//! Reads the in-sync replicas (ISR) of partitions from Metadata, from AlterPartition and from the metadata log.

use std::hash::BuildHasher;

use foldhash::quality::FixedState;
use kraft_protocol::bytes::StructView;
use kraft_protocol::schema::messages::{ALTER_PARTITION_RESPONSE, METADATA_RESPONSE, PARTITION_CHANGE_RECORD};
use kraft_protocol::util::{Name, NameKind, NameTable};
use smallvec::SmallVec;

/// The maximum number of replicas that are read per partition. Most partitions have three.
const MAX_REPLICAS: usize = 32;

/// The leader id of a partition that has no leader.
pub const NO_LEADER: i32 = -1;

pub(crate) type BrokerIds = SmallVec<[i32; 4]>;

/// The replicas and the ISR of one partition, according to one message or record.
#[derive(Clone, Debug, PartialEq)]
pub struct IsrUpdate {
    /// The topic id. In versions without topic ids, a hash of the name stands in for it.
    pub topic: [u8; 16],
    /// The partition index.
    pub(crate) partition: i32,
    /// All replicas; `None` if the update does not list them.
    pub(crate) replicas: Option<BrokerIds>,
    /// The in-sync replicas; `None` if the update does not list them.
    pub(crate) isr: Option<BrokerIds>,
    /// The new leader or [`NO_LEADER`], if a record of the metadata log changes it.
    pub leader: Option<i32>,
    /// Whether such a record elects a leader from outside the ISR (KIP-704).
    pub is_unclean: bool,
}

/// The ordinals of the fields of an [`IsrUpdate`].
struct IsrFields {
    partition_index: u16,
    replicas: Option<u16>,
    isr: u16,
}

impl IsrFields {
    fn read(&self, view: &StructView, topic: [u8; 16]) -> Option<IsrUpdate> {
        Some(IsrUpdate {
            topic,
            partition: view.int(self.partition_index)?.try_into().ok()?,
            replicas: self.replicas.and_then(|ord| read_broker_ids(view, ord)),
            isr: read_broker_ids(view, self.isr),
            leader: None,
            is_unclean: false,
        })
    }
}

/// Reads an array of broker ids. Returns `None` if it is absent or empty.
pub(super) fn read_broker_ids(view: &StructView, ord: u16) -> Option<BrokerIds> {
    view.count(ord)?;
    let ids: BrokerIds = view
        .values(ord)
        .take(MAX_REPLICAS)
        .filter_map(|id| id.int()?.try_into().ok())
        .collect();
    if ids.is_empty() { None } else { Some(ids) }
}

impl IsrUpdate {
    /// Reads a PartitionChangeRecord.
    pub(crate) fn from_record(view: &StructView) -> Option<IsrUpdate> {
        const TOPIC_ID: u16 = PARTITION_CHANGE_RECORD.ord("TopicId");
        const LEADER: u16 = PARTITION_CHANGE_RECORD.ord("Leader");
        const RECOVERY_STATE: u16 = PARTITION_CHANGE_RECORD.ord("LeaderRecoveryState");
        /// The state in which an unclean election leaves a partition (`LeaderRecoveryState`).
        const RECOVERING: i64 = 1;
        const FIELDS: IsrFields = IsrFields {
            partition_index: PARTITION_CHANGE_RECORD.ord("PartitionId"),
            replicas: Some(PARTITION_CHANGE_RECORD.ord("Replicas")),
            isr: PARTITION_CHANGE_RECORD.ord("Isr"),
        };

        let leader = view.int(LEADER).and_then(|id| i32::try_from(id).ok());
        Some(IsrUpdate {
            leader: leader.filter(|id| *id >= NO_LEADER),
            is_unclean: view.int(RECOVERY_STATE) == Some(RECOVERING),
            ..FIELDS.read(view, view.uuid(TOPIC_ID)?)?
        })
    }

    /// The partitions in a Metadata response, each with the name of its topic.
    pub(crate) fn from_metadata<'a>(
        view: &StructView<'a>,
        names: &'a NameTable,
    ) -> impl Iterator<Item = (Name, IsrUpdate)> + use<'a> {
        const TOPICS: u16 = METADATA_RESPONSE.ord("Topics");
        const NAME: u16 = METADATA_RESPONSE.ord("Topics.Topic.Name");
        const TOPIC_ID: u16 = METADATA_RESPONSE.ord("Topics.Topic.TopicId");
        const PARTITIONS: u16 = METADATA_RESPONSE.ord("Topics.Topic.Partitions");
        const FIELDS: IsrFields = IsrFields {
            partition_index: METADATA_RESPONSE.ord("Topics.Topic.Partitions.Partition.PartitionIndex"),
            replicas: Some(METADATA_RESPONSE.ord("Topics.Topic.Partitions.Partition.ReplicaNodes")),
            isr: METADATA_RESPONSE.ord("Topics.Topic.Partitions.Partition.IsrNodes"),
        };

        view.structs(TOPICS).flat_map(|topic| {
            let name = names.intern(NameKind::Topic, topic.text(NAME).unwrap_or_default());
            let id = match topic.uuid(TOPIC_ID) {
                Some(id) if id != [0; 16] => id,
                _ => u128::from(FixedState::default().hash_one(name)).to_be_bytes(),
            };
            topic
                .structs(PARTITIONS)
                .filter_map(move |partition| Some((name, FIELDS.read(&partition, id)?)))
        })
    }

    /// The ISR changes that the controller accepts in an AlterPartition response.
    pub(crate) fn from_alter_partition<'a>(view: &StructView<'a>) -> impl Iterator<Item = IsrUpdate> + use<'a> {
        const TOPICS: u16 = ALTER_PARTITION_RESPONSE.ord("Topics");
        const TOPIC_ID: u16 = ALTER_PARTITION_RESPONSE.ord("Topics.Topic.TopicId");
        const PARTITIONS: u16 = ALTER_PARTITION_RESPONSE.ord("Topics.Topic.Partitions");
        const ERROR: u16 = ALTER_PARTITION_RESPONSE.ord("Topics.Topic.Partitions.Partition.ErrorCode");
        const FIELDS: IsrFields = IsrFields {
            partition_index: ALTER_PARTITION_RESPONSE.ord("Topics.Topic.Partitions.Partition.PartitionIndex"),
            replicas: None,
            isr: ALTER_PARTITION_RESPONSE.ord("Topics.Topic.Partitions.Partition.Isr"),
        };

        view.structs(TOPICS).flat_map(|topic| {
            let id = topic.uuid(TOPIC_ID);
            topic
                .structs(PARTITIONS)
                .filter(|partition| partition.int(ERROR) == Some(0))
                .filter_map(move |partition| FIELDS.read(&partition, id?))
        })
    }
}
