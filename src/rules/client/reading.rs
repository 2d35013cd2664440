//! Rules for consumers that get no records, miss some, or get them twice.

use crate::bytes::expert::ExpertGroup::{Response, Sequence};
use crate::bytes::expert::Severity::Warn;
use crate::bytes::tape::ByteRange;
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Until};
use crate::findings::sentence::say;
use crate::rules::words::topic;
use crate::schema::error_codes::code;
use crate::schema::messages::{FETCH_REQUEST, FETCH_RESPONSE, HEARTBEAT_REQUEST, LIST_OFFSETS_REQUEST};
use crate::thresholds::BRIEF;
use crate::thresholds::EPISODE_GAP;

/// Finds consumers whose next records are gone. They stay gone, even if the consumer goes on at another offset.
pub(crate) const OUT_OF_RANGE: Check = Check::new(
    Rule::new(
        "offset_out_of_range",
        Warn,
        Response,
        "Consumer fetches an offset that is out of range",
    )
    .until(Until::Never),
    out_of_range,
);
/// Finds members of share groups that work too long on their records (KIP-932).
pub(crate) const LOCK_EXPIRED: Check = Check::new(
    Rule::new(
        "lock_expired",
        Warn,
        Response,
        "Share consumer acknowledges records after their lock has expired",
    )
    .until(Until::Never),
    lock_expired,
);

const GONE: &[i64] = &[code("OFFSET_OUT_OF_RANGE")];
const UNLOCKED: &[i64] = &[code("INVALID_RECORD_STATE")];

/// Rules for members of groups whose heartbeats have the version of Kafka 0.10.
pub(crate) static OLD_MEMBERS: Rules = Rules::of(&HEARTBEAT_REQUEST)
    .only_if(|context| context.version == 0)
    .checks(&[Check::new(
        Rule::new(
            "no_common_version",
            Warn,
            Sequence,
            "Consumer supports no version of Fetch that Kafka 4 accepts",
        ),
        no_common_version,
    )]);

/// A consumer fetches as soon as it knows its offsets. If it has no version in common with the broker, it only stays in its group.
fn no_common_version(context: &RuleContext, report: &mut Reporter) {
    let offer = context.session.api_versions.as_ref();
    let Some(offer) = offer.filter(|offer| offer.is_kafka_4) else {
        return;
    };
    let work = || {
        context
            .known_client()
            .into_iter()
            .flat_map(|client| context.state.activity_of(client))
    };
    let has_stopped = work().any(|(connection, work)| {
        let is_idle = context.state.silence_since(work.last_request_at) >= BRIEF && !connection.is_closed();
        work.api == (LIST_OFFSETS_REQUEST.key, 1) && is_idle
    });
    let never_fetches =
        || work().all(|(it, work)| work.api.0 != FETCH_REQUEST.key && it.is_complete() && it.gaps.missing() == 0);
    if has_stopped && never_fetches() {
        let cause = say!(
            "{client} is likely too old for {server}: it never fetches records",
            client = context.client,
            server = context.server
        )
        .likely();
        let remedy = "Upgrade its Kafka library: it sends Kafka 0.10 requests, and Kafka 4 accepts Fetch v4 and higher";
        report.find_once(
            context.server,
            ByteRange::WHOLE_PDU,
            Some(offer.response),
            cause,
            remedy,
        );
    }
}

fn out_of_range(context: &RuleContext, report: &mut Reporter) {
    // A broker that copies a partition begins at offset 0, and learns like this where the log begins.
    let is_broker = || {
        context
            .state
            .connection(context.connection)
            .is_follower(&context.state.names)
    };
    // A topic that was created anew starts at offset 0, too.
    if context.kind.id != FETCH_RESPONSE.id
        || is_broker()
        || context.now - context.state.topic_deleted_at <= EPISODE_GAP
    {
        return;
    }
    for rejection in context.errors.with_code(GONE) {
        let client = context.client;
        let topic = topic(rejection.topic);
        let cause = say!(
            "Records of {topic} were likely deleted before {client} consumed them: its offset is out of range",
            topic,
            client
        )
        .likely();
        let remedy = "Raise retention.ms of the topic, or consume sooner. `auto.offset.reset` decides where the consumer resumes";
        report.find_once(rejection.topic, rejection.range, context.request, cause, remedy);
    }
}

fn lock_expired(context: &RuleContext, report: &mut Reporter) {
    for rejection in context.errors.with_code(UNLOCKED) {
        let client = context.client;
        let topic = topic(rejection.topic);
        let cause = say!(
            "{client} acknowledges records of {topic} too late: their lock has likely expired",
            client,
            topic
        )
        .likely();
        let remedy = "Process records faster, or raise share.record.lock.duration.ms of the group. The records are delivered again";
        report.find_once(rejection.topic, rejection.range, context.request, cause, remedy);
    }
}
