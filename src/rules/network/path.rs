//! Rules for what lies between a client and a server: it loses large packets, or forgets idle connections.

use super::encrypted;
use super::waiting::{given_up, request_of_client};
use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Warn;
use crate::findings::check::{EventCheck, EventContext};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Until};
use crate::findings::sentence::say;
use crate::findings::subject::Goal;
use crate::net::correlation::Exchange;
use crate::net::framing::PduProgress;
use crate::net::tcp::{IDLE_THRESHOLD, LARGE_SEGMENT, LOSS_TIMEOUT, TcpEvent, seen};
use crate::rules::stages::goes_on;
use crate::state::connection::PendingRequest;
use crate::thresholds::{HANG, SAME_EVENT};

/// Finds paths that carry only small packets.
pub(crate) static ONLY_SMALL: EventCheck = EventCheck {
    rules: &[&ONLY_SMALL_PACKETS],
    look: only_small,
};
/// Finds idle connections that are dropped.
pub(crate) static DROPPED: EventCheck = EventCheck {
    rules: &[&IDLE_CONNECTION_DROPPED],
    look: dropped,
};
/// Finds requests on idle connections that do not arrive, while the client opens no other one.
pub(crate) static LOST: EventCheck = EventCheck {
    rules: &[&REQUEST_LOST],
    look: lost,
};

static ONLY_SMALL_PACKETS: Rule = Rule::new(
    "mtu_black_hole",
    Warn,
    Sequence,
    "Large packets get lost, but small ones arrive",
)
.fails("no response");
static IDLE_CONNECTION_DROPPED: Rule = Rule::new(
    "idle_connection_dropped",
    Warn,
    Sequence,
    "Idle connection was dropped between client and broker",
)
.until(Until::Shown(|subject, found, state| {
    state.servers.get(subject.server).went_down_after(found.first)
}))
.fails("closed");
static REQUEST_LOST: Rule = Rule::new(
    "request_lost",
    Warn,
    Sequence,
    "Request on an idle connection does not reach the broker",
)
.symptom()
.fails("no response");

/// The remedy for idle connections that are dropped.
const KEEP: &str =
    "Likely a load balancer, NAT or firewall: set `connections.max.idle.ms` on the clients below its idle timeout";

/// Whether a connection ends although a large segment is still being retransmitted, or although the client has long had
/// only the start of a large response. Kafka sends the header of a response in a small segment of its own.
pub(crate) fn is_closed_during_large_message(context: &EventContext) -> bool {
    let (Some(tcp), Some(connection)) = (context.after(TcpEvent::Closed), context.connection) else {
        return false;
    };
    if !connection.exchanges.has_seen_response() {
        return false;
    }
    if tcp.lost_segment_size.iter().any(|size| *size >= LARGE_SEGMENT) {
        return true;
    }
    let server = context.side.other() as usize;
    let progress = tcp.sent[server].and_then(|sent| connection.flows[server].partial_pdu_progress(sent));
    let is_cut = progress
        .is_some_and(|PduProgress { size, sent }| sent < LARGE_SEGMENT && size.saturating_sub(sent) >= LARGE_SEGMENT);
    let has_waited = context
        .pending_request()
        .is_some_and(|request| context.at.time - request.sent_at >= LOSS_TIMEOUT);
    is_cut && has_waited && tcp.sender == context.side && !context.may_lack_answer()
}

/// Small packets do not get lost: there are requests and responses, and the server accepts new connections.
fn only_small(context: &EventContext, report: &mut Reporter) -> Option<()> {
    let connection = context
        .connection
        .filter(|connection| connection.exchanges.has_seen_response())?;
    if let Some(tcp) = context.after(TcpEvent::DataRetransmitted) {
        // On an idle connection, a small request may be lost as well.
        let call = context.pending_request().filter(|call| {
            context.at.time - call.sent_at >= HANG && connection.exchanges.idle_time_before(call) < IDLE_THRESHOLD
        })?;
        let is_reachable = context.known_server().accepted_frame > context.state.pdus.frame(call.request)?;
        if !is_reachable || tcp.lost_segment_size[context.side as usize] < LARGE_SEGMENT {
            return None;
        }
        report.count((), &[Goal::Carries(context.server)], goes_on(context));
        raise_only_small(context, report);
        return Some(());
    }
    if !is_closed_during_large_message(context) {
        return None;
    }
    let streak = report.count((), &[Goal::Carries(context.server)], goes_on(context));
    (streak.count > 1 && context.known_server().accepted_frame > streak.first.frame)
        .then(|| raise_only_small(context, report))
}

fn raise_only_small(context: &EventContext, report: &mut Reporter) {
    let cause = say!(
        "Large packets between {host} and {server} get lost, but small ones arrive",
        host = context.client.host,
        server = context.server
    );
    let remedy = "Check the MTU of all links in between (VPN, tunnel, overlay network), and let ICMP through firewalls";
    report.raise(&ONLY_SMALL_PACKETS, cause, remedy);
}

/// The request of this host that still has not reached the server, on an idle connection.
fn lost_call<'a>(context: &EventContext<'a>) -> Option<&'a Exchange<PendingRequest>> {
    let (connection, request) = context
        .state
        .clients
        .lost_requests
        .get(&(context.client.host, context.server))?;
    context
        .state
        .connection(*connection)
        .exchanges
        .next_expected()
        .filter(|call| call.request == *request && !context.known_server().is_controller)
}

/// How a request on an idle connection is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IdleLoss {
    /// The request gets a reset.
    Reset,
    /// The request is never acknowledged, and the client gives the connection up.
    GivenUp,
}

/// Detects the event that shows that a request was lost on a connection that had been idle.
pub(crate) fn idle_loss(context: &EventContext) -> Option<IdleLoss> {
    // If a new connection works, something in between has forgotten the old one.
    let is_replaced = context.after(TcpEvent::Accepted).is_some() && lost_call(context).is_some();
    if is_replaced || encrypted::replaces_lost_connection(context) {
        return Some(IdleLoss::GivenUp);
    }
    let tcp = context.after(TcpEvent::Closed)?;
    if context
        .connection?
        .exchanges
        .idle_time_before(request_of_client(context)?)
        < IDLE_THRESHOLD
    {
        return None;
    }
    if tcp.sender != context.side && tcp.has(seen::RST) && !tcp.has(seen::FIN) {
        // A server that exits resets its busy connections, too.
        let closed_busy_at = context.known_server().closed_busy_connection_at;
        let is_exiting = closed_busy_at.is_some_and(|time| context.at.time - time < SAME_EVENT);
        return if is_exiting { None } else { Some(IdleLoss::Reset) };
    }
    given_up(context)
        .filter(|unacknowledged| *unacknowledged > 1)
        .map(|_| IdleLoss::GivenUp)
}

fn dropped(context: &EventContext, report: &mut Reporter) -> Option<()> {
    idle_loss(context)?;
    // Connections are dropped after minutes or hours. But a server that was down has lost its idle ones itself.
    let down = context.known_server().unreachable_frame;
    report.count((), &[], |streak| streak.last.frame >= down);
    let cause = say!(
        "Idle connections to {server} are likely dropped by a middlebox",
        server = encrypted::server_name(context)
    );
    report.raise(&IDLE_CONNECTION_DROPPED, cause.likely(), KEEP);
    Some(())
}

fn lost(context: &EventContext, report: &mut Reporter) -> Option<()> {
    let tcp = context.after(TcpEvent::DataRetransmitted)?;
    if encrypted::has_lost_request(context) {
        report.count((), &[Goal::Served(context.server)], goes_on(context));
        raise_lost(context, report);
        return Some(());
    }
    if context.pending_request().is_none() {
        return lost_in_part(context, tcp.lost_segment_size[context.side as usize], report);
    }
    let call = lost_call(context).filter(|lost| {
        context
            .pending_request()
            .is_some_and(|call| call.request == lost.request)
    })?;
    if context.at.time - call.sent_at < HANG {
        return None;
    }
    report.count((), &[Goal::Served(context.server)], goes_on(context));
    // What becomes of a new connection says more.
    let known = context.known_server();
    let is_tried = known.accepted_frame > context.state.pdus.frame(call.request)?
        || known.unreachable_frame > known.accepted_frame;
    (!is_tried).then(|| raise_lost(context, report))
}

fn raise_lost(context: &EventContext, report: &mut Reporter) {
    let server = encrypted::server_name(context);
    let cause = say!(
        "An idle connection to {server} was dropped, or the broker is unreachable",
        server
    );
    report.raise(&REQUEST_LOST, cause, KEEP);
}

/// A client does not send the rest of a request as long as this segment of `size` bytes is not acknowledged.
fn lost_in_part(context: &EventContext, size: u32, report: &mut Reporter) -> Option<()> {
    context
        .connection
        .filter(|connection| connection.exchanges.has_seen_response() && !connection.is_closed())?;
    let streak = report.count(context.tcp?.addresses, &[Goal::Works(context.server)], goes_on(context));
    let cause = say!(
        "A request does not reach {server}: TCP keeps retransmitting its first segment",
        server = context.server
    );
    let remedy = if size >= LARGE_SEGMENT {
        "Is the host down, a firewall in between, or the MTU of a link too small?"
    } else {
        "Is the host down, or has a firewall, NAT or load balancer dropped the connection?"
    };
    (streak.duration() >= HANG).then(|| report.raise(&REQUEST_LOST, cause, remedy))
}
