//! An error means that records were missed, will be delivered again, or belong to an aborted transaction. No later
//! success undoes that.

use kraft_protocol::schema::error_codes::{ClientReaction, code};
use kraft_protocol::schema::messages::{END_TXN_RESPONSE, FETCH_RESPONSE};
use kraft_protocol::util::{FindingId, NameKind};
use kraft_state::State;
use kraft_state::facts::{ClientKey, ResponseError, TopicPartition};
use kraft_state::thresholds::{EPISODE_GAP, STALE};

use super::unexplained::{self, error_failure};
use crate::checks::context::{Context, is_node};
use crate::checks::words::topic;
use crate::{
    Argument, Circumstance, Component, FailureSink, Finalizer, Finding, LIKELY, LoggedFinding, Observed, Persistence,
    Recorder, Sentence, measured, rules, say,
};

rules! {
    /// Fires when a client gets PRODUCER_FENCED, INVALID_PRODUCER_EPOCH or INVALID_RECORD_STATE, EndTxn fails with
    /// INVALID_TXN_STATE, or a consumer's Fetch gets OFFSET_OUT_OF_RANGE without a recent topic deletion. Fencing is
    /// intended when a new producer instance replaces an old one.
    problem IRREVERSIBLE_ERROR = "irreversible_error", "Request fails with an error whose effect cannot be undone";
    /// Fires when a request gets PRODUCER_FENCED or INVALID_PRODUCER_EPOCH, or EndTxn gets INVALID_TXN_STATE, and the
    /// capture shows that another instance has initialized the same `transactional.id`. This is intended when a new
    /// instance replaces an old one.
    note PRODUCER_FENCED = "producer_fenced", Error, Response, "Producer was fenced";
    /// Fires when a consumer's Fetch gets OFFSET_OUT_OF_RANGE, and the capture shows no recent topic deletion in that
    /// cluster. The report says whether the offset is beyond the end of the log or its records were deleted, if the capture
    /// shows the end or the start of the log.
    note OFFSET_OUT_OF_RANGE = "offset_out_of_range", Warn, Response, "Consumer fetches an offset that is out of range";
    /// Fires when a response to a share consumer has INVALID_RECORD_STATE, which means that it acknowledged records
    /// that it does not currently hold. Acknowledging the same records twice can give the same error as an expired
    /// lock.
    note LOCK_EXPIRED = "lock_expired", Warn, Response,
        "Share consumer acknowledges records that it does not hold";
}

const OUT_OF_RANGE: i64 = code("OFFSET_OUT_OF_RANGE");
const UNLOCKED: i64 = code("INVALID_RECORD_STATE");
pub(super) const FENCED: [i64; 2] = [code("INVALID_PRODUCER_EPOCH"), code("PRODUCER_FENCED")];
/// Kafka 4 answers like this if it has aborted the transaction that a producer wants to commit (KIP-890).
const ABORTED: i64 = code("INVALID_TXN_STATE");

/// Checks an error. Returns its cause, which also explains that the request has failed.
pub(super) fn on_error(context: &Context, error: &ResponseError, out: &mut Recorder) -> Option<FindingId> {
    if is_node(context.facts.client, context.state) {
        return None;
    }
    let is_aborted = context.facts.kind.id == END_TXN_RESPONSE.id && error.code == ABORTED;
    let cause = match error.code {
        OUT_OF_RANGE => Some(out_of_range(context, error)?),
        UNLOCKED => Some(lock_expired(context, error)),
        code if is_aborted || FENCED.contains(&code) => producer_fenced(context, error),
        _ => return None,
    };
    // A consumer may seek to an offset that does not exist.
    let failure = error_failure(&IRREVERSIBLE_ERROR, context, error.code, error.target())
        .lasting(Persistence::Damage)
        .given_if(error.code == OUT_OF_RANGE, Circumstance::MayBeIntended);
    let mut open = out.failure(context.requests(), failure);
    let cause = cause.or_else(|| unexplained::describe(context, error, ClientReaction::Fatal, &open));
    open.because(cause)
}

/// Drops the offsets that were out of range in a topic whose new id has only been seen afterwards, and says why the others
/// were out of range.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    out.drop_if(&[&IRREVERSIBLE_ERROR, &OFFSET_OUT_OF_RANGE], |episode, _| {
        let failure = &episode.failure;
        let is_out_of_range = failure.attributes.error == Some(OUT_OF_RANGE) && !episode.has_mixed_failures;
        let error_at = failure.first.at.time;
        let lifetimes = &state.partitions.lifetimes;
        let has_new_id = |target: TopicPartition| lifetimes.has_new_id(target.topic, error_at - EPISODE_GAP, error_at);
        is_out_of_range && failure.attributes.target.is_some_and(has_new_id)
    });

    let findings = out.engine().log.findings.values();
    let out_of_range = findings.filter(|logged| *logged.finding.rule == OFFSET_OUT_OF_RANGE);
    let explained: Vec<_> = out_of_range
        .filter_map(|logged| Some((logged.id, side_of_log(logged, state)?)))
        .collect();
    for (id, (cause, remedy)) in explained {
        out.reword(id, cause, remedy);
    }
}

/// Returns `None` if no records are missed: a topic that was created anew begins at offset 0.
fn out_of_range(context: &Context, error: &ResponseError) -> Option<Finding> {
    let Context { facts, state, .. } = context;
    let is_deleted = |topic| state.may_be_deleted(topic, facts.now - EPISODE_GAP, facts.server);
    if facts.kind.id != FETCH_RESPONSE.id || error.topic.is_some_and(is_deleted) {
        return None;
    }
    let target = error.target()?;
    let mut partitions = facts.partitions.iter();
    let partition = partitions.find(|partition| partition.target(&state.names) == Some(target));
    let offset = partition.and_then(|partition| context.connection().fetch.offsets.get(&partition.key()));
    let cause = say!(
        "{offset} of {target} is out of range for {client}: either its records were deleted, or it is beyond the end of the log",
        offset = offset.map_or(say!("The fetch offset"), |offset| say!(
            "Offset {offset}",
            offset = measured(*offset)
        )),
        target,
        client = facts.client
    );
    let remedy = "Compare it with the earliest and latest offsets (kafka-get-offsets.sh). `auto.offset.reset` decides where the \
        consumer resumes";
    Some(
        OFFSET_OUT_OF_RANGE
            .at(error.range, cause.symptom(), remedy)
            .citing(facts.request)
            .observing(offset.copied().map(Observed::FetchOffset))
            .about(TopicPartition::topic(target.topic))
            .once(),
    )
}

/// The cause and the remedy of an offset that is out of range. Returns `None` unless the capture shows on which side of the
/// log it is. Consumers mostly learn the start and the end of the log only after the error.
fn side_of_log(logged: &LoggedFinding, state: &State) -> Option<(Sentence, &'static str)> {
    let Some(Observed::FetchOffset(offset)) = logged.finding.observed else {
        return None;
    };
    let target = logged.finding.concerns().target()?;
    let client = logged.origin.attributes.client.or(logged.origin.component.client())?;
    let error_at = logged.occurrences.first.time;

    let consumed = state.partitions.consumed.get(&(client, target));
    let fetched = consumed
        .and_then(|consumed| consumed.last)
        .filter(|last| last.response.time >= error_at);
    let listed = state.partitions.log_ends.get(target).listed;
    let listed = listed.filter(|listed| (error_at..=error_at + STALE).contains(&listed.response.time));
    let end = listed
        .map(|listed| listed.offset)
        .or(fetched.map(|last| last.end_offset))?;
    if end < offset {
        let cause = say!(
            "Offset {offset} of {target} is beyond the end of the log, which is at {end}",
            offset = measured(offset),
            target,
            end = measured(end)
        );
        let remedy = "Check where the offset comes from, such as another cluster or an earlier topic with this name, and whether \
            the log was truncated. `auto.offset.reset` decides where the consumer resumes";
        return Some((cause, remedy));
    }
    // Long after the error, the log may have grown beyond the offset.
    let is_deleted = listed.is_some() || fetched?.start_offset > Some(offset);
    let cause = say!(
        "Records of topic {topic} were {LIKELY}deleted before {client} consumed them: its offset is out of range",
        LIKELY,
        topic = target.topic,
        client
    );
    let remedy =
        "Raise retention.ms on the topic, or consume sooner. `auto.offset.reset` decides where the consumer resumes";
    is_deleted.then(|| (cause.likely(), remedy))
}

/// The member of a share group has worked too long on its records (KIP-932).
fn lock_expired(context: &Context, error: &ResponseError) -> Finding {
    let cause = say!(
        "{client} acknowledges records of {topic} that it does not hold: their lock has {LIKELY}expired",
        LIKELY,
        client = context.facts.client,
        topic = topic(error.topic)
    );
    let remedy =
        "Process records faster, or raise share.record.lock.duration.ms on the group. The records are delivered again";
    LOCK_EXPIRED
        .at(error.range, cause.likely(), remedy)
        .citing(context.facts.request)
        .once()
}

/// Returns `None` unless the capture shows another instance. A transaction that has timed out gets the same errors.
fn producer_fenced(context: &Context, error: &ResponseError) -> Option<Finding> {
    let id = context.requested_id(NameKind::Id)?;
    let client = context.facts.client;
    let producer = context.state.clients.producers.get(&id)?;
    // An application that initializes a new producer after a failure does so before that producer connects.
    let opened = context.connection().usage.first_regular_response;
    let is_newer = producer.is_repeated && Some(producer.response) > opened;
    let other = match producer.client {
        other if other == client && is_newer => Argument::Term("another instance"),
        other if other == client => return None,
        ClientKey { id: Some(other), .. } if Some(other) != client.id => Argument::Party(other),
        _ => Argument::Term("another instance on another machine"),
    };
    let cause = say!(
        "Producer {client} was fenced: {other} also uses transactional.id {id}",
        client,
        other,
        id
    );
    let remedy = "Give each application instance its own transactional.id";
    Some(
        PRODUCER_FENCED
            .at(error.range, cause, remedy)
            .citing(producer.response)
            .of(Component::Client(client, None))
            .once_per((id, error.code)),
    )
}
