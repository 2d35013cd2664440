//! What the state shows about a partition: the fetches of a consumer, deletions and ISR reports.

use kraft_protocol::util::{Endpoint, Name, NameKind, Timestamp};

use crate::facts::{ClientKey, Facts, TopicPartition};
use crate::model::partition::lifetimes::DeletedTopic;
use crate::model::partition::replicas::{IsrReport, IsrSource};
use crate::state::State;

impl State {
    /// Whether a consumer has gone back to an offset, and has not requested another one since. Its position is then
    /// unknown, because it may drop these records again.
    pub fn is_refetching(&self, client: ClientKey, target: TopicPartition) -> bool {
        let Some(consumed) = self.partitions.consumed.get(&(client, target)) else {
            return false;
        };
        let (Some(last), Some(rewinds)) = (consumed.last, &consumed.rewinds) else {
            return false;
        };
        let requested = self.connection(last.connection).fetch.offsets.get(&last.key);
        requested.copied().unwrap_or(last.fetch_offset) == rewinds.offset
    }

    /// Whether a consumer gets a partition only because its fetch session remembers it: no captured request names it.
    pub fn is_only_in_session(&self, client: ClientKey, target: TopicPartition) -> bool {
        let consumed = self.partitions.consumed.get(&(client, target));
        let Some(last) = consumed.and_then(|consumed| consumed.last) else {
            return false;
        };
        let connection = self.connection(last.connection);
        connection.fetch.config.has_session && connection.fetch.offsets.get(&last.key).is_none()
    }

    /// Whether a topic in the cluster of a server may have been deleted since a time, as far as the messages so far
    /// show. Only a deletion that is known to be of another topic or cluster does not count.
    pub fn may_be_deleted(&self, topic: Name, since: Timestamp, server: Endpoint) -> bool {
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
        clusters.any(is_deleted_in)
    }

    pub(crate) fn as_deleted_topic(&self, topic: Name) -> DeletedTopic {
        if topic.kind() == NameKind::Topic {
            DeletedTopic::Named(self.names.namespaces().original(topic))
        } else {
            DeletedTopic::Unnamed
        }
    }
}

impl IsrReport {
    /// Describes a response.
    pub(crate) fn new(source: IsrSource, response: &Facts, state: &State) -> IsrReport {
        IsrReport {
            source,
            at: response.pdu_ref(),
            server: response.server,
            cluster: state.cluster_at(response.server),
            knows_replicas: source != IsrSource::Log || state.host_facts(response.server.host).knows_replicas,
        }
    }
}
