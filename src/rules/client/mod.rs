//! Rules for the clients of brokers: producers, consumers and tools.

pub mod administration;
pub mod advertised;
pub mod asked;
pub mod fencing;
pub mod quota;
pub mod reading;
pub mod records;
pub mod topics;

use crate::findings::case::{Case, Check, Facts, Rules};
use crate::findings::wording::Named;
use crate::net::pairing::{ConnectionId, Work};
use crate::schema::messages::*;
use crate::state::State;
use crate::state::client::{Client, ClientKey};

/// Rules for all responses that refuse something to a client.
pub static REFUSED: Rules =
    Rules::of_each(&RESPONSES).if_refused().only_if(|facts, _| facts.quorum_message.is_none()).checks(CHECKS);

/// What producers, consumers and administrators get, except responses to [changes](administration::RESPONSES).
const OTHERS: [u16; 33] = [
    PRODUCE_RESPONSE.id,
    FETCH_RESPONSE.id,
    LIST_OFFSETS_RESPONSE.id,
    METADATA_RESPONSE.id,
    OFFSET_COMMIT_RESPONSE.id,
    OFFSET_FETCH_RESPONSE.id,
    FIND_COORDINATOR_RESPONSE.id,
    JOIN_GROUP_RESPONSE.id,
    HEARTBEAT_RESPONSE.id,
    LEAVE_GROUP_RESPONSE.id,
    SYNC_GROUP_RESPONSE.id,
    DESCRIBE_GROUPS_RESPONSE.id,
    LIST_GROUPS_RESPONSE.id,
    CONSUMER_GROUP_HEARTBEAT_RESPONSE.id,
    SHARE_GROUP_HEARTBEAT_RESPONSE.id,
    STREAMS_GROUP_HEARTBEAT_RESPONSE.id,
    SHARE_FETCH_RESPONSE.id,
    SHARE_ACKNOWLEDGE_RESPONSE.id,
    INIT_PRODUCER_ID_RESPONSE.id,
    ADD_PARTITIONS_TO_TXN_RESPONSE.id,
    ADD_OFFSETS_TO_TXN_RESPONSE.id,
    END_TXN_RESPONSE.id,
    TXN_OFFSET_COMMIT_RESPONSE.id,
    DESCRIBE_ACLS_RESPONSE.id,
    DESCRIBE_CONFIGS_RESPONSE.id,
    DESCRIBE_LOG_DIRS_RESPONSE.id,
    DESCRIBE_CLIENT_QUOTAS_RESPONSE.id,
    DESCRIBE_USER_SCRAM_CREDENTIALS_RESPONSE.id,
    DESCRIBE_QUORUM_RESPONSE.id,
    DESCRIBE_CLUSTER_RESPONSE.id,
    DESCRIBE_TOPIC_PARTITIONS_RESPONSE.id,
    LIST_PARTITION_REASSIGNMENTS_RESPONSE.id,
    LIST_CONFIG_RESOURCES_RESPONSE.id,
];

const RESPONSES: [u16; OTHERS.len() + administration::RESPONSES.len()] = {
    let (mut all, mut i) = ([0; OTHERS.len() + administration::RESPONSES.len()], 0);
    while i < all.len() {
        all[i] = if i < OTHERS.len() { OTHERS[i] } else { administration::RESPONSES[i - OTHERS.len()] };
        i += 1;
    }
    all
};

const CHECKS: &[Check] = &[
    crate::rules::security::access::DENIED,
    topics::MISSING,
    topics::LEADERLESS,
    topics::MOVED,
    records::REFUSED,
    records::FEW_REPLICAS,
    reading::OUT_OF_RANGE,
    reading::LOCK_EXPIRED,
    quota::THROTTLED,
    fencing::FENCED,
    administration::REFUSED,
    administration::UNNEEDED,
];

/// The client that sends a request or gets a response, if it has said its client id.
fn name(facts: &Facts, state: &State) -> Option<ClientKey> {
    Some((facts.client_id(state)?, facts.client))
}

/// What is known of that client.
pub(crate) fn client<'a>(case: &Case<'a>) -> Option<&'a Client> {
    case.state.clients.get(name(case, case.state)?)
}

/// What that client does on its last connections.
fn work<'a>(case: &Case<'a>) -> impl Iterator<Item = (ConnectionId, Work)> + 'a {
    let (conversations, clients) = (case.facts.conversations, &case.facts.conversations.clients);
    let last = clients.of(case.connection, case.id).map(|name| clients.connections(name, case.client));
    last.into_iter().flatten().filter_map(|connection| Some((*connection, conversations.work(*connection)?)))
}

/// The client for a text: `orders-app`.
fn shown(case: &Case) -> String {
    name(case, case.state).map_or_else(|| "a client".to_owned(), |(name, _)| Named(name, case.state).to_string())
}

/// The topic of an error for a text: `topic orders`.
fn topic(case: &Case, refusal: &crate::facts::errors::Refusal) -> String {
    refusal.topic.map_or_else(|| "its topic".to_owned(), |topic| format!("topic {}", case.name(topic)))
}
