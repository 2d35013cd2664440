//! Which rules look at the responses that refuse something to a client.

use super::{administration, fencing, quota, reading, records, topics};
use crate::findings::check::{Check, Rules};
use crate::rules::security::access;
use crate::schema::messages::*;

/// Rules for all responses that refuse something to a client.
pub(crate) static REFUSED: Rules =
    Rules::of_each(&RESPONSES).if_refused().only_if(|case| case.quorum_message.is_none()).checks(CHECKS);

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
    access::DENIED,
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
