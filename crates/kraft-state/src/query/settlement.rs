//! The outcome of a tracked record, as far as the capture has shown it by now.

use kraft_protocol::util::{NameKind, TimeDelta, Timestamp};
use smallvec::SmallVec;

use crate::facts::retries::{RetryKind, is_from_non_leader, is_unknown_topic_id, retry_kind};
use crate::model::connection::Connection;
use crate::model::ledger::record::{Fate, SendAttempt, TrackedRecord};
use crate::model::ledger::remainder::{Imbalance, LossReason, RemainderKey, Remainders};
use crate::model::ledger::route::ProducerRoute;
use crate::model::ledger::trace::{OutcomeTrace, RecordOutcome};
use crate::model::ledger::truncation::TruncationProof;
use crate::state::State;
use crate::thresholds::{LATE_RESPONSE, MANY_REPEATS, REPEATED, SAME_EVENT, STALE, WINDOW};

/// How a record is counted.
#[derive(Debug)]
pub(crate) struct Settlement {
    pub(crate) outcome: RecordOutcome,
    /// The remainders to which it belongs. A record that may be lost may also be duplicated.
    imbalances: SmallVec<Imbalance, 2>,
    /// The number of its offsets.
    copies: u32,
}

impl Settlement {
    /// Adds the `record` to the sums.
    pub(crate) fn add_to(&self, record: &TrackedRecord, remainders: &mut Remainders, trace: Option<&mut OutcomeTrace>) {
        let last = record.last();
        let count = last.batch.weight();
        let further_copies = u64::from(self.copies.saturating_sub(1)) * u64::from(count);
        if let Some(trace) = trace {
            trace.add(&record.places, count, self.outcome);
        }
        for &imbalance in &self.imbalances {
            let key = RemainderKey {
                client: last.batch.client,
                target: record.target,
                imbalance,
                user: last.batch.user,
            };
            let remainder = remainders.entry(key, record.since, record.attempts[0].batch.server);
            remainder.records += u64::from(count);
            remainder.has_producer_id |= last.sequence().is_some();
            match imbalance {
                Imbalance::Unknown | Imbalance::MayBeDuplicated { is_likely: false } => {}
                Imbalance::Distinct => remainder.copies += further_copies,
                Imbalance::Lost(_) | Imbalance::MayBeLost(_) => {
                    if let Some(rejections) = &record.rejections {
                        remainder.messages.merge(rejections);
                    }
                    remainder.messages.add(last.last_message());
                    remainder.add_offsets(last);
                }
                Imbalance::Duplicated { .. } | Imbalance::MayBeDuplicated { .. } => {
                    remainder.copies += further_copies;
                    for attempt in &record.attempts[1..] {
                        remainder.messages.add(attempt.batch.request);
                    }
                    for attempt in &record.attempts {
                        remainder.add_offsets(attempt);
                    }
                }
            }
        }
    }
}

/// What the capture shows of a retry that has not been recognized.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum MissingRetry {
    /// It may yet come, or it may have gone unseen.
    Possible,
    /// The producer has gone on with other records.
    PassedOver,
    /// The producer has left or has waited for very long, or no producer retries after this error.
    NotToCome,
}

impl State {
    /// Counts a record as if the capture ended now.
    pub(crate) fn settle(&self, record: &TrackedRecord) -> Settlement {
        let in_log = self.attempts_in_log(record);
        let copies = in_log.len() as u32 + record.older_copies;
        let last = record.last();
        let duplicate = match copies {
            // After an abort, a transaction is sent again on purpose.
            _ if last.batch.is_transactional => None,
            _ if self.is_equal_by_chance(record, copies) => (copies > 1).then_some(Imbalance::Distinct),
            0 | 1 => possible_duplicate(record, &in_log),
            _ if copies - 1 <= record.weak_attempts => Some(Imbalance::MayBeDuplicated { is_likely: false }),
            _ if in_log.iter().any(|attempt| self.may_be_truncated(attempt)) => {
                Some(Imbalance::MayBeDuplicated { is_likely: true })
            }
            _ => Some(Imbalance::Duplicated {
                was_acknowledged: in_log.first().is_some_and(|first| first.is_acknowledged_in_time()),
            }),
        };
        let absence = if copies == 0 { self.absence_of(record) } else { None };
        let outcome = match (absence, duplicate) {
            (Some(Imbalance::Lost(_)), _) => RecordOutcome::Lost,
            (Some(_), _) => RecordOutcome::Unknown,
            (None, Some(Imbalance::Duplicated { .. })) => RecordOutcome::Duplicated,
            (None, Some(Imbalance::MayBeDuplicated { .. })) => RecordOutcome::MaybeDuplicated,
            (None, _) => RecordOutcome::Written,
        };
        Settlement {
            outcome,
            imbalances: absence.into_iter().chain(duplicate).collect(),
            copies,
        }
    }

    /// Whether the attempts of a record, which have this number of offsets, are rather different records with equal content.
    fn is_equal_by_chance(&self, record: &TrackedRecord, copies: u32) -> bool {
        let last = record.last();
        let account = self
            .partitions
            .producer_accounts
            .get(&(last.batch.client, last.batch.target));
        // A probe may send the same bytes each time, and a slow broker may acknowledge each heartbeat late.
        let acknowledged = record.attempts.iter().filter(|attempt| attempt.may_be_unfailed());
        let is_probe = copies >= MANY_REPEATS && account.is_some_and(|account| !account.has_varied);
        let is_periodic = (is_probe || record.weak_attempts >= REPEATED) && acknowledged.count() > REPEATED as usize;
        record.relies_on_content && (is_periodic || self.ledger.window.is_repeated(&last.batch, last.digest.content))
    }

    /// Whether the partition has moved to a broker outside the capture right after an append that no follower had to confirm.
    fn may_be_truncated(&self, attempt: &SendAttempt) -> bool {
        let sent = &attempt.batch;
        let appended_at = attempt.last_message().time;
        let route = self.ledger.routes.get(&(sent.client, sent.target));
        sent.is_acks_1 && route.is_some_and(|route| route.may_be_away(&(appended_at..appended_at + STALE)))
    }

    /// One attempt for each offset that a record has. Those in the log of an earlier topic with the same name do not count.
    fn attempts_in_log<'a>(&self, record: &'a TrackedRecord) -> SmallVec<&'a SendAttempt, 2> {
        let mut found: SmallVec<&SendAttempt, 2> = SmallVec::new();
        for attempt in &record.attempts {
            let Fate::InLog { log, offset } = attempt.fate else {
                continue;
            };
            let is_superseded = |earlier: &&SendAttempt| match earlier.fate {
                Fate::InLog {
                    log: other_log,
                    offset: other,
                } if earlier.batch.target == attempt.batch.target => {
                    let is_same_append = match offset.zip(other) {
                        Some((own, other)) => own == other,
                        None => earlier.is_idempotent_with(attempt),
                    };
                    is_same_append || log != other_log
                }
                _ => false,
            };
            found.retain(|earlier| !is_superseded(earlier));
            found.push(attempt);
        }
        found
    }

    /// Why a record has no offset. Returns `None` if it has one after all, because a truncation has turned out to be none.
    fn absence_of(&self, record: &TrackedRecord) -> Option<Imbalance> {
        let mut is_in_doubt = record.has_older_doubt;
        for attempt in &record.attempts {
            is_in_doubt |= record.is_in_doubt(attempt);
            if let Fate::Overwritten { truncation, .. } = attempt.fate {
                match self.proof_at(attempt.batch.target, truncation) {
                    TruncationProof::Proven => {}
                    TruncationProof::Unsure => return Some(Imbalance::Unknown),
                    TruncationProof::Refuted => return None,
                }
            }
        }
        let last = record.last();
        let reason = match last.fate {
            Fate::Dropped { .. } => LossReason::SameSequence,
            Fate::Overwritten { .. } => LossReason::Overwritten,
            _ => last.error().map_or(LossReason::Unanswered, LossReason::Rejected),
        };
        // After a timeout, an application may send a record again itself, with a new timestamp.
        is_in_doubt |=
            reason == LossReason::Unanswered && last.digest.content.is_none() && self.has_later_lookalike(last);
        let retry = match reason {
            LossReason::SameSequence | LossReason::Overwritten => MissingRetry::NotToCome,
            LossReason::Rejected(_) | LossReason::Unanswered => self.missing_retry(record),
        };
        Some(match (retry, is_in_doubt) {
            (MissingRetry::Possible, _) | (MissingRetry::NotToCome, true) => Imbalance::Unknown,
            (MissingRetry::PassedOver, true) => Imbalance::MayBeLost(last.error()),
            (MissingRetry::PassedOver | MissingRetry::NotToCome, false) => Imbalance::Lost(reason),
        })
    }

    fn missing_retry(&self, record: &TrackedRecord) -> MissingRetry {
        if record.has_equal_lookalike() {
            return MissingRetry::Possible;
        }
        let last = record.last();
        let sent = &last.batch;
        let failed_in = last.last_message();
        let kind = last
            .error()
            .map_or(RetryKind::Usual, |error| retry_kind(error, sent.count));
        if kind == RetryKind::Never {
            return MissingRetry::NotToCome;
        }
        // The retry may have gone to a new topic of the same name, which the capture does not connect with this id.
        if last.error().is_some_and(is_unknown_topic_id) && sent.target.topic.kind() == NameKind::Id {
            return MissingRetry::Possible;
        }
        let Some(route) = self.ledger.routes.get(&(sent.client, sent.target)) else {
            return MissingRetry::Possible;
        };
        let is_cut = |connection: &Connection| connection.transport.gaps.is_truncated;
        let would_show =
            self.would_show(sent.client.into(), failed_in.frame_ref()) && !self.connections_of(sent.client).any(is_cut);
        if !would_show || self.may_be_unrecognized(record, kind, route) {
            return MissingRetry::Possible;
        }
        if kind == RetryKind::Prompt {
            let is_overdue =
                self.now - failed_in.time >= LATE_RESPONSE || self.connection(sent.connection).is_closed_by_client();
            return if is_overdue {
                MissingRetry::NotToCome
            } else {
                MissingRetry::Possible
            };
        }
        // A producer that gives up a record aborts its transaction.
        if sent.is_transactional {
            return MissingRetry::Possible;
        }
        self.missing_usual_retry(record, route)
    }

    /// Looks for the retry after an error that producers retry, or after no response.
    fn missing_usual_retry(&self, record: &TrackedRecord, route: &ProducerRoute) -> MissingRetry {
        let last = record.last();
        let sent = &last.batch;
        let failed_in = last.last_message();
        // A backoff may double each time.
        let patience = STALE.max(record.backoff * 2 + SAME_EVENT);
        let has_left = self.has_left(sent.client);
        let is_due = |at: Timestamp, delay: TimeDelta| has_left || self.now - at >= delay;
        if !is_due(failed_in.time, patience) || !is_due(route.resumed_at.min(failed_in.time + WINDOW), LATE_RESPONSE) {
            return MissingRetry::Possible;
        }

        let has_gone_on = route.went_on_with > Some(failed_in.pdu);
        let reach = self.reach_of(sent.client, sent.target);
        let is_accounted = last.fate == Fate::Absent { is_accounted: true };
        let has_stayed = is_accounted || !route.may_be_away(&(failed_in.time..failed_in.time + patience));
        // Without a key, some libraries choose the partition again.
        let may_move = !last.digest.has_key() && self.ledger.keep_timestamps.get(&sent.client).is_none();
        if has_gone_on && (reach.has_all_brokers || (has_stayed && !(may_move && reach.lacks_partitions))) {
            return MissingRetry::PassedOver;
        }
        let is_of_leader = last.error().is_some_and(|error| !is_from_non_leader(error));
        let would_be_seen = reach.has_all_brokers || (is_of_leader && has_stayed && !reach.lacks_brokers);
        if would_be_seen && (has_left || self.now - failed_in.time > WINDOW) {
            return MissingRetry::NotToCome;
        }
        MissingRetry::Possible
    }

    /// Whether a later record may be a retry of this one, because one of them has no content to compare.
    fn may_be_unrecognized(&self, record: &TrackedRecord, kind: RetryKind, route: &ProducerRoute) -> bool {
        let last = record.last();
        let sent = &last.batch;
        let request = Some(sent.request.pdu);
        let may_restamp = kind == RetryKind::Usual && self.ledger.keep_timestamps.get(&sent.client).is_none();
        if sent.is_opaque || route.last_opaque > request {
            return route.went_back_with > Some(last.last_message().pdu) || may_restamp;
        }
        if last.digest.content.is_some() {
            return false;
        }
        let may_differ_in_time = may_restamp || last.digest.timestamp.is_none();
        record.has_lookalike || (may_differ_in_time && self.has_later_lookalike(last))
    }

    /// Whether the producer of an attempt without content may have sent a new record with the same sizes since.
    fn has_later_lookalike(&self, attempt: &SendAttempt) -> bool {
        let sent = &attempt.batch;
        let latest = self
            .ledger
            .lookalikes
            .get(&(sent.client, sent.target.topic, attempt.digest.sizes));
        latest.is_none_or(|latest| *latest > sent.request.pdu)
    }
}

/// The imbalance of a record with at most one known offset, if two of its attempts may be in the log.
fn possible_duplicate(record: &TrackedRecord, in_log: &[&SendAttempt]) -> Option<Imbalance> {
    let may_be_in_log = |attempt: &&SendAttempt| {
        record.is_in_doubt(attempt) || in_log.iter().any(|known| std::ptr::eq(*known, *attempt))
    };
    let candidates = SmallVec::<&SendAttempt, 2>::from_iter(record.attempts.iter().filter(may_be_in_log));
    let (last, earlier) = candidates.split_last()?;
    let others = earlier.iter().filter(|attempt| !attempt.is_idempotent_with(last));
    let has_arrived =
        |attempt: &&SendAttempt| matches!(attempt.fate, Fate::InLog { .. } | Fate::Unclear { has_arrived: true });
    // A broker closes the connection after a request that it cannot read, however often that is sent.
    let is_plausible = record.weak_attempts == 0 && (!in_log.is_empty() || !record.relies_on_content);
    Some(Imbalance::MayBeDuplicated {
        is_likely: others.map(has_arrived).max()? && is_plausible,
    })
}
