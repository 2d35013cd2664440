//! Reads Fetch messages: the settings of a client, the offsets that it fetches from, and the records that it gets.

use std::ops::Range;

use kraft_protocol::bytes::{ByteRange, StructView};
use kraft_protocol::decode::records::{self, count_records};
use kraft_protocol::util::{NameTable, TimeDelta};
use kraft_protocol::views::{Body, FetchRequest, View, fetch_response, share_fetch_response};

use super::errors::TopicPartition;
use super::partitions::{PartitionEntry, PartitionKey, partition_key};
use crate::facts::redirects::REDIRECTS;

/// The fields that only a Fetch or ShareFetch response has.
impl<'a> PartitionEntry<'a> {
    /// The fields of the partition, or `None` unless it is in a Fetch response.
    pub(super) fn in_fetch_response(&self) -> Option<fetch_response::Partition<'a>> {
        self.view.cast()
    }

    /// The epoch that ends at the [diverging offset](PartitionEntry::diverging_offset) in the leader's log.
    pub fn diverging_epoch(&self) -> Option<i32> {
        self.in_fetch_response()?.diverging_epoch()?.epoch()
    }

    /// The offset from which the log of a follower differs from the leader's, according to a response. Returns `None` if
    /// it does not.
    pub fn diverging_offset(&self) -> Option<i64> {
        let diverging = self.in_fetch_response()?.diverging_epoch()?;
        diverging.end_offset().filter(|offset| *offset >= 0)
    }

    /// Whether a Fetch response sends the consumer to another broker: with an error, or by naming a preferred read
    /// replica (KIP-392).
    pub(crate) fn is_redirected(&self) -> bool {
        if self.has_error() {
            return REDIRECTS.contains(&self.error.into());
        }
        let preferred_replica = || self.in_fetch_response()?.preferred_read_replica();
        self.size == 0 && preferred_replica().is_some_and(|replica| replica >= 0)
    }

    /// Interprets a partition in a response to a consumer that has fetched from `fetch_offset`.
    ///
    /// Returns `None` if the partition has an error or is redirected.
    pub(crate) fn to_fetched(
        &self,
        fetch_offset: i64,
        is_read_committed: bool,
        names: &NameTable,
    ) -> Option<FetchedPartition<'a>> {
        if self.has_error() || self.is_redirected() {
            return None;
        }
        let partition = self.in_fetch_response()?;
        let high_watermark = self.offset;
        let open_transaction_offset = partition
            .last_stable_offset()
            .filter(|offset| (0..high_watermark).contains(offset));
        let end_offset = match open_transaction_offset {
            Some(last_stable_offset) if is_read_committed => last_stable_offset,
            _ => high_watermark,
        };

        let batches = self.batches();
        let skips_aborted = is_read_committed && partition.aborted_transactions().next().is_some();
        let mut next_offset = fetch_offset;
        let mut data_end = None;
        for batch in records::batch_headers(batches).filter(|batch| batch.next_offset > fetch_offset) {
            next_offset = batch.next_offset;
            let may_be_skipped = batch.is_control || (skips_aborted && batch.is_transactional);
            if !may_be_skipped {
                data_end = Some(next_offset);
            }
        }

        Some(FetchedPartition {
            target: self.target(names)?,
            key: self.key(),
            fetch_offset,
            next_offset,
            data_end,
            log_start_offset: partition.log_start_offset().filter(|offset| *offset >= 0),
            high_watermark,
            end_offset,
            open_transaction_offset,
            batches,
            range: self.range,
        })
    }

    /// The ranges of records that a ShareFetch response has acquired.
    pub(crate) fn acquired_records(&self) -> impl Iterator<Item = AcquiredRecords> {
        let partition = self.view.cast::<share_fetch_response::Partition>();
        let ranges = partition.into_iter().flat_map(|partition| partition.acquired_records());
        ranges.filter_map(AcquiredRecords::read)
    }

    /// The number of records in a Fetch or ShareFetch response that the consumer has asked for, including those of aborted
    /// transactions. `fetch_offset` is `None` if it is unknown.
    pub(crate) fn consumed_count(&self, fetch_offset: Option<i64>) -> u32 {
        if self.in_fetch_response().is_some() {
            let wanted = fetch_offset.unwrap_or(i64::MIN)..i64::MAX;
            return count_records(self.batches(), self.size, &[wanted]);
        }
        count_records(self.batches(), self.size, &self.acquired_offsets())
    }

    /// The offsets of the acquired records, as sorted ranges that do not overlap.
    pub fn acquired_offsets(&self) -> Vec<Range<i64>> {
        let ranges = self
            .acquired_records()
            .map(|range| range.first_offset..range.first_offset.saturating_add_unsigned(range.count));
        records::wanted_offsets(ranges.collect())
    }
}

/// The partitions that a request removes from its fetch session (KIP-227).
pub fn forgotten_partitions(request: FetchRequest) -> impl Iterator<Item = PartitionKey> {
    request.forgotten_topics_data().flat_map(|topic| {
        let id_or_name = topic.topic_id_field().or_else(|| topic.topic_field());
        topic
            .partitions()
            .filter_map(move |index| Some(partition_key(&id_or_name?, index.into())))
    })
}

/// The size limits of a Fetch request, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct FetchLimits {
    /// The limit of the first partition (`max.partition.fetch.bytes`); 0 if the request names no partition.
    pub per_partition: u32,
    /// The limit for all partitions together (`fetch.max.bytes`); `u32::MAX` if the request has none.
    pub total: u32,
}

/// The settings in a Fetch request.
#[derive(Clone, Copy, Debug, Default)]
pub struct FetchConfig {
    /// The time for which the broker may wait for new records (`fetch.max.wait.ms`).
    pub max_wait: TimeDelta,
    /// Whether the client only reads committed transactions (`isolation.level=read_committed`).
    pub is_read_committed: bool,
    /// Whether the request belongs to a fetch session. Responses then omit the partitions that have not changed.
    pub has_session: bool,
    /// The number of the request within its fetch session. It is 0 or negative in a request that lists all partitions.
    session_epoch: i32,
    /// The id of the fetching broker or quorum node; `None` for a consumer.
    pub replica_id: Option<i32>,
    /// The number of bytes for which the broker waits (`fetch.min.bytes`).
    pub min_bytes: u32,
    /// The size limits.
    pub(crate) limits: FetchLimits,
}

impl FetchConfig {
    /// Reads a Fetch or ShareFetch request. Returns `None` for other messages, or if the maximum wait was not captured.
    pub fn read(message: StructView) -> Option<FetchConfig> {
        const READ_COMMITTED: i8 = 1;

        let duration = |millis: i32| TimeDelta::from_millis(millis.max(0).into());
        let size = |bytes: Option<i32>| u32::try_from(bytes?).ok();
        match Body::new(message) {
            Body::FetchRequest(request) => Some(FetchConfig {
                max_wait: duration(request.max_wait_ms()?),
                is_read_committed: request.isolation_level() == Some(READ_COMMITTED),
                has_session: request.session_id().is_some_and(|id| id != 0),
                session_epoch: request.session_epoch().unwrap_or(0),
                replica_id: read_replica_id(request),
                min_bytes: size(request.min_bytes()).unwrap_or(0),
                limits: FetchLimits {
                    per_partition: size(read_partition_max_bytes(request)).unwrap_or(0),
                    total: size(request.max_bytes()).unwrap_or(u32::MAX),
                },
            }),
            Body::ShareFetchRequest(request) => Some(FetchConfig {
                max_wait: duration(request.max_wait_ms()?),
                ..FetchConfig::default()
            }),
            _ => None,
        }
    }

    /// Whether the fetch session has had requests between the `previous` one and this one (KIP-227).
    pub fn skips_epoch_after(&self, previous: FetchConfig) -> bool {
        self.session_epoch.saturating_sub(previous.session_epoch.max(0)) > 1
    }
}

fn read_partition_max_bytes(request: FetchRequest) -> Option<i32> {
    let topic = request.topics().next()?;
    topic.partitions().next()?.partition_max_bytes()
}

/// Reads the replica id, which newer versions have inside `ReplicaState`. A consumer sends a negative one.
pub(crate) fn read_replica_id(request: FetchRequest) -> Option<i32> {
    let id = request.replica_id().or_else(|| request.replica_state()?.replica_id());
    id.filter(|id| *id >= 0)
}

/// A partition without an error in a Fetch response to a consumer.
#[derive(Clone, Copy, Debug)]
pub struct FetchedPartition<'a> {
    /// The topic and the partition index.
    pub target: TopicPartition,
    /// The key of the partition on its connection.
    pub(crate) key: PartitionKey,
    /// The offset that the consumer has fetched from.
    pub fetch_offset: i64,
    /// The offset after the batches in the response.
    pub(crate) next_offset: i64,
    /// The offset after the last batch that reaches the application; `None` if there is none. Transaction markers and
    /// aborted transactions do not reach it.
    pub data_end: Option<i64>,
    /// The log start offset, if the response has it.
    pub log_start_offset: Option<i64>,
    pub(crate) high_watermark: i64,
    /// The offset up to which this consumer may read: the high watermark, or with `read_committed` the last stable
    /// offset.
    pub end_offset: i64,
    /// The first offset of the oldest open transaction (the last stable offset); `None` if no transaction is open.
    pub open_transaction_offset: Option<i64>,
    /// The captured bytes of the record batches.
    pub(crate) batches: &'a [u8],
    /// The bytes of the high watermark in the PDU.
    pub range: ByteRange,
}

impl FetchedPartition<'_> {
    /// The number of records that the consumer has yet to fetch after this response.
    pub fn lag(&self) -> i64 {
        self.end_offset.saturating_sub(self.next_offset).max(0)
    }
}

/// A range of offsets that a share consumer has acquired (KIP-932).
#[derive(Clone, Copy, Debug)]
pub(crate) struct AcquiredRecords {
    /// The first offset of the range.
    pub(crate) first_offset: i64,
    /// The number of offsets in the range.
    pub(crate) count: u64,
    /// How often these records have been delivered, including this time.
    pub(crate) delivery_count: i64,
}

impl AcquiredRecords {
    fn read(range: share_fetch_response::AcquiredRecord) -> Option<AcquiredRecords> {
        let first_offset = range.first_offset()?;
        let last_offset = range.last_offset().filter(|last| *last >= first_offset)?;
        Some(AcquiredRecords {
            first_offset,
            count: last_offset.abs_diff(first_offset).saturating_add(1),
            delivery_count: range.delivery_count()?.into(),
        })
    }
}
