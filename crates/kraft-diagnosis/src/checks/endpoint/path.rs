//! Something between a client and a server loses large packets, or forgets idle connections.

use kraft_net::{Exchange, IDLE_THRESHOLD, LARGE_SEGMENT, LOSS_TIMEOUT, PduProgress, TcpEvent, seen};
use kraft_protocol::util::FindingId;
use kraft_state::thresholds::{HANG, MIN_SUSTAINED_TIME, SAME_EVENT};
use kraft_state::{Connection, PendingRequest, State};

use super::encrypted;
use super::waiting::{given_up, request_of_client};
use crate::checks::context::EventContext;
use crate::{
    Attributes, Circumstance, Component, ConnectionOutcome, Detail, Extent, Failure, FailureSink, Finalizer, Finding,
    LIKELY, Persistence, Recorder, any_of, rules, say,
};

rules! {
    /// Fires when a request on a previously idle connection gets a reset, or gets no ACK until the client closes the
    /// connection or opens a new one, and the server is not seen to be down. A single reset may also come from a host
    /// that has rebooted.
    problem IDLE_CONNECTION_LOST = "idle_connection_lost", "Request is lost on a connection that was idle";
    /// Fires when connections repeatedly end while a large TCP segment is still being retransmitted, or are closed by a
    /// client that has waited and received only the first bytes of a large response.
    problem TRANSFER_INCOMPLETE = "transfer_incomplete", "Connections are closed in the middle of a large message";
    /// Fires when a client keeps retransmitting TCP data to a server for a sustained period, and gets no response. It
    /// covers partly sent requests and undecrypted TLS, but not complete, readable requests or producers with `acks=0`.
    problem DATA_UNACKNOWLEDGED = "data_unacknowledged", "TCP retransmits data without getting an ACK", outage;
    /// Fires when a request on a previously idle connection gets a reset or no ACK, and the server is not seen to be
    /// down, as in `idle_connection_lost`. The broker's host may also have rebooted in the meantime.
    cause IDLE_CONNECTION_DROPPED = "idle_connection_dropped", Warn, Sequence,
        "Idle connection was likely dropped between client and broker", of_connection, restated_by(&[&REQUEST_LOST]);
    /// Fires when a server still accepts new connections, while a large segment of a request on a busy connection is
    /// retransmitted for a sustained period, or more than one connection ends in the middle of a large message. Heavy
    /// packet loss can also trigger it.
    note MTU_BLACK_HOLE = "mtu_black_hole", Warn, Sequence,
        "Large packets are likely lost, while small ones arrive", of_connection, can_end;
    /// Fires when a request, its first segment, or a TLS ClientHello has waited for a sustained period while TCP
    /// retransmits without getting an ACK. The host may be down, the path broken, or a firewall may be dropping the
    /// connection.
    note REQUEST_LOST = "request_lost", Warn, Sequence,
        "Request is retransmitted without getting an ACK", of_connection, can_end, observation, outage;
}

/// The remedy for idle connections that are dropped.
const KEEP: &str = "Look for a load balancer, NAT or firewall in between, and set `connections.max.idle.ms` on the \
    clients below its idle timeout";

/// Checks whether an event shows that data gets lost on its way. Returns the cause, which also explains a missing response.
/// If the event `fails_setup`, the check of that step counts the failed connection.
pub(super) fn on_event(context: &EventContext, fails_setup: bool, out: &mut Recorder) -> Option<FindingId> {
    if let Some(loss) = idle_loss(context) {
        return on_idle_loss(context, loss, fails_setup, out);
    }
    if is_closed_during_large_message(context) {
        return on_incomplete_transfer(context, out);
    }

    let tcp = context.after(TcpEvent::DataRetransmitted)?;
    let is_large = tcp.lost_segment_size[context.side] >= LARGE_SEGMENT;
    match context.pending_request() {
        // A whole request in plaintext is judged by its missing response.
        Some(request) => Some(out.report(why_request_is_lost(context, request, is_large)?)),
        None => on_unacknowledged(context, is_large, out),
    }
}

/// Records a response. `size` is the size in bytes of the request or the response, whichever is larger, or 0 if it is
/// unknown.
pub(super) fn on_response(endpoint: Component, size: u32, out: &mut Recorder) {
    out.recovery(endpoint, Detail::Whole, any_of(&[&DATA_UNACKNOWLEDGED, &REQUEST_LOST]));
    if size > 2 * LARGE_SEGMENT {
        out.recovery(endpoint, Detail::Whole, any_of(&[&MTU_BLACK_HOLE]));
    }
}

/// Drops the losses of idle connections whose server turned out to be down, because that explains them.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    let has_exited = |attributes: Attributes, lost_at| {
        attributes
            .server
            .is_some_and(|server| state.endpoints.servers.get(server).went_down_after(lost_at))
    };
    out.drop_if(&[&IDLE_CONNECTION_LOST], |episode, _| {
        has_exited(episode.failure.attributes, episode.failure.first.at)
    });
    out.withdraw(&IDLE_CONNECTION_DROPPED, |cause| {
        has_exited(cause.origin.attributes, cause.occurrences.first)
    });
}

fn on_idle_loss(context: &EventContext, loss: IdleLoss, fails_setup: bool, out: &mut Recorder) -> Option<FindingId> {
    let endpoint = context.endpoint();
    if out
        .engine()
        .current(endpoint, &IDLE_CONNECTION_LOST)
        .is_some_and(|episode| context.known_server().went_down_after(episode.failure.first.at))
    {
        out.retract(endpoint, &IDLE_CONNECTION_LOST);
    }
    // A single reset may come from a host that has rebooted.
    let is_repeated = out.engine().current(endpoint, &IDLE_CONNECTION_LOST).is_some();
    let text = say!(
        "{host} lost a request to {server} on a previously idle connection ({often})",
        host = context.host(),
        server = context.server,
        often = Extent::HowOften
    );
    let remedy =
        "Compare `connections.max.idle.ms` with the idle timeouts of load balancers, NATs and firewalls in between";

    let mut failure = context
        .failure(&IDLE_CONNECTION_LOST)
        .saying(text, remedy)
        .lasting(Persistence::Damage)
        .given(Circumstance::MayBeIntended)
        .given_if(loss == IdleLoss::Reset && !is_repeated, Circumstance::Inconclusive);
    failure = with_lost_request(failure, context);
    failure.outcome = match encrypted::replaced_connection(context) {
        Some(old) if is_counted(old, endpoint, out) => None,
        None if fails_setup => None,
        None if loss == IdleLoss::GivenUp => Some(ConnectionOutcome::NoResponse),
        _ => Some(ConnectionOutcome::Closed),
    };
    let cause = say!(
        "Idle connections to {server} are {LIKELY}dropped by a middlebox",
        LIKELY,
        server = encrypted::server_name(context)
    );
    out.failure(endpoint, failure)
        .because(IDLE_CONNECTION_DROPPED.says(cause.likely(), KEEP))
}

/// Cites the request that was lost, and the end of its wait.
fn with_lost_request(mut failure: Failure, context: &EventContext) -> Failure {
    let is_closed = context.after(TcpEvent::Closed).is_some();
    let request = if is_closed {
        request_of_client(context)
    } else {
        lost_call(context)
    };
    if let Some(sent) = request.and_then(|request| context.state.capture.pdus.pdu_ref(request.request)) {
        failure = failure.shown_by(sent, "Request after the idle time, which gets no response");
    }
    let end = if is_closed {
        "The connection ends without a response"
    } else {
        "A new connection works, after a request on the idle one was lost"
    };
    failure.shown_by(context.at, end)
}

/// Records a connection that ends in the middle of a large message. If that repeats although the server accepts new
/// connections, small packets get through, which points to the MTU.
fn on_incomplete_transfer(context: &EventContext, out: &mut Recorder) -> Option<FindingId> {
    let text = say!(
        "A connection from {host} to {server} was closed in the middle of a large message {often}",
        host = context.host(),
        server = context.server,
        often = Extent::HowOften
    );
    let remedy = "Check the MTU and the speed of all links in between";

    let failure = context
        .failure(&TRANSFER_INCOMPLETE)
        .saying(text, remedy)
        .normal_for(MIN_SUSTAINED_TIME)
        .outcome(ConnectionOutcome::NoResponse);
    let mut open = out.failure(context.endpoint(), failure);
    let is_reachable = open.episode.failure.attempts > 1
        && context.known_server().accepted_frame > open.episode.failure.first.at.frame;
    if !is_reachable {
        return None;
    }
    open.because(only_small_packets(context))
}

/// Records a retransmission while no complete, readable request is pending. A client does not send the rest of a
/// request as long as its first segment is not acknowledged.
fn on_unacknowledged(context: &EventContext, is_large: bool, out: &mut Recorder) -> Option<FindingId> {
    let connection = context
        .connection
        .filter(|connection| !connection.usage.is_one_way && !connection.is_closed())?;
    let is_readable = connection.exchanges.has_seen_response();
    if !is_readable {
        let session = connection.undecrypted()?;
        // The short records of a connection may all have come before the capture.
        let is_first_request = !session.has_client_hello && session.responses == 0;
        if !session.has_short_record && !is_first_request {
            return None;
        }
    }
    let text = say!(
        "{host} retransmitted data to {server} without getting a response ({often})",
        host = context.host(),
        server = context.server,
        often = Extent::HowOften
    );
    let remedy = "Check the server's host, and the firewalls and MTU along the path";

    let mut failure = context
        .failure(&DATA_UNACKNOWLEDGED)
        .saying(text, remedy)
        .lasting(Persistence::Final)
        .normal_for(HANG);
    if !is_counted(connection, context.endpoint(), out) {
        failure = failure.outcome(ConnectionOutcome::NoResponse);
    }
    let mut open = out.failure(context.endpoint(), failure);

    if encrypted::has_lost_request(context) {
        return open.because(lost_when_idle(context));
    }
    if !is_readable || open.episode.failure.seen().duration() < HANG {
        return None;
    }
    let cause = say!(
        "A request to {server} gets no ACK: TCP keeps retransmitting its first segment",
        server = context.server
    );
    let remedy = if is_large {
        "Check that the host is up, and that packets of this size reach it (ping -M do -s)"
    } else {
        "Check that the host is up, and capture there to see whether the packets arrive"
    };
    open.because(REQUEST_LOST.says(cause, remedy))
}

/// Whether an earlier retransmission has already counted a connection as failed.
fn is_counted(connection: &Connection, endpoint: Component, out: &Recorder) -> bool {
    let episode = out.engine().current(endpoint, &DATA_UNACKNOWLEDGED);
    episode.is_some_and(|episode| connection.transport.retransmitted_at >= Some(episode.failure.first.at.time))
}

/// The cause for a request that TCP keeps retransmitting.
fn why_request_is_lost(context: &EventContext, request: &Exchange<PendingRequest>, is_large: bool) -> Option<Finding> {
    if context.at.time - request.sent_at < HANG {
        return None;
    }
    let exchanges = &context.connection?.exchanges;
    let server = context.known_server();
    let is_reachable = server.accepted_frame > context.state.capture.pdus.frame(request.request)?;
    // On an idle connection, a small request may be lost as well.
    let was_busy = exchanges.has_seen_response() && exchanges.idle_time_before(request) < IDLE_THRESHOLD;
    if was_busy && is_reachable && is_large {
        return Some(only_small_packets(context));
    }
    // If a new connection was attempted since, its outcome is better evidence.
    let has_tried_again = is_reachable || server.unreachable_frame > server.accepted_frame;
    (lost_call(context)?.request == request.request && !has_tried_again).then(|| lost_when_idle(context))
}

fn only_small_packets(context: &EventContext) -> Finding {
    let cause = say!(
        "Large packets between {host} and {server} are {LIKELY}lost, but small ones arrive",
        LIKELY,
        host = context.client.host,
        server = context.server
    );
    let remedy = "Check the MTU of all links in between (VPN, tunnel, overlay network), and let ICMP through firewalls";
    MTU_BLACK_HOLE.says(cause.likely(), remedy)
}

fn lost_when_idle(context: &EventContext) -> Finding {
    let cause = say!(
        "An idle connection to {server} was dropped, or the broker is unreachable",
        server = encrypted::server_name(context)
    );
    REQUEST_LOST.says(cause, KEEP)
}

/// Whether a connection ends although a large segment is still being retransmitted, or although the client has long had
/// only the start of a large response. Kafka sends the header of a response in a small segment of its own.
fn is_closed_during_large_message(context: &EventContext) -> bool {
    let (Some(tcp), Some(connection)) = (context.after(TcpEvent::Closed), context.connection) else {
        return false;
    };
    if !connection.exchanges.has_seen_response() {
        return false;
    }
    if tcp.lost_segment_size.iter().any(|size| *size >= LARGE_SEGMENT) {
        return true;
    }
    let server = context.side.other();
    let progress = tcp.sent[server].and_then(|sent| connection.transport.flows[server].partial_pdu_progress(sent));
    let is_cut = progress
        .is_some_and(|PduProgress { size, sent }| sent < LARGE_SEGMENT && size.saturating_sub(sent) >= LARGE_SEGMENT);
    let has_waited = context
        .pending_request()
        .is_some_and(|request| context.at.time - request.sent_at >= LOSS_TIMEOUT);
    is_cut && has_waited && tcp.sender == context.side && !context.may_lack_answer()
}

/// The request of this host that still has not reached the server, on an idle connection.
fn lost_call<'a>(context: &EventContext<'a>) -> Option<&'a Exchange<PendingRequest>> {
    let path = (context.sending_host(), context.server);
    let (connection, request) = context.state.clients.lost_requests.get(&path)?;
    context
        .state
        .connection(*connection)
        .exchanges
        .next_expected()
        .filter(|call| call.request == *request && !context.known_server().is_controller)
}

/// Whether a new connection to the server has failed since a request was sent. That outage explains the loss of the request.
fn is_lost_in_outage(request: &Exchange<PendingRequest>, context: &EventContext) -> bool {
    let sent_in = context.state.capture.pdus.frame(request.request);
    sent_in.is_some_and(|frame| context.known_server().has_been_unreachable_since(frame))
}

/// How a request on an idle connection is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum IdleLoss {
    /// The request gets a reset.
    Reset,
    /// The request is never acknowledged, and the client gives the connection up.
    GivenUp,
}

/// Detects the event that shows that a request was lost on a connection that had been idle.
fn idle_loss(context: &EventContext) -> Option<IdleLoss> {
    // If a new connection works, something in between has forgotten the old one.
    let is_replaced = context.after(TcpEvent::Accepted).is_some()
        && lost_call(context).is_some_and(|request| !is_lost_in_outage(request, context));
    if is_replaced || encrypted::replaced_connection(context).is_some() {
        return Some(IdleLoss::GivenUp);
    }
    let tcp = context.after(TcpEvent::Closed)?;
    let request = request_of_client(context)?;
    let was_idle = context.connection?.exchanges.idle_time_before(request) >= IDLE_THRESHOLD;
    if !was_idle || is_lost_in_outage(request, context) {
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
