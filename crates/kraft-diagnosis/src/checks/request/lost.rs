//! Rejected records stay lost, however many others the broker accepts. Only a resend of the same records undoes that.
//!
//! A successful response ends the episode of an error. So at the end of the capture, the errors whose records are lost in
//! the ledger get an episode that nothing ends.

use std::cmp::Reverse;
use std::sync::Arc;

use kraft_protocol::schema::error_codes::ClientReaction;
use kraft_protocol::schema::errors::client_reaction;
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_protocol::util::PduRef;
use kraft_state::facts::TopicPartition;
use kraft_state::{Imbalance, LossReason, Occurrences};

use super::errors::{REQUESTS_REJECTED, REQUESTS_RETRIED};
use super::irreversible::FENCED;
use crate::checks::remainders::{MAX_ADDED, TopicRemainder};
use crate::checks::words::topic;
use crate::{
    Argument, Certainty, Component, Detail, Failure, FailureKind, FailureSink, Finalizer, Finding, LoggedFinding,
    Observed, Persistence, Rule, RuleRole, Sentence, say,
};

/// The records of one producer for one topic that were rejected with one error.
struct Loss<'a> {
    remainder: &'a TopicRemainder<'a>,
    error: i64,
}

/// Adds the records that were rejected for good. This must be the last check: no later success or restart excuses them.
pub(in crate::checks) fn at_end(remainders: &[TopicRemainder], out: &mut Finalizer) {
    let limit = out.engine().episode_count() + MAX_ADDED;
    let mut losses = Vec::from_iter(remainders.iter().filter_map(Loss::of));
    losses.sort_by_key(|loss| !loss.is_final());
    // The users of one client id share the episodes of an error.
    let key = |loss: &Loss| (loss.remainder.client, loss.remainder.topic, loss.error);
    for (index, of_users) in losses.chunk_by(|one, next| key(one) == key(next)).enumerate() {
        // An episode that is still open is a problem as it is, and a second one would double its memory.
        if index >= MAX_ADDED && of_users[0].is_final() && of_users[0].is_still_open(out) {
            continue;
        }
        let causes = Vec::from_iter(of_users.iter().flat_map(|loss| loss.take_causes(out)));
        if out.engine().episode_count() >= limit {
            continue;
        }
        for loss in of_users {
            loss.record(&causes, out);
        }
    }
}

impl<'a> Loss<'a> {
    /// Returns `None` for other remainders, and for a fenced producer, which has a problem of its own.
    fn of(remainder: &'a TopicRemainder<'a>) -> Option<Loss<'a>> {
        let Imbalance::Lost(LossReason::Rejected(error)) = remainder.imbalance else {
            return None;
        };
        let error = i64::from(error);
        (!FENCED.contains(&error)).then_some(Loss { remainder, error })
    }

    fn is_final(&self) -> bool {
        client_reaction(PRODUCE_REQUEST.key, self.error) == ClientReaction::Fatal
    }

    fn symptom(&self) -> &'static Rule {
        if self.is_final() {
            &REQUESTS_REJECTED
        } else {
            &REQUESTS_RETRIED
        }
    }

    const fn requests(&self) -> Component {
        Component::Client(self.remainder.client, Some(PRODUCE_REQUEST.key))
    }

    /// The details under which the error has episodes. A denial is about the whole topic.
    fn details(&self) -> impl Iterator<Item = Detail> {
        let targets = self.remainder.parts.iter().map(|(target, _)| *target);
        let whole = TopicPartition::topic(self.remainder.topic);
        targets.chain([whole]).map(Detail::Target)
    }

    fn is_same_error(&self, failure: &Failure) -> bool {
        failure.symptom == self.symptom()
            && failure.attributes.error == Some(self.error)
            && failure.persistence() != Persistence::Damage
    }

    fn is_still_open(&self, out: &Finalizer) -> bool {
        let mut open = self
            .details()
            .flat_map(|detail| out.engine().open_episodes(self.requests(), detail));
        open.any(|episode| self.is_same_error(&episode.failure))
    }

    /// Returns the causes in the episodes of the error. A loss takes the place of those of a final error. Those of a retriable
    /// one stay, because they also have the attempts that were repeated.
    fn take_causes(&self, out: &mut Finalizer) -> Vec<Arc<LoggedFinding>> {
        let mut causes = Vec::new();
        for detail in self.details() {
            let is_same_error = |failure: &Failure| self.is_same_error(failure);
            let episodes = if self.is_final() {
                out.take(self.requests(), detail, is_same_error)
            } else {
                out.find(self.requests(), detail, |failure| failure.symptom == self.symptom())
            };
            let ids = episodes.iter().flat_map(|episode| &episode.causes);
            causes.extend(ids.filter_map(|id| out.engine().log.get(*id)).cloned());
        }
        causes
    }

    /// Records each response as a failure, so that the episode has their frames and periods.
    fn record(&self, causes: &[Arc<LoggedFinding>], out: &mut Finalizer) {
        let responses = self.remainder.messages();
        let Some((last, earlier)) = responses.split_last() else {
            return;
        };
        let mut best = self.best_cause(causes);
        // The words for a retriable error have no advice for a loss.
        let only_error = best.take_if(|cause| !self.is_final() && cause.finding.certainty() == Certainty::Symptom);
        let text = self.describe(only_error.map(|cause| &cause.finding));
        let failure_of = |responses: &Occurrences<PduRef>| {
            let mut failure = self.failure(*responses, text.clone());
            if self.is_final() {
                let earlier_cause = best.map(|cause| cause.id);
                failure.kind = FailureKind::Remainder { earlier_cause };
            }
            failure
        };
        for responses in earlier {
            out.failure(self.requests(), failure_of(responses));
        }
        let mut open = out.failure(self.requests(), failure_of(last));

        let violations = causes.iter().filter(|cause| cause.finding.rule.violation.is_some());
        open.explained_by(violations.map(|violation| violation.id));
        open.because(best.map(|cause| self.adopt(cause.finding.clone())));
    }

    /// Makes a cause of the error one of the loss.
    fn adopt(&self, mut cause: Finding) -> Finding {
        if cause.certainty() == Certainty::Symptom {
            // Such a finding replaces the text of its symptom, so it needs the number of records, too.
            cause.text = self.describe(Some(&cause)).symptom();
        } else if !self.is_final() {
            // With the same wording, the loss would join the entry of the errors, whose text has no count.
            cause.text = cause.text.set_apart();
        }
        cause
    }

    fn failure(&self, responses: Occurrences<PduRef>, text: Sentence) -> Failure {
        let remedy = if self.is_final() {
            "Check the producer's log for what has become of them. kraftshark records --outcome lost prints them"
        } else {
            "Check the producer's log, and whether it has run out of retries or reached its delivery timeout. \
             kraftshark records --outcome lost prints the records"
        };
        let mut failure = Failure::repeated(self.symptom(), responses)
            .saying(text, remedy)
            .of(Detail::Target(TopicPartition::topic(self.remainder.topic)))
            .separate_for(("lost", self.error, self.remainder.user))
            .lasting(Persistence::Damage)
            .remainder();
        failure.attributes.error = Some(self.error);
        failure
    }

    /// The words for the loss, with the reason in the finding about its `error`.
    fn describe(&self, error: Option<&Finding>) -> Sentence {
        let why = match error.and_then(|finding| finding.observed.clone()) {
            Some(Observed::Reason(why)) => Some(say!(". The reason: {why}", why)),
            _ => None,
        };
        say!(
            "The broker rejected {records} from {client} for {topic} with {error}, and the capture shows no retry{why}. \
             The loss is in {partitions}. The producer was told, so the application may have handled it",
            records = self.remainder.records(),
            client = self.remainder.client,
            topic = topic(Some(self.remainder.topic)),
            error = Argument::Error(self.error),
            why,
            partitions = self.remainder.partitions()
        )
    }

    /// The latest of the most certain causes that fit the loss.
    fn best_cause<'c>(&self, causes: &'c [Arc<LoggedFinding>]) -> Option<&'c Arc<LoggedFinding>> {
        let fits = |cause: &&Arc<LoggedFinding>| {
            let user = cause.finding.concerns().user;
            cause.finding.rule.role == RuleRole::Cause
                && cause.origin.attributes.error == Some(self.error)
                && user.is_none_or(|user| Some(user) == self.remainder.user)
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
}
