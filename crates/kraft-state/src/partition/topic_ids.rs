//! Finds out when a topic was deleted and created again. It then has a new id (KIP-516), and its offsets begin at 0.

use kraft_protocol::util::{Cache, Name, Timestamp};

use crate::thresholds::MIN_SUSTAINED_TIME;

/// The maximum number of topics whose id is stored.
const MAX_TOPICS: usize = 20_000;

/// The current id of each topic, and when it has changed.
#[derive(Debug, Default)]
pub struct TopicIds {
    by_name: Cache<Name, TopicId, MAX_TOPICS>,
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

impl TopicIds {
    /// Records the id that a response gives to a topic.
    pub(crate) fn record(&mut self, topic: Name, id: [u8; 16], now: Timestamp) {
        let known = self.by_name.get_or_insert_with(topic, || TopicId {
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
    /// itself, so the old topic may be served a little longer.
    pub fn may_have_changed(&self, topic: Name, from: Timestamp, to: Timestamp) -> bool {
        let change = self.by_name.get(&topic).and_then(|known| known.change);
        change.is_some_and(|change| {
            change.old_id_last_seen <= to && from <= change.new_id_first_seen + MIN_SUSTAINED_TIME
        })
    }
}
