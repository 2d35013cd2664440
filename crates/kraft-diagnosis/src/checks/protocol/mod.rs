//! A message is valid if Kafka, or its Java client, accepts it.
//!
//! A violation is a problem at its first occurrence, so a check must be certain. Deviations that real peers tolerate are
//! only notes of the decoder. Each file names the classes of Kafka that have its checks.

pub(crate) mod batches;
pub(crate) mod closing;
pub(crate) mod context;
pub mod encoding;
pub mod metadata;
pub mod order;
pub mod partitions;
pub mod subscription;
pub mod values;
pub mod versions;

use std::sync::Arc;

use foldhash::HashMap;
use kraft_protocol::util::{Direction, FindingId, PduRef};
use kraft_state::State;
use kraft_state::facts::TopicPartition;
use kraft_state::thresholds::RESPONSE_TIMEOUT;

use crate::checks::context::Context;
use crate::checks::delivery::reader::{FETCH_STALLED, REDELIVERED};
use crate::checks::delivery::stuck::{COMMITS_STOPPED, CONSUMER_RESTART_LOOP, GROUP_STUCK, REFETCH_LOOP};
use crate::checks::giving_up::ClientSuccesses;
use crate::checks::protocol::context::CheckedPdu;
use crate::{
    Attributes, Component, Detail, Engine, Episode, FailureSink, Finalizer, Finding, FindingOrigin, PeerReaction,
    Recorder, Rule,
};

/// The rules of each file.
pub(super) static RULES: &[&[&Rule]] = &[
    batches::RULES,
    closing::RULES,
    encoding::RULES,
    metadata::RULES,
    order::RULES,
    partitions::RULES,
    subscription::RULES,
    values::RULES,
    versions::RULES,
];

/// Records a violation in a PDU, as a symptom of its sender.
#[cold]
pub fn report(violation: Finding, pdu: &CheckedPdu, at: PduRef, engine: &mut Engine) -> FindingId {
    let component = match pdu.direction {
        Direction::Request => Component::Client(pdu.client, pdu.api.map(|api| api.key)),
        Direction::Response => Component::Endpoint {
            client_host: pdu.client.host,
            server: pdu.server,
        },
    };
    let origin = FindingOrigin {
        location: at.into(),
        event: None,
        component,
        attributes: Attributes {
            client: Some(pdu.client),
            server: Some(pdu.server),
            ..Attributes::default()
        },
    };
    let mut out = Recorder::new(engine, pdu.state, origin);
    match pdu.direction {
        Direction::Request if violation.rule.needs_reaction => {
            out.report_for(Detail::Version(pdu.version()), violation)
        }
        Direction::Request => out.report(violation),
        Direction::Response => out.report_for(Detail::Client(pdu.client), violation),
    }
}

/// A response shows that a server accepts the version of its request.
pub(super) fn on_message(context: &Context, out: &mut Recorder) {
    if context.facts.direction == Direction::Response {
        out.recovery(context.requests(), Detail::Version(context.facts.version), |_| true);
    }
}

/// Ends the violations that have passed, and lets invalid responses explain the readers that make no progress.
pub(super) fn at_end(state: &State, successes: &ClientSuccesses, out: &mut Finalizer) {
    encoding::at_end(successes, out);
    metadata::at_end(state, out);
    subscription::at_end(out);
    let mut invalid: HashMap<TopicPartition, Arc<Episode>> = HashMap::default();
    for episode in out.engine().episodes().filter(|episode| episode.is_open()) {
        let reaction = episode.failure.symptom.violation;
        if let (Some(PeerReaction::Stalls), Some(target)) = (reaction, episode.failure.attributes.target) {
            let latest = invalid.entry(target).or_insert_with(|| Arc::clone(episode));
            if latest.failure.last.pdu < episode.failure.last.pdu {
                *latest = Arc::clone(episode);
            }
        }
    }
    let stalls = [
        &FETCH_STALLED,
        &REFETCH_LOOP,
        &REDELIVERED,
        &GROUP_STUCK,
        &COMMITS_STOPPED,
        &CONSUMER_RESTART_LOOP,
    ];
    out.add_causes(&stalls, |stall, _| {
        // A violation never ends, but a reader that has gone on after it is stuck for another reason.
        let explains = |violation: &&Arc<Episode>| {
            violation.failure.first.pdu <= stall.failure.last.pdu
                && stall.failure.first.at.time - violation.failure.last.at.time <= RESPONSE_TIMEOUT
        };
        let violation = stall.component.target().and_then(|target| invalid.get(&target));
        violation
            .filter(explains)
            .map_or_default(|violation| violation.causes.to_vec())
    });
}
