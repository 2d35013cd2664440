//! The ledger follows records from their producers into the log, and up to the high watermark.
//!
//! Almost all records are acknowledged at once. They are only counted, and remembered for a while in the [`window`]. Any other
//! record is [`tracked`]: all attempts to send it are collected, until its outcome is added to the [`remainder`]s.
//!
//! ```text
//! request ──► in_flight ──► acknowledged ──► partition, window
//!                 │                               │ overwritten, or sent again
//!                 └─► overdue, failed ──► tracked ◄┘
//!                                           │ doubts and routes decide
//!                                           ▼
//!                                       remainder, trace
//! ```

pub(crate) mod batch;
pub(crate) mod doubts;
pub(crate) mod groups;
pub(crate) mod in_flight;
pub(crate) mod messages;
pub(crate) mod partition;
pub(crate) mod record;
pub(crate) mod remainder;
pub(crate) mod route;
pub(crate) mod trace;
pub(crate) mod tracked;
pub(crate) mod truncation;
pub(crate) mod visibility;
pub(crate) mod window;

use kraft_protocol::decode::records::RecordDigester;
use kraft_protocol::util::{BoundedMap, Cache, Name, NameTable, Overflow, PduId, limits};

use self::doubts::Doubts;
use self::groups::{DeliveryCounts, GroupStanding};
use self::in_flight::UnansweredRequests;
use self::partition::{AcknowledgedAppend, KnownLog, PartitionLedger};
use self::remainder::Remainders;
use self::route::ProducerRoute;
use self::trace::OutcomeTrace;
use self::tracked::TrackedRecords;
use self::truncation::Truncation;
use self::visibility::InvisibleRecords;
use self::window::Window;
use crate::facts::{ClientKey, TopicPartition};

const MAX_PARTITIONS: usize = limits::PARTITIONS;
/// The number of batches that a consumer may get while their acknowledgments are under way.
const MAX_FETCHED_EARLY: usize = 20_000;
/// The number of truncations that are told apart in one partition.
const MAX_TRUNCATIONS: usize = 16;

/// The ledger of each partition.
pub(crate) type PartitionLedgers = BoundedMap<TopicPartition, PartitionLedger, MAX_PARTITIONS>;

/// What has become of the records that were produced.
#[derive(Debug, Default)]
pub struct Ledger {
    /// Whether nobody will read the ledger, so that it stays empty.
    pub is_skipped: bool,
    /// Makes the digests of records.
    pub digester: RecordDigester,
    /// The final outcomes of single records; `None` unless an export needs them.
    pub(crate) trace: Option<OutcomeTrace>,
    /// The counts and the offsets of each partition to which records were sent.
    pub partitions: PartitionLedgers,
    /// The evidence that logs have lost their ends, oldest first.
    pub truncations: BoundedMap<TopicPartition, Vec<Truncation>, MAX_PARTITIONS>,
    pub(crate) in_flight: UnansweredRequests,
    pub(crate) window: Window,
    pub(crate) tracked: TrackedRecords,
    pub(crate) remainders: Remainders,
    pub(crate) invisible: BoundedMap<TopicPartition, InvisibleRecords, MAX_PARTITIONS>,
    /// The attempts that later offsets may still decide.
    pub(crate) doubts: Cache<TopicPartition, Doubts, MAX_PARTITIONS>,
    /// Where each producer has sent its requests for a partition since one of them has failed.
    pub(crate) routes: Cache<(ClientKey, TopicPartition), ProducerRoute, MAX_PARTITIONS>,
    /// For a producer, a topic and the sizes of a tracked record without content: the last request with such a record.
    pub(crate) lookalikes: Cache<(ClientKey, Name, [u32; 2]), PduId, { limits::FOLLOWED_RECORDS }>,
    /// The producers whose retries were seen to keep the timestamps of their records.
    pub(crate) keep_timestamps: Cache<ClientKey, (), { limits::PARTICIPANTS }>,
    /// The offsets of the batches that were fetched before they were acknowledged, by their checksums.
    pub(crate) fetched_early: Cache<(TopicPartition, u32), i64, MAX_FETCHED_EARLY>,
    /// Whether a group is new in a topic. What it gets from each partition is in its [`GroupProgress`](crate::GroupProgress).
    pub(crate) standings: Cache<(Name, Name), GroupStanding, MAX_PARTITIONS>,
    /// What groups have got from the partitions of topics that were created again since.
    pub(crate) earlier_deliveries: Cache<(Name, TopicPartition), DeliveryCounts, MAX_PARTITIONS>,
    /// The number of records whose outcome is only unknown because of a limit.
    pub(crate) given_up: u64,
    /// The last id that was given to a log.
    last_log: u32,
}

impl Ledger {
    /// The number of evicted partitions whose loss may hide a problem.
    pub(crate) fn evicted_partitions(&self) -> Overflow {
        self.partitions.overflow() + self.truncations.overflow() + self.invisible.overflow() + self.remainders.evicted()
    }

    /// The number of records that were not followed to their end.
    pub(crate) fn evicted_records(&self) -> Overflow {
        Overflow::new(self.given_up, limits::FOLLOWED_RECORDS)
    }

    /// Keeps the final outcome of each record from now on, for an export.
    pub fn trace_outcomes(&mut self) {
        self.trace.get_or_insert_default();
        self.tracked.keeps_places = true;
    }

    /// Whether the final outcomes of records are [kept](Ledger::trace_outcomes).
    pub const fn is_traced(&self) -> bool {
        self.trace.is_some()
    }

    /// Removes and returns the [traced](Ledger::trace_outcomes) outcomes of the requests before a frame.
    pub fn take_outcomes_before(&mut self, frame: u32) -> OutcomeTrace {
        let trace = self.trace.as_mut();
        trace.map(|trace| trace.take_before(frame)).unwrap_or_default()
    }

    /// The number of records that a [balance](crate::State::balance) has to look at.
    pub fn tracked_count(&self) -> usize {
        self.tracked.all.len()
    }

    /// The id of the current log of a partition; `None` if no record is known to be in it.
    pub(crate) fn log_id(&self, target: TopicPartition) -> Option<u32> {
        Some(self.partitions.get(&target)?.log.as_ref()?.id)
    }

    /// Gives a partition a new log, whose `first` append is about to be added at `offset`.
    pub(crate) fn begin_log(&mut self, target: TopicPartition, first: AcknowledgedAppend, offset: i64) {
        self.last_log = self.last_log.wrapping_add(1);
        let log = KnownLog::new(self.last_log, first, offset);
        if self.partitions.entry(target).log.replace(log).is_some() {
            self.doubts.remove(&target);
            self.in_flight.truncate(target, 0);
        }
    }

    /// The offset at which the log of a partition has taken its first known records, if that was after this frame.
    pub(crate) fn log_start_after(&self, target: TopicPartition, frame: u32) -> Option<i64> {
        let (offset, since) = self.partitions.get(&target)?.log.as_ref()?.start;
        (since > frame).then_some(offset)
    }

    /// Takes records out of the count of a partition, because they have turned out to be counted already.
    pub(crate) fn count_as_resent(&mut self, target: TopicPartition, count: u64) {
        if let Some(partition) = self.partitions.peek_mut(&target) {
            partition.sent = partition.sent.saturating_sub(count);
        }
    }

    /// Adds a truncation, and returns its index in its partition. Several responses may show the same one.
    pub(crate) fn add_truncation(&mut self, target: TopicPartition, truncation: Truncation) -> u8 {
        let known = self.truncations.entry(target);
        let is_full = known.len() == MAX_TRUNCATIONS;
        match known.last_mut() {
            Some(last) if is_full || last.includes(&truncation) => last.merge(&truncation),
            _ => known.push(truncation),
        }
        (known.len() - 1) as u8
    }

    /// Moves all that is stored under topic ids to the names that they have got.
    pub(crate) fn name_topics(&mut self, names: &NameTable) {
        let named = |target: TopicPartition| target.named(names);
        let has_news = self.partitions.iter().any(|(target, _)| named(target) != target);
        self.truncations.merge_keys(named, |_, _| {});
        if !has_news {
            return;
        }
        self.partitions.merge_keys(named, PartitionLedger::merge);
        self.invisible.merge_keys(named, |_, _| {});
        self.doubts.merge_keys(named, |_, _| {});
        self.routes
            .merge_keys(|(client, target)| (client, named(target)), |_, _| {});
        self.lookalikes.merge_keys(
            |(client, topic, sizes)| (client, names.resolve_placeholder(topic), sizes),
            |own, other| *own = other.max(*own),
        );
        self.in_flight.name_topics(names);
        self.window.name_topics(names);
        self.tracked.name_topics(names);
        self.remainders.name_topics(names);
    }

    /// Forgets the offsets of the topics that were created again. Their counts stay.
    pub(crate) fn forget_offsets(&mut self, is_recreated: impl Fn(Name) -> bool) {
        let targets = self.partitions.iter().map(|(target, _)| target);
        for target in Vec::from_iter(targets.filter(|target| is_recreated(target.topic))) {
            self.partitions.entry(target).log = None;
            self.doubts.remove(&target);
        }
        self.standings.retain(|(_, topic), _| !is_recreated(topic));
    }
}
