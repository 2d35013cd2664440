//! Learns the names of topic ids from responses.

use crate::findings::case::{Facts, Rules};
use crate::schema::messages::{
    CREATE_TOPICS_RESPONSE, DELETE_TOPICS_RESPONSE, DESCRIBE_TOPIC_PARTITIONS_RESPONSE, METADATA_RESPONSE,
};
use crate::state::State;
use crate::state::broker::Suspicions;

/// Learns from all messages that contain both names and ids.
pub static TOLD: Rules = Rules::of_each(&[TELLERS[0].0, TELLERS[1].0, TELLERS[2].0, TELLERS[3].0]).learn(learn);

/// The maximum number of topics that are read per message.
const MOST: usize = 10_000;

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

/// Records the topics in a message.
fn learn(facts: &Facts, state: &mut State, _: &Suspicions) {
    let Some(&(_, topics, name, id)) = TELLERS.iter().find(|(teller, ..)| *teller == facts.kind.id) else { return };
    for topic in facts.message.structs(topics).take(MOST) {
        if let (Some(name), Some(id)) = (topic.text(name), topic.uuid(id)) {
            let name = state.text(name);
            state.topics.learn(id, name, facts.id);
        }
    }
}
