//! A broker sends no heartbeats, is fenced, or is not unfenced.

use std::collections::BTreeMap;

use kraft_protocol::bytes::Severity;
use kraft_protocol::schema::messages::FETCH_REQUEST;
use kraft_protocol::util::{Endpoint, PduId, PduRef};
use kraft_state::facts::{HeartbeatRequest, MessageContent};
use kraft_state::thresholds::{MAX_NORMAL_WAIT, REPEATED};
use kraft_state::{Awaited, Broker, BrokerStatus, LastHeartbeat, NodeId, ProcessStatus, SessionEnd, State, Unfencing};

use super::heartbeat::{answer, beat, broker_id};
use super::response::timeout;
use crate::checks::context::{Context, broker_of};
use crate::checks::quorum::fetch::CONTROLLERS_LOST_LOG;
use crate::{
    Argument, Component, Detail, Episode, Extent, Failure, FailureSink, Finalizer, JoinStep, LIKELY, OpenEpisode,
    Persistence, Recorder, Sentence, any_of, node_id, rules, say,
};

rules! {
    /// Fires when a broker's heartbeats stop or pause until the metadata log fences it or, if the capture lacks the
    /// current log, for longer than the assumed or inferred session timeout. A crash, a process pause and a network
    /// partition can all look like this.
    problem HEARTBEATS_STOPPED = "heartbeats_stopped", "Broker has stopped sending heartbeats", state, outage;
    /// Fires when a heartbeat response or the metadata log shows that a running broker was fenced outside a controlled
    /// shutdown. Also fires when a broker's heartbeat connection closes without a shutdown request, and a new process
    /// with its id is later unfenced.
    problem BROKER_WAS_FENCED = "broker_was_fenced", "Running broker was fenced, or has crashed", state, outage;
    /// Fires when a registered broker stays fenced for a sustained period, and the capture does not show it running
    /// just before. A broker with many partitions may need that long for log recovery.
    problem BROKER_NOT_UNFENCED = "broker_not_unfenced", "Broker has registered but is not unfenced", state, stuck_at(JoinStep::Unfencing);
    /// Fires when a broker's heartbeats resume, with the same broker epoch, after the metadata log has fenced it or, if
    /// the capture lacks the current log, after more than the assumed or inferred session timeout. In the second case,
    /// the real `broker.session.timeout.ms` may be longer.
    note HEARTBEAT_GAP = "heartbeat_gap", Warn, Sequence, "No heartbeat for longer than the session timeout", can_end, observation;
    /// Fires when BrokerHeartbeat responses keep reporting a broker as fenced for a sustained period, in one broker
    /// epoch and without a shutdown request. A starting broker asks to stay fenced until it has caught up and recovered
    /// its logs, which can take that long.
    note STILL_FENCED = "still_fenced", Warn, Sequence, "Broker stays fenced", can_end;
    /// Fires when a broker's latest heartbeats are evenly spaced, and it is repeatedly unfenced after one heartbeat and
    /// fenced by the metadata log before the next, all in the same broker epoch.
    note HEARTBEAT_INTERVAL_TOO_LONG = "heartbeat_interval_too_long",
        "Broker's heartbeat interval exceeds the session timeout", severity(Severity::Error);
}

/// A dead, a paused and a disconnected broker all look the same to the controller.
const SILENCE_REMEDY: &str =
    "Check whether its process was down or paused, or could not reach the controller over the network";

/// Records that a broker is unfenced. If it was running before, that ends an outage.
pub(super) fn on_unfenced(node: NodeId, unfencing: Unfencing, out: &mut Recorder) {
    record_outage(node, unfencing, out);
    out.recovery(
        Component::Node(node),
        Detail::Whole,
        any_of(&[&HEARTBEAT_GAP, &STILL_FENCED]),
    );
}

/// Records the outage that an unfencing ends, if there was one.
fn record_outage(node: NodeId, unfencing: Unfencing, out: &mut impl FailureSink) {
    if let Some(since) = unfencing.crashed_at {
        out.past_failure(Component::Broker(node), crashed(node.id, since, unfencing.at));
    } else if let Some(since) = unfencing.down_since {
        add_causes(&mut out.past_failure(Component::Broker(node), fenced(node.id, unfencing.at).since(since)));
    }
}

/// Adds the brokers that are silent or fenced at the end.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    for (node, record) in state.cluster.brokers.observed() {
        // A start is normally recorded once the broker shows that it keeps running. If its heartbeats are not captured,
        // that never happens.
        if let Some(start) = record.fresh_start {
            record_outage(node, start, out);
        }
    }
    out.resolve(&[&HEARTBEAT_GAP, &STILL_FENCED], has_run_since);

    for (broker, failure) in silent_brokers(state).collect::<BTreeMap<_, _>>() {
        if let Some(mut episode) = out.absence(broker, failure) {
            episode.inherit(broker.as_node(), Detail::Whole, any_of(&[&HEARTBEAT_GAP]));
        }
    }
    for (node, record) in state.cluster.brokers.observed() {
        let id = node.id;
        let broker = Component::Broker(node);
        if !record.status.is_fenced() || out.engine().current(broker, &HEARTBEATS_STOPPED).is_some() {
            continue;
        }
        if let (true, Some(seen)) = (record.is_down, record.seen) {
            let failure = fenced(id, seen.last).lasting(Persistence::Held);
            add_causes(&mut out.failure(broker, failure.since(seen.first)));
        } else {
            not_unfenced(node, record, out);
        }
    }
    rare_heartbeats(state, out);
}

/// Checks a broker that a heartbeat response finds still starting. A planned restart may take as long as it needs.
pub(super) fn follow_start(context: &Context, out: &mut Recorder) {
    let Some((cluster, id)) = context.subject else { return };
    let node = context.state.node_in(cluster, id);
    let Some(record) = context.broker else {
        return;
    };
    if record.status.is_fenced() && !record.is_down && record.shutdown_at.is_none() {
        not_unfenced(node, record, out);
    }
}

fn not_unfenced(node: NodeId, record: &Broker, out: &mut impl FailureSink) {
    let Some(seen) = record.seen else { return };
    let text = say!(
        "Broker {id} has registered, but has not been unfenced {long}",
        id = node_id(node.id),
        long = Extent::HowLong
    );
    let remedy = "Check its log for what it is waiting on, such as log recovery or the metadata log";

    // How long a start takes depends on the broker's partitions.
    let failure = Failure::new(&BROKER_NOT_UNFENCED, seen.last)
        .saying(text, remedy)
        .since(seen.first)
        .normal_for(MAX_NORMAL_WAIT);
    if let Some(mut episode) = out.stall(Component::Broker(node), failure) {
        add_causes(&mut episode);
    }
}

fn fenced(id: i32, at: PduRef) -> Failure {
    let text = say!(
        "Broker {id} was fenced {long}",
        id = node_id(id),
        long = Extent::HowLong
    );
    let remedy = "Check whether it was down, whether it or the controller was paused, and the network between them";
    Failure::new(&BROKER_WAS_FENCED, at).saying(text, remedy).setback()
}

/// The outage from the end of one process to the unfencing of the next one.
fn crashed(id: i32, since: PduRef, until: PduRef) -> Failure {
    let text = say!(
        "Broker {id} was down {period}, without a controlled shutdown",
        id = node_id(id),
        period = Extent::FromTo
    );
    let remedy =
        "Check the last lines of its log before the restart, and look for OOM kills and failed liveness probes";
    Failure::new(&BROKER_WAS_FENCED, until)
        .shown_by(until, "A new process of the broker is unfenced")
        .shown_by(
            since.frame_ref(),
            "The connection of its heartbeats ends without a request to shut down",
        )
        .saying(text, remedy)
        .since(since)
        .separate_for("crash")
        .setback()
}

/// Adds what the heartbeats and the Fetch requests of a fenced broker have shown.
fn add_causes(open: &mut OpenEpisode) {
    let node = open.episode.component.as_node();
    let was_running = *open.episode.failure.symptom == BROKER_WAS_FENCED;
    open.inherit(node, Detail::Whole, |cause| {
        *cause.finding.rule == STILL_FENCED || (was_running && *cause.finding.rule == HEARTBEAT_GAP)
    });
    open.inherit(node, Detail::Api(FETCH_REQUEST.key), any_of(&[&CONTROLLERS_LOST_LOG]));
}

/// Whether the broker has been unfenced since an episode, has just started, or is shutting down or gone.
fn has_run_since(episode: &Episode, state: &State) -> bool {
    broker_of(episode, state).is_some_and(|broker| {
        broker.fresh_start.is_some()
            || broker.running_at >= Some(episode.failure.last.at.time)
            || matches!(
                broker.announced_status(),
                BrokerStatus::Running | BrokerStatus::ShuttingDown | BrokerStatus::Gone
            )
    })
}

/// The brokers whose session has ended although they have not asked to shut down.
fn silent_brokers(state: &State) -> impl Iterator<Item = (Component, Failure)> {
    state.cluster.brokers.newest().filter_map(|(id, process)| {
        let broker = state.cluster.brokers.all.get(&process.node)?;
        let ProcessStatus::SessionEnded(heartbeat, end) = state.process_status(id) else {
            return None;
        };
        if broker.shutting_down.is_some() {
            return None;
        }
        let id = process.node.id;
        let text = match end {
            SessionEnd::FencedInLog(_) => say!(
                "Broker {id} sends no heartbeats, so the controller has fenced it",
                id = node_id(id)
            ),
            SessionEnd::TimedOut(_) => say!(
                "Broker {id} has sent no heartbeat for longer than the session timeout",
                id = node_id(id)
            ),
        };
        let last = state.capture.pdus.pdu_ref(heartbeat)?;
        let (text, remedy) = match broker.client.and_then(|client| state.awaited_by(client, last.time)) {
            Some((awaited, controller)) => kept_waiting(id, awaited, controller),
            None => (text, SILENCE_REMEDY),
        };
        let failure = Failure::new(&HEARTBEATS_STOPPED, last)
            .shown_by(last, say!("Last heartbeat of broker {id}", id = node_id(id)))
            .saying(text, remedy)
            .lasting(Persistence::Final);
        Some((Component::Broker(process.node), failure))
    })
}

/// The observation and the remedy for a broker whose heartbeats have stopped while it was waiting.
fn kept_waiting(id: i32, awaited: Awaited, controller: Endpoint) -> (Sentence, &'static str) {
    let (packet, remedy) = match awaited {
        Awaited::Ack => (
            "a TCP ACK",
            "Check that the controller's host is up, and the network in both directions",
        ),
        Awaited::Response => ("a response", "Check that controller's log for a pause"),
    };
    let text = say!(
        "Broker {id} waited for {packet} from {controller}, and its heartbeats stopped",
        id = node_id(id),
        packet,
        controller
    );
    (text, remedy)
}

/// Detects a heartbeat that comes after the session has ended. Returns the previous heartbeat, and how the session ended.
fn late_heartbeat(context: &Context) -> Option<(PduId, SessionEnd)> {
    let facts = context.facts;
    let state = context.state;
    let (Some(previous), MessageContent::Heartbeat(heartbeat)) = (context.broker?.heartbeat, facts.content) else {
        return None;
    };
    let LastHeartbeat { request, history, .. } = previous;
    // If the epoch has changed, the broker has restarted in between.
    if heartbeat.epoch != history.last.epoch {
        return None;
    }
    if !state.would_show_after(facts.client.into(), request) {
        return None;
    }
    if state.awaited_by(facts.client, history.last.time).is_some() {
        return None;
    }
    // A controller that restarts starts new sessions, so no broker is fenced.
    let was_cut_off = state.activity_in(context.cluster()).cut_off_at > Some(history.last.time);
    match state.session_end(heartbeat.cluster, &history, facts.now)? {
        SessionEnd::TimedOut(_) if was_cut_off => None,
        end => Some((request, end)),
    }
}

/// Checks whether a heartbeat comes after the end of its session.
pub(super) fn heartbeat_gap(context: &Context, out: &mut Recorder) {
    let Some((previous, end)) = late_heartbeat(context) else {
        return;
    };
    let id = broker_id(context);
    let cause = match end {
        SessionEnd::FencedInLog(_) => say!(
            "Broker {id} was fenced, because no heartbeat arrived in time",
            id = node_id(id)
        ),
        SessionEnd::TimedOut(_) => say!(
            "Broker {id} was {LIKELY}fenced, because no heartbeat arrived within the session timeout ({timeout})",
            LIKELY,
            id = node_id(id),
            timeout = timeout(context)
        ),
    };
    let cause = HEARTBEAT_GAP.says(cause, SILENCE_REMEDY).citing(previous);

    let state = context.state;
    let at = context.facts.pdu_ref();
    let text = say!(
        "Broker {id} sent no heartbeat {long}",
        id = node_id(id),
        long = Extent::HowLong
    );
    let before = state.capture.pdus.pdu_ref(previous).unwrap_or(at);
    let failure = Failure::new(&HEARTBEATS_STOPPED, at)
        .shown_by(at, "First heartbeat after the gap")
        .shown_by(before, "Last heartbeat before the gap")
        .saying(text, SILENCE_REMEDY)
        .since(before)
        .lasting(Persistence::Final);
    out.past_failure(Component::Broker(context.cluster().node(id)), failure)
        .because(cause);
}

/// Reports a broker that stays fenced, once for each fenced period. A broker asks to stay fenced until it has caught
/// up. Therefore, the time counts from the first response that leaves it fenced, whatever the broker asks for.
pub(super) fn still_fenced(context: &Context, out: &mut Recorder) {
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
    if context.facts.now - fenced.began >= MAX_NORMAL_WAIT && beat.epoch == fenced.epoch {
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
                "Compare its offset with the end of the log (KAFKA-13959)",
            ),
            false => (
                ": it is still catching up with the metadata log and has not reached its registration",
                "",
            ),
        };
        let cause = say!("Broker {id} stays fenced{why}", id = node_id(id), why);
        let finding = STILL_FENCED
            .at(place, cause, remedy)
            .citing(fenced.response)
            .once_per(fenced.response);
        out.report(finding);
    }
}

/// Whether the metadata log is known to go on after what the broker has read.
fn is_log_longer(context: &Context, beat: &HeartbeatRequest) -> bool {
    let quorum = context.state.quorum_of(context.cluster());
    quorum
        .and_then(|quorum| quorum.high_watermark())
        .is_some_and(|end| end > beat.offset)
}

/// Why a broker makes no progress in the metadata log, and what to do: it does not process the records, or does not
/// receive them.
fn stuck(context: &Context, beat: &HeartbeatRequest) -> (&'static str, &'static str) {
    let cluster = context.state.cluster_name(context.cluster());
    let node = context.state.cluster.quorums.node(cluster, beat.broker);
    // A Fetch request contains the offset after the last record.
    match node.and_then(|node| node.log_end_offset) {
        _ if node.is_some_and(|node| node.has_fetch_error) => (
            ": its Fetch requests for the metadata log fail",
            "Compare its epoch and metadata log with the controllers'",
        ),
        Some(next) if next > beat.offset.saturating_add(1) => {
            (": it fetches the metadata log, but does not process it", "See its log")
        }
        _ => (": it makes no progress in the metadata log", "See its log"),
    }
}

/// Explains the brokers whose heartbeat interval is longer than the session timeout (KAFKA-19432).
///
/// A broker that pauses or loses its link is late, too. But its gaps differ, and it has normal ones in between.
fn rare_heartbeats(state: &State, out: &mut Finalizer) {
    for (node @ NodeId { id, .. }, broker) in state.cluster.brokers.observed() {
        let Some(heartbeats) = broker.evenly_late_heartbeats.as_deref() else {
            continue;
        };
        if heartbeats.count < REPEATED {
            continue;
        }
        let interval = heartbeats.duration().as_secs_f64() / f64::from(heartbeats.count - 1);
        let cause = say!(
            "Broker {id} keeps getting fenced: it sends a heartbeat only every {seconds} s, and its session expires sooner",
            id = node_id(id),
            seconds = Argument::Measure(interval.round() as i64)
        );
        let remedy = "Lower its broker.heartbeat.interval.ms (2 s by default) to well below the controllers' broker.session.timeout.ms (9 s)";
        let broker = Component::Broker(node);
        let cause = out.conclude(broker, *heartbeats, HEARTBEAT_INTERVAL_TOO_LONG.says(cause, remedy));
        out.explain(broker, cause, |episode| {
            [&BROKER_WAS_FENCED, &HEARTBEATS_STOPPED].contains(&episode.failure.symptom)
        });
    }
}
