//! Observations about TLS connections that cannot be decrypted, from the times and lengths of their records. The checks
//! use them in place of messages.
//!
//! The port alone does not prove that a TLS connection carries Kafka. Connections whose client offers an application
//! protocol (ALPN), as HTTPS clients do, never get here. The others only count if they have a message that is too short
//! for HTTP.

use kraft_net::tls::{MAX_SHORT_RECORD, TlsEvent, TlsSession};
use kraft_net::{LOSS_TIMEOUT, TcpEvent};
use kraft_protocol::util::{Endpoint, Name, TimeDelta, Timestamp};
use kraft_state::thresholds::{
    CLOSE_AFTER_REJECTION, FAILED_AUTHENTICATION_DELAY, HANG, LATE_RESPONSE, RECONNECT, SHORTEST_CONNECT_TIMEOUT,
};
use kraft_state::{Connection, is_like_broker};

use super::waiting::awaits_ack_since;
use crate::checks::context::{EventContext, NetworkEvent};

/// The most requests up to the end of an authentication: ApiVersions in two versions, SaslHandshake, and two steps of SCRAM.
pub(crate) const LOGIN_REQUESTS: u32 = 5;

/// The records of the connection, if it cannot be decrypted and the capture lacks none of them.
pub(super) fn session<'a>(context: &EventContext<'a>) -> Option<&'a TlsSession> {
    context.connection?.undecrypted_without_gaps()
}

/// The server of an event, by the name in the ClientHello if there is one.
pub(crate) fn server_name(context: &EventContext) -> Endpoint {
    session(context).map_or(context.server, |session| {
        context.state.server_by_sni(context.server, session)
    })
}

/// The records and the time of the end, if the server ends a connection that was captured from its start.
fn ended_by_server<'a>(context: &EventContext<'a>) -> Option<(&'a TlsSession, Timestamp)> {
    context.closed_by_server()?;
    let session = session(context).filter(|session| session.has_client_hello && session.has_short_record)?;
    let ended_at = session.alert.map_or(context.at.time, |(_, time)| time);
    Some((session, ended_at))
}

/// Detects a server that ends a new connection right after a short response. Returns whether it has delayed that
/// response, as a broker does if an authentication fails.
pub(crate) fn closed_after_response(context: &EventContext) -> Option<bool> {
    const LONGEST_REJECTION: usize = 450;
    let (session, ended_at) = ended_by_server(context)?;
    let response = session.last_response?;
    let is_early = session.responses <= LOGIN_REQUESTS && session.pending_request.is_none();
    if !is_early || response.length > LONGEST_REJECTION || ended_at - response.started_at > CLOSE_AFTER_REJECTION {
        return None;
    }
    // An authentication has several steps. Only a client that begins with its mechanism can be rejected at the first one.
    let is_delayed = response.delay >= FAILED_AUTHENTICATION_DELAY;
    let may_be_rejection = session.responses > 1 || (is_delayed && response.length <= MAX_SHORT_RECORD);
    if may_be_rejection { Some(is_delayed) } else { None }
}

/// Whether a server ends a new connection instead of responding to one of its first requests.
pub(crate) fn is_closed_at_request(context: &EventContext) -> bool {
    /// Some clients send ApiVersions twice, because the broker does not know their first version.
    const API_VERSIONS_RESPONSES: u32 = 2;
    let Some((session, ended_at)) = ended_by_server(context) else {
        return false;
    };
    let asked_at = match (session.pending_request, session.last_response) {
        (Some(request), _) => request.started_at,
        (None, Some(ticket)) if session.may_be_ticket() => ticket.started_at,
        (None, _) => return false,
    };
    session.responses <= API_VERSIONS_RESPONSES && ended_at - asked_at <= LOSS_TIMEOUT
}

/// Detects a request that a server has received and not responded to. Returns the server by name, and the least time
/// for which the client has waited. A late ServerHello only counts if the server `was_silent` before it.
pub(crate) fn unanswered_request(
    context: &EventContext,
    was_silent: impl Fn() -> bool,
) -> Option<(Endpoint, TimeDelta)> {
    if context.known_server().is_kafka || awaits_ack_since(context).is_some() {
        return None;
    }
    match unanswered_at_start(context, was_silent) {
        Some(waited) => Some((server_name(context), waited)),
        None => Some((unanswered_at_work(context)?, HANG)),
    }
}

/// How long a client has waited for a late ServerHello, or in vain after its first request.
fn unanswered_at_start(context: &EventContext, was_silent: impl Fn() -> bool) -> Option<TimeDelta> {
    let session = session(context).filter(|session| session.has_client_hello && session.responses == 0)?;
    let late_hello = session.hello_latency.filter(|latency| *latency >= HANG && was_silent());
    if *context.event == NetworkEvent::Tls(TlsEvent::Established) {
        return late_hello;
    }
    // This is only known if both directions were captured.
    context.closed_by_client()?.unacknowledged[context.side]?;
    let is_first = session.hello_latency.is_some() && session.has_short_record;
    let waited = session
        .pending_request
        .map(|request| context.at.time - request.started_at);
    late_hello.or(waited.filter(|waited| is_first && *waited >= SHORTEST_CONNECT_TIMEOUT))
}

/// How long a client has waited for any response to its ClientHello, if that is long enough for a timeout.
pub(super) fn hello_timeout(context: &EventContext) -> Option<TimeDelta> {
    let session = session(context).filter(|session| session.has_client_hello && session.hello_latency.is_none())?;
    let waited = context.at.time - session.pending_request?.started_at;
    if waited >= SHORTEST_CONNECT_TIMEOUT {
        Some(waited)
    } else {
        None
    }
}

/// The server, if a client tries again after an overdue request. Waiting alone is no sign: JoinGroup may take minutes.
fn unanswered_at_work(context: &EventContext) -> Option<Endpoint> {
    if *context.event == NetworkEvent::Tls(TlsEvent::RequestRetried) {
        return session(context)?.has_short_record.then(|| server_name(context));
    }
    context.after(TcpEvent::Accepted)?;
    let known = &context.state.clients.encrypted;
    let given_up_at = *known.abandoned_at.get(&(context.client.host, context.server))?;
    if context.at.time - given_up_at > RECONNECT {
        return None;
    }
    known.servers.get(&context.server).copied()
}

/// The idle connection on which a request was lost, if a new one works. A server that was down does not count: it has
/// lost the old connection itself.
pub(super) fn replaced_connection<'a>(context: &EventContext<'a>) -> Option<&'a Connection> {
    if *context.event != NetworkEvent::Tls(TlsEvent::Established) || session(context).is_none() {
        return None;
    }
    let lost_requests = &context.state.clients.encrypted.lost_requests;
    let (id, since) = lost_requests.get(&(context.client.host, context.server))?;
    let old = context.state.connection(*id);
    let is_answered = old
        .undecrypted()
        .is_some_and(|session| session.pending_request.is_none());
    let was_down = context.known_server().has_been_unreachable_since(since.frame);
    if is_answered || was_down { None } else { Some(old) }
}

/// Whether the connection of an event was idle, and has then retransmitted a request for long.
pub(super) fn has_lost_request(context: &EventContext) -> bool {
    let lost = context
        .state
        .clients
        .encrypted
        .lost_requests
        .get(&(context.client.host, context.server));
    let is_this_one = lost
        .zip(context.connection)
        .is_some_and(|((id, _), own)| std::ptr::eq(context.state.connection(*id), own));
    let request = session(context).and_then(|session| session.pending_request);
    is_this_one && request.is_some_and(|request| context.at.time - request.started_at >= HANG)
}

/// A host name that a client keeps failing to resolve after its first encrypted responses, and the server that sent
/// these responses. A program may look up unrelated names, too, so either the name must look like a broker's, or the
/// client must not have got past its bootstrap connection.
pub(crate) fn unresolvable_name(context: &EventContext) -> Option<(Name, Endpoint)> {
    let NetworkEvent::UnknownHost { name, since, .. } = *context.event else {
        return None;
    };
    let contact = context.state.clients.encrypted.contacts.get(&context.client.host)?;
    let is_like_broker = is_like_broker(&context.state.names.bytes(name));
    // A resolver has tried all its search domains by then.
    let is_repeated = context.at.time - since >= LATE_RESPONSE;
    if is_repeated && (is_like_broker || !contact.has_moved_on) {
        Some((name, contact.server_by_name))
    } else {
        None
    }
}
