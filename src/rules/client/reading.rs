//! Rules for consumers that get no records, miss some, or get them twice.

use super::{shown, topic, work};
use crate::bytes::rule::Group::{Response, Sequence};
use crate::bytes::rule::Severity::Warn;
use crate::bytes::rule::{Rule, Until};
use crate::bytes::tape::Place;
use crate::findings::case::{Case, Check, Report, Rules};
use crate::net::clients::is_follower;
use crate::schema::messages::{FETCH_REQUEST, FETCH_RESPONSE, HEARTBEAT_REQUEST, LIST_OFFSETS_REQUEST};
use crate::schema::values::code;

/// Finds consumers whose next records are gone. They stay gone, even if the consumer goes on at another offset.
pub const OUT_OF_RANGE: Check = Check::new(
    Rule::new("offset_out_of_range", Warn, Response, "Consumer asks for an offset that the partition does not have")
        .until(Until::Never),
    out_of_range,
);
/// Finds members of share groups that work too long on their records (KIP-932).
pub const LOCK_EXPIRED: Check = Check::new(
    Rule::new("lock_expired", Warn, Response, "Share consumer acknowledges records after their lock has expired")
        .until(Until::Never),
    lock_expired,
);

/// Rules for members of groups whose heartbeats have the version of Kafka 0.10.
pub static OLD_MEMBERS: Rules =
    Rules::of(&HEARTBEAT_REQUEST).only_if(|facts, _| facts.version == 0).checks(&[Check::new(
        Rule::new("no_common_version", Warn, Sequence, "Consumer knows no version of Fetch that Kafka 4 accepts"),
        no_common_version,
    )]);

/// A consumer fetches as soon as it knows its offsets. If it has no version in common with the broker, it only stays in its group.
fn no_common_version(case: &Case, report: &mut Report) {
    const IDLE_NS: i64 = 5_000_000_000;
    let offer = case.state.session(case.connection).and_then(|session| session.offer);
    let Some(offer) = offer.filter(|offer| offer.is_kafka_4) else { return };
    let has_stopped = work(case).any(|(connection, work)| {
        let is_idle = case.sighting.time_ns - work.asked_ns >= IDLE_NS && !case.conversations.is_closed(connection);
        work.api == (LIST_OFFSETS_REQUEST.key, 1) && is_idle
    });
    if has_stopped && work(case).all(|(_, work)| work.api.0 != FETCH_REQUEST.key) {
        let cause =
            format!("{} is likely too old for {}: it never fetches records", shown(case), case.server_address());
        let remedy =
            "Upgrade its Kafka library: it sends requests of Kafka 0.10, and Kafka 4 accepts Fetch v4 and higher";
        report.find_once(&cause, Place::WHOLE, Some(offer.seen), &cause, remedy);
    }
}

fn out_of_range(case: &Case, report: &mut Report) {
    // A broker that copies a partition begins at offset 0, and learns like this where the log begins.
    let is_broker = || case.client_id(case.state).is_some_and(|name| is_follower(&case.state.bytes(name)));
    if case.kind.id != FETCH_RESPONSE.id || is_broker() {
        return;
    }
    for refusal in case.refusals.with_code(&const { [code("OFFSET_OUT_OF_RANGE")] }) {
        let (client, topic) = (shown(case), topic(case, refusal));
        let cause =
            format!("Records of {topic} were likely deleted before {client} read them: its offset is out of range");
        let remedy = "Raise retention.ms of the topic, or read sooner. auto.offset.reset decides where reading resumes";
        report.find_once(&cause, refusal.place, case.request, &cause, remedy);
    }
}

fn lock_expired(case: &Case, report: &mut Report) {
    for refusal in case.refusals.with_code(&const { [code("INVALID_RECORD_STATE")] }) {
        let (client, topic) = (shown(case), topic(case, refusal));
        let cause = format!("{client} acknowledges records of {topic} too late: their lock has likely expired");
        let remedy =
            "Work faster, or raise share.record.lock.duration.ms of the group. The records are delivered again";
        report.find_once(&cause, refusal.place, case.request, &cause, remedy);
    }
}
