//! Updates the state from what clients look for, and what they are told.

use std::cell::OnceCell;

use foldhash::HashSet;

use crate::bytes::name::{Name, NameKind};
use crate::bytes::time::TimeDelta;
use crate::facts::message::{Facts, RequestInfo};
use crate::facts::metadata::{self, BrokerList};
use crate::facts::replicas::IsrUpdate;
use crate::schema::error_codes::code;
use crate::schema::messages::{CREATE_TOPICS_RESPONSE, FIND_COORDINATOR_REQUEST, OFFSET_FETCH_REQUEST};
use crate::state::State;
use crate::state::client::{BootstrapAttempts, RejectedForward, TransactionalProducer};
use crate::state::replicas::IsrSource;
use crate::state::topic::{PERSISTENT_ERRORS, UNKNOWN_TOPIC};

/// A client looks for a topic, a group or a transaction.
pub(crate) fn on_lookup_request(facts: &Facts, state: &mut State) -> RequestInfo {
    let Some(name) = metadata::lookup_key(facts.kind.id, &facts.message, &state.names) else {
        return RequestInfo::Other;
    };
    let client = state.clients.all.entry(facts.client);
    *match name.kind() {
        NameKind::Topic => &mut client.topic,
        NameKind::Group => &mut client.coordinator_group,
        _ => &mut client.transactional_id,
    } = Some(name);
    if [FIND_COORDINATOR_REQUEST.id, OFFSET_FETCH_REQUEST.id].contains(&facts.kind.id) {
        RequestInfo::Lookup(name)
    } else {
        RequestInfo::Other
    }
}

/// A response has both names and ids of topics.
pub(crate) fn record_topic_ids(facts: &Facts, state: &mut State) {
    for (name, id) in metadata::topics(facts.kind.id, &facts.message) {
        if let Some(id) = id {
            state
                .names
                .record_topic_name(id, state.names.intern(NameKind::Topic, name), facts.id);
        }
    }
    if facts.kind.id == CREATE_TOPICS_RESPONSE.id && !state.failing_topics.is_empty() {
        let created = facts
            .errors
            .successful_targets(facts.kind, &facts.message, &state.names);
        created
            .iter()
            .for_each(|target| _ = state.failing_topics.remove(&(target.topic, UNKNOWN_TOPIC)));
    }
}

/// A Metadata response says where the brokers are, and which topics are missing or have no leader.
pub(crate) fn on_metadata_response(facts: &Facts, state: &mut State) {
    learn_addresses(facts, state);
    if facts.is_complete {
        learn_cluster(facts, state);
        learn_replicas(facts, state);
    }

    let failing = || {
        facts
            .errors
            .with_code(PERSISTENT_ERRORS)
            .filter_map(|refusal| Some((refusal.topic?, refusal.code)))
    };
    failing().for_each(|key| _ = state.failing_topics.get_or_insert_with(key, || (facts.now, facts.id)));
    if !state.failing_topics.is_empty() {
        let failing: HashSet<(Name, i64)> = failing().collect();
        for (name, _) in metadata::topics(facts.kind.id, &facts.message) {
            let topic = state.names.intern(NameKind::Topic, name);
            let keys = PERSISTENT_ERRORS
                .iter()
                .map(|error| (topic, *error))
                .filter(|key| !failing.contains(key));
            keys.for_each(|key| _ = state.failing_topics.remove(&key));
        }
    }
}

/// Records where the brokers are, and that a client has asked for them once more.
fn learn_addresses(facts: &Facts, state: &mut State) {
    /// Some clients ask twice at once.
    const AT_ONCE: TimeDelta = TimeDelta::from_millis(500);
    for (id, host, port) in metadata::addresses(facts.kind.id, &facts.message) {
        state.advertised.record(id, host, port, &state.names);
    }
    let search = &mut state.clients.all.entry(facts.client).bootstrap;
    *search = Some(
        match search.filter(|search| search.is_ongoing(facts.now) && facts.errors.is_empty()) {
            Some(known) if facts.now - known.last_at < AT_ONCE => known,
            Some(known) => BootstrapAttempts {
                last_at: facts.now,
                count: known.count.saturating_add(1),
                ..known
            },
            None => BootstrapAttempts {
                began: facts.now,
                last_at: facts.now,
                count: 1,
            },
        },
    );
}

fn learn_cluster(facts: &Facts, state: &mut State) {
    let client = state.clients.all.entry(facts.client);
    client.brokers = Some(BrokerList::read(&facts.message, &state.names));
    if let Some(cluster) = metadata::cluster_id(&facts.message, &state.names) {
        client.record_cluster_id(cluster, facts.pdu_ref());
        state.clients.has_two_clusters |= client.other_cluster.is_some();
        state.servers.all.entry(facts.server).broker_of = Some(cluster);
    }
}

fn learn_replicas(facts: &Facts, state: &mut State) {
    let running = OnceCell::<HashSet<i32>>::new();
    let is_down = |id| {
        !running
            .get_or_init(|| metadata::brokers(&facts.message).map(|(id, ..)| id).collect())
            .contains(&id)
    };
    for (topic, news) in IsrUpdate::from_metadata(&facts.message) {
        if let Some(known) = state
            .replicas
            .apply(&news, IsrSource::Metadata, facts.pdu_ref(), is_down)
        {
            known
                .topic
                .get_or_insert_with(|| state.names.intern(NameKind::Topic, topic));
        }
    }
}

/// A client is told who its coordinator is, or that there is none.
pub(crate) fn on_find_coordinator_response(facts: &Facts, state: &mut State) {
    let RequestInfo::Lookup(name) = facts.request_info else {
        return;
    };
    learn_addresses(facts, state);
    let is_found = facts.errors.errors.is_empty();
    let client = state.clients.all.entry(facts.client);
    // Without a coordinator it has a reason to ask for the brokers again.
    client.bootstrap.take_if(|_| !is_found);
    client.is_ready_to_work |= is_found;
    state.clients.has_coordinators[usize::from(name.kind() != NameKind::Group)] |= is_found;
}

/// A producer gets its id, and its transactional id if it has one.
pub(crate) fn on_init_producer_id_response(facts: &Facts, state: &mut State) {
    let is_served = facts.error_code() == Some(0);
    let client = state.clients.all.entry(facts.client);
    client.bootstrap.take_if(|_| !is_served);
    if is_served {
        client.is_ready_to_work = true;
        client.transaction_end = facts.id;
    }
    if let Some(transaction) = client.transactional_id.filter(|_| is_served) {
        let again = state
            .clients
            .producers
            .get(&transaction)
            .is_some_and(|before| before.client == facts.client);
        state.clients.producers.insert(
            transaction,
            TransactionalProducer {
                client: facts.client,
                response: facts.id,
                is_repeated: again,
            },
        );
    }
}

/// A controller answers a request that a broker has forwarded. The time counts from the first refusal.
pub(crate) fn on_envelope_response(facts: &Facts, state: &mut State) {
    let refused = facts
        .request
        .filter(|_| facts.error_code() == Some(const { code("NOT_CONTROLLER") }));
    state.clients.has_rejected_forwards |= refused.is_some();
    let known = &mut state.clients.all.entry(facts.client).rejected_forward;
    *known = refused.map(|request| {
        known.unwrap_or(RejectedForward {
            request,
            server: facts.server,
            began: facts.now,
        })
    });
}
