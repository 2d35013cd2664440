//! Rules for BrokerHeartbeat.

use crate::bytes::pdu::PduId;
use crate::bytes::rule::Group::{Request, Response, Sequence};
use crate::bytes::rule::Severity::{Error, Note, Warn};
use crate::bytes::rule::{Rule, Until};
use crate::bytes::tape::Place;
use crate::findings::case::{Case, Check, Facts, Report, Rules};
use crate::findings::wording::{KafkaError, KafkaUuid, Timeout, words};
use crate::rules::broker;
use crate::schema::messages::{BROKER_HEARTBEAT_REQUEST as REQUEST, BROKER_HEARTBEAT_RESPONSE as RESPONSE};
use crate::schema::values;
use crate::state::State;
use crate::state::broker::{Fenced, LastHeartbeat, MAX_DIRECTORIES, PendingHeartbeat, Suspicions};
use crate::state::journal::{BrokerChange, Change};
use crate::state::pulse::{self, Heartbeats, SessionEnd};
use crate::state::standing::Standing;
use crate::state::text::Text;

/// Rules for the request.
pub static ASKED: Rules = Rules::of(&REQUEST).subject(sender).checks(REQUEST_CHECKS).learn(learn_request);

/// Rules for the response.
pub static ANSWERED: Rules = Rules::of(&RESPONSE).subject(answered).checks(RESPONSE_CHECKS).learn(learn_response);

/// The rules of the request.
const REQUEST_CHECKS: &[Check] = &[
    Check::new(
        Rule::new("heartbeat_gap", Warn, Sequence, "No heartbeat for longer than the session timeout")
            .until(Until::Unfenced),
        heartbeat_gap,
    ),
    Check::new(
        Rule::new("stale_epoch", Warn, Sequence, "Heartbeat with an outdated broker epoch").until(Until::Succeeds),
        stale_epoch,
    ),
    Check::new(Rule::new("log_dir_offline", Warn, Request, "Log directory has failed"), log_dir_offline),
];

/// The rules of the response.
const RESPONSE_CHECKS: &[Check] = &[
    Check::new(
        Rule::new("stale_broker_epoch", Error, Response, "Broker epoch is unknown to the controller"),
        stale_broker_epoch,
    )
    .of_error(STALE_BROKER_EPOCH),
    Check::new(
        Rule::new("heartbeat_timed_out", Warn, Response, "Controller did not process the heartbeat in time"),
        timed_out,
    )
    .of_error(REQUEST_TIMED_OUT),
    Check::new(
        Rule::new("heartbeat_not_controller", Note, Response, "Heartbeat to a node that is not the active controller"),
        broker::not_controller,
    )
    .of_error(NOT_CONTROLLER),
    Check::new(
        Rule::new("heartbeat_refused", Error, Response, "Heartbeat was refused").repeats_error(),
        heartbeat_refused,
    )
    .of_other_errors(),
    Check::new(Rule::new("still_fenced", Warn, Sequence, "Broker stays fenced").until(Until::Unfenced), still_fenced),
    Check::new(Rule::new("shutdown_pending", Note, Sequence, "Controlled shutdown takes long"), shutdown_pending),
];

/// A broker that is fenced longer than this, or needs longer to shut down, is reported.
const LONG_NS: i64 = 30_000_000_000;
const STALE_BROKER_EPOCH: i64 = values::code("STALE_BROKER_EPOCH");
const NOT_CONTROLLER: i64 = values::code("NOT_CONTROLLER");
const REQUEST_TIMED_OUT: i64 = values::code("REQUEST_TIMED_OUT");

const BROKER_ID: u16 = REQUEST.ord("BrokerId");
const BROKER_EPOCH: u16 = REQUEST.ord("BrokerEpoch");
const CURRENT_OFFSET: u16 = REQUEST.ord("CurrentMetadataOffset");
const WANT_FENCE: u16 = REQUEST.ord("WantFence");
const WANT_SHUT_DOWN: u16 = REQUEST.ord("WantShutDown");
const FAILED_DIRS: u16 = REQUEST.ord("OfflineLogDirs");
const IS_CAUGHT_UP: u16 = RESPONSE.ord("IsCaughtUp");
const IS_FENCED: u16 = RESPONSE.ord("IsFenced");
const SHOULD_SHUT_DOWN: u16 = RESPONSE.ord("ShouldShutDown");

/// The cluster and id of the broker that sends a heartbeat. The cluster id comes from an earlier message on the connection. If
/// the registration was not captured, the cluster is unknown, and brokers are distinguished by connection.
pub fn sender(facts: &Facts, state: &State) -> Option<(Text, i32)> {
    let cluster = state.cluster_of(facts.connection).unwrap_or_else(|| state.unnamed_cluster(facts.connection));
    Some((cluster, facts.message.int(BROKER_ID)?.try_into().ok()?))
}

const PAUSED: &str = "Was it paused, or the controller overloaded?";

fn heartbeat_gap(case: &Case, report: &mut Report) {
    let Some((broker, (cluster, id))) = case.broker.zip(case.subject) else { return };
    let Some(LastHeartbeat { request, pulse }) = broker.heartbeat else { return };
    // If the epoch has changed, the broker has restarted in between.
    if case.message.int(BROKER_EPOCH) != Some(pulse.last.epoch) {
        return;
    }
    let (state, now_ns) = (case.state, case.sighting.time_ns);
    // A controller that restarts starts new sessions, so no broker is fenced.
    let was_cut_off = state.cut_off_ns.is_some_and(|cut_off_ns| cut_off_ns > pulse.last.time_ns);
    match pulse.session_end(now_ns, &state.timeout(cluster), state.session_timeout_ns) {
        Some(SessionEnd::Logged(_)) => {
            let cause = format!("Broker {id} was fenced, because it sent no heartbeat in time");
            report.find(Place::WHOLE, Some(request), cause, PAUSED);
        }
        Some(SessionEnd::Silent(_)) if was_cut_off => {}
        Some(SessionEnd::Silent(_)) => {
            let timeout = Timeout(state.named_timeout(cluster));
            let cause = format!(
                "Broker {id} was likely fenced, because it sent no heartbeat within the session timeout ({timeout})"
            );
            report.find(Place::WHOLE, Some(request), cause, PAUSED);
        }
        None => {}
    }
}

/// The id of the broker.
fn broker(case: &Case) -> i32 {
    case.subject.map_or(-1, |(_, id)| id)
}

fn stale_epoch(case: &Case, report: &mut Report) {
    let (accepted, found) = (case.broker.and_then(|broker| broker.accepted), case.message.find(BROKER_EPOCH));
    if let (Some(accepted), Some((found, epoch))) = (accepted, found.and_then(|found| Some((found, found.int()?)))) {
        if epoch != accepted.epoch {
            let id = broker(case);
            report.find_once(
                (case.subject, epoch),
                found.place(),
                Some(accepted.response),
                words!(
                    "Heartbeat of broker {id} does not have the epoch of its registration: likely refused with \
                     STALE_BROKER_EPOCH (77)",
                    id
                ),
                "",
            );
        }
    }
}

/// Every heartbeat contains all failed directories, but each one is reported only once.
fn log_dir_offline(case: &Case, report: &mut Report) {
    for found in case.message.values(FAILED_DIRS).take(MAX_DIRECTORIES) {
        let is_known = |id: &[u8; 16]| case.broker.is_some_and(|broker| broker.failed.contains(id));
        if let Some(id) = found.uuid().filter(|id| !is_known(id)) {
            let (directory, broker) = (KafkaUuid(id), broker(case));
            let cause = format!("Log directory {directory} of broker {broker} has failed");
            report.find(found.place(), None, cause, "Check the broker's log and the disk");
        }
    }
}

/// Records the time of the heartbeat.
fn learn_request(case: &Facts, state: &mut State, _: &Suspicions) {
    let (Some((cluster, id)), Some(epoch)) = (sender(case, state), case.message.int(BROKER_EPOCH)) else { return };
    let (request, time_ns) = (case.id, case.sighting.time_ns);
    let wants_shutdown = case.message.boolean(WANT_SHUT_DOWN) == Some(true);
    let wants_fence = case.message.boolean(WANT_FENCE) == Some(true);
    let offset = case.message.int(CURRENT_OFFSET).unwrap_or(-1);
    let mut before = None;
    if state.cluster_of(case.connection).is_none() {
        before = state.nameless_state(id, epoch);
        state.learn_nameless(id, cluster);
    }
    let mut timeout = state.timeout(cluster);
    let Some(broker) = state.broker_mut(cluster, id) else { return };
    let beat = pulse::Heartbeat { time_ns, epoch, offset, is_leaving: wants_fence || wants_shutdown };
    let is_unregistered = broker.heartbeat.is_none() && broker.accepted.is_none() && before.is_none();
    if let Some(before) = before.filter(|_| broker.heartbeat.is_none()) {
        broker.standing = before;
    }
    let mut pulse = broker.heartbeat.map_or(Heartbeats::new(beat), |known| known.pulse);
    pulse.beats(beat, &mut timeout);
    broker.heartbeat = Some(LastHeartbeat { request, pulse });
    broker.failed.clear();
    broker.failed.extend(case.message.values(FAILED_DIRS).take(MAX_DIRECTORIES).filter_map(|found| found.uuid()));
    if wants_shutdown {
        (broker.fenced, broker.fenced_said) = (None, false);
        broker.shutting_down.get_or_insert((request, time_ns));
    }
    let asks =
        if wants_shutdown && broker.standing != Standing::Gone { broker.enter(Standing::ShuttingDown) } else { None };
    for change in is_unregistered.then_some(BrokerChange::Beats { epoch }).into_iter().chain(asks) {
        state.journal.note(request, Some(Change::Broker(id, change)));
    }
    state.change_timeout(cluster, |known| *known = timeout);
    state.beat(request, PendingHeartbeat { cluster, broker: id, epoch, offset, wants_fence, wants_shutdown });
}

/// The broker whose heartbeat is answered.
fn answered(facts: &Facts, state: &State) -> Option<(Text, i32)> {
    state.beating(facts.request?).map(|beat| (beat.cluster, beat.broker))
}

fn stale_broker_epoch(case: &Case, report: &mut Report) {
    let (place, id) = (case.place_of_error(), broker(case));
    let given = case.broker.and_then(|broker| broker.accepted);
    let sent = case.request.and_then(|request| case.state.beating(request)).map(|beat| beat.epoch);
    let cause = (case.subject, sent, given.map(|given| Some(given.epoch) == sent));
    match (given, sent) {
        (Some(given), Some(sent)) if given.epoch == sent => report.find_once(
            cause,
            place,
            Some(given.response),
            words!("The registration of broker {id} was replaced or removed: the controller no longer knows its epoch", id
            ),
            "",
        ),
        (Some(given), Some(_)) => report.find_once(
            cause,
            place,
            Some(given.response),
            words!("Broker {id} uses an old epoch: either an older process sent this heartbeat, or the broker missed its new epoch", id
            ),
            "",
        ),
        _ => report.find_once(
            cause,
            place,
            None,
            words!("The controller does not know broker {id} or its epoch", id),
            "The registration was not captured",
        ),
    }
}

fn timed_out(case: &Case, report: &mut Report) {
    let server = case.server_address();
    report.find(
        case.place_of_error(),
        None,
        words!("Controller {server} did not process the heartbeat in time: is it overloaded?", server),
        "If heartbeats keep failing, the broker is fenced",
    );
}

fn heartbeat_refused(case: &Case, report: &mut Report) {
    let Some((code, place)) = case.error else { return };
    let cause = format!("The heartbeat was refused with {}", KafkaError(code));
    let remedy = format!("See the log of controller {}", case.server_address());
    report.find_once((case.subject, code), place, None, cause, remedy);
}

/// Reported once for each time that a broker stays fenced. A broker asks to stay fenced until it has caught up. Therefore, the
/// time counts from the first response that leaves it fenced, whatever the broker asks for.
fn still_fenced(case: &Case, report: &mut Report) {
    let fenced = case.broker.filter(|broker| !broker.fenced_said).and_then(|broker| broker.fenced);
    let beat = case.request.and_then(|request| case.state.beating(request));
    let (Some(fenced), Some(beat), Some(found)) = (fenced, beat, case.message.find(IS_FENCED)) else { return };
    let fenced_for = case.sighting.time_ns - fenced.since_ns;
    if fenced_for >= LONG_NS && is_fenced(case, &beat) && beat.epoch == fenced.epoch {
        let id = beat.broker;
        let (why, remedy) = match case.message.boolean(IS_CAUGHT_UP) == Some(true) {
            true if beat.wants_fence => (": it has caught up, but it is still starting", "See its log"),
            true => (", although it has caught up and asks to be unfenced", "Check the controller's log"),
            false if beat.offset <= fenced.offset => stuck(case, &beat),
            // Since Kafka 3.3, a broker has caught up when it has reached its own registration. Before, it had to reach the end
            // of the log (KAFKA-13959).
            false if beat.offset >= beat.epoch && is_log_longer(case, &beat) => {
                (": the metadata log grows as fast as the broker reads it (KAFKA-13959)", "")
            }
            false if beat.offset >= beat.epoch => {
                (": it never catches up with the metadata log", "Does the log grow faster (KAFKA-13959)?")
            }
            false => (": it is still catching up with the metadata log and has not reached its registration", ""),
        };
        let cause = format!("Broker {id} stays fenced{why}");
        report.find(found.place(), Some(fenced.response), cause, remedy);
    }
}

/// Whether the metadata log is known to go on after what the broker has read.
fn is_log_longer(case: &Case, beat: &PendingHeartbeat) -> bool {
    let quorum = case.state.quorum_of(beat.cluster).and_then(|cluster| case.state.quorums.of(cluster));
    quorum.and_then(|quorum| quorum.end()).is_some_and(|end| end > beat.offset)
}

/// Why a broker does not get on in the metadata log, and what to do: it does not process the records, or does not receive them.
fn stuck(case: &Case, beat: &PendingHeartbeat) -> (&'static str, &'static str) {
    let quorums = &case.state.quorums;
    let node = case.state.quorum_of(beat.cluster).and_then(|cluster| quorums.node(cluster, beat.broker));
    let is_stuck = ": it is stuck in the metadata log";
    // A Fetch request contains the offset after the last record.
    match node.and_then(|node| node.end) {
        Some(next) if next - 1 > beat.offset => {
            (": it fetches the metadata log, but does not process it", "See its log")
        }
        _ if is_log_longer(case, beat) => (is_stuck, "Can it reach the controllers? Is its node.id a controller's?"),
        _ => (is_stuck, "Can it reach the controllers?"),
    }
}

/// Whether a response leaves a broker fenced that is not shutting down. After an error, the field has no meaning.
fn is_fenced(case: &Facts, beat: &PendingHeartbeat) -> bool {
    let is_error = case.error.is_none_or(|(code, _)| code != 0);
    !is_error && !beat.wants_shutdown && case.message.boolean(IS_FENCED) == Some(true)
}

/// Reported once per shutdown.
fn shutdown_pending(case: &Case, report: &mut Report) {
    let pending = case.broker.filter(|broker| !broker.shutting_down_said).and_then(|broker| broker.shutting_down);
    let (Some((first, since)), Some(found)) = (pending, case.message.find(SHOULD_SHUT_DOWN)) else { return };
    let pending_for = case.sighting.time_ns - since;
    if pending_for >= LONG_NS && case.message.boolean(SHOULD_SHUT_DOWN) == Some(false) {
        let id = broker(case);
        report.find(
            found.place(),
            Some(first),
            words!("Broker {id} still waits to shut down: partition leaders are being moved, or another broker is behind in the \
                 metadata log", id
            ),
            "",
        );
    }
}

/// Records whether the broker is fenced, and whether it may shut down.
fn learn_response(case: &Facts, state: &mut State, _: &Suspicions) {
    let Some(beat) = case.request.and_then(|request| state.take_heartbeat(request)) else { return };
    let (answered, is_fenced) = (case.error.map(|(code, _)| code), is_fenced(case, &beat));
    state.controller_answered(beat.cluster, case.server, case.id, answered != Some(NOT_CONTROLLER));
    let granted = case.message.boolean(SHOULD_SHUT_DOWN) == Some(true);
    let Some(broker) = state.broker_mut(beat.cluster, beat.broker) else { return };
    let long_since = |since: Option<(PduId, i64)>| since.is_some_and(|(_, ns)| case.sighting.time_ns - ns >= LONG_NS);
    if answered != Some(0) {
        return;
    }
    if let Some(heartbeat) = &mut broker.heartbeat {
        heartbeat.pulse.answer(case.sighting.time_ns, case.message.boolean(IS_FENCED) == Some(false));
    }
    broker.answered = Some((case.id, case.sighting.time_ns));
    let standing = match case.message.boolean(IS_FENCED) == Some(true) {
        _ if granted => Standing::Gone,
        _ if beat.wants_shutdown => Standing::ShuttingDown,
        false => Standing::Running,
        true if case.message.boolean(IS_CAUGHT_UP) == Some(true) => Standing::Fenced,
        true => Standing::CatchingUp,
    };
    let change = broker.enter(standing);
    broker.shutting_down_said |= long_since(broker.shutting_down);
    match broker.fenced.filter(|fenced| is_fenced && fenced.epoch == beat.epoch) {
        Some(fenced) => broker.fenced_said |= long_since(Some((fenced.response, fenced.since_ns))),
        None => {
            let (response, since_ns) = (case.id, case.sighting.time_ns);
            let begins = Fenced { response, since_ns, epoch: beat.epoch, offset: beat.offset };
            (broker.fenced, broker.fenced_said) = (is_fenced.then_some(begins), false);
        }
    }
    if granted {
        (broker.shutting_down, broker.shutting_down_said) = (None, false);
        broker.left = Some((beat.epoch, case.id));
    }
    state.journal.note(case.id, change.map(|change| Change::Broker(beat.broker, change)));
}
