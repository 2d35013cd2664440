//! No check gets a message that fits no known layout. Unlike a dropped packet, that hides all messages of an API, so a controlled
//! shutdown would look like a crash, and a seek like a loop. What is judged by such an API therefore raises no alarm.

use foldhash::HashSet;
use kraft_protocol::schema::error_codes::code;
use kraft_protocol::schema::messages::*;
use kraft_protocol::util::NameKind;
use kraft_state::facts::group::is_member_api;
use kraft_state::{State, UNKNOWN_TOPIC};

use crate::{Circumstance, ComponentKind, Episode, FailureSink, Finalizer};

const DUPLICATE_REGISTRATION: i64 = code("DUPLICATE_BROKER_REGISTRATION");

/// The APIs that show the leader of a quorum and the progress of its nodes.
const OF_QUORUM: [i16; 3] = [
    FETCH_REQUEST.key,
    FETCH_SNAPSHOT_REQUEST.key,
    BEGIN_QUORUM_EPOCH_REQUEST.key,
];
/// The APIs that show when a broker starts and shuts down.
const OF_BROKER: [i16; 2] = [BROKER_REGISTRATION_REQUEST.key, BROKER_HEARTBEAT_REQUEST.key];
/// The APIs that show the position of a consumer.
const OF_CONSUMER: [i16; 5] = [
    FETCH_REQUEST.key,
    SHARE_FETCH_REQUEST.key,
    LIST_OFFSETS_REQUEST.key,
    OFFSET_COMMIT_REQUEST.key,
    OFFSET_FETCH_REQUEST.key,
];
/// The APIs that show whether a missing topic is being created, or is no longer needed.
const OF_TOPIC: [i16; 3] = [CREATE_TOPICS_REQUEST.key, DELETE_TOPICS_REQUEST.key, FETCH_REQUEST.key];

/// Sets aside the episodes that depend on an API of which their cluster uses an unknown version.
pub(in crate::checks) fn at_end(state: &State, out: &mut Finalizer) {
    let mut unread = HashSet::default();
    for ((key, server), ()) in state.capture.gaps.unknown_versions.iter() {
        unread.insert((key, state.cluster_at(server)));
    }
    let is_in_doubt = |episode: &Episode| {
        unread
            .iter()
            .any(|(key, cluster)| depends_on(episode, *key) && episode.cluster(state).is_none_or(|own| own == *cluster))
    };
    let mut symptoms = Vec::new();
    for episode in out.engine().episodes() {
        if !symptoms.contains(&episode.failure.symptom) && is_in_doubt(episode) {
            symptoms.push(episode.failure.symptom);
        }
    }
    out.qualify(&symptoms, Circumstance::UnknownVersion, |episode, _| {
        is_in_doubt(episode)
    });
}

/// Whether messages with this API key could show that an episode is harmless. Most errors speak for themselves.
fn depends_on(episode: &Episode, key: i16) -> bool {
    match (episode.failure.attributes.error, episode.component.kind()) {
        (Some(UNKNOWN_TOPIC), _) => OF_TOPIC.contains(&key),
        (Some(DUPLICATE_REGISTRATION), _) | (None, ComponentKind::Broker) => OF_BROKER.contains(&key),
        (None, ComponentKind::Quorum) => OF_QUORUM.contains(&key),
        (None, ComponentKind::Group | ComponentKind::Reader) => {
            // Seeks and commits may name the topic, of which fetches only have the id.
            let lacks_name = episode
                .component
                .target()
                .is_some_and(|target| target.topic.kind() == NameKind::Id);
            OF_CONSUMER.contains(&key) || is_member_api(key) || (key == METADATA_REQUEST.key && lacks_name)
        }
        _ => false,
    }
}
