//! Finds out when a topic is deleted and created again, so that its offsets begin at 0.
//!
//! A new topic id proves that (KIP-516), and so do fewer partitions after a deletion. The facts about the old topic are
//! then dropped. A deletion alone, or an error for an unknown topic, only makes it possible, and drops nothing.

use foldhash::HashSet;
use kraft_protocol::schema::messages::{DELETE_TOPICS_RESPONSE, METADATA_RESPONSE};
use kraft_protocol::util::{Cache, Name, PduRef, Timestamp};

use super::topic::{DELETED_TOPIC_ERRORS, TopicSize};
use crate::facts::{ClientKey, Facts, TopicPartition};
use crate::state::State;
use crate::thresholds::MIN_SUSTAINED_TIME;
use crate::timeline::changes::Change;

/// The maximum number of topics whose id or deletion is stored.
const MAX_TOPICS: usize = 20_000;

/// The evidence that topics were replaced by others with the same name.
#[derive(Debug, Default)]
pub struct TopicLifetimes {
    ids: Cache<Name, TopicId, MAX_TOPICS>,
    /// The time of the last response that has deleted a topic or has not known it, by the cluster id, if that was known.
    pub(crate) deletions: Cache<(Option<Name>, DeletedTopic), Timestamp, MAX_TOPICS>,
    /// The time of the last DeleteTopics or Metadata response according to which a whole topic does not exist.
    absences: Cache<Name, Timestamp, MAX_TOPICS>,
    /// The topics that were re-created, until their old facts are dropped.
    pub(crate) recreated: HashSet<Name>,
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
    fn record_id(&mut self, topic: Name, id: [u8; 16], now: Timestamp) -> bool {
        let known = self.ids.get_or_insert_with(topic, || TopicId {
            id,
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
        }
        known.last_seen = now;
        is_new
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

impl State {
    /// Records the current id of a topic.
    pub(crate) fn record_topic_id(&mut self, topic: Name, id: [u8; 16], at: PduRef) {
        if topic.is_known() && self.partitions.lifetimes.record_id(topic, id, self.now) {
            self.record_recreation(topic, at);
        }
    }

    /// Records the number of partitions of a topic in a Metadata `response`.
    pub(crate) fn record_topic_size(&mut self, topic: Name, partitions: i32, response: &Facts) {
        let known = self.partitions.topic_sizes.get(&topic).copied();
        let listed_in = known
            .filter(|known| known.partitions > partitions)
            .map(|known| known.since);
        let shown_in = listed_in.or_else(|| self.append_beyond(topic, partitions, response.client));
        // If the topic has existed all along, the broker may just not know of added partitions yet.
        let absent_at = self.partitions.lifetimes.absences.get(&topic);
        if shown_in.is_some_and(|shown_in| absent_at >= Some(&shown_in.time)) {
            self.record_recreation(topic, response.pdu_ref());
        }
        if known.is_some_and(|known| known.partitions == partitions) {
            return;
        }
        let size = TopicSize {
            partitions,
            since: response.pdu_ref(),
            before: known.map(|known| known.partitions),
        };
        self.partitions.topic_sizes.insert(topic, size);
    }

    /// A response that has acknowledged records of a client in a partition that a topic of this size lacks.
    fn append_beyond(&self, topic: Name, partitions: i32, client: ClientKey) -> Option<PduRef> {
        /// The number of partitions that are tried. Most producers write to all of them.
        const MAX_TRIED: usize = 8;

        (partitions..i32::MAX).take(MAX_TRIED).find_map(|index| {
            let partition = Some(index);
            let produced = self
                .partitions
                .produced
                .get(&(client, TopicPartition { topic, partition }))?;
            Some(produced.last.response)
        })
    }

    fn record_recreation(&mut self, topic: Name, at: PduRef) {
        if self.partitions.lifetimes.recreated.insert(topic) {
            self.timeline.changes.record_at(at, Change::TopicRecreated(topic));
        }
    }

    /// Drops the partitions and the offsets of the topics that were re-created. The counts of their records stay.
    pub(crate) fn forget_recreated_topics(&mut self) {
        let recreated = std::mem::take(&mut self.partitions.lifetimes.recreated);
        if recreated.is_empty() {
            return;
        }
        let stays = |target: TopicPartition| !recreated.contains(&target.topic);
        let all = &mut self.partitions;
        all.consumed.retain(|(_, target), _| stays(target));
        all.produced.retain(|(_, target), _| stays(target));
        all.acknowledged.retain(|target, _| stays(target));
        all.topic_sizes.retain(|topic, _| !recreated.contains(&topic));
        all.log_ends.retain(stays);
        for group in self.groups.all.peek_all_mut() {
            group.partitions.retain(stays);
        }
    }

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
        if let (Some(topic), true) = (
            topic,
            [DELETE_TOPICS_RESPONSE.id, METADATA_RESPONSE.id].contains(&response.kind.id),
        ) {
            self.partitions.lifetimes.absences.insert(topic, response.now);
        }
        let topic = topic.map_or(DeletedTopic::Unnamed, |topic| self.as_deleted_topic(topic));
        for key in [topic, DeletedTopic::Any] {
            self.partitions.lifetimes.deletions.insert((cluster, key), response.now);
        }
    }
}
