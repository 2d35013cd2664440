//! The rule for clients that the broker slows down because of a quota.

use super::shown;
use crate::bytes::rule::Group::Response;
use crate::bytes::rule::Severity::Warn;
use crate::bytes::rule::{Rule, Until};
use crate::findings::case::{Case, Check, Report};
use crate::schema::messages::*;

/// Finds responses that order a pause.
pub const THROTTLED: Check = Check::new(
    Rule::new("quota_exceeded", Warn, Response, "Broker slows a client down because of a quota").until(Until::Never),
    throttled,
);

/// The requests that have a quota of their own (KIP-599).
const MUTATIONS: [i16; 3] = [CREATE_TOPICS_REQUEST.key, CREATE_PARTITIONS_REQUEST.key, DELETE_TOPICS_REQUEST.key];

fn throttled(case: &Case, report: &mut Report) {
    let Some((ms, place)) = case.refusals.throttled else { return };
    let client = shown(case);
    let quota = match case.kind.key {
        key if key == PRODUCE_REQUEST.key => "producer_byte_rate",
        key if key == FETCH_REQUEST.key || key == SHARE_FETCH_REQUEST.key => "consumer_byte_rate",
        key if MUTATIONS.contains(&key) => "controller_mutation_rate",
        _ => "request_percentage",
    };
    let cause = format!("{client} exceeds its quota {quota}, so brokers slow it down");
    let remedy = format!("Raise the quota (kafka-configs.sh), or use less. The first pause took {ms} ms");
    report.find_once((&client, quota), place, None, cause, remedy);
}
