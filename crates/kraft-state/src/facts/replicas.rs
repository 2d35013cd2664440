//! Reads the in-sync replicas (ISR) of partitions from Metadata, from AlterPartition and from the metadata log.

use std::hash::BuildHasher;

use foldhash::quality::FixedState;
use kraft_protocol::util::{Name, NameKind, NameTable};
use kraft_protocol::views::{AlterPartitionResponse, Array, IsrPartition, MetadataResponse};
use smallvec::SmallVec;

/// The maximum number of replicas that are read per partition. Most partitions have three.
pub(super) const MAX_REPLICAS: usize = 32;

/// The leader id of a partition that has no leader.
pub const NO_LEADER: i32 = -1;

pub(crate) type BrokerIds = SmallVec<i32, 4>;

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

/// Reads an array of broker ids. Returns `None` if it is absent or empty.
pub(super) fn read_broker_ids(array: Array<i32>) -> Option<BrokerIds> {
    let ids: BrokerIds = array.take(MAX_REPLICAS).collect();
    if ids.is_empty() { None } else { Some(ids) }
}

impl IsrUpdate {
    fn read(partition: IsrPartition, topic: [u8; 16]) -> Option<IsrUpdate> {
        Some(IsrUpdate {
            topic,
            partition: partition.partition_index()?,
            replicas: read_broker_ids(partition.replicas()),
            isr: read_broker_ids(partition.isr()),
            leader: None,
            is_unclean: false,
        })
    }

    /// The partitions in a Metadata response, each with the name of its topic.
    pub(crate) fn from_metadata<'a>(
        response: MetadataResponse<'a>,
        names: &'a NameTable,
    ) -> impl Iterator<Item = (Name, IsrUpdate)> + use<'a> {
        response.topics().flat_map(|topic| {
            let name = names.intern(NameKind::Topic, topic.name().unwrap_or_default());
            let id = match topic.topic_id() {
                Some(id) if id != [0; 16] => id,
                _ => u128::from(FixedState::default().hash_one(name)).to_be_bytes(),
            };
            topic
                .partitions()
                .filter_map(move |partition| Some((name, IsrUpdate::read(partition.into(), id)?)))
        })
    }

    /// The ISR changes that the controller accepts in an AlterPartition response.
    pub(crate) fn from_alter_partition(response: AlterPartitionResponse<'_>) -> impl Iterator<Item = IsrUpdate> {
        response.topics().flat_map(|topic| {
            let id = topic.topic_id();
            topic
                .partitions()
                .filter(|partition| partition.error_code() == Some(0))
                .filter_map(move |partition| IsrUpdate::read(partition.into(), id?))
        })
    }
}
