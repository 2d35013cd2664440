//! All tracked records, and the search for the one that a new request repeats.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::BuildHasher;

use foldhash::quality::FixedState;
use kraft_protocol::util::{NameTable, PduId, PduRef, limits};

use super::batch::{RecordId, SentBatch};
use super::record::{AwaitKey, RetryEvidence, SendAttempt, TrackedRecord};

/// How much two attempts have in common.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Likeness {
    /// The timestamp, and the content or else the sizes.
    Exact,
    /// The content, or else the sizes and the sequence number.
    Loose,
}

/// The tracked records.
#[derive(Debug, Default)]
pub(crate) struct TrackedRecords {
    /// Oldest first.
    pub(crate) all: BTreeMap<RecordId, TrackedRecord>,
    /// The records that may be sent again, by each of their keys.
    awaited: BTreeSet<(AwaitKey, RecordId)>,
    count: u64,
    /// Whether the places of attempts are kept.
    pub(crate) keeps_places: bool,
}

impl TrackedRecords {
    /// Begins to track a record.
    pub(crate) fn insert(&mut self, first: SendAttempt) -> RecordId {
        let id = RecordId::MIN.saturating_add(self.count);
        self.count += 1;
        let mut record = TrackedRecord::new(first);
        if self.keeps_places {
            record.places.push(first.batch.place(first.index));
        }
        self.all.insert(id, record);
        id
    }

    /// Adds a further attempt to a record.
    pub(crate) fn add_attempt(&mut self, id: RecordId, attempt: SendAttempt, evidence: RetryEvidence) {
        self.stop_awaiting(id);
        let Some(record) = self.all.get_mut(&id) else { return };
        if self.keeps_places {
            record.places.push(attempt.batch.place(attempt.index));
        }
        record.has_lookalike &= evidence != RetryEvidence::Certain;
        record.relies_on_content |= evidence != RetryEvidence::Certain;
        record.weak_attempts = record
            .weak_attempts
            .saturating_add((evidence == RetryEvidence::Weak).into());
        record.add(attempt);
    }

    pub(crate) fn remove(&mut self, id: RecordId) -> Option<TrackedRecord> {
        self.stop_awaiting(id);
        self.all.remove(&id)
    }

    /// Changes the attempt of a record in a request. If `change` returns true and it is the last one, a retry is awaited.
    pub(crate) fn update_attempt(&mut self, id: RecordId, request: PduId, change: impl Fn(&mut SendAttempt) -> bool) {
        let Some(record) = self.all.get_mut(&id) else { return };
        let is_last = record.last().batch.request.pdu == request;
        if record.attempt_in(request).is_some_and(change) && is_last {
            self.await_retry(id);
        }
    }

    /// Notes that a later record may be this one, and goes on waiting for a retry.
    pub(crate) fn add_lookalike(&mut self, id: RecordId) {
        if let Some(record) = self.all.get_mut(&id) {
            record.has_lookalike = true;
        }
        self.await_retry(id);
    }

    /// The oldest record and the last message about it, if there are too many.
    pub(crate) fn surplus(&self) -> Option<(RecordId, PduRef)> {
        if self.all.len() <= limits::FOLLOWED_RECORDS {
            return None;
        }
        let (id, record) = self.all.first_key_value()?;
        Some((*id, record.last().last_message()))
    }

    /// Whether any retry is awaited from the producer of a batch for its topic.
    pub(crate) fn awaits_from(&self, batch: &SentBatch) -> bool {
        let scope = scope_of(batch);
        let mut own = self
            .awaited
            .range(((scope, 0), RecordId::MIN)..=((scope, u64::MAX), RecordId::MAX));
        own.next().is_some()
    }

    /// Lets a later record that is like the last attempt of this one count as a retry.
    pub(crate) fn await_retry(&mut self, id: RecordId) {
        self.stop_awaiting(id);
        let Some(record) = self.all.get_mut(&id) else { return };
        let last = record.last();
        let is_comparable = match last.digest.content {
            // A further record with that content may be the retry of another one.
            Some(_) => !record.has_lookalike,
            None => !last.frees_sequence(),
        };
        // A producer that knows of no failure gives equal content to a new record.
        let loose = if is_comparable && !last.is_plain_success() {
            key_of(last, Likeness::Loose)
        } else {
            None
        };
        record.keys = [key_of(last, Likeness::Exact), loose];
        self.awaited.extend(record.keys.iter().flatten().map(|key| (*key, id)));
    }

    pub(crate) fn stop_awaiting(&mut self, id: RecordId) {
        let Some(record) = self.all.get_mut(&id) else { return };
        for key in std::mem::take(&mut record.keys).into_iter().flatten() {
            self.awaited.remove(&(key, id));
        }
    }

    /// The oldest awaited record whose last attempt is like this one.
    pub(crate) fn first_like(&self, attempt: &SendAttempt, likeness: Likeness) -> Option<(RecordId, &TrackedRecord)> {
        /// Each user of a client id may have one.
        const MAX_COMPARED: usize = 8;

        let key = key_of(attempt, likeness)?;
        let alike = self.awaited.range((key, RecordId::MIN)..=(key, RecordId::MAX));
        let mut records = alike
            .take(MAX_COMPARED)
            .filter_map(|(_, id)| Some((*id, self.all.get(id)?)));
        // The authentication of a connection may lie before the capture.
        records.find(|(_, record)| {
            record
                .last()
                .batch
                .user
                .zip(attempt.batch.user)
                .is_none_or(|(one, other)| one == other)
        })
    }

    pub(super) fn name_topics(&mut self, names: &NameTable) {
        let mut awaited = Vec::new();
        for (id, record) in &mut self.all {
            let is_renamed = record.last().batch.target.named(names) != record.last().batch.target;
            if is_renamed && record.keys != [None; 2] {
                awaited.push(*id);
            }
            record.target = record.target.named(names);
            for attempt in &mut record.attempts {
                attempt.batch.target = attempt.batch.target.named(names);
            }
        }
        for id in awaited {
            self.await_retry(id);
        }
    }
}

fn scope_of(batch: &SentBatch) -> u64 {
    FixedState::default().hash_one((batch.client, batch.target.topic))
}

/// The key that all attempts with this likeness have. Returns `None` if the attempt has too little to be recognized.
fn key_of(attempt: &SendAttempt, likeness: Likeness) -> Option<AwaitKey> {
    let hasher = FixedState::default();
    let digest = attempt.digest;
    let hash = match (likeness, digest.content) {
        (Likeness::Exact, _) => hasher.hash_one((digest.content, digest.sizes, digest.timestamp?)),
        (Likeness::Loose, Some(content)) => content.get(),
        (Likeness::Loose, None) => hasher.hash_one((attempt.batch.target.partition, digest.sizes, attempt.sequence()?)),
    };
    Some((scope_of(&attempt.batch), hash))
}
