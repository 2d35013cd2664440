//! Reads the messages with which clients bootstrap: what they look up, the addresses of brokers, and the names of topic
//! ids.

use std::sync::Arc;

use kraft_protocol::bytes::{FoundValue, StructView};
use kraft_protocol::decode::requested_keys;
use kraft_protocol::schema::MessageSpec;
use kraft_protocol::util::{Endpoint, Name, NameKind, NameTable};
use kraft_protocol::views::{
    AdvertisedBroker, Array, Body, FindCoordinatorRequest, FindCoordinatorResponse, MetadataResponse,
    OffsetFetchRequest, TopicNamingResponse, TopicView, View, metadata_response,
};
use smallvec::SmallVec;

use super::errors::TopicPartition;

/// Whether a type of message has both the names and the ids of topics.
pub fn names_topic_ids(message: &MessageSpec) -> bool {
    TopicNamingResponse::accepts(message.field_id(0))
}

/// A broker and its advertised address. The order of the fields makes equal addresses sort next to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BrokerAddress<'a> {
    /// The host name or IP address.
    pub host: &'a [u8],
    /// The advertised port.
    pub port: u16,
    /// The broker id.
    pub id: i32,
}

impl<'a> BrokerAddress<'a> {
    fn read(broker: AdvertisedBroker<'a>) -> Option<BrokerAddress<'a>> {
        Some(BrokerAddress {
            id: broker.node_id()?,
            host: broker.host()?,
            port: broker.port()?.try_into().ok()?,
        })
    }
}

/// The brokers in a Metadata response.
pub(crate) fn brokers(response: MetadataResponse<'_>) -> impl Iterator<Item = BrokerAddress<'_>> {
    response
        .brokers()
        .filter_map(|broker| BrokerAddress::read(broker.into()))
}

/// Whether any broker in a Metadata response has a rack. Returns `None` without a broker, and in v0, which has no racks.
pub(crate) fn has_racks(response: MetadataResponse) -> Option<bool> {
    let racks = response.brokers().filter_map(|broker| broker.rack_field());
    racks.map(|rack| rack.text().is_some()).max()
}

/// The first coordinator in a FindCoordinator response, or `None` if the response has no valid address.
pub(crate) fn coordinator(response: FindCoordinatorResponse<'_>) -> Option<BrokerAddress<'_>> {
    if let Some(address) = BrokerAddress::read(response.into()) {
        return Some(address);
    }
    BrokerAddress::read(response.coordinators().next()?.into())
}

/// The first broker in a Metadata response, or the coordinator in a FindCoordinator response; `None` for other messages.
pub fn first_address(message: StructView<'_>) -> Option<BrokerAddress<'_>> {
    match Body::new(message) {
        Body::MetadataResponse(response) => brokers(response).next(),
        Body::FindCoordinatorResponse(response) => coordinator(response),
        _ => None,
    }
}

/// The topic, group or transactional id in a Metadata, FindCoordinator or OffsetFetch request. The response may not
/// repeat it.
///
/// Returns `None` if the request names none, or if a Metadata or OffsetFetch request names several. Of several
/// FindCoordinator keys, the first is returned.
pub(crate) fn lookup_key(message: StructView, names: &NameTable) -> Option<Name> {
    let (kind, key) = match Body::new(message) {
        Body::MetadataRequest(request) => (NameKind::Topic, only_element(request.topics())?.name()?),
        Body::FindCoordinatorRequest(request) => coordinator_keys(request).next()?,
        Body::OffsetFetchRequest(request) => (NameKind::Group, only_group(request)?),
        _ => return None,
    };
    if key.is_empty() {
        return None;
    }
    Some(names.intern(kind, key))
}

/// The group in an OffsetFetch request that names exactly one.
fn only_group(request: OffsetFetchRequest<'_>) -> Option<&[u8]> {
    request
        .group_id()
        .or_else(|| only_element(request.groups())?.group_id())
}

/// The element of an array of structs that has exactly one.
fn only_element<T>(mut elements: impl Iterator<Item = T>) -> Option<T> {
    let first = elements.next()?;
    if elements.next().is_none() { Some(first) } else { None }
}

/// The groups or transactional ids in a FindCoordinator request, each with its kind. The keys of share partitions are
/// left out.
pub(crate) fn coordinator_keys(request: FindCoordinatorRequest<'_>) -> impl Iterator<Item = (NameKind, &[u8])> {
    /// The key types of Kafka's `FindCoordinatorRequest.CoordinatorType`.
    const GROUP: i8 = 0;
    const TRANSACTION: i8 = 1;

    let kind = match request.key_type() {
        None | Some(GROUP) => Some(NameKind::Group),
        Some(TRANSACTION) => Some(NameKind::Id),
        Some(_) => None,
    };
    requested_keys(request).filter_map(move |key| Some((kind?, key)))
}

/// The topic that a field names, by name or by id. An id whose name is unknown stands in for the name.
///
/// Returns `None` if the value is neither a string nor a UUID.
pub(crate) fn resolve_topic(value: &FoundValue, names: &NameTable) -> Option<Name> {
    if let Some(id) = value.uuid() {
        return Some(names.topic_name_or_id(id));
    }
    Some(names.intern(NameKind::Topic, value.text()?))
}

/// The partitions of all these topics, each with its fields. A partition is skipped if its topic or its index is missing.
pub(super) fn named_partitions<'a, T: TopicView<'a>>(
    topics: Array<'a, T>,
    names: &NameTable,
) -> impl Iterator<Item = (TopicPartition, T::Partition)> {
    topics.flat_map(|topic| {
        let [name, id] = topic.name_and_id();
        let name = name.or(id).and_then(|field| resolve_topic(&field, names));
        topic.partition_array().filter_map(move |partition| {
            let target = TopicPartition {
                topic: name?,
                partition: Some(T::index_of(partition)?),
            };
            Some((target, partition))
        })
    })
}

/// The cluster id in a Metadata response, or `None` if it has none.
pub(crate) fn cluster_id(response: MetadataResponse, names: &NameTable) -> Option<Name> {
    Some(names.intern(NameKind::Cluster, response.cluster_id()?))
}

/// A summary of the brokers in a Metadata response.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BrokerList {
    /// The number of brokers.
    pub count: usize,
    /// An address that several brokers advertise, and their ids.
    pub shared_address: Option<(Endpoint, Arc<[i32]>)>,
}

impl BrokerList {
    /// Reads a Metadata response.
    pub fn read(response: MetadataResponse, names: &NameTable) -> BrokerList {
        let mut sorted: SmallVec<BrokerAddress, 8> = brokers(response).collect();
        sorted.sort_unstable();
        sorted.dedup();

        let mut by_address = sorted.chunk_by(|one, other| one.host == other.host && one.port == other.port);
        let shared_address = by_address.find(|sharing| sharing.len() > 1).map(|sharing| {
            let address = Endpoint {
                host: names.intern(NameKind::Host, sharing[0].host),
                port: sharing[0].port,
            };
            let ids = sharing.iter().map(|broker| broker.id).collect();
            (address, ids)
        });
        BrokerList {
            count: sorted.len(),
            shared_address,
        }
    }
}

/// The topics in a Metadata response that have a name and partitions.
pub fn listed_topics(response: MetadataResponse, names: &NameTable) -> impl Iterator<Item = ListedTopic> {
    response.topics().filter_map(|topic| {
        let count = i32::try_from(topic.partitions().count())
            .ok()
            .filter(|count| *count > 0)?;
        let mut replicas = topic
            .partitions()
            .map(|partition| partition.replica_nodes().declared_len());
        Some(ListedTopic {
            name: names.intern(NameKind::Topic, topic.name()?),
            partitions: count,
            has_single_replicas: replicas.all(|count| count == Some(1)),
        })
    })
}

/// A topic with partitions in a Metadata response.
#[derive(Clone, Copy, Debug)]
pub struct ListedTopic {
    /// Its name.
    pub name: Name,
    /// The number of its partitions.
    pub partitions: i32,
    /// Whether none of them has a follower.
    pub has_single_replicas: bool,
}

/// A summary of the partitions of a topic in a Metadata response.
#[derive(Clone, Debug)]
pub struct TopicLayout {
    /// The name of the topic.
    pub topic: Name,
    /// The number of partitions.
    pub partitions: u32,
    /// The highest number of replicas that a partition has.
    pub replicas: u32,
    /// The ids of the brokers that lead partitions, in ascending order; `None` if there are too many to keep.
    pub leaders: Option<SmallVec<i32, 4>>,
    /// The number of partitions without a leader.
    pub offline: u32,
    /// The number of partitions whose ISR lacks a replica.
    pub under_replicated: u32,
}

/// The topics with partitions in a Metadata response.
pub(crate) fn topic_layouts(response: MetadataResponse, names: &NameTable) -> Vec<TopicLayout> {
    let mut layouts = Vec::new();
    for topic in response.topics() {
        let (Some(name), Some(_)) = (topic.name(), topic.partitions().next()) else {
            continue;
        };
        let mut layout = TopicLayout {
            topic: names.intern(NameKind::Topic, name),
            partitions: 0,
            replicas: 0,
            leaders: Some(SmallVec::new()),
            offline: 0,
            under_replicated: 0,
        };
        for partition in topic.partitions() {
            layout.add_partition(partition);
        }
        layouts.push(layout);
    }
    layouts
}

impl TopicLayout {
    fn add_partition(&mut self, partition: metadata_response::Partition) {
        const MAX_LEADERS: usize = 256;

        let replicas = partition.replica_nodes().declared_len().unwrap_or(0);
        self.partitions += 1;
        self.under_replicated += u32::from(partition.is_under_replicated());
        self.replicas = self.replicas.max(replicas);
        let Some(leader @ 0..) = partition.leader_id() else {
            self.offline += 1;
            return;
        };
        let Some(leaders) = &mut self.leaders else { return };
        match leaders.binary_search(&leader) {
            Ok(_) => {}
            Err(_) if leaders.len() == MAX_LEADERS => self.leaders = None,
            Err(index) => leaders.insert(index, leader),
        }
    }
}
