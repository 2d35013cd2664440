//! How consumers get on in the partitions that they read, and where producers have written.

use super::group::{LagSample, LagTrend};
use super::occurrences::RepeatedOffset;
use crate::bytes::bounded::BoundedMap;
use crate::bytes::name::{Endpoint, Name};
use crate::bytes::pdu::{ConnectionId, PduId, PduRef};
use crate::bytes::time::{TimeDelta, Timestamp};
use crate::decode::compression::Codec;
use crate::decode::{records, schema_registry};
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::facts::fetch::{FetchedPartition, PartitionKey};

/// The maximum number of pairs of a client and a partition that it reads, and of those in which it writes.
const MAX_PAIRS: usize = 200_000;

/// What each client reads.
pub(crate) type ConsumedPartitions = BoundedMap<(ClientKey, TopicPartition), ConsumedPartition, MAX_PAIRS>;
/// What each client writes.
pub(crate) type ProducedPartitions = BoundedMap<(ClientKey, TopicPartition), ProducedPartition, MAX_PAIRS>;

/// The partitions that have become shorter.
pub(crate) type Truncations = BoundedMap<TopicPartition, Truncation, MAX_PAIRS>;

/// A partition ends before offsets that a client has read or written.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Truncation {
    /// The client.
    pub(crate) client: ClientKey,
    /// The offset up to which the partition has reached at least.
    pub(crate) from: i64,
    /// The offset at which it has ended afterwards.
    pub(crate) to: i64,
    /// The response that shows it.
    pub(crate) response: PduRef,
}

/// A client that writes to a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ProducedPartition {
    /// The offset of its first record in the capture.
    pub(crate) first_offset: i64,
    /// The response that tells it.
    pub(crate) first_response: PduRef,
    /// The timestamp of that record, if it is so old that it is deleted soon.
    pub(crate) expired_timestamp: Option<Timestamp>,
    /// The offset in the last response, its server, and its time.
    pub(crate) last: (i64, Endpoint, Timestamp),
    /// The first offset of the partition in the last response.
    pub(crate) log_start_offset: Option<i64>,
    /// Its last transaction there: the transactional id, the offset of the first record, and the response that tells it.
    pub(crate) transaction: Option<(Name, i64, PduId)>,
}

impl ProducedPartition {
    /// Whether a new leader gives an offset once more. Several producers may be one client, and their responses may overtake each other.
    pub(crate) fn is_truncated_by(&self, offset: i64, server: Endpoint, now: Timestamp) -> bool {
        let (last, before, at) = self.last;
        (1..=last).contains(&offset) && server != before && now - at >= TimeDelta::from_secs(2)
    }
}

/// A consumer has asked where its group stands in a partition, and has not fetched since.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PendingResume {
    /// The group.
    pub(crate) group: Name,
    /// The offset that the group has committed, if it has one.
    pub(crate) committed: Option<i64>,
    /// Whether it has then asked for the end of the partition.
    pub(crate) has_sought_end: bool,
}

/// What the last response has said of a partition.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastFetch {
    /// Its connection, and the partition there.
    pub(crate) on: (ConnectionId, PartitionKey),
    /// The response.
    pub(crate) response: PduRef,
    asked: i64,
    /// The offset after the records that it has brought.
    pub(crate) next_offset: i64,
    /// The offset up to which the consumer may read.
    pub(crate) end_offset: i64,
}

impl LastFetch {
    /// Whether the consumer has gone back, because the same partition ends before what it has read. A new leader may only tell a lower
    /// end for a moment, but the consumer then stays where it is.
    pub(crate) fn is_truncated_by(&self, fetched: &FetchedPartition) -> bool {
        fetched.key == self.on.1
            && fetched.open_transaction_offset.is_none()
            && self.next_offset <= self.end_offset
            && (fetched.fetch_offset.max(1)..self.next_offset).contains(&fetched.end_offset)
    }
}

/// Why a consumer may fail on a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordDefect {
    /// The checksum of its batch is wrong.
    Corrupt,
    /// Its value lacks the prefix of a Schema Registry, although others have it.
    NoSchema,
    /// Its batch has a compression that not all libraries know.
    Compressed(Codec),
}

/// A client that reads a partition.
#[derive(Clone, Debug, Default)]
pub(crate) struct ConsumedPartition {
    /// The group whose offset it has last asked for.
    pub(crate) group: Option<Name>,
    /// Set if it is about to start.
    pub(crate) resuming: Option<PendingResume>,
    /// The first offset of the partition, if it has started there because its group had no offset; and the response.
    pub(crate) reset_to_earliest: Option<(i64, PduRef)>,
    /// The last response.
    pub(crate) last: Option<LastFetch>,
    /// The offset up to which it was first allowed to read.
    pub(crate) first_end_offset: i64,
    /// The records that wait each time it fetches, since it has last kept up; and the number of those times.
    pub(crate) backlog_trend: Option<Box<(LagTrend, u32)>>,
    /// The offset after the last record that the application was sent.
    data_end: i64,
    /// The offset that it has last gone back to, and the responses that have brought that record once more.
    pub(crate) rewinds: Option<Box<RepeatedOffset>>,
    /// The first offset of a transaction that is open, and the responses that say so.
    pub(crate) open_transaction: Option<Box<RepeatedOffset>>,
    /// For how long earlier transactions were open at most.
    pub(crate) longest_transaction: TimeDelta,
    /// The offset and the flaw of a batch, from the last time that it has started or gone back.
    odd_batch: Option<(i64, RecordDefect)>,
    /// Whether a value has had the prefix of a Schema Registry.
    has_schemas: bool,
    /// The offset of a record whose value lacks it: the first one since the consumer has started, or has committed beyond the last one.
    without_schema: Option<i64>,
}

impl ConsumedPartition {
    /// A response brings something of the partition, if only its end.
    pub(crate) fn record_fetch(&mut self, fetched: &FetchedPartition, connection: ConnectionId, seen: PduRef) {
        let asked = fetched.fetch_offset;
        let resuming = self.resuming.take();
        let starts = resuming.is_some();
        self.first_end_offset = if self.last.is_some() {
            self.first_end_offset
        } else {
            fetched.end_offset
        };
        self.group = resuming.map(|it| it.group).or(self.group);
        if resuming.is_some_and(|it| it.committed.is_none() && !it.has_sought_end)
            && fetched.log_start_offset == Some(asked)
            && self.last.is_none()
        {
            self.reset_to_earliest = Some((asked, seen));
        }
        // Tools that read the same records at each run have a new connection each time, and get beyond the first response.
        let is_again = |last: LastFetch| asked < last.next_offset && (last.on.0 == connection || last.asked == asked);
        let rewinds = !starts && fetched.data_end.is_some() && self.last.is_some_and(is_again);
        if rewinds {
            self.rewinds = Some(Box::new(RepeatedOffset::after(
                self.rewinds.as_deref().copied(),
                asked,
                seen,
            )));
        }
        if let Some(data_end) = fetched.data_end {
            let is_start = starts || rewinds || self.last.is_none();
            self.look_for_schemas(fetched, is_start);
            if is_start {
                self.odd_batch = odd_batch(fetched);
            }
            self.data_end = data_end;
        }
        if let Some(over) = self
            .open_transaction
            .take_if(|open| Some(open.offset) != fetched.open_transaction_offset)
        {
            self.longest_transaction = self.longest_transaction.max(seen.time - over.occurrences.first.time);
        }
        if let Some(offset) = fetched.open_transaction_offset {
            let now = RepeatedOffset::after(self.open_transaction.as_deref().copied(), offset, seen);
            **self.open_transaction.get_or_insert_with(|| Box::new(now)) = now;
        }
        self.last = Some(LastFetch {
            on: (connection, fetched.key),
            response: seen,
            asked,
            next_offset: fetched.next_offset,
            end_offset: fetched.end_offset,
        });
    }

    /// Records what has waited for a fetch. With the default limits, a slow consumer leaves nothing behind for long: it gets ever more at a
    /// time, and pauses ever longer.
    pub(crate) fn update_backlog_trend(&mut self, fetched: &FetchedPartition, time: Timestamp, has_paused: bool) {
        let now = LagSample {
            time,
            offset: fetched.fetch_offset,
            lag: fetched.end_offset.saturating_sub(fetched.fetch_offset).max(0),
        };
        let gets_more = |pace: &LagTrend| has_paused && now.lag - now.lag / 6 > pace.last.lag;
        match self.backlog_trend.as_deref_mut() {
            Some((pace, times)) if fetched.lag() > 0 || gets_more(pace) => {
                (*pace, *times) = (LagTrend::after(Some(*pace), now), times.saturating_add(1))
            }
            Some(known) => *known = (LagTrend::after(None, now), 1),
            None => {
                self.backlog_trend = (fetched.lag() > 0 || (has_paused && now.lag > 0))
                    .then(|| Box::new((LagTrend::after(None, now), 1)))
            }
        }
    }

    /// Most topics have no schemas, so there only the records at a start are read. Only those are decompressed.
    fn look_for_schemas(&mut self, fetched: &FetchedPartition, is_start: bool) {
        /// The number of batches that are decompressed.
        const FEW: usize = 16;
        if !is_start && (!self.has_schemas || self.without_schema.is_some()) {
            return;
        }
        let mut buffer = Vec::new();
        let mut found = None;
        for (place, batch) in records::batch_headers(fetched.batches).enumerate() {
            batch.visit_values((is_start && place < FEW).then_some(&mut buffer), |offset, value| {
                self.has_schemas = self.has_schemas || schema_registry::schema_id(value).is_some();
                found = found.or(
                    (offset >= fetched.fetch_offset && schema_registry::split_prefix(value).is_none())
                        .then_some(offset),
                );
                !self.has_schemas || found.is_none()
            });
        }
        self.without_schema = found;
    }

    /// Its group has committed an offset.
    pub(crate) fn record_commit(&mut self, offset: i64) {
        self.without_schema.take_if(|odd| *odd < offset);
        self.odd_batch.take_if(|(odd, _)| *odd < offset);
    }

    /// The offset of a record on which the consumer may fail, and why.
    pub(crate) fn defect(&self) -> Option<(i64, RecordDefect)> {
        let of_record = self
            .without_schema
            .filter(|_| self.has_schemas)
            .map(|offset| (offset, RecordDefect::NoSchema));
        self.odd_batch
            .filter(|(_, flaw)| *flaw == RecordDefect::Corrupt)
            .or(of_record)
            .or(self.odd_batch)
    }

    /// Whether records for the application wait from an offset on. The marker at the end of a transaction is none.
    pub(crate) fn has_records_from(&self, offset: i64) -> bool {
        self.data_end > offset
            || self
                .last
                .is_some_and(|last| last.end_offset > last.next_offset.max(offset))
    }
}

/// The first batch that is corrupt, or else the first one of all if not each library can decompress it.
fn odd_batch(fetched: &FetchedPartition) -> Option<(i64, RecordDefect)> {
    let batches = || records::batch_headers(fetched.batches).filter(|batch| batch.next_offset > fetched.fetch_offset);
    let corrupt = batches()
        .find(|batch| batch.is_corrupt())
        .map(|batch| (batch.base_offset.max(fetched.fetch_offset), RecordDefect::Corrupt));
    corrupt.or_else(|| {
        Some((
            fetched.fetch_offset,
            RecordDefect::Compressed(batches().next()?.codec().filter(|codec| *codec != Codec::Gzip)?),
        ))
    })
}
