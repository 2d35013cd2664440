//! Finds out when a topic is deleted and created again, so that its offsets begin at 0.
//!
//! A new topic id proves that (KIP-516), and so do fewer partitions after a deletion. The facts about the old topic are
//! then dropped. A deletion alone, or an error for an unknown topic, only makes it possible, and drops nothing.

use kraft_protocol::schema::messages::{DELETE_TOPICS_RESPONSE, METADATA_RESPONSE};
use kraft_protocol::util::{Name, PduRef};

use crate::facts::metadata::ListedTopic;
use crate::facts::{ClientKey, Facts, TopicPartition};
use crate::model::partition::lifetimes::DeletedTopic;
use crate::model::partition::topic::{DELETED_TOPIC_ERRORS, TopicSize};
use crate::model::timeline::changes::Change;
use crate::state::State;

impl State {
    /// Records the current id of a topic.
    pub(super) fn record_topic_id(&mut self, topic: Name, id: [u8; 16], at: PduRef) {
        if topic.is_known() && self.partitions.lifetimes.record_id(topic, id, self.now) {
            self.record_recreation(topic, at);
        }
    }

    /// Records the number of partitions of a topic in a Metadata `response`.
    pub(super) fn record_topic_size(&mut self, listed: ListedTopic, response: &Facts) {
        let (topic, partitions) = (listed.name, listed.partitions);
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
        let sizes = &mut self.partitions.topic_sizes;
        if let Some(size) = sizes.peek_mut(&topic).filter(|size| size.partitions == partitions) {
            size.has_single_replicas = listed.has_single_replicas;
            return;
        }
        let size = TopicSize {
            partitions,
            since: response.pdu_ref(),
            before: known.map(|known| known.partitions),
            has_single_replicas: listed.has_single_replicas,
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
    pub(super) fn forget_recreated_topics(&mut self) {
        let recreated = std::mem::take(&mut self.partitions.lifetimes.recreated);
        if recreated.is_empty() {
            return;
        }
        let stays = |target: TopicPartition| !recreated.contains(&target.topic);
        let all = &mut self.partitions;
        all.consumed.retain(|(_, target), _| stays(target));
        all.produced.retain(|(_, target), _| stays(target));
        all.topic_sizes.retain(|topic, _| !recreated.contains(&topic));
        all.log_ends.retain(stays);
        self.ledger.forget_offsets(|topic| recreated.contains(&topic));
        for (name, group) in self.groups.all.iter() {
            for (target, progress) in group.partitions.all().iter().filter(|(target, _)| !stays(*target)) {
                if let Some(ledger) = &progress.ledger {
                    self.ledger.earlier_deliveries.entry((name, target)).add(ledger.counts);
                }
            }
        }
        for group in self.groups.all.peek_all_mut() {
            group.partitions.retain(stays);
        }
    }

    /// Records the topics that a response deletes, or does not know.
    #[inline]
    pub(super) fn record_deletions(&mut self, response: &Facts) {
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
        if [DELETE_TOPICS_RESPONSE.id, METADATA_RESPONSE.id].contains(&response.kind.id)
            && let Some(topic) = topic
        {
            self.partitions.lifetimes.absences.insert(topic, response.now);
        }
        let topic = topic.map_or(DeletedTopic::Unnamed, |topic| self.as_deleted_topic(topic));
        for key in [topic, DeletedTopic::Any] {
            self.partitions.lifetimes.deletions.insert((cluster, key), response.now);
        }
    }
}
