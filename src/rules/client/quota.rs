//! The rule for clients that the broker slows down because of a quota.

use crate::bytes::expert::ExpertGroup::Response;
use crate::bytes::expert::Severity::Warn;
use crate::findings::check::{Check, RuleContext};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier, Until};
use crate::findings::sentence::say;
use crate::schema::messages::*;

/// Finds responses that order a pause.
pub(crate) const THROTTLED: Check = Check::new(
    Rule::new("quota_exceeded", Warn, Response, "Client is throttled by a quota")
        .until(Until::Never)
        .tier(Tier::Cause),
    throttled,
);

/// The requests that have a quota of their own (KIP-599).
const MUTATIONS: [i16; 3] = [
    CREATE_TOPICS_REQUEST.key,
    CREATE_PARTITIONS_REQUEST.key,
    DELETE_TOPICS_REQUEST.key,
];

fn throttled(context: &RuleContext, report: &mut Reporter) {
    let Some((ms, place)) = context.errors.throttle else {
        return;
    };

    let quota = match context.kind.key {
        key if key == PRODUCE_REQUEST.key => "producer_byte_rate",
        key if key == FETCH_REQUEST.key || key == SHARE_FETCH_REQUEST.key => "consumer_byte_rate",
        key if MUTATIONS.contains(&key) => "controller_mutation_rate",
        _ => "request_percentage",
    };
    if report.is_new(quota) {
        let cause = say!(
            "{client} exceeds its quota {quota} and is throttled",
            client = context.client,
            quota
        );
        report.say(
            place,
            None,
            cause,
            say!(
                "Raise the quota (kafka-configs.sh), or reduce the load. The first throttle time was {ms} ms",
                ms
            ),
        );
    }
}
