//! Follows the registrations of nodes, and the levels of features.

use std::sync::Arc;

use kraft_protocol::bytes::ByteRange;
use kraft_protocol::util::NameKind;
use kraft_protocol::util::limits::{self, REGISTRATION_ENTRIES};
use kraft_protocol::views::{
    ApiVersionsResponse, BrokerHeartbeatRequest, BrokerRegistrationRequest, BrokerRegistrationResponse,
    ControllerRegistrationRequest, MetadataResponse, UpdateFeaturesResponse, View,
};

use super::topics::digest_of;
use crate::facts::image::{FeatureRange, MetadataChange, NodeProfile, NodeRole};
use crate::facts::versions::MAX_FEATURES;
use crate::facts::{Facts, MessageContent, RequestInfo};
use crate::model::image::observed::{ServerFeatures, UpdatedLevel};
use crate::state::State;

/// Keeps the content of a registration, which only counts for the cluster once it is accepted.
pub(super) fn on_broker_registration(facts: &Facts, request: BrokerRegistrationRequest, state: &mut State) {
    let (Some((cluster, id)), Some(incarnation), Some(listeners)) =
        (facts.broker(), request.incarnation_id(), request.listeners().range())
    else {
        return;
    };
    // A broker that is rejected repeats its request many times.
    let process = (state.node_in(cluster, id), incarnation);
    let len = facts.message.pdu().len() as u32 - listeners.at;
    let digest = digest_of(facts.message, ByteRange { len, ..listeners });
    let profiles = &mut state.images.profiles;
    if profiles.get_mut(&process).is_none_or(|(known, _)| *known != digest)
        && let Some(profile) = NodeProfile::read(request.into(), &state.names)
    {
        profiles.insert(process, (digest, Arc::new(profile)));
    }
}

pub(super) fn on_registration_response(facts: &Facts, response: BrokerRegistrationResponse, state: &mut State) {
    let (RequestInfo::Registration(request), Some(0)) = (facts.request_info, facts.error_code()) else {
        return;
    };
    let node = state.node_in(request.cluster(), request.broker);
    let profile = state.images.profile_of(node, request.incarnation).cloned();
    let nodes = &mut state.images.observed.entry(node.cluster).nodes;
    if let Some(broker) = nodes.restart(NodeRole::Broker, node.id, facts.frame) {
        broker.epoch = response.broker_epoch();
        broker.profile = profile;
    }
}

/// A controller is part of its quorum whatever the response is, so the request suffices.
pub(super) fn on_controller_registration(facts: &Facts, request: ControllerRegistrationRequest, state: &mut State) {
    let (observed, names) = state.observed_mut(facts);
    if let Some(id) = request.controller_id()
        && let Some(controller) = observed.nodes.restart(NodeRole::Controller, id, facts.frame)
    {
        controller.profile = NodeProfile::read(request.into(), names).map(Arc::new);
    }
}

/// Records the directories that a broker reports as failed.
pub(super) fn on_heartbeat(facts: &Facts, request: BrokerHeartbeatRequest, state: &mut State) {
    let MessageContent::Heartbeat(heartbeat) = facts.content else {
        return;
    };
    if request.offline_log_dirs().next().is_none() {
        return;
    }
    let cluster = state.cluster_key(heartbeat.cluster);
    let nodes = &mut state.images.observed.entry(cluster).nodes;
    if let Some(broker) = nodes.broker(heartbeat.broker, Some(heartbeat.epoch), facts.frame) {
        broker.offline = request.offline_log_dirs().take(REGISTRATION_ENTRIES).collect();
    }
}

pub(super) fn on_api_versions(facts: &Facts, response: ApiVersionsResponse, state: &mut State) {
    /// The first version that lists the features that can be at level 0.
    const LISTS_ALL_FEATURES: i16 = 4;

    let (MessageContent::ApiVersions(versions), Some(0)) = (facts.content, facts.error_code()) else {
        return;
    };
    let supported = response.supported_features().take(MAX_FEATURES).filter_map(|feature| {
        Some(FeatureRange {
            name: state.names.intern(NameKind::Keyword, feature.name()?),
            min: feature.min_version()?,
            max: feature.max_version()?,
        })
    });
    let mut supported: Box<[FeatureRange]> = supported.collect();
    if supported.is_empty() {
        return;
    }
    // An older client learns less than an earlier one has.
    let mut lists_all = facts.version >= LISTS_ALL_FEATURES;
    if let Some(known) = state.images.servers.get(&facts.server)
        && known.lists_all
        && !lists_all
        && supported.iter().all(|range| known.supported.contains(range))
    {
        supported.clone_from(&known.supported);
        lists_all = true;
    }

    let levels = match &state.connection(facts.connection).session.finalized_features {
        Some((response, levels)) if *response == facts.id => Some(levels.clone()),
        _ => None,
    };
    // A client does not know the id of its bootstrap server.
    let node = state.connection(facts.connection).session.expected_node;
    let node = node.or_else(|| state.images.servers.get(&facts.server)?.node);
    let features = ServerFeatures {
        role: if versions.is_controller_listener() {
            NodeRole::Controller
        } else {
            NodeRole::Broker
        },
        node,
        supported,
        lists_all,
        finalized: response.finalized_features_epoch().zip(levels),
        frame: facts.frame,
    };
    state.images.servers.insert(facts.server, features);
}

/// Applies the feature levels or the removal of a node that a response confirms.
pub(super) fn on_admin_response(facts: &Facts, state: &mut State) {
    let (Some(request), Some(0)) = (facts.request_info.admin(), facts.error_code()) else {
        return;
    };
    let cluster = state.cluster_of_exchange(facts);
    let log_end = state.images.logs.get(&cluster).map_or(0, |log| log.end_offset());
    let (observed, names) = state.observed_mut(facts);
    // Before version 2, each feature has its own result.
    let has_failed = |feature| {
        let response = facts.message.cast::<UpdateFeaturesResponse>();
        let mut results = response.into_iter().flat_map(|response| response.results());
        results.any(|result| result.error_code() != Some(0) && result.feature() == Some(&*names.bytes(feature)))
    };
    let frame = facts.frame;
    for change in &request.image_changes {
        match *change {
            MetadataChange::FeatureLevel(feature, level) if !has_failed(feature) => {
                if observed.levels.len() < MAX_FEATURES || observed.levels.contains_key(&feature) {
                    observed.levels.insert(feature, UpdatedLevel { level, frame, log_end });
                }
            }
            MetadataChange::Unregistered(role, id) => observed.nodes.unregister(role, id, frame),
            _ => {}
        }
    }
}

/// Records the brokers that a Metadata response lists.
pub(super) fn on_metadata(facts: &Facts, response: MetadataResponse, state: &mut State) {
    let Some(range) = response.brokers().range() else {
        return;
    };
    let digest = digest_of(facts.message, range);
    let (observed, names) = state.observed_mut(facts);
    if std::mem::replace(&mut observed.brokers_digest, digest) == digest {
        return;
    }
    observed.listed_brokers.clear();
    for broker in response.brokers().take(limits::BROKERS) {
        let Some(id) = broker.node_id() else { continue };
        observed.listed_brokers.push(id);
        observed
            .racks
            .insert(id, broker.rack().map(|rack| names.intern(NameKind::Rack, rack)));
    }
}
