//! The requests of a client fail. Each topic, partition, group or config has its own episode, which lasts until it succeeds.

use kraft_protocol::schema::error_codes::{ClientReaction, code};
use kraft_protocol::schema::errors::client_reaction;
use kraft_protocol::schema::messages::{
    ADD_PARTITIONS_TO_TXN_REQUEST, CONSUMER_GROUP_DESCRIBE_REQUEST, DESCRIBE_GROUPS_REQUEST,
    DESCRIBE_TOPIC_PARTITIONS_REQUEST, FETCH_REQUEST, LIST_OFFSETS_REQUEST, METADATA_REQUEST, PRODUCE_REQUEST,
    SHARE_FETCH_REQUEST,
};
use kraft_protocol::util::{FindingId, TimeDelta};
use kraft_state::facts::group::is_member_api;
use kraft_state::facts::redirects::{NOT_COORDINATOR, NOT_LEADER, OUT_OF_ORDER, PASSING_ERRORS, REDIRECTS};
use kraft_state::facts::{ClientKey, Facts, MessageContent, ResponseError, SaslStep, TopicPartition};
use kraft_state::thresholds::{MIN_OUTAGE_TIME, MIN_SUSTAINED_TIME, STALE};
use kraft_state::{Connection, State, UNKNOWN_TOPIC, is_regular_api};
use smallvec::SmallVec;

use super::subjects::{AnsweredSubjects, RequestScope};
use super::unexplained::{self, error_failure};
use super::{access, coordinator, features, irreversible, misdirected, records, sasl, topics, versions};
use crate::checks::context::{Context, is_node};
use crate::checks::giving_up::ClientSuccesses;
use crate::{
    Circumstance, Circumstances, Component, ConnectionOutcome, Detail, Engine, Episode, Failure, FailureKind,
    FailureSink, Finalizer, Finding, Location, OpenEpisode, PeerReaction, Persistence, Recorder, any_of, hash_of,
    rules,
};

rules! {
    /// Fires when a response has an error code that clients do not retry for this API, or an unknown one, whether for
    /// the whole request or for one topic, partition or group. Errors that clients expect, such as
    /// TOPIC_ALREADY_EXISTS, do not count. Rejected records stay a problem unless the capture shows that they were sent
    /// again, whole or in parts. The application may have handled the error, for example with a dead letter topic.
    problem REQUESTS_REJECTED = "requests_rejected", "Requests fail with an error that is not retriable";
    /// Fires when a response has a retriable error code, for the whole request or for one topic, partition or group.
    /// Redirects to another broker only count if the client keeps getting them. Brief errors are normal during leader
    /// changes, coordinator moves and topic creation. Records that get such an error and are not sent again stay a
    /// problem. The application may have handled that failure.
    problem REQUESTS_RETRIED = "requests_retried", "Requests fail with a retriable error";
}

/// The number of retriable errors in a response that get an episode.
const MAX_RETRIED: usize = 1000;
/// The number of errors of any kind in a response that get an episode. The report says if there are more.
const MAX_FOLLOWED: usize = 5000;
/// The errors that clients get while a topic is created on first use, including Kafka's internal topics.
const CREATION_ERRORS: [i64; 5] = [
    code("UNKNOWN_TOPIC_OR_PARTITION"),
    code("LEADER_NOT_AVAILABLE"),
    code("COORDINATOR_NOT_AVAILABLE"),
    code("COORDINATOR_LOAD_IN_PROGRESS"),
    NOT_COORDINATOR,
];

/// The errors in a response to a member that are about a topic. All others are about the member, even if each partition has them.
const OF_TOPICS: [i64; 4] = [
    code("TOPIC_AUTHORIZATION_FAILED"),
    code("UNKNOWN_TOPIC_OR_PARTITION"),
    code("UNKNOWN_TOPIC_ID"),
    code("OFFSET_METADATA_TOO_LARGE"),
];

/// The APIs whose success shows that a topic exists. Others, such as OffsetFetch, repeat any name without an error.
const FAILS_FOR_UNKNOWN_TOPICS: [i16; 6] = [
    METADATA_REQUEST.key,
    DESCRIBE_TOPIC_PARTITIONS_REQUEST.key,
    PRODUCE_REQUEST.key,
    FETCH_REQUEST.key,
    SHARE_FETCH_REQUEST.key,
    LIST_OFFSETS_REQUEST.key,
];

/// Records the errors and the successes in a response. `timeout` is the reason why its group does not know the member.
pub(super) fn on_response(context: &Context, timeout: Option<FindingId>, out: &mut Recorder) {
    let facts = context.facts;
    if is_relayed_in_capture(context) {
        return;
    }
    let subjects = AnsweredSubjects::of(context);
    on_successes(context, subjects.as_ref(), out);
    if facts.errors.with_code(&[NOT_LEADER]).next().is_some() {
        misdirected::on_redirects(context, out);
    }

    let mut retried = 0;
    let mut followed = 0;
    let mut code_of_member = None;
    for mut error in facts.errors.errors.iter().copied() {
        if facts.request_info.group_request().is_some() && !OF_TOPICS.contains(&error.code) {
            if code_of_member.replace(error.code) == Some(error.code) {
                continue;
            }
            error.topic = None;
            error.name = None;
        }
        let reaction = reaction_to(&error, context, out.engine());
        if is_for_producer(facts, &error) {
            continue;
        }
        if reaction == ClientReaction::Retriable {
            retried += 1;
            if retried > MAX_RETRIED {
                continue;
            }
        }
        // The further subjects of an error count, too.
        if followed >= MAX_FOLLOWED {
            out.count_untracked_failure();
            continue;
        }
        followed += on_error(context, &error, reaction, subjects.as_ref(), timeout, out);
    }
}

/// Records an error, and returns the number of its episodes.
fn on_error(
    context: &Context,
    error: &ResponseError,
    reaction: ClientReaction,
    subjects: Option<&AnsweredSubjects>,
    timeout: Option<FindingId>,
    out: &mut Recorder,
) -> usize {
    let requests = context.requests();
    let mut known_cause = irreversible::on_error(context, error, out).or(timeout);
    let violation = violation_behind(context, error.code, out.engine());
    let failure = failure(context, error, reaction);
    if failure.is_redirect() {
        // The success that would end an earlier error is now up to another broker.
        out.end_without_recovery(requests, Some(failure.detail), &REQUESTS_REJECTED);
    }

    let mut details = SmallVec::<Detail, 1>::new();
    if let (Some(subjects), ClientReaction::Fatal) = (subjects, reaction) {
        details.extend(subjects.rejected_by(error));
        // The success of another client does not show that this one is authorized.
        if subjects.is_for_cluster() && !access::is_denial(error) {
            for detail in &details {
                out.share(context.facts.kind.key, *detail, requests);
            }
        }
    }
    if details.is_empty() {
        details.push(failure.detail);
    }

    let count = details.len();
    for (detail, failure) in details.into_iter().zip(std::iter::repeat_n(failure, count)) {
        let mut open = out.failure(requests, failure.of(detail));
        open.explained_by(violation.into_iter().chain(known_cause));
        if known_cause.is_none() {
            let cause = cause(context, error, reaction, &open);
            known_cause = open.because(cause);
        }
        if error.code == NOT_LEADER {
            open.inherit(requests, detail, any_of(&[&misdirected::ADDRESS_OF_OTHER_BROKER]));
        }
    }
    count
}

/// Whether this is a controller's response to a forwarded request, and the client waits for it on a captured connection to
/// the broker. It then counts there.
fn is_relayed_in_capture(context: &Context) -> bool {
    let Context { facts, state, .. } = context;
    let is_waiting = |connection: &Connection| {
        let pending = connection.exchanges.next_expected();
        !connection.is_closed() && pending.is_some_and(|request| request.api.key == facts.kind.key)
    };
    facts.is_forwarded && state.connections_of(facts.client).any(is_waiting)
}

/// What the client does about an error. The batches in flight behind one that has failed with a retriable error get
/// OUT_OF_ORDER_SEQUENCE_NUMBER, and the producer sends them all again (`TransactionManager.canRetry`).
fn reaction_to(error: &ResponseError, context: &Context, engine: &Engine) -> ClientReaction {
    if let (OUT_OF_ORDER, Some(target)) = (error.code, error.target()) {
        let stores = [&engine.open, &engine.past];
        let mut earlier = stores
            .iter()
            .flat_map(|store| store.of_detail(context.requests(), Detail::Target(target)));
        // The first retry may succeed while later batches are still in flight.
        let is_recent =
            |episode: &Episode| episode.is_open() || context.facts.now - episode.failure.last.at.time < STALE;
        if earlier.any(|episode| *episode.failure.symptom == REQUESTS_RETRIED && is_recent(episode)) {
            return ClientReaction::Retriable;
        }
    }
    client_reaction(context.facts.kind.key, error.code)
}

/// Whether an error is about a producer for which a broker has sent AddPartitionsToTxn, as it does from v4 on. That
/// producer gets the error of each partition itself (KIP-890).
fn is_for_producer(facts: &Facts, error: &ResponseError) -> bool {
    facts.kind.key == ADD_PARTITIONS_TO_TXN_REQUEST.key && facts.version >= 4 && error.topic.is_some()
}

/// The cause of the latest error of an episode. The checks that know more come first.
fn cause(context: &Context, error: &ResponseError, reaction: ClientReaction, open: &OpenEpisode) -> Option<Finding> {
    let streak = open.episode.streak;
    // The protocol checks know better why an invalid request fails.
    if context.exchange.is_some_and(|exchange| exchange.fact.is_invalid) {
        return versions::rejected(context, error).or_else(|| unexplained::describe(context, error, reaction, open));
    }
    versions::rejected(context, error)
        .or_else(|| features::too_low(context, error))
        .or_else(|| sasl::rejected(context, error))
        .or_else(|| access::denied(context, error))
        .or_else(|| topics::unusable(context, error))
        .or_else(|| misdirected::shared_address(context, error, streak))
        .or_else(|| coordinator::no_topic(context, error, streak))
        .or_else(|| coordinator::not_created(error))
        .or_else(|| coordinator::no_member(context, error))
        .or_else(|| coordinator::instance_id_twice(context, error))
        .or_else(|| coordinator::no_common_assignor(context, error))
        .or_else(|| records::rejected(context, error))
        .or_else(|| unexplained::describe(context, error, reaction, open))
}

/// The violation of the protocol in the request, if Kafka responds to it with this error code.
fn violation_behind(context: &Context, code: i64, engine: &Engine) -> Option<FindingId> {
    let id = context.exchange?.fact.violation?;
    match engine.log.get(id)?.finding.rule.violation? {
        PeerReaction::RespondsWith(codes) if codes.contains(&code) => Some(id),
        _ => None,
    }
}

fn failure(context: &Context, error: &ResponseError, reaction: ClientReaction) -> Failure {
    let facts = context.facts;
    let key = context.group_or_transaction();
    let target = if key.is_some() || facts.error_code() == Some(error.code) {
        None
    } else if access::is_denial(error) {
        error.topic.map(TopicPartition::topic)
    } else {
        error.target()
    };
    let detail = target
        .map(Detail::Target)
        .or(key.map(Detail::Key))
        .or(error.named_resource().map(hash_of).map(Detail::Resource))
        .unwrap_or(context.api());
    if reaction == ClientReaction::Fatal {
        let mut failure = error_failure(&REQUESTS_REJECTED, context, error.code, target);
        // A success of another SASL user must not end this episode.
        failure.user = facts.user;
        if !is_regular_api(facts.kind.key) {
            failure = failure.outcome(ConnectionOutcome::Rejected).separate_for(facts.server);
            failure.attributes.server = Some(facts.server);
        }
        // Records may be lost for several reasons, and each needs its own cause.
        if facts.kind.key == PRODUCE_REQUEST.key {
            failure = failure.separate_for(error.code);
        }
        if let Some(scope) = RequestScope::of(context) {
            failure = failure.separate_for(scope);
        }
        return failure.of(detail).lasting(Persistence::Final).setback();
    }

    let mut failure = error_failure(&REQUESTS_RETRIED, context, error.code, target)
        .of(detail)
        .of_kind(FailureKind::Passing);

    if REDIRECTS.contains(&error.code) && !misdirected::has_shared_address(context) {
        failure = failure.given(Circumstance::Redirected).separate_for("redirect");
    }
    if reaction == ClientReaction::Expected {
        return failure.given(Circumstance::ExpectedError);
    }
    // Brokers get retriable errors whenever a partition moves. They retry at once, and mostly succeed at another broker.
    if is_node(facts.client, context.state) {
        return failure.normal_for(MIN_SUSTAINED_TIME).max_gap(STALE);
    }
    if PASSING_ERRORS.contains(&error.code) {
        return failure.normal_for(MIN_SUSTAINED_TIME);
    }
    failure
}

/// Ends the episodes of the API, group, topics and partitions that have no error in a response.
fn on_successes(context: &Context, subjects: Option<&AnsweredSubjects>, out: &mut Recorder) {
    let facts = context.facts;
    let is_success = facts.errors.errors.is_empty();
    if is_success {
        out.success(context.requests());
    }
    if out.engine().open_count() == 0 {
        return;
    }
    if !facts.is_complete {
        // A truncated response may be a success, so the errors around it are not known to be consecutive.
        if is_success {
            out.end_without_recovery(context.requests(), None, &REQUESTS_RETRIED);
        }
        return;
    }

    // A node that logs in to itself uses one password for both ends, which says nothing about other servers.
    let is_own_login = facts.is_local && matches!(facts.content, MessageContent::Sasl(_));
    let is_elsewhere = |failure: &Failure| {
        failure
            .attributes
            .server
            .is_some_and(|server| server.host != facts.server.host)
    };
    let is_over = |failure: &Failure| is_comparable(failure, context) && !(is_own_login && is_elsewhere(failure));
    // After a SASL challenge, the authentication may still fail.
    let is_challenge = matches!(
        facts.content,
        MessageContent::Sasl(SaslStep::Response { is_challenge: true, .. })
    );
    if is_success && !is_challenge {
        out.recovery(context.requests(), context.api(), is_over);
        if let Some(key) = context.group_or_transaction() {
            out.recovery(context.requests(), Detail::Key(key), is_over);
        }
    }

    if let Some(subjects) = subjects {
        subjects.on_successes(context, is_over, out);
    }
    on_successful_resources(context, out);
    // A client that can use a topic has also found it.
    let apis = [
        facts.kind.key,
        METADATA_REQUEST.key,
        DESCRIBE_TOPIC_PARTITIONS_REQUEST.key,
    ];
    let has_found_topics = FAILS_FOR_UNKNOWN_TOPICS.contains(&facts.kind.key);
    for api in if has_found_topics { &apis[..] } else { &apis[..1] } {
        let requests = Component::Client(facts.client, Some(*api));
        if out.engine().has_open_target(requests) {
            for target in facts
                .errors
                .successful_targets(facts.kind, &facts.message, &context.state.names)
            {
                out.recovery(requests, Detail::Target(target), is_over);
            }
        }
    }
}

/// Whether a success says anything about a failure of the same client id. That of another user, cluster or
/// [scope](RequestScope) does not.
fn is_comparable(failure: &Failure, success: &Context) -> bool {
    let cluster = success.state.known_cluster_at(success.facts.server);
    failure.may_be_of_user(success.facts.user)
        && !failure.is_of_other_cluster(cluster)
        && (*failure.symptom != REQUESTS_REJECTED
            || RequestScope::of(success).is_none_or(|scope| scope.covers(failure)))
}

/// Ends the episodes of the config resources and groups that have no error in a response.
fn on_successful_resources(context: &Context, out: &mut Recorder) {
    let facts = context.facts;
    // A tool that cannot describe a group as a classic one goes on to the consumer protocol (KIP-848).
    let classic = (facts.kind.key == CONSUMER_GROUP_DESCRIBE_REQUEST.key).then_some(DESCRIBE_GROUPS_REQUEST.key);
    for api in classic.into_iter().chain([facts.kind.key]) {
        let requests = Component::Client(facts.client, Some(api));
        // The messages with records are large, and have no such resources.
        if !facts.partitions.is_empty() || !out.engine().has_open_target(requests) {
            continue;
        }
        for resource in facts
            .errors
            .successful_resources(facts.kind, &facts.message, &context.state.names)
        {
            out.recovery(requests, Detail::Resource(hash_of(resource)), |failure| {
                is_comparable(failure, context)
            });
        }
    }
}

/// Judges retriable errors by what their clients have done since.
pub(super) fn at_end(state: &State, successes: &ClientSuccesses, out: &mut Finalizer) {
    unexplained::add_words(
        &[&REQUESTS_REJECTED, &REQUESTS_RETRIED, &irreversible::IRREVERSIBLE_ERROR],
        state,
        out,
    );
    let missing_topics = topics::missing_at_end(out.engine());
    out.add_causes(&[&REQUESTS_RETRIED], |episode, _| {
        let attributes = episode.failure.attributes;
        match attributes.target.and_then(|target| missing_topics.get(&target.topic)) {
            Some(&cause) if attributes.error == Some(UNKNOWN_TOPIC) && episode.is_open() => vec![cause],
            _ => Vec::new(),
        }
    });
    out.weigh(&[&REQUESTS_RETRIED], |episode, _| {
        circumstances_of_retries(episode, state)
    });
    out.qualify(&[&REQUESTS_RETRIED], Circumstance::GaveUp, |episode, _| {
        episode.is_open() && successes.has_given_up(episode)
    });
}

/// The facts that make retriable errors less serious.
fn circumstances_of_retries(episode: &Episode, state: &State) -> Circumstances {
    let failure = &episode.failure;
    let (Some(client), Some(code)) = (episode.component.client(), failure.attributes.error) else {
        return Circumstances::NONE;
    };
    let circumstances = Circumstances::NONE.and_if(has_group_moved_since(episode, state), Circumstance::Redirected);
    if failure.grace() > TimeDelta::ZERO {
        return circumstances;
    }
    // A consumer may go on asking for a topic that was retired, while it reads its other ones.
    let is_consumed = |target: TopicPartition| state.partitions.consumed_topics.get(&target.topic).is_some();
    let is_retired = code == UNKNOWN_TOPIC && failure.attributes.target.is_some_and(is_consumed);
    let makes_progress = is_retired && episode.is_open() && is_consuming(client, failure.first, state);
    let is_creation = CREATION_ERRORS.contains(&code) && failure.seen().duration() < MIN_OUTAGE_TIME;
    circumstances
        .and_if(makes_progress, Circumstance::MakesProgress)
        .and_if(is_creation, Circumstance::TopicCreation)
}

/// Drops the past episodes whose errors are all reported as `irreversible_error`, so that they do not also appear as
/// resolved. This must run after the checks that use their causes.
pub(in crate::checks) fn drop_resolved_damage(out: &mut Finalizer) {
    out.drop_if(&[&REQUESTS_REJECTED, &REQUESTS_RETRIED], |episode, engine| {
        let damage = engine.current(episode.component, &irreversible::IRREVERSIBLE_ERROR);
        damage.is_some_and(|damage| {
            !episode.is_open()
                && episode.failure.attributes.error == damage.failure.attributes.error
                && episode.is_part_of(damage)
        })
    });
}

/// Whether the group of a member has moved to a coordinator outside the capture after the errors, so that no captured
/// success could end them.
fn has_group_moved_since(episode: &Episode, state: &State) -> bool {
    let Component::Client(_, Some(api)) = episode.component else {
        return false;
    };
    let Detail::Key(group) = episode.failure.detail else {
        return false;
    };
    let group = state.groups.all.get(&group);
    is_member_api(api) && group.is_some_and(|group| group.has_moved_since(episode.failure.last.at.time))
}

/// Whether a client has had a Fetch response without errors after `since`.
fn is_consuming(client: ClientKey, since: Location, state: &State) -> bool {
    let fetches = state.clients.get(client).and_then(|client| client.fetches);
    fetches.is_some_and(|fetches| fetches.connection.is_some() && Some(fetches.last.pdu) > since.pdu)
}
