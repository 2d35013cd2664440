//! Rules for what lies between a client and a server: it loses large packets, or forgets idle connections.

use super::waiting::given_up;
use super::waiting::{HANGS, call_of_client};
use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Warn;
use crate::findings::check::{EventCheck, EventContext, RuleContext};
use crate::findings::reporter::Reporter;
use crate::findings::rule::Rule;
use crate::findings::sentence::say;
use crate::findings::subject::Goal;
use crate::net::correlation::Exchange;
use crate::net::framing::PduProgress;
use crate::net::tcp::{IDLE_THRESHOLD, LARGE_SEGMENT, LOSS_TIMEOUT, TcpEvent, seen};
use crate::rules::stages::{first_sign, goes_on};
use crate::state::connection::PendingRequest;

/// Finds paths that carry only small packets.
pub(crate) static ONLY_SMALL: EventCheck = EventCheck {
    rules: &[&ONLY_SMALL_PACKETS],
    look: only_small,
};
/// Finds idle connections that are dropped.
pub(crate) static DROPPED: EventCheck = EventCheck {
    rules: &[&IDLE_CONNECTION_DROPPED, &IDLE_CONNECTION_DROPPED_AGAIN],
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
static IDLE_CONNECTION_DROPPED: Rule = first_sign(
    "idle_connection_dropped",
    "Idle connection was dropped between client and broker",
)
.fails("closed");
static IDLE_CONNECTION_DROPPED_AGAIN: Rule = Rule::new(
    "idle_connection_dropped_again",
    Warn,
    Sequence,
    "Idle connections are dropped between client and broker",
)
.fails("closed");
static REQUEST_LOST: Rule = Rule::new(
    "request_lost",
    Warn,
    Sequence,
    "Request on an idle connection does not reach the broker",
)
.symptom()
.fails("no response");

/// What to do if idle connections are dropped.
pub(crate) const KEEP: &str =
    "Likely a load balancer, NAT or firewall: set `connections.max.idle.ms` on the clients below its idle timeout";

/// The side that sends a large segment repeats it, but it is never acknowledged. The other side only gets the beginning of a large
/// response, because Kafka sends its header in a segment of its own. Small ones do not get lost: there are requests and responses.
fn only_small(case: &EventContext, report: &mut Reporter) -> Option<()> {
    let connection = case.connection.filter(|it| it.exchanges.has_seen_response())?;
    if let Some(tcp) = case.after(TcpEvent::DataRetransmitted) {
        // On an idle connection, a small request may be lost as well.
        let call = case.pending_request().filter(|call| {
            case.at.time - call.sent_at >= HANGS && connection.exchanges.idle_time_before(call) < IDLE_THRESHOLD
        })?;
        let is_reachable = case.known_server().accepted_frame > case.state.pdus.frame(call.request)?;
        (is_reachable && tcp.lost_segment_size[case.side as usize] >= LARGE_SEGMENT).then_some(())?;
        report.count((), &[Goal::Carries(case.server)], goes_on(case));
        raise_only_small(case, report);
        return Some(());
    }
    let tcp = case.after(TcpEvent::Closed)?;
    let is_cut = || {
        let server = case.side.other() as usize;
        let PduProgress { size, sent: received } = connection.flows[server].partial_pdu_progress(tcp.sent[server]?)?;
        let has_waited = case.at.time - case.pending_request()?.sent_at >= LOSS_TIMEOUT;
        Some(
            tcp.sender == case.side
                && !case.may_lack_answer()
                && has_waited
                && received < LARGE_SEGMENT
                && size.saturating_sub(received) >= LARGE_SEGMENT,
        )
    };
    (tcp.lost_segment_size.iter().any(|size| *size >= LARGE_SEGMENT) || is_cut()?).then_some(())?;
    let streak = report.count((), &[Goal::Carries(case.server)], goes_on(case));
    // If nothing gets through any more, no new connection is accepted.
    (streak.count > 1 && case.known_server().accepted_frame > streak.first.frame)
        .then(|| raise_only_small(case, report))
}

fn raise_only_small(case: &EventContext, report: &mut Reporter) {
    let cause = say!(
        "Large packets between {host} and {server} get lost, but small ones arrive",
        host = case.client.host,
        server = case.server
    );
    let remedy = "Check the MTU of all links in between (VPN, tunnel, overlay network), and let ICMP through firewalls";
    report.raise(&ONLY_SMALL_PACKETS, cause, remedy);
}

/// Whether TCP shows that only small packets reach the server of a message, or come from it.
pub(crate) fn carries_only_small(case: &RuleContext, report: &Reporter) -> bool {
    let accepted_frame = case.state.servers.get(case.server).accepted_frame;
    report
        .streak(&ONLY_SMALL_PACKETS, case.client.host)
        .is_some_and(|streak| accepted_frame > streak.first.frame)
}

/// The request of this host that still has not reached the server, on an idle connection.
fn lost_call<'a>(case: &EventContext<'a>) -> Option<&'a Exchange<PendingRequest>> {
    let (connection, request) = case.state.clients.lost_requests.get(&(case.client.host, case.server))?;
    case.state
        .connection(*connection)
        .exchanges
        .next_expected()
        .filter(|call| call.request == *request && !case.known_server().is_controller)
}

fn dropped(case: &EventContext, report: &mut Reporter) -> Option<()> {
    // If a new connection works, something in between has forgotten the old one.
    let is_replaced = case.after(TcpEvent::Accepted).and_then(|_| lost_call(case)).is_some();
    if !is_replaced {
        let tcp = case.after(TcpEvent::Closed)?;
        let call = call_of_client(case)?;
        let is_reset = tcp.sender != case.side && tcp.has(seen::RST) && !tcp.has(seen::FIN);
        let was_idle = case.connection?.exchanges.idle_time_before(call) >= IDLE_THRESHOLD;
        (was_idle && (is_reset || given_up(case).is_some_and(|unacknowledged| unacknowledged > 1))).then_some(())?;
    }
    // Connections are dropped after minutes or hours. But a server that was down has lost its idle ones itself.
    let server = case.server;
    let down = case.known_server().unreachable_frame;
    let streak = report.count((), &[], |streak| streak.last.frame >= down);
    match streak.count > 1 || is_replaced {
        true => report.raise(
            &IDLE_CONNECTION_DROPPED_AGAIN,
            say!("Idle connections to {server} are dropped by a middlebox", server),
            KEEP,
        ),
        false => report.raise(
            &IDLE_CONNECTION_DROPPED,
            say!("An idle connection to {server} was dropped by a middlebox", server),
            KEEP,
        ),
    }
    Some(())
}

fn lost(case: &EventContext, report: &mut Reporter) -> Option<()> {
    let tcp = case.after(TcpEvent::DataRetransmitted)?;
    if case.pending_request().is_none() {
        return lost_in_part(case, tcp.lost_segment_size[case.side as usize], report);
    }
    let call =
        lost_call(case).filter(|lost| case.pending_request().is_some_and(|call| call.request == lost.request))?;
    (case.at.time - call.sent_at >= HANGS).then_some(())?;
    report.count((), &[Goal::Served(case.server)], goes_on(case));
    // What becomes of a new connection says more.
    let known = case.known_server();
    let is_tried =
        known.accepted_frame > case.state.pdus.frame(call.request)? || known.unreachable_frame > known.accepted_frame;
    let cause = say!(
        "An idle connection to {server} was dropped, or the broker is unreachable",
        server = case.server
    );
    (!is_tried).then(|| report.raise(&REQUEST_LOST, cause, KEEP))
}

/// A client does not send the rest of a request as long as this segment of `size` bytes is not acknowledged.
fn lost_in_part(case: &EventContext, size: u32, report: &mut Reporter) -> Option<()> {
    case.connection
        .filter(|connection| connection.exchanges.has_seen_response() && !connection.is_closed())?;
    let streak = report.count(case.tcp?.addresses, &[Goal::Works(case.server)], goes_on(case));
    let cause = say!(
        "A request does not reach {server}: TCP keeps retransmitting its first segment",
        server = case.server
    );
    let remedy = match size >= LARGE_SEGMENT {
        true => "Is the host down, a firewall in between, or the MTU of a link too small?",
        false => "Is the host down, or has a firewall, NAT or load balancer dropped the connection?",
    };
    (streak.duration() >= HANGS).then(|| report.raise(&REQUEST_LOST, cause, remedy))
}
