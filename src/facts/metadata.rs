//! Reads how clients find their way: what they look for, the addresses of brokers, and the names of topic ids.

use crate::bytes::name::{Dictionary, Name, NameKind};
use crate::bytes::tape::View;
use crate::schema::messages::{
    CREATE_TOPICS_RESPONSE, DELETE_TOPICS_RESPONSE, DESCRIBE_TOPIC_PARTITIONS_RESPONSE, FIND_COORDINATOR_REQUEST,
    INIT_PRODUCER_ID_REQUEST, METADATA_REQUEST, METADATA_RESPONSE,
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
pub(crate) fn names_topics(message: u16) -> bool {
    TELLERS.iter().any(|(teller, ..)| *teller == message)
}

/// The topics in such a message: the name, and the id if this version has it.
pub(crate) fn topics<'a>(
    message: u16,
    view: &View<'a>,
) -> impl Iterator<Item = (&'a [u8], Option<[u8; 16]>)> + use<'a> {
    let (view, teller) = (*view, TELLERS.into_iter().find(|(teller, ..)| *teller == message));
    teller.into_iter().flat_map(move |(_, topics, name, id)| {
        view.structs(topics).filter_map(move |topic| Some((topic.text(name)?, topic.uuid(id))))
    })
}

/// The brokers in a Metadata response: id, host and port.
pub(crate) fn brokers<'a>(view: &View<'a>) -> impl Iterator<Item = (i32, &'a [u8], u16)> + use<'a> {
    const ID: u16 = METADATA_RESPONSE.ord("Brokers.Broker.NodeId");
    const HOST: u16 = METADATA_RESPONSE.ord("Brokers.Broker.Host");
    const PORT: u16 = METADATA_RESPONSE.ord("Brokers.Broker.Port");
    view.structs(const { METADATA_RESPONSE.ord("Brokers") }).filter_map(|broker| {
        Some((broker.int(ID)?.try_into().ok()?, broker.text(HOST)?, broker.int(PORT)?.try_into().ok()?))
    })
}

/// What a request looks for before the work of a client begins: its only topic, its group or its transactional id. Responses do not
/// repeat it.
pub(crate) fn sought(message: u16, view: &View, names: &Dictionary) -> Option<Name> {
    /// The type of key in FindCoordinator (`FindCoordinatorRequest.CoordinatorType`).
    const GROUP: i64 = 0;
    let (kind, name) = if message == METADATA_REQUEST.id {
        let mut topics = view.structs(const { METADATA_REQUEST.ord("Topics") });
        let first = topics.next().filter(|_| topics.next().is_none())?;
        (NameKind::Topic, first.text(const { METADATA_REQUEST.ord("Topics.Topic.Name") }))
    } else if message == FIND_COORDINATOR_REQUEST.id {
        let first = || view.values(const { FIND_COORDINATOR_REQUEST.ord("CoordinatorKeys") }).next()?.text();
        let is_group = view.int(const { FIND_COORDINATOR_REQUEST.ord("KeyType") }).is_none_or(|kind| kind == GROUP);
        let key = view.text(const { FIND_COORDINATOR_REQUEST.ord("Key") }).or_else(first);
        (if is_group { NameKind::Group } else { NameKind::Id }, key)
    } else {
        (NameKind::Id, view.text(const { INIT_PRODUCER_ID_REQUEST.ord("TransactionalId") }))
    };
    name.filter(|name| !name.is_empty()).map(|name| names.of(kind, name))
}
