//! The ids and the deletions of topics, which show whether a topic was replaced by another with the same name.

use foldhash::HashSet;
use kraft_protocol::util::{Cache, Name, Timestamp};

use crate::thresholds::MIN_SUSTAINED_TIME;

/// The maximum number of topics whose id or deletion is stored.
const MAX_TOPICS: usize = 20_000;

/// The evidence that topics were replaced by others with the same name.
#[derive(Debug, Default)]
pub struct TopicLifetimes {
    ids: Cache<Name, TopicId, MAX_TOPICS>,
    /// The time of the last response that has deleted a topic or has not known it, by the cluster id, if that was known.
    pub(crate) deletions: Cache<(Option<Name>, DeletedTopic), Timestamp, MAX_TOPICS>,
    /// The time of the last DeleteTopics or Metadata response according to which a whole topic does not exist.
    pub(crate) absences: Cache<Name, Timestamp, MAX_TOPICS>,
    /// The topics that were re-created, until their old facts are dropped.
    pub(crate) recreated: HashSet<Name>,
}

#[derive(Clone, Copy, Debug)]
struct TopicId {
    id: [u8; 16],
    /// The time at which this id was first seen.
    first_seen: Timestamp,
    last_seen: Timestamp,
    change: Option<IdChange>,
}

/// The time within which a topic got a new id. If that happened repeatedly, this spans all changes.
#[derive(Clone, Copy, Debug)]
struct IdChange {
    old_id: [u8; 16],
    old_id_last_seen: Timestamp,
    new_id_first_seen: Timestamp,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum DeletedTopic {
    /// The topic with this name, as its first handle in any cluster.
    Named(Name),
    /// A topic whose name is unknown, so that it may be any other.
    Unnamed,
    /// Stands for all topics: each deletion is also stored under this key. It is looked up for a topic that is only known
    /// by its id, because any deletion may be of that topic.
    Any,
}

impl TopicLifetimes {
    /// Records the id that a message gives to a topic. Returns whether it replaces another one.
    pub(crate) fn record_id(&mut self, topic: Name, id: [u8; 16], now: Timestamp) -> bool {
        let known = self.ids.get_or_insert_with(topic, || TopicId {
            id,
            first_seen: now,
            last_seen: now,
            change: None,
        });
        // A broker may list the old topic a little longer than the others.
        let is_new = known.id != id && known.change.is_none_or(|change| change.old_id != id);
        if is_new {
            known.change = Some(IdChange {
                old_id: known.id,
                old_id_last_seen: known.change.map_or(known.last_seen, |change| change.old_id_last_seen),
                new_id_first_seen: now,
            });
            known.id = id;
            known.first_seen = now;
        }
        known.last_seen = now;
        is_new
    }

    /// The last time at which a topic is known to have had the same id as at the time `since`, which it is if none is.
    pub(crate) fn same_id_until(&self, topic: Name, since: Timestamp) -> Timestamp {
        let known = self.ids.get(&topic).filter(|known| known.first_seen <= since);
        known.map_or(since, |known| known.last_seen.max(since))
    }

    /// Whether a topic has got a new id, and that may have happened between two times. Each broker learns of it by
    /// itself, so the old topic may be served a little longer. The new id may be seen much later, so checks ask this
    /// at the end of the capture.
    pub fn has_new_id(&self, topic: Name, from: Timestamp, to: Timestamp) -> bool {
        let change = self.ids.get(&topic).and_then(|known| known.change);
        change.is_some_and(|change| {
            change.old_id_last_seen <= to && from <= change.new_id_first_seen + MIN_SUSTAINED_TIME
        })
    }
}
