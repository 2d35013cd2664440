//! Updates the state from the messages with which a client bootstraps: Metadata, FindCoordinator and InitProducerId.

use std::cell::OnceCell;

use foldhash::HashSet;
use kraft_protocol::schema::error_codes::code;
use kraft_protocol::schema::messages::{CREATE_TOPICS_RESPONSE, FIND_COORDINATOR_REQUEST, OFFSET_FETCH_REQUEST};
use kraft_protocol::util::{Endpoint, Name, NameKind, TimeDelta};
use kraft_protocol::views::{FindCoordinatorResponse, MetadataRequest, MetadataResponse, View};

use super::topic_names::record_topic_names;
use crate::facts::{BrokerAddress, BrokerList, Facts, IsrUpdate, RequestInfo, metadata};
use crate::model::client::{BootstrapAttempts, RejectedForward, TopicRequests, TransactionalProducer};
use crate::model::occurrences::Occurrences;
use crate::model::partition::replicas::{IsrReport, IsrSource};
use crate::model::partition::topic::{PERSISTENT_ERRORS, UNKNOWN_TOPIC};
use crate::state::State;
use crate::thresholds::{BOOTSTRAP_INTERVAL, SAME_EVENT};

/// Applies a request that looks up a topic, a group or a transactional id. Returns the data to keep for its response.
pub(super) fn on_lookup_request(facts: &Facts, state: &mut State) -> RequestInfo {
    if let Some(request) = facts.message.cast() {
        count_topic_request(facts, request, state);
    }
    let Some(name) = metadata::lookup_key(facts.message, &state.names) else {
        return RequestInfo::Other;
    };
    let client = state.clients.all.entry(facts.client);
    match name.kind() {
        NameKind::Topic => client.topic = Some(name),
        NameKind::Group => {
            let earlier = client.coordinator_group.replace(name);
            client.has_sought_several_groups |= earlier.is_some_and(|earlier| earlier != name);
        }
        _ => {}
    }

    if facts.kind.id == FIND_COORDINATOR_REQUEST.id || facts.kind.id == OFFSET_FETCH_REQUEST.id {
        RequestInfo::Lookup(name)
    } else {
        RequestInfo::Other
    }
}

/// Adds a Metadata request to the [`TopicRequests`] of its client, or starts new ones.
fn count_topic_request(facts: &Facts, request: MetadataRequest, state: &mut State) {
    // Each new connection may begin with such requests, as with a tool that is started in a loop.
    let opened_at = state.connection(facts.connection).usage.first_request_at;
    if opened_at.is_none_or(|time| facts.now - time < SAME_EVENT) {
        return;
    }
    let topics = || request.topics().filter_map(|topic| topic.name());
    let Some(first_topic) = topics().next() else { return };

    let mut run = ongoing_topic_requests(facts, state).unwrap_or_else(|| TopicRequests {
        topic: state.names.intern(NameKind::Topic, first_topic),
        requests: Occurrences::empty_at(facts.pdu_ref()),
        allows_creation: false,
    });
    let topic = state.names.bytes(run.topic);
    if !topics().any(|name| *name == *topic) {
        return;
    }
    run.requests.record(facts.pdu_ref());
    // Before version 4, each request allows it.
    run.allows_creation = request.allow_auto_topic_creation().unwrap_or(true);
    match &mut state.clients.all.entry(facts.client).topic_requests {
        Some(known) => **known = run,
        unknown => *unknown = Some(Box::new(run)),
    }
}

/// The [`TopicRequests`] of the sender of a message. Returns `None` if it has paused or worked since the last of them.
fn ongoing_topic_requests(facts: &Facts, state: &State) -> Option<TopicRequests> {
    let client = state.clients.get(facts.client)?;
    let run = *client.topic_requests.as_deref()?;
    let last_at = run.requests.last.time;
    let has_worked = state
        .activity_of(client)
        .any(|(_, work)| work.last_request_at >= last_at);
    if has_worked || facts.now - last_at > BOOTSTRAP_INTERVAL {
        return None;
    }
    Some(run)
}

/// Records the names of the topic ids in a response, and that newly created topics are no longer missing.
/// Does nothing for a message without topic ids.
pub(super) fn record_topic_ids(facts: &Facts, state: &mut State) {
    record_topic_names(facts.message, facts.pdu_ref(), state);

    if facts.kind.id == CREATE_TOPICS_RESPONSE.id && !state.partitions.failing_topics.is_empty() {
        for created in facts
            .errors
            .successful_targets(facts.kind, &facts.message, &state.names)
        {
            state.partitions.failing_topics.remove(&(created.topic, UNKNOWN_TOPIC));
        }
    }
}

/// Applies a Metadata response: the addresses of the brokers, the cluster id, the ISRs, and the errors of topics.
pub(super) fn on_metadata_response(facts: &Facts, response: MetadataResponse, state: &mut State) {
    let mut addresses = Vec::new();
    for broker in metadata::brokers(response) {
        addresses.extend(record_advertised(&broker, facts, state));
    }
    state.endpoints.advertised.record_listing(&addresses, facts.id);
    // `Some(true) > Some(false) > None`, so once a response has shown a rack, later responses do not reset the flag.
    let view = state.cluster_view_mut(facts.connection);
    view.has_racks = view.has_racks.max(metadata::has_racks(response));
    count_bootstrap_attempt(facts, state);
    if !facts.errors.is_empty() {
        // The client has a good reason to ask again.
        state.clients.all.entry(facts.client).topic_requests = None;
    }
    if facts.is_complete {
        record_cluster(facts, response, state);
        for topic in Vec::from_iter(metadata::listed_topics(response, &state.names)) {
            state.record_topic_size(topic, facts);
        }
        record_isrs(facts, response, state);
    }
    update_failing_topics(facts, response, state);
}

/// Records the address of a broker in a response, and returns it. Returns `None` if the name table is full.
fn record_advertised(broker: &BrokerAddress, facts: &Facts, state: &mut State) -> Option<Endpoint> {
    let port = broker.port;
    let advertised = &mut state.endpoints.advertised;
    let host = advertised.record(broker.id, broker.host, port, facts.pdu_ref(), &state.names)?;
    state.relate_hosts([Endpoint::host_only(host), facts.server]);
    state.host_facts_mut(host).has_advertised = true;
    Some(Endpoint { host, port })
}

/// Counts a response that tells a client where the brokers are.
fn count_bootstrap_attempt(facts: &Facts, state: &mut State) {
    /// Responses within this time count as one, because some clients send two requests at once.
    const MIN_INTERVAL: TimeDelta = TimeDelta::from_millis(500);

    let client = state.clients.all.entry(facts.client);
    match &mut client.bootstrap {
        Some(attempts) if attempts.is_ongoing(facts.now) && facts.errors.is_empty() => {
            if facts.now - attempts.last_at >= MIN_INTERVAL {
                attempts.last_at = facts.now;
                attempts.count = attempts.count.saturating_add(1);
            }
        }
        _ => {
            client.bootstrap = Some(BootstrapAttempts {
                began: facts.now,
                last_at: facts.now,
                count: 1,
            });
        }
    }
}

/// Records the broker list and the cluster id of a Metadata response.
fn record_cluster(facts: &Facts, response: MetadataResponse, state: &mut State) {
    let client = state.clients.all.entry(facts.client);
    let brokers = BrokerList::read(response, &state.names);
    if client
        .brokers
        .as_ref()
        .is_some_and(|known| known.count != brokers.count)
    {
        client.brokers_changed_at = Some(facts.now);
    }
    client.brokers = Some(brokers);
    client.brokers_seen_in = Some(facts.pdu_ref());

    let Some(cluster) = metadata::cluster_id(response, &state.names) else {
        return;
    };
    client.record_cluster_id(cluster, facts.pdu_ref());
}

/// Records the replicas and the ISR of each partition in a Metadata response.
fn record_isrs(facts: &Facts, response: MetadataResponse, state: &mut State) {
    // The set is only built if a replica is out of sync, which is rare.
    let live_brokers = OnceCell::<HashSet<i32>>::new();
    let is_down = |id| {
        let live = live_brokers.get_or_init(|| metadata::brokers(response).map(|broker| broker.id).collect());
        !live.contains(&id)
    };

    let report = IsrReport::new(IsrSource::Metadata, facts, state);
    let mut max_replicas = 0;
    let mut has_unlisted_broker = false;
    for (topic, update) in IsrUpdate::from_metadata(response, &state.names) {
        let replica_count = update.replicas.as_ref().map_or(0, |replicas| replicas.len());
        max_replicas = max_replicas.max(replica_count);
        if !facts.errors.is_empty() {
            has_unlisted_broker |= update.replicas.iter().flatten().any(|id| is_down(*id));
        }
        if let Some(partition) = state.partitions.replicas.apply(&update, report, is_down) {
            partition.topic.get_or_insert(topic);
        }
    }
    state.host_facts_mut(facts.server.host).knows_replicas |= max_replicas > 1;
    let view = state.cluster_view_mut(facts.connection);
    view.max_replicas = view.max_replicas.max(max_replicas);
    view.has_unlisted_broker |= has_unlisted_broker;
}

/// Records the persistent topic errors in a Metadata response, and removes those that its topics no longer have.
fn update_failing_topics(facts: &Facts, response: MetadataResponse, state: &mut State) {
    let mut failing: HashSet<(Name, i64)> = HashSet::default();
    for error in facts.errors.with_code(PERSISTENT_ERRORS) {
        let Some(topic) = error.topic else { continue };
        state
            .partitions
            .failing_topics
            .get_or_insert_with((topic, error.code), || (facts.now, facts.id));
        failing.insert((topic, error.code));
    }
    if state.partitions.failing_topics.is_empty() {
        return;
    }

    for name in response.topics().filter_map(|topic| topic.name()) {
        let topic = state.names.intern(NameKind::Topic, name);
        for &code in PERSISTENT_ERRORS {
            if !failing.contains(&(topic, code)) {
                state.partitions.failing_topics.remove(&(topic, code));
            }
        }
    }
}

/// Applies a FindCoordinator response.
pub(super) fn on_find_coordinator_response(facts: &Facts, response: FindCoordinatorResponse, state: &mut State) {
    let RequestInfo::Lookup(key) = facts.request_info else {
        return;
    };
    if let Some(coordinator) = metadata::coordinator(response) {
        record_advertised(&coordinator, facts, state);
        state.record_named_coordinator(*key, coordinator.id);
    }
    count_bootstrap_attempt(facts, state);

    let client = state.clients.all.entry(facts.client);
    if !facts.errors.errors.is_empty() {
        // A client without a coordinator has a good reason to request metadata again.
        client.bootstrap = None;
        return;
    }
    client.has_producer_id_or_coordinator = true;
    if key.kind() == NameKind::Group {
        state.cluster_view_mut(facts.connection).has_group_coordinator = true;
    } else {
        state.cluster_view_mut(facts.connection).has_transaction_coordinator = true;
    }
}

/// Applies an InitProducerId response, which also ends any open transaction of the producer.
pub(super) fn on_init_producer_id_response(facts: &Facts, state: &mut State) {
    let client = state.clients.all.entry(facts.client);
    if facts.error_code() != Some(0) {
        client.bootstrap = None;
        return;
    }
    client.has_producer_id_or_coordinator = true;

    let Some(transactional_id) = state.connections.request_ids.first(NameKind::Id, facts.request) else {
        return;
    };
    client.transaction_end = facts.id;
    let previous = state.clients.producers.get(&transactional_id);
    let producer = TransactionalProducer {
        client: facts.client,
        response: facts.id,
        is_repeated: previous.is_some_and(|previous| previous.client == facts.client),
    };
    state.clients.producers.insert(transactional_id, producer);
}

/// Applies the response to a request that a broker has forwarded. Of consecutive rejections, the first is kept.
pub(super) fn on_envelope_response(facts: &Facts, state: &mut State) {
    const NOT_CONTROLLER: i64 = code("NOT_CONTROLLER");
    let broker = state.clients.all.entry(facts.client);
    match facts.request {
        Some(request) if facts.error_code() == Some(NOT_CONTROLLER) => {
            broker.rejected_forward.get_or_insert(RejectedForward {
                request,
                server: facts.server,
                began: facts.now,
            });
        }
        _ => broker.rejected_forward = None,
    }
}
