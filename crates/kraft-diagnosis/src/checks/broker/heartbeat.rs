//! A heartbeat has an old epoch, or names a log directory that has failed.

use kraft_protocol::schema::error_codes;
use kraft_protocol::views::BrokerHeartbeatRequest;
use kraft_state::facts::{HeartbeatRequest, HeartbeatResponse, MessageContent, RequestInfo, offline_directories};

use super::request::place;
use crate::checks::context::Context;
use crate::{Argument, Finding, LIKELY, Recorder, node_id, rules, say};

rules! {
    /// Fires when the broker epoch in a BrokerHeartbeat request differs from the one in that broker's last accepted
    /// registration in the capture. It is harmless if the capture has missed a later registration.
    note STALE_EPOCH = "stale_epoch", Warn, Sequence, "Heartbeat with another broker epoch than the captured registration", can_end;
    /// Fires when a BrokerHeartbeat request lists a log directory as offline, or when the whole metadata log shows that a
    /// broker runs without the directory of some of its replicas. The directory may have failed before the capture began.
    problem LOG_DIR_OFFLINE = "log_dir_offline", Warn, Request, "Log directory has failed";
    /// Fires when a controller rejects a BrokerHeartbeat request with STALE_BROKER_EPOCH, whether or not the broker's
    /// registration was captured.
    cause EPOCH_UNKNOWN = "stale_broker_epoch", Error, Response, "Broker epoch is unknown to the controller";
}

const STALE_BROKER_EPOCH: i64 = error_codes::code("STALE_BROKER_EPOCH");

/// Checks a BrokerHeartbeat request.
pub(super) fn on_request(context: &Context, request: BrokerHeartbeatRequest, out: &mut Recorder) {
    stale_epoch(context, request, out);
    log_dir_offline(context, request, out);
}

/// The reason why a heartbeat is rejected.
pub(super) fn cause(context: &Context) -> Option<Finding> {
    (context.facts.error_code()? == STALE_BROKER_EPOCH).then(|| stale_broker_epoch(context))
}

pub(super) fn broker_id(context: &Context) -> i32 {
    context.subject.map_or(-1, |(_, id)| id)
}

fn stale_epoch(context: &Context, request: BrokerHeartbeatRequest, out: &mut Recorder) {
    let accepted = context.broker.and_then(|broker| broker.accepted);
    let (Some(accepted), Some(epoch)) = (accepted, request.broker_epoch()) else {
        return;
    };
    if epoch != accepted.epoch {
        let id = broker_id(context);
        let cause = say!(
            "Heartbeat from broker {id} does not match its registered epoch: {LIKELY}rejected with \
             STALE_BROKER_EPOCH (77)",
            LIKELY,
            id = node_id(id)
        )
        .likely();
        let finding = STALE_EPOCH
            .at(place(request.broker_epoch_field()), cause, "")
            .citing(accepted.response)
            .once_per((context.subject, epoch));
        out.report_for(context.api(), finding);
    }
}

/// Every heartbeat lists all directories that have failed since the broker's start. Only the first one gets an expert item, and the
/// others show that the problem goes on.
fn log_dir_offline(context: &Context, request: BrokerHeartbeatRequest, out: &mut Recorder) {
    for (id, place) in offline_directories(request) {
        let cause = say!(
            "Log directory {directory} of broker {broker} has failed",
            directory = Argument::Uuid(id),
            broker = node_id(broker_id(context))
        );
        let remedy = "Check the broker's log and the disk. To see what was on it: --table directories";
        out.report(
            LOG_DIR_OFFLINE
                .at(place, cause, remedy)
                .once_per((id, request.broker_epoch())),
        );
    }
}

/// The heartbeat that a response answers.
pub(super) fn beat<'a>(context: &Context<'a>) -> Option<&'a HeartbeatRequest> {
    if let RequestInfo::Heartbeat(beat) = context.facts.request_info {
        Some(beat)
    } else {
        None
    }
}

/// The response, unless it has an error.
pub(super) fn answer(context: &Context) -> Option<HeartbeatResponse> {
    if let (MessageContent::HeartbeatResponse(answer), Some(0)) = (context.facts.content, context.facts.error_code()) {
        Some(*answer)
    } else {
        None
    }
}

fn stale_broker_epoch(context: &Context) -> Finding {
    let place = context.facts.error_range();
    let id = broker_id(context);
    let given = context.broker.and_then(|broker| broker.accepted);
    let sent = beat(context).map(|beat| beat.epoch);
    let key = (context.subject, sent, given.map(|given| Some(given.epoch) == sent));
    let Some((given, sent)) = given.zip(sent) else {
        let cause = say!(
            "The controller does not know broker {id} or its epoch",
            id = node_id(id)
        );
        let remedy = "The registration was not captured";
        return EPOCH_UNKNOWN.at(place, cause, remedy).once_per(key);
    };
    let cause = if given.epoch == sent {
        say!(
            "The registration of broker {id} was replaced or removed: the controller no longer knows its epoch",
            id = node_id(id)
        )
    } else {
        say!(
            "Broker {id} uses an epoch that the controller rejects, and that is not the one of its last captured \
             registration",
            id = node_id(id)
        )
    };
    EPOCH_UNKNOWN.at(place, cause, "").citing(given.response).once_per(key)
}
