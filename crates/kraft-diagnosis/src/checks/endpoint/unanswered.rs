//! A server responds late or not at all, or its client does not wait for the response.

use std::cell::LazyCell;
use std::ops::Deref;

use kraft_net::{Exchange, Framer, LOSS_TIMEOUT};
use kraft_protocol::util::{Endpoint, FindingId, FrameRef, PduRef, TimeDelta};
use kraft_state::facts::{ClientKey, RequestInfo};
use kraft_state::thresholds::{
    CONNECT_TIMEOUT, HANG, LATE_RESPONSE, MIN_OUTAGE_TIME, MIN_SUSTAINED_TIME, REPEATED, RESPONSE_TIMEOUT, STALE,
};
use kraft_state::{
    Awaited, Connection, LastTraffic, Occurrences, PendingRequest, SaslTurn, State, is_fetch_api, is_workload_api,
};

use super::connect::CONTROLLER_UNREACHABLE;
use super::encrypted;
use super::path::{MTU_BLACK_HOLE, REQUEST_LOST};
use super::step::{Ending, FailedStep, Step};
use super::waiting::{awaits_ack_since, given_up, is_response_under_way, request_of_client, why_late};
use crate::checks::context::{Context, EventContext};
use crate::checks::wait::{Wait, is_timed};
use crate::checks::words::{SEE_BREAKDOWN, sender, the_client};
use crate::{
    Argument, Circumstance, Component, ConnectionOutcome, Detail, Extent, Failure, FailureSink, Finalizer, Finding,
    Observed, Persistence, Recorder, Rule, any_of, api_name, rules, say, seconds,
};

rules! {
    /// Fires when a client closes a previously working connection while a response is late, not counting the long poll
    /// that the request allows, a throttle time or the wait for a rebalance. BrokerHeartbeat also counts on a new
    /// connection. The client may just have exited during a slow request.
    problem REQUEST_TIMEOUT = "request_timeout", "Client gives up on a request whose response is late", consequence;
    /// Fires when the oldest request on an open connection is long overdue at the end of the capture, beyond any long
    /// poll or throttle time. Requests that wait for a rebalance, and connections on which the capture may have missed
    /// the response, do not count. A long poll counts as long as the capture has requests of its client, or packets between
    /// the same two hosts. If it only has other traffic of the server, the entry is at most a warning, because the file may have been
    /// merged with a longer capture.
    problem NO_RESPONSE = "no_response", "Request has no response at the end of the capture", outage;
    /// Fires when a client on an undecrypted TLS connection gives up waiting for its first response,
    /// or sends again or reconnects after a request has long gone unanswered. Requests and responses are
    /// inferred from the sizes and timing of TLS records. A late ServerHello continues such an outage, but does not start one.
    problem ENCRYPTED_UNANSWERED = "encrypted_request_unanswered", "Encrypted request gets no response", outage;
    /// Fires when a client, over a sustained period, keeps closing working connections with a request outstanding that
    /// the broker has had for a while, but that is not known to be late, such as a long poll or JoinGroup. In between,
    /// it gets no response for that API from that broker.
    problem CLOSED_BEFORE_RESPONSE = "closed_before_response", "Client closes the connection before a response is due";
    /// Fires when a client closes its connection with a long overdue request that TCP has acknowledged, or a TLS
    /// ClientHello or encrypted request goes unanswered for long or repeatedly. The cause may also be a network failure
    /// after the ACK, or a proxy with a dead backend.
    note BROKER_HANGS = "broker_hangs", Warn, Sequence,
        "Requests are acknowledged by TCP, but get no response", of_connection, can_end, observation, outage;
    /// Fires when a controller, or a server on the controller port, repeatedly accepts connections over a sustained
    /// period but sends nothing in response to their first data before the client closes them. The server may be a
    /// proxy that cannot reach its backend.
    cause CONTROLLER_UNRESPONSIVE = "controller_unresponsive", Warn, Sequence,
        "Server on a controller port accepts connections but does not respond", of_connection, observation;
    /// Fires when a client closes its connection while the response to a request that TCP has acknowledged is late, or
    /// more than once while it waits for the server during SASL authentication. The client may just have exited at that
    /// moment.
    cause REQUEST_ABANDONED = "request_abandoned", Note, Sequence,
        "Client abandoned a request that got no response", of_connection, observation;
    /// Fires when a client repeatedly, over a sustained period, closes its connection after the broker has held a
    /// request for a while but before the response is late, as with a long poll or JoinGroup. In between, it gets no
    /// response for that API from that broker.
    cause TIMEOUT_TOO_SHORT = "request_timeout_too_short", Warn, Sequence,
        "Client keeps giving up before the response is due", of_connection, observation;
}

/// The findings about an endpoint that explain any missing response there.
pub(super) static CAUSES_OF_SILENCE: [&Rule; 5] = [
    &BROKER_HANGS,
    &CONTROLLER_UNRESPONSIVE,
    &CONTROLLER_UNREACHABLE,
    &MTU_BLACK_HOLE,
    &REQUEST_LOST,
];

/// Ends the timeouts of the client that gets a response.
pub(super) fn on_response(context: &Context, out: &mut Recorder) {
    out.recovery(context.requests(), Detail::Server(context.facts.server), |_| true);
    // Other threads of a broker that hangs may still respond to Metadata requests, and to other clients.
    if is_workload_api(context.facts.kind.key) {
        out.recovery(context.endpoint(), Detail::Whole, |failure| {
            *failure.symptom == BROKER_HANGS && failure.attributes.client == Some(context.facts.client)
        });
    }
}

/// Records the failure of an [abandoned] request. `known_cause` is one that an earlier check has found in the same event.
pub(super) fn on_abandoned(
    context: &EventContext,
    api: i16,
    failure: Failure,
    known_cause: Option<FindingId>,
    out: &mut Recorder,
) {
    let mut open = out.failure(Component::Client(context.client, Some(api)), failure);
    open.explained_by(known_cause.or_else(|| context.connection?.validation.fatal_violation));
    if known_cause.is_none() {
        let cause = cause(context, open.episode.streak);
        open.because(cause);
    }
    open.inherit(context.endpoint(), Detail::Whole, any_of(&CAUSES_OF_SILENCE));
}

/// The cause for the connections in `streak`, which their client has closed while it waited.
pub(super) fn cause(context: &EventContext, streak: Occurrences) -> Option<Finding> {
    if let Some(sent_at) = awaits_ack_since(context) {
        return lost_on_the_way(context, context.at.time - sent_at);
    }
    hangs(context)
        .or_else(|| hangs_at_hello(context, streak))
        .or_else(|| during_login(context, streak))
        .or_else(|| silent(context, streak))
        .or_else(|| why_abandoned(context, streak))
}

/// Checks whether an event shows that an encrypted request has had no response.
pub(super) fn on_encrypted_event(context: &EventContext, out: &mut Recorder) {
    let path = Component::Endpoint {
        client_host: context.sending_host(),
        server: context.server,
    };
    let was_silent = || {
        let open = out.engine().open_episodes(path, Detail::Whole);
        open.iter()
            .any(|episode| *episode.failure.symptom == ENCRYPTED_UNANSWERED)
    };
    let Some((server, waited)) = encrypted::unanswered_request(context, was_silent) else {
        return;
    };
    let text = say!(
        "{host} got no response from {server} to an encrypted request ({often})",
        host = Argument::Party(context.sending_host()),
        server = context.server,
        often = Extent::HowOften
    );
    let remedy = "See the server log, and check the network between the hosts";

    let mut failure = context
        .failure(&ENCRYPTED_UNANSWERED)
        .saying(text, remedy)
        .outcome(ConnectionOutcome::NoResponse);
    if waited >= CONNECT_TIMEOUT {
        failure = failure.lasting(Persistence::Final);
    }
    let mut open = out.failure(path, context.with_last_data(failure));
    if is_hang(waited, open.episode.failure.seen()) {
        let cause = say!("{server} receives encrypted requests but does not respond", server);
        let remedy = "See its log. A thread dump shows where the request hangs";
        open.because(BROKER_HANGS.says(cause, remedy));
    }
}

/// Adds the requests that have no response.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    // Only an overdue long poll needs this.
    let last_traffic = LazyCell::new(|| LastTraffic::of(state));
    for connection in state.connections() {
        if let Some(request) = Unanswered::on(connection, state)
            && let Some(overdue) = request.overdue(&last_traffic, state)
        {
            request.record(request.failure(&overdue, state), out);
        }
    }
}

/// The API key and the failure of a request that its client gives up on a connection that has worked.
pub(super) fn abandoned(context: &EventContext) -> Option<(i16, Failure)> {
    context.closed_by_client()?;
    let connection = context.connection?;
    let request = context
        .pending_request()
        .filter(|request| is_timed(&request.fact.info))?;
    // A broker opens a new connection for the next heartbeat when one has timed out.
    if connection.usage.first_regular_response.is_none() && !matches!(request.fact.info, RequestInfo::Heartbeat(_)) {
        return None;
    }
    let api = request.api.key;
    let at = PduRef::new(request.request, context.at);
    if let Some(failure) = late_response(request, connection, context.client, context.server, at, context.state) {
        let failure = failure.setback().outcome(ConnectionOutcome::NoResponse);
        return Some((api, final_if_hung(failure, connection.server_delay(request, at.time))));
    }
    abandoned_request(context)?;
    let text = say!(
        "{who} closed its connection to {server} before the {api} response was due ({often})",
        who = the_client(context.client),
        server = context.server,
        api = api_name(api),
        often = Extent::HowOften
    );
    let remedy = "Check `request.timeout.ms`";

    let failure = context.failure(&CLOSED_BEFORE_RESPONSE).saying(text, remedy);
    Some((api, failure.of(Detail::Server(context.server)).normal_for(STALE)))
}

/// Makes a failure final if the client has only given up after a long `delay`.
fn final_if_hung(failure: Failure, delay: TimeDelta) -> Failure {
    if delay >= HANG {
        failure.lasting(Persistence::Final)
    } else {
        failure
    }
}

/// Sets how serious it is that a client gives up on a new connection. Returns `None` if the client may simply have
/// exited.
pub(super) fn weigh(failure: Failure, step: Step, context: &EventContext) -> Option<Failure> {
    if let Some((sent, delay)) = overdue_request(context) {
        return Some(final_if_hung(failure.since(sent), delay));
    }
    if let Some(waited) = encrypted::hello_timeout(context) {
        let hello = context.connection?.latency.wire.last_data_of(context.side);
        let failure = failure.since(hello.unwrap_or(context.at));
        return Some(if waited >= CONNECT_TIMEOUT {
            failure.lasting(Persistence::Final)
        } else {
            failure
        });
    }
    // The client may just be impatient, so the episode gets no status. It is only recorded to count the attempts for a
    // cause.
    let may_get_cause = step == Step::Sasl || (context.is_unanswered() && is_for_controller(context));
    may_get_cause.then(|| failure.separate_for("early").given(Circumstance::ImpatientClient))
}

/// The frame of the request that waits, and the delay of its response, if that is late.
fn overdue_request(context: &EventContext) -> Option<(FrameRef, TimeDelta)> {
    let request = context.pending_request().filter(|request| !request.waits_for_group())?;
    let delay = context.connection?.server_delay(request, context.at.time);
    if delay < LATE_RESPONSE {
        return None;
    }
    Some((context.state.capture.pdus.frame_ref(request.request)?, delay))
}

/// Whether the server is a controller, or gets a Kafka request on the port of one.
fn is_for_controller(context: &EventContext) -> bool {
    context.is_at_controller() || (context.kafka_client().is_some() && context.has_controller_port())
}

/// The cause for a request that has `waited` while TCP kept retransmitting.
fn lost_on_the_way(context: &EventContext, waited: TimeDelta) -> Option<Finding> {
    if waited < HANG {
        return None;
    }
    let cause = say!(
        "Packets between {host} and {server} were lost: TCP kept retransmitting, and a request waited for {waited}",
        host = context.host(),
        server = context.server,
        waited = Argument::Time(waited)
    );
    Some(REQUEST_LOST.says(
        cause,
        "Check that the server's host is up, and the network in both directions",
    ))
}

/// The cause for one request that hangs. If others hang, too, [`super::hangs::at_end`] rewords it.
fn hangs(context: &EventContext) -> Option<Finding> {
    given_up(context).filter(|unacknowledged| *unacknowledged <= 1)?;
    let request = context.pending_request()?;
    let server = context.server;
    let api = api_name(request.api.key);
    // A long poll is acknowledged at once, so a link that breaks afterwards looks the same.
    let cause = if is_fetch_api(request.api.key) {
        say!(
            "{server} did not respond to one {api} request in time, or its response was lost",
            server,
            api
        )
    } else {
        say!(
            "{server} did not respond to one {api} request in time, although TCP acknowledged it",
            server,
            api
        )
    };
    let finding = BROKER_HANGS.says(cause, why_late(request));
    Some(finding.observing(Observed::Unanswered(request.api.key)))
}

/// Whether a client has waited too long for a server that is merely busy: once, or in several `attempts`.
fn is_hang(waited: TimeDelta, attempts: Occurrences) -> bool {
    waited >= CONNECT_TIMEOUT || (attempts.count >= REPEATED && attempts.duration() >= CONNECT_TIMEOUT)
}

fn hangs_at_hello(context: &EventContext, streak: Occurrences) -> Option<Finding> {
    if !is_hang(encrypted::hello_timeout(context)?, streak) {
        return None;
    }
    let cause = say!(
        "{server} accepts connections but does not respond to the TLS ClientHello",
        server = encrypted::server_name(context)
    );
    Some(BROKER_HANGS.says(cause, "See its log. A thread dump shows where it hangs"))
}

/// The cause for a server that does not respond during SASL authentication. It takes more than one closed connection,
/// because the client may simply have exited.
fn during_login(context: &EventContext, streak: Occurrences) -> Option<Finding> {
    if context.pending_sasl_step()? != SaslTurn::Server || streak.count == 1 {
        return None;
    }
    let cause = say!(
        "{server} did not respond to SASL authentication before the client closed the connection",
        server = context.server
    );
    let remedy = FailedStep::new(Step::Sasl, Ending::ByClient).remedy();
    Some(REQUEST_ABANDONED.says(cause, remedy))
}

fn silent(context: &EventContext, streak: Occurrences) -> Option<Finding> {
    if !context.is_unanswered() || !is_for_controller(context) {
        return None;
    }
    let cause = say!(
        "{server} accepts connections but does not respond",
        server = context.server
    );
    let remedy = "See its log. A thread dump shows where the request hangs";
    let has_lasted = streak.count >= REPEATED && streak.duration() >= MIN_SUSTAINED_TIME;
    has_lasted.then(|| CONTROLLER_UNRESPONSIVE.says(cause, remedy))
}

/// The request that a client gives up by closing its connection, after the broker has had it for a while.
fn abandoned_request<'a>(context: &EventContext<'a>) -> Option<&'a Exchange<PendingRequest>> {
    let tcp = context.closed_by_client()?;
    // The FIN counts as one byte.
    let has_arrived = tcp.unacknowledged[context.side].is_some_and(|bytes| bytes <= 1);
    if !has_arrived || context.may_lack_answer() || !context.connection?.exchanges.has_seen_response() {
        return None;
    }
    // Each consumer that exits gives up its last Fetch request at once.
    request_of_client(context)
        .filter(|request| is_workload_api(request.api.key) && context.at.time - request.sent_at >= LOSS_TIMEOUT)
}

fn why_abandoned(context: &EventContext, streak: Occurrences) -> Option<Finding> {
    let call = abandoned_request(context)?;
    let connection = context.connection?;
    if is_response_under_way(context) {
        return None;
    }
    let key = call.api.key;
    let waited = context.at.time - call.sent_at;
    let who = the_client(context.client);
    let server = context.server;
    let api = api_name(key);
    let seconds = seconds(waited);
    let wait = connection.fetch.max_wait_of(key);
    if connection.server_delay(call, context.at.time) >= LATE_RESPONSE && !call.waits_for_group() {
        let cause = say!(
            "{server} did not respond to the {api} request within {seconds} s, so {client} gave up",
            server,
            api,
            seconds,
            client = context.client
        );
        return Some(REQUEST_ABANDONED.says(cause, why_late(call)));
    } else if streak.count >= REPEATED && streak.duration() >= STALE {
        let cause = say!(
            "{who} keeps giving up its {api} request after {seconds} s, before {server} responds",
            who,
            api,
            seconds,
            server
        );
        let remedy = if waited < wait {
            say!(
                "The request lets the broker wait {wait}: lower `fetch.max.wait.ms`, or raise `request.timeout.ms`",
                wait
            )
        } else {
            say!("If its log shows timeouts, raise `request.timeout.ms`")
        };
        return Some(TIMEOUT_TOO_SHORT.says(cause, remedy));
    }
    None
}

/// The failure of a request that has waited too long at `at`, or `None` if it has not.
fn late_response(
    request: &Exchange<PendingRequest>,
    connection: &Connection,
    client: ClientKey,
    server: Endpoint,
    at: PduRef,
    state: &State,
) -> Option<Failure> {
    let wait = Wait::of(request, connection, at.time, state)?;
    if wait.own < LATE_RESPONSE {
        return None;
    }
    let sent = wait.request;
    let text = say!(
        "{who} waited too long for the {api} response from {server} ({often}, {last_for} {latency})",
        last_for = Extent::LastFor,
        server,
        api = api_name(request.api.key),
        who = sender(client, state),
        often = Extent::HowOften,
        latency = Argument::Time(at.time - request.sent_at)
    );
    let remedy = if state.endpoints.servers.get(server).is_controller {
        "Check that controller's log for slow events and slow disk writes"
    } else {
        SEE_BREAKDOWN
    };
    let waited = say!(
        "The request in frame {frame} has waited for {time}",
        frame = sent.frame,
        time = Argument::Time(at.time - request.sent_at)
    );
    let failure = Failure::new(&REQUEST_TIMEOUT, at)
        .shown_by(at, waited)
        .shown_by(sent, "The start of the wait")
        .saying(text, remedy);
    Some(failure.of(Detail::Server(server)).since(readable(sent, connection)))
}

/// A request, with the time at which its server could read it.
fn readable(request: PduRef, connection: &Connection) -> PduRef {
    PduRef {
        time: connection.readable_at(request.time),
        ..request
    }
}

/// The request on a connection that is a problem if it waits long enough. Returns `None` if there is none, or if its
/// response may be missing from the capture.
pub fn outstanding_request(connection: &Connection) -> Option<&Exchange<PendingRequest>> {
    let is_captured_completely = connection.transport.has_server_data
        && !connection.transport.gaps.may_hide_response()
        && connection.transport.flows.iter().all(Framer::is_between_messages);
    if !is_captured_completely || connection.is_closed() {
        return None;
    }
    let request = connection.exchanges.next_expected()?;
    if request.fact.is_complete && !request.waits_for_group() {
        Some(request)
    } else {
        None
    }
}

/// A request without a response at the end of the capture.
struct Unanswered<'a> {
    connection: &'a Connection,
    request: &'a Exchange<PendingRequest>,
    client: ClientKey,
    server: Endpoint,
    sent: PduRef,
    /// The wait that the request has asked for.
    allowed: TimeDelta,
    is_retransmitted: bool,
}

/// For how long a response was seen to be overdue.
struct Overdue {
    time: TimeDelta,
    /// Whether only the traffic of other clients shows that, which may be from a longer capture.
    may_be_merged: bool,
}

impl<'a> Unanswered<'a> {
    /// The oldest request of a connection, if its client still waits for it.
    fn on(connection: &'a Connection, state: &State) -> Option<Unanswered<'a>> {
        let request = outstanding_request(connection)?;
        let sent = state.capture.pdus.pdu_ref(request.request)?;
        let side = connection.client?;
        let client = connection.client_key(side, request.request);
        let server = connection.endpoints[side.other()];
        if is_replaced(request, client, server, state) {
            return None;
        }
        Some(Unanswered {
            connection,
            request,
            client,
            server,
            sent,
            allowed: connection.fetch.max_wait_of(request.api.key),
            is_retransmitted: state.awaited_on(connection, request.sent_at) == Some(Awaited::Ack),
        })
    }

    /// Returns `None` unless the response is long overdue.
    fn overdue(&self, last_traffic: &impl Deref<Target = LastTraffic>, state: &State) -> Option<Overdue> {
        let start = self.connection.readable_at(self.sent.time);
        let overdue_at = |time| state.capture.clock.observed_time(start, time) - self.allowed;
        let is_long_poll = self.allowed > TimeDelta::ZERO && !self.is_retransmitted;

        let mut until = state.observed_until(self.connection);
        let mut may_be_merged = false;
        if is_long_poll && overdue_at(until) >= STALE {
            let of_client = last_traffic.of_client(self.client, self.server, state)?;
            let of_server = last_traffic.of_server(self.server).unwrap_or(of_client);
            until = until.min(of_server.max(of_client));
            may_be_merged = of_client < until && overdue_at(of_client) < MIN_OUTAGE_TIME;
        }
        let time = overdue_at(until);
        (time >= STALE).then_some(Overdue { time, may_be_merged })
    }

    fn failure(&self, overdue: &Overdue, state: &State) -> Failure {
        let text = say!(
            "{server} has not responded to the {api} request from client {client} for {seconds} s",
            server = self.server,
            api = api_name(self.request.api.key),
            client = self.client,
            seconds = Extent::Seconds
        );
        let remedy = if self.is_retransmitted {
            "TCP retransmits it without getting an ACK: check the host, and firewalls in between"
        } else if overdue.may_be_merged {
            "If this file was merged from captures that ended at different times, run kraftshark on the separate files. \
             Otherwise, check the network between the hosts, and the server log"
        } else {
            why_late(self.request)
        };
        let failure = Failure::new(&NO_RESPONSE, readable(self.sent, self.connection))
            .saying(text, remedy)
            .of(Detail::Server(self.server))
            .lasting(Persistence::Held);
        if self.is_retransmitted {
            return failure.outcome(ConnectionOutcome::NoResponse);
        }
        let is_doubtful = overdue.time < patience(self.allowed) || state.may_lack_end_after(self.sent.frame_ref());
        failure
            .given_if(overdue.may_be_merged, Circumstance::MayBeMerged)
            .given_if(is_doubtful, Circumstance::Inconclusive)
    }

    fn record(&self, failure: Failure, out: &mut Finalizer) {
        let path = Component::Endpoint {
            client_host: self.client.host,
            server: self.server,
        };
        let mut episode = out.failure(Component::Client(self.client, Some(self.request.api.key)), failure);
        episode.explained_by(self.connection.validation.fatal_violation);
        episode.inherit(path, Detail::Whole, any_of(&CAUSES_OF_SILENCE));
    }
}

/// How long a request may be overdue before that is conclusive. `allowed` is the wait that it has asked for.
fn patience(allowed: TimeDelta) -> TimeDelta {
    // A long poll has named its own deadline. Other requests may wait for replicas until they time out.
    if allowed > TimeDelta::ZERO {
        MIN_OUTAGE_TIME
    } else {
        RESPONSE_TIMEOUT
    }
}

/// Whether a client has given a connection up without closing it, and has been served on a new one.
fn is_replaced(request: &Exchange<PendingRequest>, client: ClientKey, server: Endpoint, state: &State) -> bool {
    // The capture may lack the end of the old connection.
    let mut others = state
        .connections_of(client)
        .filter(|other| other.server() == Some(server));
    others.any(|other| {
        let is_same_work =
            other.has_worked() && other.usage.activity.is_some_and(|work| work.api.key == request.api.key);
        other.usage.first_regular_response > Some(request.request)
            && (is_same_work || !is_workload_api(request.api.key))
    })
}
