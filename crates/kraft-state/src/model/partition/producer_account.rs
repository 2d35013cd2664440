//! Counts the attempts of each producer in each partition, for reports. The [ledger](crate::Ledger) counts its records.

use std::num::NonZeroU64;

use kraft_protocol::decode::records::RecordDigest;
use kraft_protocol::util::{ConnectionId, Health, PduId, StableMap, Timestamp, limits};

use super::reader_account::sum;
use crate::facts::{ClientKey, TopicPartition};

/// The maximum number of pairs of a producer and a partition that have an account.
const MAX_ACCOUNTS: usize = limits::PARTITIONS;

/// The numbers of records that a producer has sent to one partition.
#[derive(Clone, Debug)]
pub struct ProducerAccount {
    /// The records in all requests. Each attempt counts.
    pub sent: u64,
    /// The records in successful responses that came before the producer closed its connection or sent them again.
    /// `None` if responses could not be matched with their records.
    pub acknowledged: Option<u64>,
    /// The records in responses with an error. `None` like `acknowledged`.
    pub failed: Option<u64>,
    /// The number of acknowledged batches.
    pub(crate) batches: u32,
    /// The last request with `acks` other than 0, and its connection.
    pub(crate) last_request: Option<(PduId, ConnectionId)>,
    /// The newest acknowledged record.
    pub(crate) newest: Option<NewestRecord>,
    /// The content of the first record that was sent.
    first_content: Option<NonZeroU64>,
    /// Whether any record has had another content. Otherwise, equal content says nothing about a record.
    pub(crate) has_varied: bool,
}

/// The record with the newest timestamp that a producer has in a log.
#[derive(Clone, Copy, Debug)]
pub(crate) struct NewestRecord {
    pub(crate) timestamp: NonZeroU64,
    /// The id of the log.
    pub(crate) log: u32,
    /// The time of the first request with that timestamp.
    pub(crate) sent_at: Timestamp,
    /// The number of batches that have ended with a new record with that timestamp.
    pub(crate) batches: u32,
}

impl Health for ProducerAccount {
    fn is_healthy(&self) -> bool {
        self.failed.unwrap_or(0) == 0
    }
}

/// The accounts of all producers. After an eviction, an account may lack its beginning.
pub(crate) type ProducerAccounts = StableMap<(ClientKey, TopicPartition), ProducerAccount, MAX_ACCOUNTS>;

impl Default for ProducerAccount {
    fn default() -> ProducerAccount {
        ProducerAccount {
            sent: 0,
            acknowledged: Some(0),
            failed: Some(0),
            batches: 0,
            last_request: None,
            newest: None,
            first_content: None,
            has_varied: false,
        }
    }
}

impl ProducerAccount {
    /// Merges the accounts for the topic id and the topic name of one partition.
    pub(crate) fn merge(&mut self, other: ProducerAccount) {
        self.sent += other.sent;
        self.acknowledged = sum(self.acknowledged, other.acknowledged);
        self.failed = sum(self.failed, other.failed);
        self.batches = self.batches.max(other.batches);
        self.newest = self.newest.or(other.newest);
        self.has_varied |= other.has_varied;
    }

    /// Adds the `count` records of a request, of which these could be read.
    pub(crate) fn add_batch(&mut self, count: u32, mut digests: impl Iterator<Item = RecordDigest>) {
        self.sent += u64::from(count);
        if !self.has_varied {
            self.has_varied = digests.any(|digest| {
                self.first_content = self.first_content.or(digest.content);
                self.first_content != digest.content
            });
        }
    }

    /// Counts the records of a response that the producer has read.
    pub(crate) fn add_result(&mut self, count: u32, has_error: bool) {
        let total = if has_error {
            &mut self.failed
        } else {
            &mut self.acknowledged
        };
        *total = sum(*total, Some(count.into()));
    }

    /// Adds a batch with this `newest` timestamp that was appended to a log. Returns the number of earlier ones.
    pub(crate) fn add_append(&mut self, newest: Option<NonZeroU64>, log: u32, sent_at: Timestamp, is_new: bool) -> u32 {
        match (newest, &mut self.newest) {
            (None, _) => {}
            (Some(timestamp), Some(known)) if known.log == log && timestamp <= known.timestamp => {
                known.batches = known
                    .batches
                    .saturating_add((is_new && timestamp == known.timestamp).into());
            }
            (Some(timestamp), known) => {
                *known = Some(NewestRecord {
                    timestamp,
                    log,
                    sent_at,
                    batches: 1,
                });
            }
        }
        let earlier = self.batches;
        self.batches = earlier.wrapping_add(1);
        earlier
    }

    /// Records that some results are not known.
    pub(crate) const fn lose_count(&mut self) {
        self.acknowledged = None;
        self.failed = None;
    }
}
