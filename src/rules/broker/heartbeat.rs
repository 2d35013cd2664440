//! Rules for BrokerHeartbeat.

use super::response::timeout;
use crate::bytes::expert::ExpertGroup::{Request, Response, Sequence};
use crate::bytes::expert::Severity::{Error, Note, Warn};
use crate::bytes::tape::ByteRange;
use crate::facts::message::{MessageContent, RequestInfo};
use crate::facts::registration::{HeartbeatRequest, HeartbeatResponse, offline_directories};
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier, Until};
use crate::findings::sentence::{Argument, say};
use crate::findings::subject::{Subject, Who};
use crate::rules::until;
use crate::schema::error_codes;
use crate::schema::messages::{BROKER_HEARTBEAT_REQUEST as REQUEST, BROKER_HEARTBEAT_RESPONSE as RESPONSE};
use crate::state::State;
use crate::state::broker::LastHeartbeat;
use crate::state::heartbeat::SessionEnd;
use crate::state::occurrences::Occurrences;
use crate::thresholds::PATIENCE;
use crate::util::pdu::PduId;

/// Rules for the request.
pub(crate) static ASKED: Rules = Rules::of(&REQUEST).checks(REQUEST_CHECKS);

/// Rules for the response.
pub(crate) static ANSWERED: Rules = Rules::of(&RESPONSE).checks(RESPONSE_CHECKS);

/// The rules of the request.
const REQUEST_CHECKS: &[Check] = &[
    Check::new(
        Rule::new(
            "heartbeat_gap",
            Warn,
            Sequence,
            "No heartbeat for longer than the session timeout",
        )
        .until(until::UNFENCED),
        heartbeat_gap,
    ),
    Check::new(
        Rule::new("stale_epoch", Warn, Sequence, "Heartbeat with an outdated broker epoch").until(Until::Succeeds),
        stale_epoch,
    ),
    Check::new(
        Rule::new("log_dir_offline", Warn, Request, "Log directory has failed").mark(),
        log_dir_offline,
    ),
];

/// The rules of the response.
const RESPONSE_CHECKS: &[Check] = &[
    Check::new(
        Rule::new(
            "stale_broker_epoch",
            Error,
            Response,
            "Broker epoch is unknown to the controller",
        ),
        stale_broker_epoch,
    )
    .on_error(STALE_BROKER_EPOCH),
    Check::new(
        Rule::new("still_fenced", Warn, Sequence, "Broker stays fenced").until(until::UNFENCED),
        still_fenced,
    ),
    Check::new(
        Rule::new("shutdown_pending", Note, Sequence, "Controlled shutdown takes long")
            .tier(Tier::Cause)
            .until(Until::Shown(has_shut_down)),
        shutdown_pending,
    ),
];

const STALE_BROKER_EPOCH: i64 = error_codes::code("STALE_BROKER_EPOCH");

const BROKER_EPOCH: u16 = REQUEST.ord("BrokerEpoch");

/// Detects a heartbeat that comes after the session has ended. Returns the previous heartbeat, and how the session ended.
pub(crate) fn late_heartbeat(context: &RuleContext) -> Option<(PduId, SessionEnd)> {
    let (Some(previous), MessageContent::Heartbeat(heartbeat)) = (context.broker?.heartbeat, context.content) else {
        return None;
    };
    let LastHeartbeat { request, history } = previous;
    // If the epoch has changed, the broker has restarted in between.
    if heartbeat.epoch != history.last.epoch {
        return None;
    }
    // A controller that restarts starts new sessions, so no broker is fenced.
    let was_cut_off = context
        .state
        .servers
        .cut_off_at
        .is_some_and(|cut_off_at| cut_off_at > history.last.time);
    match context.state.session_end(heartbeat.cluster, &history)? {
        SessionEnd::TimedOut(_) if was_cut_off => None,
        end => Some((request, end)),
    }
}

fn heartbeat_gap(context: &RuleContext, report: &mut Reporter) {
    let Some((previous, end)) = late_heartbeat(context) else {
        return;
    };
    let id = broker(context);
    let cause = match end {
        SessionEnd::FencedInLog(_) => say!("Broker {id} was fenced, because it sent no heartbeat in time", id),
        SessionEnd::TimedOut(_) => say!(
            "Broker {id} was likely fenced, because it sent no heartbeat within the session timeout ({timeout})",
            id,
            timeout = timeout(context)
        )
        .likely(),
    };
    report.find(
        ByteRange::WHOLE_PDU,
        Some(previous),
        cause,
        "Was it paused, or the controller overloaded?",
    );
}

/// The id of the broker.
fn broker(context: &RuleContext) -> i32 {
    context.subject.map_or(-1, |(_, id)| id)
}

fn stale_epoch(context: &RuleContext, report: &mut Reporter) {
    let accepted = context.broker.and_then(|broker| broker.accepted);
    let found = context.message.find(BROKER_EPOCH);
    if let (Some(accepted), Some((found, epoch))) = (accepted, found.and_then(|found| Some((found, found.int()?)))) {
        if epoch != accepted.epoch {
            let id = broker(context);
            report.find_once(
                (context.subject, epoch),
                found.range(),
                Some(accepted.response),
                say!(
                    "Heartbeat of broker {id} does not have the epoch of its registration: likely rejected with \
                     STALE_BROKER_EPOCH (77)",
                    id
                )
                .likely(),
                "",
            );
        }
    }
}

/// Every heartbeat contains all failed directories, but each one is reported only once.
fn log_dir_offline(context: &RuleContext, report: &mut Reporter) {
    let is_new = |(id, _): &([u8; 16], ByteRange)| {
        context
            .broker
            .is_none_or(|broker| !broker.offline_directories.contains(id))
    };
    for (id, place) in offline_directories(&context.message).filter(is_new) {
        let cause = say!(
            "Log directory {directory} of broker {broker} has failed",
            directory = Argument::Uuid(id),
            broker = broker(context)
        );
        report.find(place, None, cause, "Check the broker's log and the disk");
    }
}

/// The heartbeat that a response answers.
fn beat<'a>(context: &RuleContext<'a>) -> Option<&'a HeartbeatRequest> {
    if let RequestInfo::Heartbeat(beat) = context.facts.request_info {
        Some(beat)
    } else {
        None
    }
}

/// The response, unless it has an error.
fn answer(context: &RuleContext) -> Option<HeartbeatResponse> {
    if let (MessageContent::HeartbeatResponse(answer), Some(0)) = (context.content, context.error_code()) {
        Some(*answer)
    } else {
        None
    }
}

fn stale_broker_epoch(context: &RuleContext, report: &mut Reporter) {
    let place = context.error_range();
    let id = broker(context);
    let given = context.broker.and_then(|broker| broker.accepted);
    let sent = beat(context).map(|beat| beat.epoch);
    let cause = (context.subject, sent, given.map(|given| Some(given.epoch) == sent));
    match (given, sent) {
        (Some(given), Some(sent)) if given.epoch == sent => report.find_once(
            cause,
            place,
            Some(given.response),
            say!("The registration of broker {id} was replaced or removed: the controller no longer knows its epoch", id),
            "",
        ),
        (Some(given), Some(_)) => report.find_once(
            cause,
            place,
            Some(given.response),
            say!("Broker {id} uses an old epoch: either an older process sent this heartbeat, or the broker missed its new epoch", id),
            "",
        ),
        _ => report.find_once(
            cause,
            place,
            None,
            say!("The controller does not know broker {id} or its epoch", id),
            "The registration was not captured",
        ),
    }
}

/// Reported once for each time that a broker stays fenced. A broker asks to stay fenced until it has caught up. Therefore, the
/// time counts from the first response that leaves it fenced, whatever the broker asks for.
fn still_fenced(context: &RuleContext, report: &mut Reporter) {
    let (Some(fenced), Some(beat), Some(answer)) = (
        context.broker.and_then(|broker| broker.fenced),
        beat(context),
        answer(context),
    ) else {
        return;
    };
    let (Some((true, place)), false) = (answer.is_fenced, beat.wants_shutdown) else {
        return;
    };
    if context.now - fenced.began >= PATIENCE && beat.epoch == fenced.epoch {
        let id = beat.broker;
        let (why, remedy) = match answer.is_caught_up {
            true if beat.wants_fence => (": it has caught up, but it is still starting", "See its log"),
            true => (
                ", although it has caught up and asks to be unfenced",
                "Check the controller's log",
            ),
            false if beat.offset <= fenced.offset => stuck(context, beat),
            // Since Kafka 3.3, a broker has caught up when it has reached its own registration. Before, it had to reach the end
            // of the log (KAFKA-13959).
            false if beat.offset >= beat.epoch && is_log_longer(context, beat) => (
                ": the metadata log grows as fast as the broker reads it (KAFKA-13959)",
                "",
            ),
            false if beat.offset >= beat.epoch => (
                ": it never catches up with the metadata log",
                "Does the log grow faster (KAFKA-13959)?",
            ),
            false => (
                ": it is still catching up with the metadata log and has not reached its registration",
                "",
            ),
        };
        let cause = say!("Broker {id} stays fenced{why}", id, why);
        report.find_once(fenced.response, place, Some(fenced.response), cause, remedy);
    }
}

/// Whether the metadata log is known to go on after what the broker has read.
fn is_log_longer(context: &RuleContext, beat: &HeartbeatRequest) -> bool {
    let quorum = context
        .state
        .quorum_of(beat.cluster)
        .and_then(|cluster| context.state.quorums.get(cluster));
    quorum
        .and_then(|quorum| quorum.high_watermark())
        .is_some_and(|end| end > beat.offset)
}

/// Why a broker does not get on in the metadata log, and what to do: it does not process the records, or does not receive them.
fn stuck(context: &RuleContext, beat: &HeartbeatRequest) -> (&'static str, &'static str) {
    let quorums = &context.state.quorums;
    let node = context
        .state
        .quorum_of(beat.cluster)
        .and_then(|cluster| quorums.node(cluster, beat.broker));
    let is_stuck = ": it is stuck in the metadata log";
    // A Fetch request contains the offset after the last record.
    match node.and_then(|node| node.log_end_offset) {
        _ if node.is_some_and(|node| node.has_fetch_error) => (
            ": its Fetch requests for the metadata log fail",
            "Compare its epoch and its log with those of the controllers",
        ),
        Some(next) if next > beat.offset.saturating_add(1) => {
            (": it fetches the metadata log, but does not process it", "See its log")
        }
        _ if is_log_longer(context, beat) => (is_stuck, "Can it reach the controllers? Is its node.id a controller's?"),
        _ => (is_stuck, "Can it reach the controllers?"),
    }
}

/// Reported once per shutdown.
fn shutdown_pending(context: &RuleContext, report: &mut Reporter) {
    let (Some((first, since)), Some(answer)) =
        (context.broker.and_then(|broker| broker.shutting_down), answer(context))
    else {
        return;
    };
    let Some((false, place)) = answer.should_shut_down else {
        return;
    };
    if context.now - since >= PATIENCE {
        let id = broker(context);
        report.find_once(first, place,
            Some(first),
            say!("Broker {id} still waits to shut down: partition leaders are being moved, or another broker is behind in the \
                 metadata log", id),
            "",
        );
    }
}

fn has_shut_down(subject: &Subject, _: &Occurrences, state: &State) -> bool {
    let Who::Broker(cluster, id) = subject.who else {
        return false;
    };
    state
        .latest_broker(cluster, id)
        .is_some_and(|broker| broker.shutting_down.is_none())
}
