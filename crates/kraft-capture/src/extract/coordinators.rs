//! Finds the topics of coordinators and the placement of their partitions, which an extract renumbers.

use foldhash::HashMap;
use kraft_protocol::bytes::{StructView, Tape};
use kraft_protocol::decode::coordinator_topic_of;
use kraft_protocol::redact::PartitionShuffle;
use kraft_protocol::schema::CoordinatorTopic;
use kraft_protocol::views::{FetchResponse, View};
use kraft_state::State;

/// Sees all messages before any is cleaned.
#[derive(Default)]
pub(super) struct CoordinatorSurvey {
    /// The topic ids that were recognized by their records. Followers never ask for the names of topics.
    by_content: HashMap<[u8; 16], CoordinatorTopic>,
    scratch: Tape,
}

impl CoordinatorSurvey {
    /// Takes the body of a message.
    pub(super) fn add(&mut self, body: StructView, state: &State) {
        let Some(response) = body.cast::<FetchResponse>() else {
            return;
        };
        for topic in response.responses() {
            let Some(id) = topic.topic_id() else { continue };
            if state.names.topic_name(id).is_some() || self.by_content.contains_key(&id) {
                continue;
            }
            let mut batches = topic.partitions().filter_map(|partition| partition.records());
            let found = batches.find_map(|batches| coordinator_topic_of(batches.captured, &mut self.scratch));
            self.by_content.extend(found.map(|topic| (id, topic)));
        }
    }

    /// Draws the new numbers. `state` is that after the last frame.
    pub(super) fn finish(self, state: &State) -> PartitionShuffle {
        let mut ids = self.by_content;
        for (id, name) in state.names.named_topics() {
            match CoordinatorTopic::from_name(&state.names.bytes(name)) {
                Some(topic) => ids.insert(id, topic),
                None => ids.remove(&id),
            };
        }

        let mut shuffle = PartitionShuffle::default();
        for topic in CoordinatorTopic::ALL {
            // Each cluster has its own.
            let own = Vec::from_iter(ids.keys().copied().filter(|id| ids[id] == topic));
            let sizes = state.partitions.topic_sizes.iter();
            let sizes = sizes.filter(|(name, _)| CoordinatorTopic::from_name(&state.names.bytes(*name)) == Some(topic));
            let count = sizes.map(|(_, size)| size.partitions as usize).min();
            let replicas = &state.partitions.replicas;
            shuffle.draw(topic, count, |index| {
                Vec::from_iter(own.iter().map(|id| replicas.placement_of(*id, index)))
            });
            for id in own {
                shuffle.add_id(id, topic);
            }
        }
        shuffle
    }
}
