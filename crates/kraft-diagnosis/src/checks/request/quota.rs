//! A broker throttles a client because of a quota.

use kraft_protocol::schema::messages::*;
use kraft_protocol::util::TimeDelta;
use kraft_state::is_fetch_api;
use kraft_state::thresholds::SAME_EVENT;

use crate::checks::context::Context;
use crate::{
    Argument, Circumstance, Component, Detail, Extent, Failure, FailureKind, FailureSink, Recorder, any_of, api_name,
    rules, say,
};

rules! {
    /// Fires when responses to a client have a throttle time above zero, repeatedly or for a sustained period. This is
    /// harmless if the quota is meant to limit that client.
    problem THROTTLED = "throttled", "Broker throttles the client";
    /// Fires when a response to a client has a throttle time above zero. The type of quota is inferred from the API,
    /// because the response does not name it. This is harmless if the quota is meant to limit that client.
    note QUOTA_EXCEEDED = "quota_exceeded", Warn, Response, "Client is throttled by a quota";
}

/// The requests that have a quota of their own (KIP-599).
const MUTATIONS: [i16; 3] = [
    CREATE_TOPICS_REQUEST.key,
    CREATE_PARTITIONS_REQUEST.key,
    DELETE_TOPICS_REQUEST.key,
];

/// Checks whether a response has a throttle time.
pub(super) fn on_response(context: &Context, out: &mut Recorder) {
    let facts = context.facts;
    let Some((ms @ 1.., place)) = facts.errors.throttle else {
        return out.recovery(context.requests(), Detail::Whole, any_of(&[&THROTTLED]));
    };

    // The request quota applies to these, too. The response only has the longer of the two times (`KafkaApis`).
    let quota = match facts.kind.key {
        key if key == PRODUCE_REQUEST.key => "producer_byte_rate or request_percentage",
        key if is_fetch_api(key) => "consumer_byte_rate or request_percentage",
        key if MUTATIONS.contains(&key) => "controller_mutation_rate or request_percentage",
        _ => "request_percentage",
    };
    let cause = say!(
        "{client} exceeds its quota ({quota}) and is throttled",
        client = facts.client,
        quota
    );
    let remedy = say!(
        "Raise the quota (kafka-configs.sh), or reduce the load. The first throttle time was {ms} ms",
        ms
    );
    let cause = QUOTA_EXCEEDED
        .at(place, cause, remedy)
        .of(Component::Client(facts.client, None))
        .once();

    if !out.engine().depth.prepares_report() {
        out.report(cause);
        return;
    }

    let pause = TimeDelta::from_millis(ms);
    let text = say!(
        "{api} responses throttled {client} ({often}, {last_for} {pause})",
        api = api_name(facts.kind.key),
        client = facts.client,
        often = Extent::HowOften,
        last_for = Extent::LastFor,
        pause = Argument::Time(pause)
    );
    let remedy = "Check its quotas (kafka-configs.sh)";

    let failure = Failure::new(&THROTTLED, facts.pdu_ref())
        .saying(text, remedy)
        .given(Circumstance::MayBeIntended);
    // A client that is throttled for long gets few responses, so each of them counts.
    if pause >= SAME_EVENT {
        let kind = FailureKind::Throttle {
            until: facts.now + pause,
        };
        out.past_failure(context.requests(), failure.of_kind(kind))
            .because(cause);
    } else {
        out.failure(context.requests(), failure).because(cause);
    }
}
