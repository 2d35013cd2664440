//! Reads the messages with which clients bootstrap: what they look up, the addresses of brokers, and the names of topic
//! ids.

use std::rc::Rc;

use kraft_protocol::bytes::{FoundValue, StructView};
use kraft_protocol::decode::requested_keys;
use kraft_protocol::schema::messages::{
    CREATE_TOPICS_RESPONSE, DELETE_TOPICS_RESPONSE, DESCRIBE_TOPIC_PARTITIONS_RESPONSE, FIND_COORDINATOR_REQUEST,
    FIND_COORDINATOR_RESPONSE, METADATA_REQUEST, METADATA_RESPONSE, OFFSET_FETCH_REQUEST,
};
use kraft_protocol::util::{Endpoint, Name, NameKind, NameTable};
use smallvec::SmallVec;

/// The ordinals of the topics in a message that has both their names and their ids.
pub struct TopicIdFields {
    /// The id of the message type.
    message: u16,
    topics: u16,
    name: u16,
    id: u16,
}

static TOPIC_ID_FIELDS: [TopicIdFields; 4] = [
    TopicIdFields {
        message: METADATA_RESPONSE.id,
        topics: METADATA_RESPONSE.ord("Topics"),
        name: METADATA_RESPONSE.ord("Topics.Topic.Name"),
        id: METADATA_RESPONSE.ord("Topics.Topic.TopicId"),
    },
    TopicIdFields {
        message: CREATE_TOPICS_RESPONSE.id,
        topics: CREATE_TOPICS_RESPONSE.ord("Topics"),
        name: CREATE_TOPICS_RESPONSE.ord("Topics.Topic.Name"),
        id: CREATE_TOPICS_RESPONSE.ord("Topics.Topic.TopicId"),
    },
    TopicIdFields {
        message: DELETE_TOPICS_RESPONSE.id,
        topics: DELETE_TOPICS_RESPONSE.ord("Responses"),
        name: DELETE_TOPICS_RESPONSE.ord("Responses.Response.Name"),
        id: DELETE_TOPICS_RESPONSE.ord("Responses.Response.TopicId"),
    },
    TopicIdFields {
        message: DESCRIBE_TOPIC_PARTITIONS_RESPONSE.id,
        topics: DESCRIBE_TOPIC_PARTITIONS_RESPONSE.ord("Topics"),
        name: DESCRIBE_TOPIC_PARTITIONS_RESPONSE.ord("Topics.Topic.Name"),
        id: DESCRIBE_TOPIC_PARTITIONS_RESPONSE.ord("Topics.Topic.TopicId"),
    },
];

impl TopicIdFields {
    /// The fields of a message type, or `None` if it does not have both names and ids of topics.
    pub fn of(message: u16) -> Option<&'static TopicIdFields> {
        TOPIC_ID_FIELDS.iter().find(|fields| fields.message == message)
    }

    /// The name of each topic in a message, with its id if this version of the message has one.
    pub(crate) fn topics<'a>(
        &'static self,
        view: &StructView<'a>,
    ) -> impl Iterator<Item = (&'a [u8], Option<[u8; 16]>)> + use<'a> {
        view.structs(self.topics)
            .filter_map(|topic| Some((topic.text(self.name)?, topic.uuid(self.id))))
    }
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

/// The ordinals of the fields of a [`BrokerAddress`].
struct AddressFields {
    id: u16,
    host: u16,
    port: u16,
}

impl AddressFields {
    fn read<'a>(&self, view: &StructView<'a>) -> Option<BrokerAddress<'a>> {
        Some(BrokerAddress {
            id: view.int(self.id)?.try_into().ok()?,
            host: view.text(self.host)?,
            port: view.int(self.port)?.try_into().ok()?,
        })
    }
}

/// The brokers in a Metadata response.
pub(crate) fn brokers<'a>(view: &StructView<'a>) -> impl Iterator<Item = BrokerAddress<'a>> + use<'a> {
    const BROKERS: u16 = METADATA_RESPONSE.ord("Brokers");
    const FIELDS: AddressFields = AddressFields {
        id: METADATA_RESPONSE.ord("Brokers.Broker.NodeId"),
        host: METADATA_RESPONSE.ord("Brokers.Broker.Host"),
        port: METADATA_RESPONSE.ord("Brokers.Broker.Port"),
    };
    view.structs(BROKERS).filter_map(|broker| FIELDS.read(&broker))
}

/// Whether any broker in a Metadata response has a rack. Returns `None` without a broker, and in v0, which has no racks.
pub(crate) fn has_racks(view: &StructView) -> Option<bool> {
    const BROKERS: u16 = METADATA_RESPONSE.ord("Brokers");
    const RACK: u16 = METADATA_RESPONSE.ord("Brokers.Broker.Rack");
    let racks = view.structs(BROKERS).filter_map(|broker| broker.find(RACK));
    racks.map(|rack| rack.text().is_some()).max()
}

/// The first coordinator in a FindCoordinator response, or `None` if the response has no valid address.
pub(crate) fn coordinator<'a>(view: &StructView<'a>) -> Option<BrokerAddress<'a>> {
    const SINGLE: AddressFields = AddressFields {
        id: FIND_COORDINATOR_RESPONSE.ord("NodeId"),
        host: FIND_COORDINATOR_RESPONSE.ord("Host"),
        port: FIND_COORDINATOR_RESPONSE.ord("Port"),
    };
    const COORDINATORS: u16 = FIND_COORDINATOR_RESPONSE.ord("Coordinators");
    const BATCHED: AddressFields = AddressFields {
        id: FIND_COORDINATOR_RESPONSE.ord("Coordinators.Coordinator.NodeId"),
        host: FIND_COORDINATOR_RESPONSE.ord("Coordinators.Coordinator.Host"),
        port: FIND_COORDINATOR_RESPONSE.ord("Coordinators.Coordinator.Port"),
    };
    if let Some(address) = SINGLE.read(view) {
        return Some(address);
    }
    BATCHED.read(&view.structs(COORDINATORS).next()?)
}

/// The first broker in a Metadata response, or the coordinator in a FindCoordinator response; `None` for other messages.
pub fn first_address<'a>(message: u16, view: &StructView<'a>) -> Option<BrokerAddress<'a>> {
    if message == METADATA_RESPONSE.id {
        brokers(view).next()
    } else if message == FIND_COORDINATOR_RESPONSE.id {
        coordinator(view)
    } else {
        None
    }
}

/// The topic, group or transactional id in a Metadata, FindCoordinator, OffsetFetch or InitProducerId request. The
/// response does not repeat it.
///
/// Returns `None` if the request names none, or if it names several topics or several groups.
pub(crate) fn lookup_key(message: u16, view: &StructView, names: &NameTable) -> Option<Name> {
    let (kind, key) = match message {
        id if id == METADATA_REQUEST.id => (NameKind::Topic, only_topic(view)?),
        id if id == FIND_COORDINATOR_REQUEST.id => coordinator_key(view)?,
        id if id == OFFSET_FETCH_REQUEST.id => (NameKind::Group, only_group(view)?),
        _ => return None,
    };
    if key.is_empty() {
        return None;
    }
    Some(names.intern(kind, key))
}

/// The topic in a Metadata request that names exactly one.
fn only_topic<'a>(request: &StructView<'a>) -> Option<&'a [u8]> {
    const TOPICS: u16 = METADATA_REQUEST.ord("Topics");
    const NAME: u16 = METADATA_REQUEST.ord("Topics.Topic.Name");
    only_element(request, TOPICS)?.text(NAME)
}

/// The group in an OffsetFetch request that names exactly one.
fn only_group<'a>(request: &StructView<'a>) -> Option<&'a [u8]> {
    const SINGLE_ID: u16 = OFFSET_FETCH_REQUEST.ord("GroupId");
    const GROUPS: u16 = OFFSET_FETCH_REQUEST.ord("Groups");
    const BATCHED_ID: u16 = OFFSET_FETCH_REQUEST.ord("Groups.Group.GroupId");
    request
        .text(SINGLE_ID)
        .or_else(|| only_element(request, GROUPS)?.text(BATCHED_ID))
}

/// The element of an array of structs that has exactly one.
fn only_element<'a>(view: &StructView<'a>, array: u16) -> Option<StructView<'a>> {
    let mut elements = view.structs(array);
    let first = elements.next()?;
    if elements.next().is_none() { Some(first) } else { None }
}

/// The groups or transactional ids in a FindCoordinator request, each with its kind. The keys of share partitions are
/// left out.
pub(crate) fn coordinator_keys<'a>(request: &StructView<'a>) -> impl Iterator<Item = (NameKind, &'a [u8])> + use<'a> {
    const KEY_TYPE: u16 = FIND_COORDINATOR_REQUEST.ord("KeyType");
    /// The key types of Kafka's `FindCoordinatorRequest.CoordinatorType`.
    const GROUP: i64 = 0;
    const TRANSACTION: i64 = 1;

    let kind = match request.int(KEY_TYPE) {
        None | Some(GROUP) => Some(NameKind::Group),
        Some(TRANSACTION) => Some(NameKind::Id),
        Some(_) => None,
    };
    requested_keys(request).filter_map(move |key| Some((kind?, key)))
}

/// The first key in a FindCoordinator request, and whether it names a group or something else.
fn coordinator_key<'a>(request: &StructView<'a>) -> Option<(NameKind, &'a [u8])> {
    coordinator_keys(request)
        .next()
        .or_else(|| Some((NameKind::Id, requested_keys(request).next()?)))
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

/// The cluster id in a Metadata response, or `None` if it has none.
pub(crate) fn cluster_id(view: &StructView, names: &NameTable) -> Option<Name> {
    const CLUSTER_ID: u16 = METADATA_RESPONSE.ord("ClusterId");
    Some(names.intern(NameKind::Cluster, view.text(CLUSTER_ID)?))
}

/// A summary of the brokers in a Metadata response.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct BrokerList {
    /// The number of brokers.
    pub count: usize,
    /// An address that several brokers advertise, and their ids.
    pub shared_address: Option<(Endpoint, Rc<[i32]>)>,
}

impl BrokerList {
    /// Reads a Metadata response.
    pub fn read(view: &StructView, names: &NameTable) -> BrokerList {
        let mut sorted: SmallVec<[BrokerAddress; 8]> = brokers(view).collect();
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

/// The topics with partitions in a Metadata response, each with the number of its partitions.
pub fn partition_counts(view: &StructView, names: &NameTable) -> impl Iterator<Item = (Name, i32)> {
    const TOPICS: u16 = METADATA_RESPONSE.ord("Topics");
    const NAME: u16 = METADATA_RESPONSE.ord("Topics.Topic.Name");
    const PARTITIONS: u16 = METADATA_RESPONSE.ord("Topics.Topic.Partitions");

    view.structs(TOPICS).filter_map(|topic| {
        let count = i32::try_from(topic.structs(PARTITIONS).count())
            .ok()
            .filter(|count| *count > 0)?;
        Some((names.intern(NameKind::Topic, topic.text(NAME)?), count))
    })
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
    pub leaders: Option<SmallVec<[i32; 4]>>,
    /// The number of partitions without a leader.
    pub offline: u32,
    /// The number of partitions with a replica outside the ISR.
    pub under_replicated: u32,
}

/// The topics with partitions in a Metadata response.
pub(crate) fn topic_layouts(view: &StructView, names: &NameTable) -> Vec<TopicLayout> {
    const TOPICS: u16 = METADATA_RESPONSE.ord("Topics");
    const NAME: u16 = METADATA_RESPONSE.ord("Topics.Topic.Name");
    const PARTITIONS: u16 = METADATA_RESPONSE.ord("Topics.Topic.Partitions");

    let mut layouts = Vec::new();
    for topic in view.structs(TOPICS) {
        let (Some(name), Some(_)) = (topic.text(NAME), topic.structs(PARTITIONS).next()) else {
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
        for partition in topic.structs(PARTITIONS) {
            layout.add_partition(&partition);
        }
        layouts.push(layout);
    }
    layouts
}

impl TopicLayout {
    fn add_partition(&mut self, partition: &StructView) {
        const LEADER: u16 = METADATA_RESPONSE.ord("Topics.Topic.Partitions.Partition.LeaderId");
        const REPLICAS: u16 = METADATA_RESPONSE.ord("Topics.Topic.Partitions.Partition.ReplicaNodes");
        const ISR: u16 = METADATA_RESPONSE.ord("Topics.Topic.Partitions.Partition.IsrNodes");
        const MAX_LEADERS: usize = 256;

        let length = |ord| partition.count(ord).map_or(0, |(count, _)| count);
        self.partitions += 1;
        self.replicas = self.replicas.max(length(REPLICAS));
        if length(ISR) < length(REPLICAS) {
            self.under_replicated += 1;
        }
        let Some(leader @ 0..) = partition.int(LEADER).map(|id| id as i32) else {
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
