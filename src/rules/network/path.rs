//! Rules for what lies between a client and a server: it loses large packets, or forgets idle connections.

use super::waiting::given_up;
use super::waiting::{HANGS, call_of_client};
use crate::bytes::expert::Group::Sequence;
use crate::bytes::expert::Severity::Warn;
use crate::findings::check::{Case, EventCase, EventCheck};
use crate::findings::reporter::Reporter;
use crate::findings::rule::Rule;
use crate::findings::sentence::say;
use crate::findings::subject::Purpose;
use crate::net::call::Call;
use crate::net::tcp::{IDLE, LARGE, OVERDUE, TcpEvent, seen};
use crate::rules::stages::{first_sign, goes_on};
use crate::state::connection::Pending;

/// Finds paths that carry only small packets.
pub(crate) static ONLY_SMALL: EventCheck = EventCheck { rules: &[&ONLY_SMALL_PACKETS], look: only_small };
/// Finds idle connections that are dropped.
pub(crate) static DROPPED: EventCheck =
    EventCheck { rules: &[&IDLE_CONNECTION_DROPPED, &IDLE_CONNECTION_DROPPED_AGAIN], look: dropped };
/// Finds requests on idle connections that do not arrive, while the client opens no other one.
pub(crate) static LOST: EventCheck = EventCheck { rules: &[&REQUEST_LOST], look: lost };

static ONLY_SMALL_PACKETS: Rule =
    Rule::new("only_small_packets", Warn, Sequence, "Large packets get lost, but small ones arrive").fails("no answer");
static IDLE_CONNECTION_DROPPED: Rule =
    first_sign("idle_connection_dropped", "Idle connection was dropped between client and broker").fails("closed");
static IDLE_CONNECTION_DROPPED_AGAIN: Rule = Rule::new(
    "idle_connection_dropped_again",
    Warn,
    Sequence,
    "Idle connections are dropped between client and broker",
)
.fails("closed");
static REQUEST_LOST: Rule =
    Rule::new("request_lost", Warn, Sequence, "Request on an idle connection does not reach the broker")
        .symptom()
        .fails("no answer");

/// What to do if idle connections are dropped.
pub(crate) const KEEP: &str =
    "Likely a load balancer, NAT or firewall: set `connections.max.idle.ms` of the clients below its limit";

/// The side that sends a large segment repeats it, but it is never acknowledged. The other side only gets the beginning of a large
/// response, because Kafka sends its header in a segment of its own. Small ones do not get lost: there are requests and responses.
fn only_small(case: &EventCase, report: &mut Reporter) -> Option<()> {
    let connection = case.connection.filter(|it| it.calls.is_answered())?;
    if let Some(tcp) = case.after(TcpEvent::Repeats) {
        // On an idle connection, a small request may be lost as well.
        let call = case
            .waiting()
            .filter(|call| case.at.time - call.asked_at >= HANGS && connection.calls.silence_before(call) < IDLE)?;
        let is_reachable = case.known_server().accepted_frame > case.state.pdus.frame(call.request)?;
        (is_reachable && tcp.lost[case.side as usize] >= LARGE).then_some(())?;
        report.count((), &[Purpose::Carries(case.server)], goes_on(case));
        raise_only_small(case, report);
        return Some(());
    }
    let tcp = case.after(TcpEvent::Closed)?;
    let is_cut = || {
        let server = case.side.other() as usize;
        let (size, received) = connection.flows[server].unfinished(tcp.sent[server]?)?;
        let has_waited = case.at.time - case.waiting()?.asked_at >= OVERDUE;
        Some(
            tcp.sender == case.side
                && !case.may_lack_answer()
                && has_waited
                && received < LARGE
                && size - received >= LARGE,
        )
    };
    (tcp.lost.iter().any(|size| *size >= LARGE) || is_cut()?).then_some(())?;
    let streak = report.count((), &[Purpose::Carries(case.server)], goes_on(case));
    // If nothing gets through any more, no new connection is accepted.
    (streak.count > 1 && case.known_server().accepted_frame > streak.first.frame)
        .then(|| raise_only_small(case, report))
}

fn raise_only_small(case: &EventCase, report: &mut Reporter) {
    let cause = say!(
        "Large packets between {host} and {server} get lost, but small ones arrive",
        host = case.client.host,
        server = case.server
    );
    let remedy = "Check the MTU of all links in between (VPN, tunnel, overlay network), and let ICMP through firewalls";
    report.raise(&ONLY_SMALL_PACKETS, cause, remedy);
}

/// Whether TCP shows that only small packets reach the server of a message, or come from it.
pub(crate) fn carries_only_small(case: &Case, report: &Reporter) -> bool {
    let accepted_frame = case.state.servers.get(case.server).accepted_frame;
    report.streak(&ONLY_SMALL_PACKETS, case.client.host).is_some_and(|streak| accepted_frame > streak.first.frame)
}

/// The request of this host that still has not reached the server, on an idle connection.
fn lost_call<'a>(case: &EventCase<'a>) -> Option<&'a Call<Pending>> {
    let (connection, request) = case.state.clients.lost.get(&(case.client.host, case.server))?;
    case.state
        .connection(*connection)
        .calls
        .next()
        .filter(|call| call.request == *request && !case.known_server().is_controller)
}

fn dropped(case: &EventCase, report: &mut Reporter) -> Option<()> {
    // If a new connection works, something in between has forgotten the old one.
    let is_replaced = case.after(TcpEvent::Accepted).and_then(|_| lost_call(case)).is_some();
    if !is_replaced {
        let (tcp, call) = (case.after(TcpEvent::Closed)?, call_of_client(case)?);
        let is_reset = tcp.sender != case.side && tcp.has(seen::RST) && !tcp.has(seen::FIN);
        let was_idle = case.connection?.calls.silence_before(call) >= IDLE;
        (was_idle && (is_reset || given_up(case).is_some_and(|unacknowledged| unacknowledged > 1))).then_some(())?;
    }
    // Connections are dropped after minutes or hours. But a server that was down has lost its idle ones itself.
    let (server, down) = (case.server, case.known_server().unreached_frame);
    let streak = report.count((), &[], |streak| streak.last.frame >= down);
    match streak.count > 1 || is_replaced {
        true => report.raise(
            &IDLE_CONNECTION_DROPPED_AGAIN,
            say!("Idle connections to {server} are dropped by something in between", server),
            KEEP,
        ),
        false => report.raise(
            &IDLE_CONNECTION_DROPPED,
            say!("An idle connection to {server} was dropped by something in between", server),
            KEEP,
        ),
    }
    Some(())
}

fn lost(case: &EventCase, report: &mut Reporter) -> Option<()> {
    let tcp = case.after(TcpEvent::Repeats)?;
    if case.waiting().is_none() {
        return lost_in_part(case, tcp.lost[case.side as usize], report);
    }
    let call = lost_call(case).filter(|lost| case.waiting().is_some_and(|call| call.request == lost.request))?;
    (case.at.time - call.asked_at >= HANGS).then_some(())?;
    report.count((), &[Purpose::Served(case.server)], goes_on(case));
    // What becomes of a new connection says more.
    let known = case.known_server();
    let is_tried =
        known.accepted_frame > case.state.pdus.frame(call.request)? || known.unreached_frame > known.accepted_frame;
    let cause = say!("An idle connection to {server} was dropped, or the broker is cut off", server = case.server);
    (!is_tried).then(|| report.raise(&REQUEST_LOST, cause, KEEP))
}

/// A client does not send the rest of a request as long as this segment of `size` bytes is not acknowledged.
fn lost_in_part(case: &EventCase, size: u32, report: &mut Reporter) -> Option<()> {
    case.connection.filter(|connection| connection.calls.is_answered() && !connection.is_closed())?;
    let streak = report.count(case.tcp?.stream, &[Purpose::Works(case.server)], goes_on(case));
    let cause = say!("A request does not reach {server}: TCP repeats its beginning in vain", server = case.server);
    let remedy = match size >= LARGE {
        true => "Is the host down, a firewall in between, or the MTU of a link too small?",
        false => "Is the host down, or has a firewall, NAT or load balancer dropped the connection?",
    };
    (streak.lasts() >= HANGS).then(|| report.raise(&REQUEST_LOST, cause, remedy))
}
