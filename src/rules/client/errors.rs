//! The rules that know why a response refuses something to a client.

use super::{advertised, coordinator, fencing, quota, reading, records, topics, wrong_address};
use crate::findings::check::{Check, Rules};
use crate::rules::security::access;
use crate::rules::stages::is_of_clients;
use crate::schema::RESPONSE_IDS;

/// Rules for all responses that refuse something to a client.
pub(crate) static REFUSED: Rules = Rules::of_each(&RESPONSE_IDS)
    .on_errors()
    // The protocol checks know better why an invalid request fails.
    .only_if(|context| is_of_clients(context) && !context.is_request_invalid)
    .checks(CHECKS);

const CHECKS: &[Check] = &[
    access::DENIED,
    topics::MISSING,
    topics::LEADERLESS,
    advertised::MISDIRECTED,
    wrong_address::WRONG_ADDRESS,
    coordinator::NO_TOPIC,
    coordinator::NOT_CREATED,
    coordinator::NO_MEMBER,
    fencing::FENCED,
    records::REFUSED,
    records::FEW_REPLICAS,
    reading::OUT_OF_RANGE,
    reading::LOCK_EXPIRED,
    quota::THROTTLED,
];
