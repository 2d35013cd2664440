//! Updates the state of clusters that the tables show. Only a report needs it.

mod directories;
mod nodes;
mod topics;

use kraft_protocol::util::NameTable;
use kraft_protocol::views::Body;

use crate::facts::Facts;
use crate::model::ids::ClusterKey;
use crate::model::image::logged::LoggedImage;
use crate::model::image::observed::ObservedImage;
use crate::state::State;

/// Applies a message, after the other updates.
#[inline]
pub fn apply(facts: &Facts, state: &mut State) {
    // Most messages have partitions. A list that is cut off would look like a shorter one.
    if facts.partitions.is_empty() && facts.is_complete {
        apply_other(facts, state);
    }
}

fn apply_other(facts: &Facts, state: &mut State) {
    match Body::new(facts.message) {
        Body::BrokerRegistrationRequest(request) => nodes::on_broker_registration(facts, request, state),
        Body::BrokerRegistrationResponse(response) => nodes::on_registration_response(facts, response, state),
        Body::ControllerRegistrationRequest(request) => nodes::on_controller_registration(facts, request, state),
        Body::BrokerHeartbeatRequest(request) => nodes::on_heartbeat(facts, request, state),
        Body::ApiVersionsResponse(response) => nodes::on_api_versions(facts, response, state),
        Body::UpdateFeaturesResponse(_) | Body::UnregisterBrokerResponse(_) | Body::UnregisterControllerResponse(_) => {
            nodes::on_admin_response(facts, state);
        }
        Body::MetadataResponse(response) => {
            nodes::on_metadata(facts, response, state);
            topics::on_descriptions(facts, response.into(), state);
        }
        Body::DescribeTopicPartitionsResponse(response) => topics::on_descriptions(facts, response.into(), state),
        Body::DescribeConfigsResponse(response) => topics::on_configs(facts, response, state),
        Body::CreateTopicsResponse(response) => topics::on_creations(facts, response, state),
        Body::DeleteTopicsResponse(_) | Body::AlterConfigsResponse(_) | Body::IncrementalAlterConfigsResponse(_) => {
            topics::on_admin_response(facts, state);
        }
        Body::DescribeLogDirsResponse(response) => directories::on_response(facts, response, state),
        _ => {}
    }
}

impl State {
    /// Takes over the state that Kafka's own files show, in place of a capture.
    pub fn set_logged_image(&mut self, image: LoggedImage) {
        let cluster = self.unknown_cluster();
        self.images.logs.entry(cluster).settled.image = image;
        self.images.is_from_files = true;
    }

    /// The cluster of the server that a message is exchanged with.
    fn cluster_of_exchange(&self, facts: &Facts) -> ClusterKey {
        match self.connection(facts.connection).parties.cluster() {
            Some(id) => self.key_for_id(id, facts.server.host),
            None => self.cluster_key(self.cluster_of_log(facts.connection)),
        }
    }

    /// What was observed of that cluster, and the names.
    fn observed_mut(&mut self, facts: &Facts) -> (&mut ObservedImage, &NameTable) {
        let cluster = self.cluster_of_exchange(facts);
        (self.images.observed.entry(cluster), &self.names)
    }
}
