//! Rejected records stay lost, however many others the broker accepts. Only a resend of the same records undoes that.
//!
//! A successful response ends the episode of an error. So at the end of the capture, the errors whose records were not
//! sent again get an episode that nothing ends.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use kraft_protocol::schema::error_codes::ClientReaction;
use kraft_protocol::schema::errors::client_reaction;
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_protocol::util::Name;
use kraft_state::facts::{ClientKey, Library, TopicPartition};
use kraft_state::{LostRecords, State};

use super::errors::{REQUESTS_REJECTED, REQUESTS_RETRIED};
use super::irreversible::FENCED;
use crate::checks::words::{counted, topic};
use crate::{
    Argument, Certainty, Circumstance, Component, Detail, Failure, FailureSink, Finalizer, LoggedFinding, Persistence,
    RuleRole, Sentence, say,
};

/// The maximum number of episodes that are added without replacing one. A report has no room for more entries.
const MAX_ADDED: usize = 1000;

/// The records of one producer for one topic that were rejected with one error.
struct Loss {
    client: ClientKey,
    topic: Name,
    error: i64,
    /// The batches of each SASL user, in capture order. Programs that share a client id may have different users.
    batches: BTreeMap<Option<Name>, Vec<LostRecords>>,
    /// The partitions that they were for.
    partitions: Vec<TopicPartition>,
}

/// Adds the records that were rejected for good. This must be the last check: no later success or restart excuses them.
pub(in crate::checks) fn at_end(state: &State, out: &mut Finalizer) {
    let limit = out.engine().episode_count() + MAX_ADDED;
    let mut losses = losses(state);
    losses.sort_by_key(|loss| !is_final(loss.error));
    for (index, loss) in losses.iter().enumerate() {
        // An episode that is still open is a problem as it is, and a second one would double its memory.
        if index >= MAX_ADDED && loss.is_still_open(out) {
            continue;
        }
        let causes = loss.take_causes(out);
        if out.engine().episode_count() >= limit {
            continue;
        }
        for batches in loss.batches.values() {
            loss.record(batches, &causes, out);
        }
    }
}

fn is_final(error: i64) -> bool {
    client_reaction(PRODUCE_REQUEST.key, error) == ClientReaction::Fatal
}

fn losses(state: &State) -> Vec<Loss> {
    let mut losses = BTreeMap::new();
    for ((client, target), rejections) in state.partitions.rejections.iter() {
        for lost in rejections.lost(state).filter(|lost| is_certain(lost, client, state)) {
            let loss = losses.entry((client, target.topic, lost.error)).or_insert(Loss {
                client,
                topic: target.topic,
                error: lost.error,
                batches: BTreeMap::new(),
                partitions: Vec::new(),
            });
            loss.batches.entry(lost.user).or_default().push(lost);
            if loss.partitions.last() != Some(&target) {
                loss.partitions.push(target);
            }
        }
    }
    for batches in losses.values_mut().flat_map(|loss| loss.batches.values_mut()) {
        batches.sort_by_key(|lost| lost.responses.first.pdu);
    }
    losses.into_values().collect()
}

/// Whether a retry would have been captured and recognized. A fenced producer has a problem of its own.
fn is_certain(lost: &LostRecords, client: ClientKey, state: &State) -> bool {
    if FENCED.contains(&lost.error) {
        return false;
    }
    if lost.is_retry_expected && !state.would_show(client.into(), lost.responses.first.frame_ref()) {
        return false;
    }
    // Other libraries give the records new timestamps for each attempt.
    let announced = state.clients.get(client).and_then(|client| client.library);
    let keeps_timestamps = matches!(
        announced,
        Some(Library::Java | Library::Librdkafka | Library::KafkaPython | Library::Aiokafka | Library::FranzGo)
    );
    is_final(lost.error) || keeps_timestamps
}

impl Loss {
    const fn requests(&self) -> Component {
        Component::Client(self.client, Some(PRODUCE_REQUEST.key))
    }

    /// The details under which the error has episodes. A denial is about the whole topic.
    fn details(&self) -> impl Iterator<Item = Detail> {
        let targets = self.partitions.iter().copied();
        targets.chain([TopicPartition::topic(self.topic)]).map(Detail::Target)
    }

    fn is_same_error(&self, failure: &Failure) -> bool {
        *failure.symptom == REQUESTS_REJECTED
            && failure.attributes.error == Some(self.error)
            && failure.persistence() != Persistence::Damage
    }

    fn is_still_open(&self, out: &Finalizer) -> bool {
        let mut open = self
            .details()
            .flat_map(|detail| out.engine().open_episodes(self.requests(), detail));
        open.any(|episode| self.is_same_error(&episode.failure))
    }

    /// Removes the episodes of the error, whose place this loss takes, and returns their causes.
    fn take_causes(&self, out: &mut Finalizer) -> Vec<Arc<LoggedFinding>> {
        let mut causes = Vec::new();
        for detail in self.details() {
            let episodes = out.take(self.requests(), detail, |failure| self.is_same_error(failure));
            let ids = episodes.iter().flat_map(|episode| &episode.causes);
            causes.extend(ids.filter_map(|id| out.engine().log.get(*id)).cloned());
        }
        causes
    }

    /// Records the `batches` of one user, each as a failure, so that the episode has their frames and periods.
    fn record(&self, batches: &[LostRecords], causes: &[Arc<LoggedFinding>], out: &mut Finalizer) {
        let Some((last, earlier)) = batches.split_last() else {
            return;
        };
        let records = batches.iter().map(|lost| lost.records).sum();
        let text = self.describe(records, None);
        let best = best_cause(causes, last);
        let failure_of = |lost| {
            let mut failure = self.failure(lost, text.clone());
            failure.earlier_cause = best.map(|cause| cause.id);
            failure
        };
        for lost in earlier {
            out.failure(self.requests(), failure_of(lost));
        }
        let mut open = out.failure(self.requests(), failure_of(last));

        let violations = causes.iter().filter(|cause| cause.finding.rule.violation.is_some());
        open.explained_by(violations.map(|violation| violation.id));
        let Some(mut cause) = best.map(|cause| cause.finding.clone()) else {
            return;
        };
        // A finding that names no cause replaces the text of its symptom, so it needs the number of records, too.
        if cause.certainty() == Certainty::Symptom {
            cause.text = self.describe(records, cause.text.value("why")).symptom();
        }
        open.because(cause);
    }

    fn failure(&self, lost: &LostRecords, text: Sentence) -> Failure {
        let failure = if is_final(self.error) {
            let remedy = "Check the producer's log for what has become of them";
            Failure::repeated(&REQUESTS_REJECTED, lost.responses).saying(text, remedy)
        } else {
            let remedy = "Later records were accepted. Check the producer's log, and whether it has run out of retries or \
                reached its delivery timeout";
            // An application may turn retries off, and send the records again itself.
            let failure = Failure::repeated(&REQUESTS_RETRIED, lost.responses).saying(text, remedy);
            failure.given(Circumstance::MayBeIntended)
        };
        let mut failure = failure
            .of(Detail::Target(TopicPartition::topic(self.topic)))
            .separate_for(("lost", self.error, lost.user))
            .lasting(Persistence::Damage);
        failure.attributes.error = Some(self.error);
        failure
    }

    /// `why` is the broker's message, or the meaning of the error.
    fn describe(&self, records: u64, why: Option<&Argument>) -> Sentence {
        say!(
            "The broker rejected {records} from {client} for {topic} with {error}, and the capture shows no retry{why}",
            records = counted(records, "record").example(),
            client = self.client,
            topic = topic(Some(self.topic)),
            error = Argument::Error(self.error),
            why = why.map(|why| say!(". The reason: {why}", why = why.clone()))
        )
    }
}

/// The latest of the most certain causes that fit some lost records.
fn best_cause<'a>(causes: &'a [Arc<LoggedFinding>], lost: &LostRecords) -> Option<&'a Arc<LoggedFinding>> {
    let fits = |cause: &&Arc<LoggedFinding>| {
        let is_of_user = cause.finding.text.user().is_none_or(|user| Some(user) == lost.user);
        cause.finding.rule.role == RuleRole::Cause && cause.origin.attributes.error == Some(lost.error) && is_of_user
    };
    let rank = |cause: &&Arc<LoggedFinding>| {
        let finding = &cause.finding;
        (
            Reverse(finding.certainty()),
            finding.rule.info.severity,
            cause.occurrences.last.frame,
        )
    };
    causes.iter().filter(fits).max_by_key(rank)
}
