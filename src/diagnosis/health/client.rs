//! A client works with an API if each request gets a response in time, without an error and without being throttled. An
//! error lasts until the same topic, partition or group succeeds.

use std::collections::BTreeMap;

use super::{MarksAtEnd, SeenMessage, pdu_ref};
use crate::diagnosis::component::Component;
use crate::diagnosis::marks::{Failure, Marks, Persistence};
use crate::diagnosis::symptom::Symptom;
use crate::facts::client::{ClientKey, is_node_client_id};
use crate::facts::errors::{ResponseError, ResponseErrors, TopicPartition};
use crate::facts::message::RequestInfo;
use crate::facts::sasl::SaslStep;
use crate::findings::check::{EventContext, RuleContext};
use crate::net::correlation::Exchange;
use crate::net::framing::Framer;
use crate::rules::client::advertised::unused_address;
use crate::rules::network::brokers::{is_closed_at_removed_version, unfinished_request_size};
use crate::rules::network::cut::{abandoned_request, is_closed_after_records};
use crate::rules::network::waiting::request_of_client;
use crate::schema::Direction;
use crate::schema::error_codes::{ClientReaction, code};
use crate::schema::errors::client_reaction;
use crate::schema::messages::{
    END_TXN_REQUEST, FETCH_REQUEST, FIND_COORDINATOR_RESPONSE, INIT_PRODUCER_ID_REQUEST, METADATA_RESPONSE,
    PRODUCE_REQUEST,
};
use crate::state::State;
use crate::state::client::Client;
use crate::state::connection::{Connection, PendingRequest, is_workload_api};
use crate::state::occurrences::Occurrences;
use crate::thresholds::{
    BRIEF, EPISODE_GAP, GIVING_UP, HANG, LATE_RESPONSE, LONG, PATIENCE, REPEATED, RESPONSE_TIMEOUT, SAME_EVENT, STALE,
};
use crate::util::bounded::BoundedMap;
use crate::util::name::{Endpoint, Name};
use crate::util::pdu::PduRef;
use crate::util::time::TimeDelta;

/// The maximum number of pairs of a client and an API whose errors are followed.
const MAX_FAILING_APIS: usize = 10_000;
/// The maximum number of resources that are followed for each of them. The oldest error decides the status.
const MAX_RESOURCES: usize = 1000;

const OFFSET_OUT_OF_RANGE: i64 = code("OFFSET_OUT_OF_RANGE");

/// The errors that healthy clients get all the time, for a moment.
const PASSING_ERRORS: [i64; 4] = [
    code("CONCURRENT_TRANSACTIONS"),
    code("UNSTABLE_OFFSET_COMMIT"),
    code("STALE_MEMBER_EPOCH"),
    code("FETCH_SESSION_ID_NOT_FOUND"),
];
/// The errors that clients get while a topic is created on first use, including Kafka's internal topics.
const CREATION_ERRORS: [i64; 5] = [
    code("UNKNOWN_TOPIC_OR_PARTITION"),
    code("LEADER_NOT_AVAILABLE"),
    code("COORDINATOR_NOT_AVAILABLE"),
    code("COORDINATOR_LOAD_IN_PROGRESS"),
    code("NOT_COORDINATOR"),
];

/// Whether a client is a broker or a controller.
fn is_node(client: ClientKey, state: &State) -> bool {
    client.id.is_some_and(|id| is_node_client_id(&state.names.bytes(id)))
}

/// Records whether a response is in time, and whether it throttles the client.
pub(super) fn on_response(
    response: &SeenMessage,
    exchange: &Exchange<PendingRequest>,
    errors: &ResponseErrors,
    marks: &mut Marks,
    state: &State,
) {
    let client = Component::Client(response.client, Some(response.kind.key));
    let clock = &state.clock;
    if errors.errors.is_empty() {
        marks.success(client);
    }

    if let Some(error) = errors
        .errors
        .iter()
        .find(|error| is_irreversible(response, error.code, state))
    {
        let symptom = Symptom::IrreversibleError {
            code: error.code,
            target: error.target(),
        };
        // A consumer may seek to an offset that does not exist.
        let may_be_intended = error.code == OFFSET_OUT_OF_RANGE;
        let failure = Failure::new(symptom, response.at).lasting(Persistence::Damage);
        marks.failure(client, failure.may_be_intended(may_be_intended), clock);
    }

    let server = response.server;
    let late = if response.is_forwarded {
        None
    } else {
        late_response(
            exchange,
            state.connection(response.connection),
            server,
            response.at,
            state,
        )
    };
    let throttled = errors.throttle.filter(|(millis, _)| *millis > 0).map(|(millis, _)| {
        let pause = TimeDelta::from_millis(millis);
        Failure::new(Symptom::Throttled { pause }, response.at).may_be_intended(true)
    });
    marks.recovery(client, response.at, clock, |symptom| match symptom {
        Symptom::SlowResponses { server: slow, .. } => slow == server && late.is_none(),
        Symptom::Disconnected { server: failed } | Symptom::Abandoned { server: failed } => failed == server,
        Symptom::Throttled { .. } => throttled.is_none(),
        _ => false,
    });
    if let Some(failure) = late {
        marks.failure(client, failure, clock);
    }
    if let Some(failure) = throttled {
        // A client that is throttled for long gets few responses, so each of them counts.
        if matches!(failure.symptom, Symptom::Throttled { pause } if pause >= SAME_EVENT) {
            marks.episode(client, failure.setback(), clock);
        } else {
            marks.failure(client, failure, clock);
        }
    }
}

/// Whether an error means that records were missed, will be delivered again, or belong to an aborted transaction.
fn is_irreversible(response: &SeenMessage, error: i64, state: &State) -> bool {
    const ALWAYS: [i64; 3] = [
        code("INVALID_RECORD_STATE"),
        code("PRODUCER_FENCED"),
        code("INVALID_PRODUCER_EPOCH"),
    ];
    if error == OFFSET_OUT_OF_RANGE {
        // A new replica begins at offset 0, and so does a topic that was created anew.
        let is_recreated = response.at.time - state.topic_deleted_at <= EPISODE_GAP;
        return response.kind.key == FETCH_REQUEST.key && !is_recreated && !is_node(response.client, state);
    }
    // This is how Kafka 4 says that it has aborted a transaction (KIP-890).
    let is_aborted = response.kind.key == END_TXN_REQUEST.key && error == const { code("INVALID_TXN_STATE") };
    is_aborted || ALWAYS.contains(&error)
}

/// Records a client that keeps asking where the brokers are.
pub(super) fn on_metadata(response: &RuleContext, marks: &mut Marks) {
    if ![METADATA_RESPONSE.id, FIND_COORDINATOR_RESPONSE.id].contains(&response.kind.id) {
        return;
    }
    if let Some(unused) = unused_address(response) {
        let failure = Failure::new(
            Symptom::NeverConnects {
                address: unused.address,
            },
            response.pdu_ref(),
        );
        let client = Component::Client(response.client, None);
        marks.failure(client, failure.lasting(Persistence::Final), &response.state.clock);
    }
}

/// The mark for a request that has waited too long at `at`, or `None` if it has not.
fn late_response(
    request: &Exchange<PendingRequest>,
    connection: &Connection,
    server: Endpoint,
    at: PduRef,
    state: &State,
) -> Option<Failure> {
    // A server handles the requests of a connection one by one.
    let started_at = connection
        .latency
        .accounted_until
        .map_or(request.sent_at, |previous| previous.max(request.sent_at));
    let latency = at.time - started_at - connection.max_wait_of(request.api.0);
    if latency < LATE_RESPONSE || request.waits_for_group() || !connection.is_complete() {
        return None;
    }
    let sent = pdu_ref(request.request, state)?;
    if state.clock.is_interrupted_since(sent.frame) {
        return None;
    }
    let first = if started_at == request.sent_at { sent } else { at };
    Some(Failure::new(Symptom::SlowResponses { server, latency }, at).since(first))
}

/// Records a request that gets no response because its connection is closed. Returns whether there is one.
pub(super) fn on_close(event: &EventContext, marks: &mut Marks) -> bool {
    let failed = if event.closed_by_client().is_some() {
        given_up(event)
    } else {
        disconnected(event)
    };
    if let Some((api, failure)) = failed {
        marks.failure(Component::Client(event.client, Some(api)), failure, &event.state.clock);
    }
    failed.is_some()
}

/// The API key and the mark for a request that its client gives up on a connection that has worked.
fn given_up(event: &EventContext) -> Option<(i16, Failure)> {
    let connection = event
        .connection
        .filter(|connection| connection.first_regular_response.is_some())?;
    let request = event
        .pending_request()
        .filter(|request| !request.fact.info.is_controller_request())?;
    let at = PduRef::new(request.request, event.at);
    if let Some(failure) = late_response(request, connection, event.server, at, event.state) {
        return Some((
            request.api.0,
            failure
                .setback()
                .final_after(HANG + connection.max_wait_of(request.api.0)),
        ));
    }
    abandoned_request(event)?;
    let failure = Failure::new(Symptom::Abandoned { server: event.server }, event.at);
    Some((request.api.0, failure.normal_for(STALE)))
}

/// The API key and the mark for a request at which the server closes the connection. If it does so before the client
/// gets to work, the endpoint has the mark instead.
fn disconnected(event: &EventContext) -> Option<(i16, Failure)> {
    event.closed_by_server()?;
    let is_served = event.connection?.first_regular_response.is_some();
    let api = match request_of_client(event) {
        _ if event.may_lack_answer() => return None,
        Some(request) if is_served || is_workload_api(request.api.0) => request.api.0,
        None if is_closed_after_records(event) || unfinished_request_size(event).is_some() => PRODUCE_REQUEST.key,
        _ => return None,
    };
    let failure = Failure::new(Symptom::Disconnected { server: event.server }, event.at);
    if is_closed_at_removed_version(event) {
        return Some((api, failure.lasting(Persistence::Final)));
    }
    Some((api, failure))
}

/// The thing that an error is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Resource {
    /// The request as a whole, for this SASL user.
    Request(Option<Name>),
    /// A group or a transactional id.
    Key(Name),
    /// A topic or a partition.
    Target(TopicPartition),
}

/// The errors for one resource since its last success.
#[derive(Clone, Copy, Debug)]
struct ErrorStreak {
    responses: Occurrences<PduRef>,
    code: i64,
}

/// The resources that fail for one client and API.
#[derive(Debug, Default)]
struct FailingResources {
    streaks: BTreeMap<Resource, ErrorStreak>,
    /// The resource whose errors are the current episode. Single errors of different partitions must not add up.
    followed: Option<Resource>,
}

/// Identifies [`FailingResources`]. Errors that retries cannot cure are followed separately.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct ErrorKey {
    client: ClientKey,
    api: i16,
    is_fatal: bool,
}

/// The errors that no success has followed yet.
#[derive(Debug, Default)]
pub(super) struct OpenErrors(BoundedMap<ErrorKey, FailingResources, MAX_FAILING_APIS>);

impl OpenErrors {
    /// Records the errors of a response, and the end of earlier ones.
    pub(super) fn on_response(
        &mut self,
        response: &SeenMessage,
        exchange: &Exchange<PendingRequest>,
        errors: &ResponseErrors,
        marks: &mut Marks,
        state: &State,
    ) {
        if self.0.is_empty() && errors.errors.is_empty() {
            return;
        }
        let whole = whole_request(response, &exchange.fact.info, state);
        for is_fatal in [true, false] {
            let key = ErrorKey {
                client: response.client,
                api: response.kind.key,
                is_fatal,
            };
            // A response that was cut may be a success, so the errors around it are not known to be consecutive.
            let may_be_success = !response.is_complete && errors.errors.is_empty();
            if may_be_success && !is_fatal && self.0.remove(&key).is_some() {
                marks.lapse(key.component(), &state.clock, |symptom| key.has(symptom));
            }
            if let Some(failing) = self.0.get_mut(&key) {
                failing.on_successes(
                    key,
                    successes(response, errors, whole, state),
                    response.at,
                    marks,
                    state,
                );
                if failing.streaks.is_empty() {
                    self.0.remove(&key);
                }
            }

            let is_of_key =
                |error: &&ResponseError| (client_reaction(key.api, error.code) == ClientReaction::Fatal) == is_fatal;
            let mut own = errors.errors.iter().filter(is_of_key).take(MAX_RESOURCES).peekable();
            if own.peek().is_some() {
                let resources = own.map(|error| match (whole, error.target()) {
                    (Resource::Request(_), Some(target)) => (Resource::Target(target), error.code),
                    _ => (whole, error.code),
                });
                self.0.entry(key).on_errors(key, resources, response.at, marks, state);
            }
        }
    }
}

/// The resource of the errors that name no topic.
fn whole_request(response: &SeenMessage, request: &RequestInfo, state: &State) -> Resource {
    if response.kind.key == INIT_PRODUCER_ID_REQUEST.key {
        let client = state.clients.get(response.client);
        if let Some(id) = client.and_then(|client| client.transactional_id) {
            return Resource::Key(id);
        }
    }
    match (request, request.group_request()) {
        (_, Some(member)) => Resource::Key(member.group),
        (RequestInfo::Lookup(key), None) => Resource::Key(*key),
        _ => Resource::Request(state.connection(response.connection).session.user),
    }
}

/// The resources for which a response has succeeded.
fn successes(response: &SeenMessage, errors: &ResponseErrors, whole: Resource, state: &State) -> Vec<Resource> {
    if !response.is_complete {
        return Vec::new();
    }
    let targets = errors.successful_targets(response.kind, response.view, &state.names);
    let mut resources: Vec<Resource> = targets.into_iter().map(Resource::Target).collect();
    // A SASL challenge is no success yet.
    let step = SaslStep::read(response.kind.id, response.view, &state.names);
    let is_challenge = matches!(step, Some(SaslStep::Response { is_challenge: true, .. }));
    if errors.errors.is_empty() && !is_challenge {
        resources.push(whole);
    }
    resources
}

impl FailingResources {
    fn on_successes(&mut self, key: ErrorKey, resources: Vec<Resource>, at: PduRef, marks: &mut Marks, state: &State) {
        for resource in resources {
            self.streaks.remove(&resource);
        }
        if self
            .followed
            .take_if(|followed| !self.streaks.contains_key(followed))
            .is_none()
        {
            return;
        }
        marks.recovery(key.component(), at, &state.clock, |symptom| key.has(symptom));

        // Nobody retries after a fatal error, so no further response would bring up the next one.
        if key.is_fatal {
            self.follow(self.streaks.keys().next().copied(), key, marks, state);
        } else {
            self.streaks
                .retain(|_, streak| at.time - streak.responses.last.time <= STALE);
        }
    }

    fn on_errors(
        &mut self,
        key: ErrorKey,
        errors: impl Iterator<Item = (Resource, i64)>,
        at: PduRef,
        marks: &mut Marks,
        state: &State,
    ) {
        let mut oldest: Option<(Resource, PduRef)> = None;
        for (resource, code) in errors {
            let Some(streak) = self.count(resource, code, at) else {
                continue;
            };
            if oldest.is_none_or(|(_, first)| streak.responses.first.pdu < first.pdu) {
                oldest = Some((resource, streak.responses.first));
            }
        }

        let followed = self
            .followed
            .and_then(|resource| Some((resource, *self.streaks.get(&resource)?)));
        match followed {
            Some((resource, streak)) if streak.responses.last.pdu == at.pdu => {
                let failure = key.failure(resource, streak, state);
                marks.failure(
                    key.component(),
                    Failure {
                        attempts: 1,
                        first: at.into(),
                        ..failure
                    },
                    &state.clock,
                );
            }
            Some((_, streak)) if key.is_fatal || at.time - streak.responses.last.time <= STALE => {}
            _ => {
                marks.lapse(key.component(), &state.clock, |symptom| key.has(symptom));
                self.streaks
                    .retain(|_, streak| key.is_fatal || at.time - streak.responses.last.time <= STALE);
                self.follow(oldest.map(|(resource, _)| resource), key, marks, state);
            }
        }
    }

    /// Counts an error of a resource once for each response. Returns `None` if there is no room for the resource.
    fn count(&mut self, resource: Resource, code: i64, at: PduRef) -> Option<ErrorStreak> {
        let earlier = self.streaks.get(&resource).map(|streak| streak.responses);
        if earlier.is_none() && self.streaks.len() >= MAX_RESOURCES {
            return None;
        }
        let responses = match earlier.filter(|earlier| at.time - earlier.last.time <= EPISODE_GAP) {
            Some(earlier) if earlier.last.pdu == at.pdu => earlier,
            earlier => Occurrences::after(earlier, at),
        };
        let streak = ErrorStreak { responses, code };
        self.streaks.insert(resource, streak);
        Some(streak)
    }

    /// Starts an episode with the errors of a resource so far.
    fn follow(&mut self, resource: Option<Resource>, key: ErrorKey, marks: &mut Marks, state: &State) {
        self.followed = resource;
        if let Some((resource, streak)) = resource.and_then(|resource| self.streaks.get_key_value(&resource)) {
            marks.failure(key.component(), key.failure(*resource, *streak, state), &state.clock);
        }
    }
}

impl ErrorKey {
    const fn component(self) -> Component {
        Component::Client(self.client, Some(self.api))
    }

    /// Whether a symptom is that of these errors.
    const fn has(self, symptom: Symptom) -> bool {
        match symptom {
            Symptom::Rejected { .. } => self.is_fatal,
            Symptom::Retried { .. } => !self.is_fatal,
            _ => false,
        }
    }

    /// The mark for the errors of a resource.
    fn failure(self, resource: Resource, ErrorStreak { responses, code }: ErrorStreak, state: &State) -> Failure {
        let target = match resource {
            Resource::Target(target) => Some(target),
            Resource::Request(_) | Resource::Key(_) => None,
        };
        if self.is_fatal {
            let failure = Failure::repeated(Symptom::Rejected { code, target }, responses);
            return failure.lasting(Persistence::Final).setback();
        }

        let failure = Failure::repeated(Symptom::Retried { code, target }, responses);
        if client_reaction(self.api, code) == ClientReaction::Expected {
            return failure.normal_for(PATIENCE).may_be_intended(true);
        }
        // Brokers get retriable errors whenever a partition moves.
        if PASSING_ERRORS.contains(&code) || is_node(self.client, state) {
            return failure.normal_for(BRIEF);
        }
        // A consumer may go on asking for a topic that was retired, while it reads its other ones.
        let is_retired = code == const { self::code("UNKNOWN_TOPIC_OR_PARTITION") }
            && target.is_some_and(|target| state.consumed_topics.get(&target.topic).is_some())
            && is_consuming(self.client, responses.first, state);
        let is_being_created = CREATION_ERRORS.contains(&code) && responses.duration() < LONG;
        failure.may_be_intended(is_being_created).uncertain(is_retired)
    }
}

/// Whether a client has had a Fetch response without errors after `since`.
fn is_consuming(client: ClientKey, since: PduRef, state: &State) -> bool {
    let fetches = state.clients.get(client).and_then(|client| client.fetches);
    fetches.is_some_and(|fetches| fetches.connection.is_some() && fetches.last.pdu > since.pdu)
}

/// Adds the requests that have no response, and judges the episodes by what their clients have done since.
pub(super) fn at_end(end: &mut MarksAtEnd, marks: &Marks) {
    let state = end.state;
    for (component, symptoms) in &mut end.symptoms {
        let Component::Client(client, _) = *component else {
            continue;
        };
        for episode in symptoms.0.iter_mut().filter_map(|history| history.current.as_mut()) {
            match episode.symptom {
                Symptom::Retried { .. } if has_given_up(client, episode, state) => {
                    episode.persistence = Persistence::Final;
                    episode.may_be_intended = episode.grace >= PATIENCE;
                }
                // All its attempts have failed. With acks=0, no attempt is known to succeed.
                Symptom::Disconnected { .. }
                    if episode.persistence != Persistence::Final
                        && !marks.has_worked(*component)
                        && !state.connections_of(client).any(|connection| connection.is_one_way) =>
                {
                    episode.persistence = Persistence::Final;
                    episode.may_be_intended = episode.attempts < REPEATED;
                }
                _ => {}
            }
        }
    }

    for (key, client) in state.clients.all.iter() {
        let component = Component::Client(key, None);
        if state.activity_of(client).next().is_some() {
            end.end_episodes(component, |episode| {
                matches!(episode.symptom, Symptom::NeverConnects { .. })
            });
        }
        if let Some(failure) = at_controller(key, client, state) {
            end.failure(component, failure);
        }
    }
    for connection in state.connections() {
        if let Some((component, failure)) = missing_response(connection, state) {
            end.failure(component, failure);
        }
    }
}

/// The mark for a client that has only reached a controller, which offers no Metadata. An admin client may want that
/// (KIP-919), but would soon go on. Kafka's own producers and consumers never do.
fn at_controller(key: ClientKey, client: &Client, state: &State) -> Option<Failure> {
    const NOT_ADMIN: [&[u8]; 3] = [b"producer-", b"consumer-", b"console-"];
    let (server, seen) = **client.controller_contact.as_ref()?;
    if client.is_served || is_node(key, state) {
        return None;
    }
    let has_stopped = key.id.is_some_and(|id| {
        let id = state.names.bytes(id);
        state.now - seen.first.time >= LATE_RESPONSE || NOT_ADMIN.iter().any(|prefix| id.starts_with(prefix))
    });
    let failure = Failure::repeated(Symptom::AtController { server }, seen);
    Some(failure.lasting(Persistence::Final).uncertain(!has_stopped))
}

/// Whether a client has retried for a while in vain, and has then closed all its connections.
fn has_given_up(client: ClientKey, episode: &Failure, state: &State) -> bool {
    let last_error_at = episode.last.at.time;
    if episode.attempts < REPEATED || last_error_at - episode.first.at.time < GIVING_UP {
        return false;
    }
    let has_ended = |connection: &Connection| {
        let has_gone_on = connection
            .activity
            .is_some_and(|work| work.last_request_at - last_error_at > BRIEF);
        connection.closed_by() == Some(Direction::Request) && !has_gone_on
    };
    state.connections_of(client).next().is_some() && state.connections_of(client).all(has_ended)
}

/// The request on a connection that is a problem if it waits long enough. Returns `None` if there is none, or if its
/// response may be missing from the capture.
pub(crate) fn outstanding_request(connection: &Connection) -> Option<&Exchange<PendingRequest>> {
    let is_captured_completely = connection.has_server_data
        && !connection.gaps.may_hide_response()
        && connection.flows.iter().all(Framer::is_between_messages);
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

/// The mark for the oldest request of a connection, if it is overdue.
fn missing_response(connection: &Connection, state: &State) -> Option<(Component, Failure)> {
    let request = outstanding_request(connection)?;
    let sent = pdu_ref(request.request, state)?;
    let side = connection.client?;
    let client = connection.client_key(side, request.request);
    let server = connection.endpoints[side.other() as usize];
    let (api, _) = request.api;
    if state.clock.is_interrupted_since(sent.frame) || is_replaced(request, client, server, state) {
        return None;
    }

    // Each recording of a consumer ends while a Fetch request waits, and it may have been merged with a longer one.
    let is_retransmitted = connection.retransmitted_at.is_some_and(|at| at > request.sent_at);
    let allowed = connection.max_wait_of(api);
    let mut until = state.now;
    if allowed > TimeDelta::ZERO && !is_retransmitted {
        let activities = state.connections_of(client).filter_map(|other| other.activity);
        until = until.min(activities.map(|activity| activity.last_request_at).max()?);
    }
    let overdue = state.clock.observed_time(request.sent_at, until) - allowed;
    if overdue < STALE {
        return None;
    }

    let failure = Failure::new(
        Symptom::NoResponse {
            server,
            is_retransmitted,
        },
        sent,
    )
    .lasting(Persistence::Held)
    .uncertain(overdue < RESPONSE_TIMEOUT && !is_retransmitted);
    Some((Component::Client(client, Some(api)), failure))
}

/// Whether a client has given a connection up without closing it, and has sent the same request on a new one.
fn is_replaced(request: &Exchange<PendingRequest>, client: ClientKey, server: Endpoint, state: &State) -> bool {
    let Some(client) = state.clients.get(client) else {
        return false;
    };
    state.activity_of(client).any(|(other, activity)| {
        other.endpoints.contains(&server)
            && other.has_worked()
            && activity.api.0 == request.api.0
            && other.first_regular_response > Some(request.request)
    })
}
