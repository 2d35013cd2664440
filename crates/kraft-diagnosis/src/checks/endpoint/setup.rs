//! Finds the [step] at which a new connection fails, and records it with its cause.

use kraft_net::tls::{TlsEvent, TlsFailureCause};
use kraft_net::{DnsKind, TcpEvent, seen};
use kraft_protocol::util::{Endpoint, FindingId};
use kraft_state::facts::ClientKey;
use kraft_state::thresholds::HANG;
use kraft_state::{Occurrences, SaslTurn, State, is_workload_api};

use super::step::{
    CANNOT_CONNECT, Ending, FOREIGN_RESPONSE, FailedStep, HANDSHAKE_FAILED, HANDSHAKE_INCOMPLETE, NO_FIRST_RESPONSE,
    Step, is_at_client_hello,
};
use super::{addresses, closed, connect, encrypted, foreign, step, tls, unanswered};
use crate::checks::context::{EventContext, NetworkEvent};
use crate::{
    Component, ConnectionOutcome, Detail, Engine, Episode, Failure, FailureSink, Finalizer, Finding, Persistence,
    Recorder, any_of,
};

/// The step that fails in an event. Returns `None` if nothing fails, or if the connection is beyond its setup.
pub(super) fn failed_step(context: &EventContext, engine: &Engine) -> Option<FailedStep> {
    let (step, ending) = match *context.event {
        NetworkEvent::UnknownHost { resolver, .. } => {
            encrypted::unresolvable_name(context)?;
            let result = DnsKind::NxDomain;
            (Step::Resolve { resolver, result }, Ending::ByServer)
        }
        NetworkEvent::Tcp(TcpEvent::Refused) => (Step::Connect, Ending::ByServer),
        NetworkEvent::Tcp(TcpEvent::Unreachable(error)) => (Step::Connect, Ending::Unreachable(error)),
        NetworkEvent::Tcp(TcpEvent::SynRetransmitted) => (Step::Connect, Ending::Unanswered),
        NetworkEvent::Tcp(TcpEvent::SynAfterAccept) => (Step::Connect, Ending::ByClient),
        NetworkEvent::Tls(TlsEvent::Failed(ref handshake)) if handshake.cause == TlsFailureCause::ServerLate => {
            (Step::LateHandshake, Ending::ByClient)
        }
        NetworkEvent::Tls(TlsEvent::Failed(ref handshake)) => {
            (Step::TlsHandshake, Ending::by(handshake.is_ended_by_client))
        }
        NetworkEvent::ForeignResponse(_) => (Step::ApiVersions, Ending::OtherProtocol),
        _ if encrypted::closed_after_response(context).is_some() => (Step::EncryptedResponse, Ending::ByServer),
        _ if encrypted::is_closed_at_request(context) => (Step::EncryptedRequest, Ending::ByServer),
        _ if context.closed_by_server().is_some() => (pending_step(context, engine)?, Ending::ByServer),
        _ if context.closed_by_client().is_some() => (pending_step(context, engine)?, Ending::ByClient),
        _ => return None,
    };
    Some(FailedStep::new(step, ending))
}

/// The step in which a client waits for the server when their connection ends.
fn pending_step(context: &EventContext, engine: &Engine) -> Option<Step> {
    let tcp = context.tcp?;
    let usage = context.connection.map(|connection| &connection.usage);
    let is_served = usage.is_some_and(|usage| usage.first_regular_response.is_some() || usage.is_one_way);
    if !tcp.has(seen::SYN) || is_served || context.may_lack_answer() {
        return None;
    }
    if context
        .connection
        .is_some_and(|it| it.session.api_versions_refusal.is_some())
    {
        return Some(Step::ApiVersionsRetry);
    }
    match context.pending_sasl_step() {
        // The client did send something, but it was not a valid request.
        Some(SaslTurn::Client) if context.connection?.validation.fatal_violation.is_some() => return None,
        Some(SaslTurn::Client) if tcp.sender == context.side => return Some(Step::SaslToken),
        Some(_) => return Some(Step::Sasl),
        None => {}
    }
    if context.is_unanswered() && (tcp.has_proxy_header || context.pending_request().is_none()) {
        // The TLS of a client that offers another protocol (ALPN) has no session.
        let is_hello = tcp.is_tls
            && context
                .connection
                .is_none_or(|connection| connection.undecrypted().is_some());
        return Some(if is_hello { Step::ClientHello } else { Step::OtherData });
    }
    let request = context.pending_request()?;

    // A client whose ApiVersions request has failed may try older and older requests in its place.
    let at_api_versions = FailedStep::new(Step::ApiVersions, Ending::ByServer);
    let mut episodes = engine.open_episodes(context.endpoint(), Detail::Whole).iter();
    let is_fallback = context.is_unanswered() && episodes.any(|episode| episode.failure.is_for(at_api_versions));
    if context.asks_versions() || is_fallback {
        return Some(Step::ApiVersions);
    }
    // If the server closes at a workload request, the failure is recorded for the client (`disconnected`) and not for
    // the endpoint, because the client's other connections may be served.
    let api = request.api.key;
    let is_work = is_workload_api(api) && !request.fact.info.is_controller_request();
    if is_work && tcp.sender != context.side {
        return None;
    }
    Some(Step::Request(api))
}

/// Whether a connection only ends because its handshake has failed, its server speaks another protocol, or its sidecar
/// cannot connect.
pub(super) fn has_failed_before(context: &EventContext, engine: &Engine) -> bool {
    let has_response = context.connection.is_some_and(|connection| {
        connection.usage.first_matched_response.is_some()
            || connection.undecrypted().is_some_and(|tls| tls.responses > 0)
    });
    let is_open = |symptom| engine.current(context.endpoint(), symptom).is_some();
    let (Some(tcp), false) = (context.after(TcpEvent::Closed), has_response) else {
        return false;
    };
    is_open(&HANDSHAKE_FAILED)
        || surveyed_rejections(context).is_some()
        || is_open(&FOREIGN_RESPONSE)
        || (tcp.sidecar.is_some() && is_open(&CANNOT_CONNECT))
}

/// The TLS handshakes of the same host that were rejected before the server was known as Kafka.
fn surveyed_rejections(context: &EventContext) -> Option<Occurrences> {
    let ends = context.state.surveyed_ends(context.connection?)?;
    context.state.endpoints.survey.rejected_handshakes(ends)
}

/// Records a step that fails. `known_cause` is one that an earlier check has found in the same event.
pub(super) fn on_failure(
    context: &EventContext,
    failed: FailedStep,
    known_cause: Option<FindingId>,
    out: &mut Recorder,
) {
    let client_host = context.client.host;
    let server = match *context.event {
        NetworkEvent::UnknownHost { name, .. } => Endpoint::host_only(name),
        _ => context.server,
    };
    let endpoint = Component::Endpoint { client_host, server };
    let mut failure = failed.failure(client_host, server, context.at);
    failure.attributes.server = Some(server);
    failure.attributes.client = context.kafka_client();
    if let (Step::TlsHandshake, Some(earlier)) = (failed.step, surveyed_rejections(context)) {
        failure = failure.since(earlier.first);
        failure.attempts = earlier.count.saturating_add(1);
    }
    let Some(failure) = weigh(failure, failed, context, out) else {
        return;
    };

    let mut open = out.failure(endpoint, context.with_last_data(failure));
    open.explained_by(known_cause.or_else(|| context.connection?.validation.fatal_violation));
    if known_cause.is_none() {
        let cause = cause(context, failed, &open.episode);
        open.because(cause);
    }
    if *open.episode.failure.symptom == NO_FIRST_RESPONSE {
        open.inherit(endpoint, Detail::Whole, any_of(&unanswered::CAUSES_OF_SILENCE));
    }
}

/// Sets how soon a failure counts. Returns `None` if it never does.
fn weigh(failure: Failure, failed: FailedStep, context: &EventContext, out: &mut Recorder) -> Option<Failure> {
    match (failed.step, failed.ending) {
        (_, Ending::OtherProtocol) => Some(failure.of_client(context.client).lasting(Persistence::Final)),
        (Step::Resolve { .. }, _) => Some(failure.lasting(Persistence::Final)),
        (Step::Connect, Ending::ByClient) | (Step::TlsHandshake | Step::LateHandshake | Step::SaslToken, _) => {
            Some(failure)
        }
        // The clients on a host may differ in the versions that they ask for.
        (Step::ApiVersionsRetry, Ending::ByClient) => Some(failure.separate_for((failed, context.client))),
        (Step::Connect, _) | (_, Ending::Unreachable(_)) => connect::weigh(failure, context, out),
        (_, Ending::ByServer) => Some(closed::weigh(failure, failed, context, out.engine())),
        (_, Ending::ByClient | Ending::Unanswered) => unanswered::weigh(failure, failed.step, context),
    }
}

fn cause(context: &EventContext, failed: FailedStep, episode: &Episode) -> Option<Finding> {
    match context.event {
        NetworkEvent::UnknownHost { .. } => addresses::name_behind_tls(context),
        NetworkEvent::Tcp(TcpEvent::SynAfterAccept) => None,
        _ if failed.step == Step::Connect => connect::cause(context, episode),
        NetworkEvent::Tls(_) if failed.step == Step::LateHandshake => None,
        NetworkEvent::Tls(TlsEvent::Failed(handshake)) => tls::cause_of(handshake, context),
        NetworkEvent::ForeignResponse(protocol) => Some(foreign::cause(*protocol, context.server)),
        _ if failed == FailedStep::new(Step::ApiVersionsRetry, Ending::ByClient) => closed::unreadable_refusal(context),
        _ if failed.step == Step::SaslToken => closed::incomplete_login(context, episode.streak),
        _ if failed.ending == Ending::ByServer => closed::cause(context, failed.step, episode.streak),
        _ => unanswered::cause(context, episode.streak),
    }
}

/// Ends the episodes of a step that succeeds in an event.
pub(super) fn on_progress(context: &EventContext, out: &mut Recorder) {
    let endpoint = context.endpoint();
    match context.event {
        NetworkEvent::Tcp(TcpEvent::Accepted) => out.recovery(endpoint, Detail::Whole, any_of(&[&CANNOT_CONNECT])),
        // A health check is never served, so only its FIN shows that it has got through.
        NetworkEvent::Tcp(TcpEvent::Closed)
            if context
                .closed_by_client()
                .is_some_and(|tcp| tcp.has(seen::SYN) && tcp.has(seen::FIN)) =>
        {
            out.recovery(endpoint, Detail::Whole, any_of(&[&HANDSHAKE_INCOMPLETE]));
        }
        // If a packet of the handshake is missing, an encrypted alert may be mistaken for its last message.
        NetworkEvent::Tls(TlsEvent::Established) if !context.may_lack_answer() => {
            out.recovery(endpoint, Detail::Whole, |failure| {
                let was_late = failure.is_for(FailedStep::new(Step::LateHandshake, Ending::ByClient));
                *failure.symptom == HANDSHAKE_FAILED || was_late || is_at_client_hello(failure)
            });
        }
        _ => {}
    }
}

/// Records that a new connection has passed all steps. `client` is `None` if its requests cannot be read.
pub(super) fn on_served(endpoint: Component, client: Option<ClientKey>, out: &mut Recorder) {
    out.success(endpoint);
    out.recovery(endpoint, Detail::Whole, |failure| {
        // Java authenticates without its client id.
        let has_id = failure.attributes.client.is_some_and(|client| client.id.is_some());
        let is_of_settings = failure.outcome == Some(ConnectionOutcome::Rejected)
            || (*failure.symptom == step::SASL_ABANDONED && has_id);
        let is_of_other_client = is_of_settings && failure.attributes.client != client;
        let is_of_setup =
            step::RULES.contains(&failure.symptom) || *failure.symptom == unanswered::ENCRYPTED_UNANSWERED;
        is_of_setup && !is_of_other_client
    });
}

/// Adds the open connections whose ClientHello has long been waiting for a response.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    for connection in state.connections().filter(|connection| !connection.is_closed()) {
        let Some(session) = connection.undecrypted_without_gaps() else {
            continue;
        };
        if !session.has_client_hello || session.hello_latency.is_some() {
            continue;
        }
        let (Some(hello), Some(last_frame)) = (session.pending_request, state.last_frame_of(connection)) else {
            continue;
        };
        if state.silence_since(hello.started_at) < HANG {
            continue;
        }
        let client_host = connection.endpoints[session.client].host;
        let server = connection.endpoints[session.client.other()];
        let failure = FailedStep::new(Step::ClientHello, Ending::Unanswered).failure(client_host, server, last_frame);
        let sent_in = connection.latency.wire.last_data_of(session.client);
        out.absence(
            Component::Endpoint { client_host, server },
            failure.since(sent_in.unwrap_or(last_frame)).lasting(Persistence::Final),
        );
    }
}
