//! Updates the state from what clients look for, and what they are told.

use foldhash::HashSet;

use crate::bytes::name::{Name, NameKind};
use crate::facts::message::Facts;
use crate::facts::metadata;
use crate::schema::values::code;
use crate::state::State;
use crate::state::client::{Producer, RefusedForward, Search};
use crate::state::topic::LASTING;

/// A client looks for a topic, a group or a transaction.
pub(crate) fn seeks(facts: &Facts, state: &mut State) {
    let Some(name) = metadata::sought(facts.kind.id, &facts.message, &state.names) else { return };
    let client = state.clients.all.entry(facts.client);
    *match name.kind() {
        NameKind::Topic => &mut client.topic,
        NameKind::Group => &mut client.sought_group,
        _ => &mut client.transaction,
    } = Some(name);
}

/// A response has both names and ids of topics.
pub(crate) fn names_topics(facts: &Facts, state: &mut State) {
    for (name, id) in metadata::topics(facts.kind.id, &facts.message) {
        if let Some(id) = id {
            state.names.name_topic(id, state.names.of(NameKind::Topic, name), facts.id);
        }
    }
}

/// A Metadata response says where the brokers are, and which topics are missing or have no leader.
pub(crate) fn is_told(facts: &Facts, state: &mut State) {
    for (id, host, port) in metadata::brokers(&facts.message) {
        state.advertised.learn(id, host, port, &state.names);
    }
    let client = state.clients.all.entry(facts.client);
    let known = client.search.filter(|search| search.goes_on(facts.now) && facts.refusals.is_empty());
    let (began, count) = known.map_or((facts.now, 0), |search| (search.began, search.count));
    client.search = Some(Search { began, last_at: facts.now, count: count.saturating_add(1) });

    let failing = || facts.refusals.with_code(LASTING).filter_map(|refusal| Some((refusal.topic?, refusal.code)));
    failing().for_each(|key| _ = state.failing_topics.get_or(key, || (facts.now, facts.id)));
    if !state.failing_topics.is_empty() {
        let failing: HashSet<(Name, i64)> = failing().collect();
        for (name, _) in metadata::topics(facts.kind.id, &facts.message) {
            let topic = state.names.of(NameKind::Topic, name);
            let keys = LASTING.iter().map(|error| (topic, *error)).filter(|key| !failing.contains(key));
            keys.for_each(|key| _ = state.failing_topics.remove(&key));
        }
    }
}

/// A producer gets its transactional id.
pub(crate) fn begins_transactions(facts: &Facts, state: &mut State) {
    let transaction = state.clients.get(facts.client).and_then(|client| client.transaction);
    if let Some(transaction) = transaction.filter(|_| facts.code() == Some(0)) {
        let again = state.clients.producers.get(&transaction).is_some_and(|before| before.client == facts.client);
        state.clients.producers.insert(transaction, Producer { client: facts.client, seen: facts.id, again });
    }
}

/// A controller answers a request that a broker has forwarded. The time counts from the first refusal.
pub(crate) fn forwarded(facts: &Facts, state: &mut State) {
    let refused = facts.request.filter(|_| facts.code() == Some(const { code("NOT_CONTROLLER") }));
    state.clients.has_refused_forwards |= refused.is_some();
    let known = &mut state.clients.all.entry(facts.client).refused_forward;
    *known = refused.map(|request| known.unwrap_or(RefusedForward { request, server: facts.server, began: facts.now }));
}
