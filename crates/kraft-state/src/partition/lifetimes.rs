//! Finds out when a topic may have been deleted and created again, so that its offsets begin at 0. The evidence is a
//! deletion, or a new topic id (KIP-516).

use kraft_protocol::schema::messages::DELETE_TOPICS_RESPONSE;
use kraft_protocol::util::{Cache, Endpoint, Name, NameKind, Timestamp};

use super::topic::DELETED_TOPIC_ERRORS;
use crate::State;
use crate::facts::Facts;
use crate::thresholds::MIN_SUSTAINED_TIME;

/// The maximum number of topics whose id or deletion is stored.
const MAX_TOPICS: usize = 20_000;

/// The evidence that topics were replaced by others with the same name.
#[derive(Debug, Default)]
pub struct TopicLifetimes {
    ids: Cache<Name, TopicId, MAX_TOPICS>,
    /// The time of the last response that has deleted a topic or has not known it, by the cluster id, if that was known.
    deletions: Cache<(Option<Name>, DeletedTopic), Timestamp, MAX_TOPICS>,
}

#[derive(Clone, Copy, Debug)]
struct TopicId {
    id: [u8; 16],
    last_seen: Timestamp,
    change: Option<IdChange>,
}

/// The time within which a topic got a new id. If that happened repeatedly, this spans all changes.
#[derive(Clone, Copy, Debug)]
struct IdChange {
    old_id_last_seen: Timestamp,
    new_id_first_seen: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum DeletedTopic {
    /// The topic with this name, as its first handle in any cluster.
    Named(Name),
    /// A topic whose name is unknown, so that it may be any other.
    Unnamed,
    /// Stands for all topics: each deletion is also stored under this key. It is looked up for a topic that is only known
    /// by its id, because any deletion may be of that topic.
    Any,
}

impl TopicLifetimes {
    /// Records the id that a response gives to a topic.
    pub(crate) fn record_id(&mut self, topic: Name, id: [u8; 16], now: Timestamp) {
        let known = self.ids.get_or_insert_with(topic, || TopicId {
            id,
            last_seen: now,
            change: None,
        });
        if known.id != id {
            known.id = id;
            known.change = Some(IdChange {
                old_id_last_seen: known.change.map_or(known.last_seen, |change| change.old_id_last_seen),
                new_id_first_seen: now,
            });
        }
        known.last_seen = now;
    }

    /// Whether a topic has got a new id, and that may have happened between two times. Each broker learns of it by
    /// itself, so the old topic may be served a little longer. The new id may be seen much later, so checks ask this
    /// again at the end of the capture.
    pub fn has_new_id(&self, topic: Name, from: Timestamp, to: Timestamp) -> bool {
        let change = self.ids.get(&topic).and_then(|known| known.change);
        change.is_some_and(|change| {
            change.old_id_last_seen <= to && from <= change.new_id_first_seen + MIN_SUSTAINED_TIME
        })
    }
}

impl State {
    /// Records the topics that a response deletes, or does not know.
    #[inline]
    pub(crate) fn record_deletions(&mut self, response: &Facts) {
        let is_deletion = response.kind.id == DELETE_TOPICS_RESPONSE.id;
        for error in &response.errors.errors {
            // A deletion goes on after its request has timed out.
            if is_deletion || DELETED_TOPIC_ERRORS.contains(&error.code) {
                self.record_deletion(error.topic, response);
            }
        }
        if !is_deletion {
            return;
        }
        let errors = response.errors;
        for target in errors.successful_targets(response.kind, &response.message, &self.names) {
            self.record_deletion(Some(target.topic), response);
        }
        if !response.is_complete {
            self.record_deletion(None, response);
        }
    }

    fn record_deletion(&mut self, topic: Option<Name>, response: &Facts) {
        let cluster = self.connection(response.connection).parties.cluster();
        let topic = topic.map_or(DeletedTopic::Unnamed, |topic| self.as_deleted_topic(topic));
        for key in [topic, DeletedTopic::Any] {
            self.partitions.lifetimes.deletions.insert((cluster, key), response.now);
        }
    }

    fn as_deleted_topic(&self, topic: Name) -> DeletedTopic {
        if topic.kind() == NameKind::Topic {
            DeletedTopic::Named(self.names.namespaces().original(topic))
        } else {
            DeletedTopic::Unnamed
        }
    }

    /// Whether a topic in the cluster of a server may have been replaced since a time, as far as the messages so far
    /// show. Only a deletion that is known to be of another topic or cluster does not count.
    pub fn may_be_recreated(&self, topic: Name, since: Timestamp, server: Endpoint) -> bool {
        let lifetimes = &self.partitions.lifetimes;
        let own = match self.as_deleted_topic(topic) {
            named @ DeletedTopic::Named(_) => named,
            DeletedTopic::Unnamed | DeletedTopic::Any => DeletedTopic::Any,
        };
        let is_deleted_in = |cluster| {
            let times = [own, DeletedTopic::Unnamed].map(|key| lifetimes.deletions.get(&(cluster, key)));
            times.into_iter().flatten().any(|time| *time >= since)
        };
        let mut clusters = self.endpoints.possible_clusters(server).map(Some).chain([None]);
        lifetimes.has_new_id(topic, since, self.now) || clusters.any(is_deleted_in)
    }
}
