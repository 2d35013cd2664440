//! Reads how clients find their way: what they look for, the addresses of brokers, and the names of topic ids.

use std::rc::Rc;

use smallvec::SmallVec;

use crate::bytes::name::{Endpoint, Name, NameKind, NameTable};
use crate::bytes::tape::{FoundValue, StructView};

use crate::schema::messages::{
    CREATE_TOPICS_RESPONSE, DELETE_TOPICS_RESPONSE, DESCRIBE_TOPIC_PARTITIONS_RESPONSE, FIND_COORDINATOR_REQUEST,
    FIND_COORDINATOR_RESPONSE as FOUND, INIT_PRODUCER_ID_REQUEST, METADATA_REQUEST, METADATA_RESPONSE,
    OFFSET_FETCH_REQUEST,
};

/// Messages that contain both: the message, and the `ord`s of the topics, their names and their ids.
const TELLERS: [(u16, u16, u16, u16); 4] = [
    (
        METADATA_RESPONSE.id,
        METADATA_RESPONSE.ord("Topics"),
        METADATA_RESPONSE.ord("Topics.Topic.Name"),
        METADATA_RESPONSE.ord("Topics.Topic.TopicId"),
    ),
    (
        CREATE_TOPICS_RESPONSE.id,
        CREATE_TOPICS_RESPONSE.ord("Topics"),
        CREATE_TOPICS_RESPONSE.ord("Topics.Topic.Name"),
        CREATE_TOPICS_RESPONSE.ord("Topics.Topic.TopicId"),
    ),
    (
        DELETE_TOPICS_RESPONSE.id,
        DELETE_TOPICS_RESPONSE.ord("Responses"),
        DELETE_TOPICS_RESPONSE.ord("Responses.Response.Name"),
        DELETE_TOPICS_RESPONSE.ord("Responses.Response.TopicId"),
    ),
    (
        DESCRIBE_TOPIC_PARTITIONS_RESPONSE.id,
        DESCRIBE_TOPIC_PARTITIONS_RESPONSE.ord("Topics"),
        DESCRIBE_TOPIC_PARTITIONS_RESPONSE.ord("Topics.Topic.Name"),
        DESCRIBE_TOPIC_PARTITIONS_RESPONSE.ord("Topics.Topic.TopicId"),
    ),
];

/// Whether a message has both names and ids of topics.
pub(crate) fn has_topic_ids(message: u16) -> bool {
    TELLERS.iter().any(|(teller, ..)| *teller == message)
}

/// The topics in such a message: the name, and the id if this version has it.
pub(crate) fn topics<'a>(
    message: u16,
    view: &StructView<'a>,
) -> impl Iterator<Item = (&'a [u8], Option<[u8; 16]>)> + use<'a> {
    let view = *view;
    let teller = TELLERS.into_iter().find(|(teller, ..)| *teller == message);
    teller.into_iter().flat_map(move |(_, topics, name, id)| {
        view.structs(topics)
            .filter_map(move |topic| Some((topic.text(name)?, topic.uuid(id))))
    })
}

/// The brokers in a Metadata response: id, host and port.
pub(crate) fn brokers<'a>(view: &StructView<'a>) -> impl Iterator<Item = (i32, &'a [u8], u16)> + use<'a> {
    const ID: u16 = METADATA_RESPONSE.ord("Brokers.Broker.NodeId");
    const HOST: u16 = METADATA_RESPONSE.ord("Brokers.Broker.Host");
    const PORT: u16 = METADATA_RESPONSE.ord("Brokers.Broker.Port");
    view.structs(const { METADATA_RESPONSE.ord("Brokers") })
        .filter_map(|broker| address(&broker, [ID, HOST, PORT]))
}

/// The same, or the coordinator in a FindCoordinator response.
pub(crate) fn addresses<'a>(
    message: u16,
    view: &StructView<'a>,
) -> impl Iterator<Item = (i32, &'a [u8], u16)> + use<'a> {
    const OLD: [u16; 3] = [FOUND.ord("NodeId"), FOUND.ord("Host"), FOUND.ord("Port")];
    const NEW: [u16; 3] = [
        FOUND.ord("Coordinators.Coordinator.NodeId"),
        FOUND.ord("Coordinators.Coordinator.Host"),
        FOUND.ord("Coordinators.Coordinator.Port"),
    ];
    let coordinator =
        || address(view, OLD).or_else(|| address(&view.structs(const { FOUND.ord("Coordinators") }).next()?, NEW));
    let listed = (message == METADATA_RESPONSE.id).then(|| brokers(view));
    listed
        .into_iter()
        .flatten()
        .chain((message == FOUND.id).then(coordinator).flatten())
}

fn address<'a>(view: &StructView<'a>, [id, host, port]: [u16; 3]) -> Option<(i32, &'a [u8], u16)> {
    Some((
        view.int(id)?.try_into().ok()?,
        view.text(host)?,
        view.int(port)?.try_into().ok()?,
    ))
}

/// What a request looks for before the work of a client begins: its only topic, its group or its transactional id. Responses do not
/// repeat it.
pub(crate) fn lookup_key(message: u16, view: &StructView, names: &NameTable) -> Option<Name> {
    /// The type of key in FindCoordinator (`FindCoordinatorRequest.CoordinatorType`).
    const GROUP: i64 = 0;
    let (kind, name) = if message == METADATA_REQUEST.id {
        let mut topics = view.structs(const { METADATA_REQUEST.ord("Topics") });
        let first = topics.next().filter(|_| topics.next().is_none())?;
        (
            NameKind::Topic,
            first.text(const { METADATA_REQUEST.ord("Topics.Topic.Name") }),
        )
    } else if message == FIND_COORDINATOR_REQUEST.id {
        let first = || {
            view.values(const { FIND_COORDINATOR_REQUEST.ord("CoordinatorKeys") })
                .next()?
                .text()
        };
        let is_group = view
            .int(const { FIND_COORDINATOR_REQUEST.ord("KeyType") })
            .is_none_or(|kind| kind == GROUP);
        let key = view.text(const { FIND_COORDINATOR_REQUEST.ord("Key") }).or_else(first);
        (if is_group { NameKind::Group } else { NameKind::Id }, key)
    } else if message == OFFSET_FETCH_REQUEST.id {
        let mut groups = view.structs(const { OFFSET_FETCH_REQUEST.ord("Groups") });
        let only = groups.next().filter(|_| groups.next().is_none());
        let of_only = only.and_then(|group| group.text(const { OFFSET_FETCH_REQUEST.ord("Groups.Group.GroupId") }));
        (
            NameKind::Group,
            view.text(const { OFFSET_FETCH_REQUEST.ord("GroupId") }).or(of_only),
        )
    } else {
        (
            NameKind::Id,
            view.text(const { INIT_PRODUCER_ID_REQUEST.ord("TransactionalId") }),
        )
    };
    name.filter(|name| !name.is_empty())
        .map(|name| names.intern(kind, name))
}

/// The topic that a name or an id stands for.
pub(crate) fn resolve_topic(found: &FoundValue, names: &NameTable) -> Option<Name> {
    found
        .uuid()
        .map(|id| names.topic_name_or_id(id))
        .or_else(|| Some(names.intern(NameKind::Topic, found.text()?)))
}

/// The id of the cluster in a Metadata response.
pub(crate) fn cluster_id(view: &StructView, names: &NameTable) -> Option<Name> {
    view.text(const { METADATA_RESPONSE.ord("ClusterId") })
        .map(|id| names.intern(NameKind::Cluster, id))
}

/// The brokers that a client is told of.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct BrokerList {
    /// Their number.
    pub(crate) count: usize,
    /// An address that several of them advertise, and their ids.
    pub(crate) shared_address: Option<(Endpoint, Rc<[i32]>)>,
}

impl BrokerList {
    /// Reads a Metadata response.
    pub(crate) fn read(view: &StructView, names: &NameTable) -> BrokerList {
        let mut all: SmallVec<[_; 8]> = brokers(view).map(|(id, host, port)| ((host, port), id)).collect();
        all.sort_unstable();
        all.dedup();
        let shared = all
            .chunk_by(|one, other| one.0 == other.0)
            .find(|same| same.len() > 1)
            .map(|same| {
                let ((host, port), _) = same[0];
                (
                    Endpoint {
                        host: names.intern(NameKind::Host, host),
                        port,
                    },
                    same.iter().map(|(_, id)| *id).collect(),
                )
            });
        BrokerList {
            count: all.len(),
            shared_address: shared,
        }
    }
}
