//! A record about which something is unusual, with the attempts to send it.

use kraft_protocol::decode::records::RecordDigest;
use kraft_protocol::util::{PduId, PduRef, TimeDelta};
use smallvec::SmallVec;

use super::batch::{SentBatch, SequenceNumber};
use super::messages::Messages;
use super::trace::RecordPlace;
use crate::facts::TopicPartition;
use crate::facts::retries::{RetryKind, retry_kind};

/// The number of attempts that are kept for a record. Those that are known to have failed are not kept anyway.
const MAX_ATTEMPTS: usize = 16;

/// After this time without a response, a producer with a short timeout may send its records again.
pub(crate) const OVERDUE: TimeDelta = TimeDelta::from_millis(500);

/// Two hashes: of a producer and a topic, and of what a retry has in common with an attempt.
pub(super) type AwaitKey = (u64, u64);

/// What is known about one attempt.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fate {
    /// It has no response, and its connection is open.
    Pending,
    /// It may or may not be in the log. `has_arrived` says that the broker has got it, and has not ruled it out.
    Unclear { has_arrived: bool },
    /// It is not in the log. `is_accounted` says that all offsets which a retry could have got are known, too.
    Absent { is_accounted: bool },
    /// It is in the log with this id. The offset is `None` if it only follows from the number of offsets.
    InLog { log: u32, offset: Option<i64> },
    /// It was acknowledged with this offset, which belongs to another record with the same sequence number.
    Dropped { offset: i64 },
    /// It was acknowledged with this offset, and lost in the truncation with this index.
    Overwritten { offset: i64, truncation: u8 },
}

/// The response to an attempt.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProduceAnswer {
    pub(crate) response: PduRef,
    pub(crate) error: i16,
    /// Whether it came before the producer closed its connection.
    pub(crate) is_read: bool,
    /// Whether it has an error for any partition.
    pub(crate) has_errors: bool,
}

/// One request with a record.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SendAttempt {
    pub(crate) batch: SentBatch,
    /// The position of the record in the batch.
    pub(crate) index: u32,
    /// The record as it was sent this time. Some libraries give it a new timestamp for each attempt.
    pub(crate) digest: RecordDigest,
    pub(crate) answer: Option<ProduceAnswer>,
    pub(crate) fate: Fate,
}

impl SendAttempt {
    /// An attempt without a response.
    pub(crate) const fn new(batch: &SentBatch, index: u32, digest: RecordDigest) -> SendAttempt {
        SendAttempt {
            batch: *batch,
            index,
            digest,
            answer: None,
            fate: Fate::Pending,
        }
    }

    pub(crate) fn sequence(&self) -> Option<SequenceNumber> {
        self.batch.sequence_at(self.index)
    }

    /// Whether a broker would take one of two attempts for a retry of the other, and append it only once.
    pub(crate) fn is_idempotent_with(&self, other: &SendAttempt) -> bool {
        self.sequence().is_some() && self.sequence() == other.sequence() && self.batch.target == other.batch.target
    }

    /// Whether the next records may get its sequence number, as they do after an error that no producer retries.
    pub(crate) fn frees_sequence(&self) -> bool {
        self.error()
            .is_some_and(|error| retry_kind(error, 1) != RetryKind::Usual)
    }

    /// The response, or else the request.
    pub(crate) fn last_message(&self) -> PduRef {
        self.answer.map_or(self.batch.request, |answer| answer.response)
    }

    /// The error code that the producer has got.
    pub(crate) fn error(&self) -> Option<i16> {
        let answer = self.answer.filter(|answer| answer.is_read && answer.error != 0)?;
        Some(answer.error)
    }

    pub(crate) const fn is_undecided(&self) -> bool {
        matches!(self.fate, Fate::Pending | Fate::Unclear { .. })
    }

    /// Whether the producer has no reason to send the record again, unless it is impatient or retries whole requests.
    pub(crate) fn may_be_unfailed(&self) -> bool {
        match self.answer {
            Some(answer) => answer.is_read && answer.error == 0,
            None => self.fate == Fate::Pending,
        }
    }

    /// Whether the producer has got an acknowledgment before it could have lost its patience.
    pub(crate) fn is_acknowledged_in_time(&self) -> bool {
        let is_in_time = |answer: ProduceAnswer| answer.response.time - self.batch.request.time < OVERDUE;
        self.may_be_unfailed() && self.answer.is_some_and(is_in_time)
    }

    /// Whether nothing has given any producer a reason to retry: the response was in time, and had no error for any partition.
    pub(crate) fn is_plain_success(&self) -> bool {
        self.is_acknowledged_in_time() && self.answer.is_some_and(|answer| !answer.has_errors)
    }
}

/// The evidence that an attempt is one of an earlier record, from the strongest to the weakest.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RetryEvidence {
    /// The earlier attempt has failed, and has the same timestamp.
    Certain,
    /// It suffices unless the producer gives the same content to different records.
    Content,
    /// It excuses a loss, but proves no duplicate.
    Weak,
}

/// A record that has failed, is overdue, or was sent again.
#[derive(Clone, Debug)]
pub(crate) struct TrackedRecord {
    /// The partition of the first attempt, in which the record is counted.
    pub(crate) target: TopicPartition,
    /// The first request.
    pub(crate) since: PduRef,
    /// The attempts that may be in the log, and the last one, in order. Never empty.
    pub(crate) attempts: SmallVec<SendAttempt, 1>,
    /// The time from the end of the second to last attempt to the last one.
    pub(crate) backoff: TimeDelta,
    /// Whether the attempts were only taken for one record because they have equal content.
    pub(crate) relies_on_content: bool,
    /// The number of attempts that only [weak](RetryEvidence::Weak) evidence has joined to it.
    pub(crate) weak_attempts: u32,
    /// Whether a later record may be this one. That cannot be told if their content is unknown, or if their producer repeats it.
    pub(crate) has_lookalike: bool,
    /// The number of attempts that are in the log, but not in `attempts`.
    pub(crate) older_copies: u32,
    /// Whether an attempt that is no longer in `attempts` may be in the log.
    pub(crate) has_older_doubt: bool,
    /// The responses to earlier attempts with an error that no library retries, if the record was the first in their batches.
    pub(crate) rejections: Option<Box<Messages>>,
    /// The places of all attempts. It is empty unless outcomes are traced.
    pub(crate) places: Vec<RecordPlace>,
    /// The keys by which the record is awaited, if it is.
    pub(super) keys: [Option<AwaitKey>; 2],
}

impl TrackedRecord {
    pub(super) fn new(first: SendAttempt) -> TrackedRecord {
        TrackedRecord {
            target: first.batch.target,
            since: first.batch.request,
            attempts: SmallVec::from([first]),
            backoff: TimeDelta::ZERO,
            relies_on_content: false,
            weak_attempts: 0,
            has_lookalike: false,
            older_copies: 0,
            has_older_doubt: false,
            rejections: None,
            places: Vec::new(),
            keys: [None; 2],
        }
    }

    pub(crate) fn last(&self) -> &SendAttempt {
        &self.attempts[self.attempts.len() - 1]
    }

    /// Whether a later record has its content, which their producer gives to different records.
    pub(crate) fn has_equal_lookalike(&self) -> bool {
        self.has_lookalike && self.last().digest.content.is_some()
    }

    /// The attempt in a request. Returns `None` if it was not kept.
    pub(crate) fn attempt_in(&mut self, request: PduId) -> Option<&mut SendAttempt> {
        let mut attempts = self.attempts.iter_mut();
        attempts.rfind(|attempt| attempt.batch.request.pdu == request)
    }

    pub(super) fn add(&mut self, attempt: SendAttempt) {
        let last = *self.last();
        self.backoff = attempt.batch.request.time - last.last_message().time;
        if last.index == 0
            && last
                .error()
                .is_some_and(|error| retry_kind(error, last.batch.count) == RetryKind::Never)
        {
            self.rejections.get_or_insert_default().add(last.last_message());
        }
        self.attempts
            .retain(|earlier| !matches!(earlier.fate, Fate::Absent { .. }));
        if self.attempts.len() == MAX_ATTEMPTS {
            // The first attempt stays, because it is the evidence for a duplicate.
            let dropped = self.attempts.remove(1);
            let is_copy = matches!(dropped.fate, Fate::InLog { .. }) && !dropped.is_idempotent_with(&attempt);
            self.older_copies = self.older_copies.saturating_add(is_copy.into());
            self.has_older_doubt |= dropped.is_undecided() && !dropped.is_idempotent_with(&attempt);
        }
        self.attempts.push(attempt);
    }

    /// Whether an attempt may or may not have added the record to the log. That is no question once an idempotent retry has
    /// got an offset.
    pub(crate) fn is_in_doubt(&self, attempt: &SendAttempt) -> bool {
        let decides = |other: &SendAttempt| {
            matches!(other.fate, Fate::InLog { .. } | Fate::Overwritten { .. }) && other.is_idempotent_with(attempt)
        };
        attempt.is_undecided() && !self.attempts.iter().any(decides)
    }
}
