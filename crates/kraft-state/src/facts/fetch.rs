//! Reads Fetch messages: the settings of a client, the offsets that it fetches from, and the records that it gets.

use std::ops::Range;

use kraft_protocol::bytes::{ByteRange, StructView};
use kraft_protocol::decode::records::{self, count_records};
use kraft_protocol::schema::messages::{FETCH_REQUEST, FETCH_RESPONSE, SHARE_FETCH_REQUEST, SHARE_FETCH_RESPONSE};
use kraft_protocol::util::{NameTable, TimeDelta};

use super::errors::TopicPartition;
use super::partitions::{ABORTED, PartitionEntry, PartitionKey, partition_key};
use crate::facts::redirects::REDIRECTS;

/// The fields that only a Fetch or ShareFetch response has.
impl<'a> PartitionEntry<'a> {
    /// The offset from which the log of a follower differs from the leader's, according to a response. Returns `None` if
    /// it does not.
    pub fn diverging_offset(&self) -> Option<i64> {
        const DIVERGING: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.DivergingEpoch");
        const END: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.DivergingEpoch.EndOffset");
        self.view
            .nested_struct(DIVERGING)?
            .int(END)
            .filter(|offset| *offset >= 0)
    }

    /// Whether a Fetch response sends the consumer to another broker: with an error, or by naming a preferred read
    /// replica (KIP-392).
    pub(crate) fn is_redirected(&self) -> bool {
        const PREFERRED: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.PreferredReadReplica");

        if self.has_error() {
            return REDIRECTS.contains(&self.error.into());
        }
        self.size == 0 && self.view.int(PREFERRED).is_some_and(|replica| replica >= 0)
    }

    /// Interprets a partition in a response to a consumer that has fetched from `fetch_offset`.
    ///
    /// Returns `None` if the partition has an error or is redirected.
    pub fn to_fetched(
        &self,
        fetch_offset: i64,
        is_read_committed: bool,
        names: &NameTable,
    ) -> Option<FetchedPartition<'a>> {
        const LAST_STABLE: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.LastStableOffset");
        const LOG_START: u16 = FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.LogStartOffset");

        if self.has_error() || self.is_redirected() {
            return None;
        }
        let high_watermark = self.offset;
        let open_transaction_offset = self
            .view
            .int(LAST_STABLE)
            .filter(|offset| (0..high_watermark).contains(offset));
        let end_offset = match open_transaction_offset {
            Some(last_stable_offset) if is_read_committed => last_stable_offset,
            _ => high_watermark,
        };

        let batches = self.batches();
        let skips_aborted = is_read_committed && self.view.structs(ABORTED).next().is_some();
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
            log_start_offset: self.view.int(LOG_START).filter(|offset| *offset >= 0),
            high_watermark,
            end_offset,
            open_transaction_offset,
            batches,
            range: self.range,
        })
    }

    /// The ranges of records that a ShareFetch response has acquired.
    pub(crate) fn acquired_records(&self) -> impl Iterator<Item = AcquiredRecords> {
        const RANGES: u16 = SHARE_FETCH_RESPONSE.ord("Responses.Response.Partitions.Partition.AcquiredRecords");
        self.view
            .structs(RANGES)
            .filter_map(|range| AcquiredRecords::read(&range))
    }

    /// The number of records in a Fetch or ShareFetch response that the consumer has asked for, including those of aborted
    /// transactions. `fetch_offset` is `None` if it is unknown.
    pub(crate) fn consumed_count(&self, fetch_offset: Option<i64>) -> u32 {
        if self.is_in(&FETCH_RESPONSE) {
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
pub fn forgotten_partitions<'a>(view: &StructView<'a>) -> impl Iterator<Item = PartitionKey> + use<'a> {
    const TOPICS: u16 = FETCH_REQUEST.ord("ForgottenTopicsData");
    const NAME: u16 = FETCH_REQUEST.ord("ForgottenTopicsData.ForgottenTopic.Topic");
    const ID: u16 = FETCH_REQUEST.ord("ForgottenTopicsData.ForgottenTopic.TopicId");
    const PARTITIONS: u16 = FETCH_REQUEST.ord("ForgottenTopicsData.ForgottenTopic.Partitions");
    view.structs(TOPICS).flat_map(|topic| {
        let id_or_name = topic.find(ID).or_else(|| topic.find(NAME));
        topic
            .values(PARTITIONS)
            .filter_map(move |index| Some(partition_key(&id_or_name?, index.int()?)))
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
    pub fn read(message: u16, view: &StructView) -> Option<FetchConfig> {
        const SHARE_MAX_WAIT: u16 = SHARE_FETCH_REQUEST.ord("MaxWaitMs");
        const MAX_WAIT: u16 = FETCH_REQUEST.ord("MaxWaitMs");
        const ISOLATION_LEVEL: u16 = FETCH_REQUEST.ord("IsolationLevel");
        const SESSION_ID: u16 = FETCH_REQUEST.ord("SessionId");
        const SESSION_EPOCH: u16 = FETCH_REQUEST.ord("SessionEpoch");
        const MIN_BYTES: u16 = FETCH_REQUEST.ord("MinBytes");
        const MAX_BYTES: u16 = FETCH_REQUEST.ord("MaxBytes");
        const READ_COMMITTED: i64 = 1;

        let duration = |ord| view.int(ord).map(|millis| TimeDelta::from_millis(millis.max(0)));
        if message == SHARE_FETCH_REQUEST.id {
            return Some(FetchConfig {
                max_wait: duration(SHARE_MAX_WAIT)?,
                ..FetchConfig::default()
            });
        }
        if message != FETCH_REQUEST.id {
            return None;
        }

        Some(FetchConfig {
            max_wait: duration(MAX_WAIT)?,
            is_read_committed: view.int(ISOLATION_LEVEL) == Some(READ_COMMITTED),
            has_session: view.int(SESSION_ID).is_some_and(|id| id != 0),
            session_epoch: view.int(SESSION_EPOCH).unwrap_or(0) as i32,
            replica_id: read_replica_id(view),
            min_bytes: read_size(view, MIN_BYTES).unwrap_or(0),
            limits: FetchLimits {
                per_partition: read_partition_max_bytes(view).unwrap_or(0),
                total: read_size(view, MAX_BYTES).unwrap_or(u32::MAX),
            },
        })
    }

    /// Whether the request only lists the partitions that have changed in its fetch session (KIP-227).
    pub(crate) const fn is_incremental(&self) -> bool {
        self.session_epoch > 0
    }

    /// Whether the fetch session has had requests between the `previous` one and this one (KIP-227).
    pub fn skips_epoch_after(&self, previous: FetchConfig) -> bool {
        self.session_epoch.saturating_sub(previous.session_epoch.max(0)) > 1
    }
}

fn read_size(view: &StructView, ord: u16) -> Option<u32> {
    view.int(ord)?.try_into().ok()
}

fn read_partition_max_bytes(request: &StructView) -> Option<u32> {
    const MAX_BYTES: u16 = FETCH_REQUEST.ord("Topics.Topic.Partitions.Partition.PartitionMaxBytes");
    const TOPICS: u16 = FETCH_REQUEST.ord("Topics");
    const PARTITIONS: u16 = FETCH_REQUEST.ord("Topics.Topic.Partitions");
    let topic = request.structs(TOPICS).next()?;
    let partition = topic.structs(PARTITIONS).next()?;
    read_size(&partition, MAX_BYTES)
}

/// Reads the replica id, which newer versions have inside `ReplicaState`. A consumer sends a negative one.
pub(crate) fn read_replica_id(request: &StructView) -> Option<i32> {
    const REPLICA_ID: u16 = FETCH_REQUEST.ord("ReplicaId");
    const STATE: u16 = FETCH_REQUEST.ord("ReplicaState");
    const STATE_REPLICA_ID: u16 = FETCH_REQUEST.ord("ReplicaState.ReplicaId");
    let id = match request.int(REPLICA_ID) {
        Some(id) => id,
        None => request.nested_struct(STATE)?.int(STATE_REPLICA_ID)?,
    };
    if id >= 0 { Some(id as i32) } else { None }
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
    fn read(range: &StructView) -> Option<AcquiredRecords> {
        const FIRST: u16 = SHARE_FETCH_RESPONSE
            .ord("Responses.Response.Partitions.Partition.AcquiredRecords.AcquiredRecord.FirstOffset");
        const LAST: u16 = SHARE_FETCH_RESPONSE
            .ord("Responses.Response.Partitions.Partition.AcquiredRecords.AcquiredRecord.LastOffset");
        const COUNT: u16 = SHARE_FETCH_RESPONSE
            .ord("Responses.Response.Partitions.Partition.AcquiredRecords.AcquiredRecord.DeliveryCount");

        let first_offset = range.int(FIRST)?;
        let last_offset = range.int(LAST).filter(|last| *last >= first_offset)?;
        Some(AcquiredRecords {
            first_offset,
            count: last_offset.abs_diff(first_offset).saturating_add(1),
            delivery_count: range.int(COUNT)?,
        })
    }
}
