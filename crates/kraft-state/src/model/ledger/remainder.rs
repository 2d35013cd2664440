//! The sums of the records that do not add up.

use std::ops::RangeInclusive;

use kraft_protocol::util::{BoundedMap, Endpoint, Name, NameTable, Overflow, PduRef, limits};

use super::messages::Messages;
use super::record::{Fate, SendAttempt};
use crate::facts::{ClientKey, TopicPartition};

/// Why records are known to be lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LossReason {
    /// The producer has got this error code.
    Rejected(i16),
    /// The producer has got no response.
    Unanswered,
    /// The broker has taken them for a retry of other records, and has acknowledged them with those offsets.
    SameSequence,
    /// They were acknowledged, but their offsets were given to other records.
    Overwritten,
}

/// The way in which records do not add up.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Imbalance {
    /// They are not in the log, and were not sent again.
    Lost(LossReason),
    /// They have had this error code or no response, and their producer has gone on without them.
    MayBeLost(Option<i16>),
    /// The capture does not show their outcome.
    Unknown,
    /// They have several offsets.
    Duplicated {
        /// Whether the producer had got a timely acknowledgment of the first attempt, so that no library would retry.
        was_acknowledged: bool,
    },
    /// They were sent again, and the earlier attempt may be in the log, too.
    MayBeDuplicated {
        /// Whether the broker is known to have got that attempt, and the later one is clearly its retry.
        is_likely: bool,
    },
    /// Several records were counted as one, because their content is equal.
    Distinct,
}

/// The records of one producer in one partition that are summed up together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RemainderKey {
    /// The producer.
    pub client: ClientKey,
    /// The partition of the first attempt.
    pub target: TopicPartition,
    /// What has happened to the records.
    pub imbalance: Imbalance,
    /// The SASL user. Programs that share a client id may have different users.
    pub user: Option<Name>,
}

/// Some records that do not add up.
#[derive(Clone, Debug)]
pub struct Remainder {
    /// The number of records.
    pub records: u64,
    /// For duplicates, the number of further offsets that they have.
    pub copies: u64,
    /// Whether any of them was sent by an idempotent producer.
    pub has_producer_id: bool,
    /// The lowest and the highest offset that they were given, if any is known.
    pub offsets: Option<RangeInclusive<i64>>,
    /// The first request with any of them.
    pub since: PduRef,
    /// The server that has got that request.
    pub server: Endpoint,
    /// The messages that show it.
    pub messages: Messages,
}

impl Remainder {
    /// Adds the offsets that an attempt was given, if it has any.
    pub(crate) fn add_offsets(&mut self, attempt: &SendAttempt) {
        if let Fate::InLog {
            offset: Some(offset), ..
        }
        | Fate::Dropped { offset }
        | Fate::Overwritten { offset, .. } = attempt.fate
        {
            self.add_offset(offset);
            self.add_offset(offset.saturating_add(i64::from(attempt.batch.weight()) - 1));
        }
    }

    fn add_first_request(&mut self, request: PduRef, server: Endpoint) {
        if request.pdu < self.since.pdu {
            self.since = request;
            self.server = server;
        }
    }

    fn add_offset(&mut self, offset: i64) {
        let known = self.offsets.take().unwrap_or(offset..=offset);
        self.offsets = Some(offset.min(*known.start())..=offset.max(*known.end()));
    }

    fn merge(&mut self, other: Remainder) {
        self.records += other.records;
        self.copies += other.copies;
        self.has_producer_id |= other.has_producer_id;
        self.add_first_request(other.since, other.server);
        if let Some(offsets) = other.offsets {
            self.add_offset(*offsets.start());
            self.add_offset(*offsets.end());
        }
        self.messages.merge(&other.messages);
    }
}

/// The remainders of all producers and partitions.
#[derive(Clone, Debug, Default)]
pub struct Remainders(BoundedMap<RemainderKey, Remainder, { limits::PARTITIONS }>);

impl Remainders {
    /// The remainder to which records are about to be added that were first sent to `server` in the request `since`.
    pub(crate) fn entry(&mut self, key: RemainderKey, since: PduRef, server: Endpoint) -> &mut Remainder {
        let remainder = self.0.get_or_insert_with(key, || Remainder {
            records: 0,
            copies: 0,
            has_producer_id: false,
            offsets: None,
            since,
            server,
            messages: Messages::default(),
        });
        remainder.add_first_request(since, server);
        remainder
    }

    /// All remainders, in no particular order.
    pub fn iter(&self) -> impl Iterator<Item = (RemainderKey, &Remainder)> {
        self.0.iter()
    }

    pub(super) fn evicted(&self) -> Overflow {
        self.0.overflow()
    }

    pub(super) fn name_topics(&mut self, names: &NameTable) {
        let named = |key: RemainderKey| RemainderKey {
            target: key.target.named(names),
            ..key
        };
        self.0.merge_keys(named, Remainder::merge);
    }
}
