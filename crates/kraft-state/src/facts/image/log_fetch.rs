//! Reads the responses with which the leader of a quorum hands out its log and its snapshots.

use kraft_protocol::bytes::{StructView, Tape};
use kraft_protocol::decode::decode_log_record;
use kraft_protocol::decode::records::batch_headers;
use kraft_protocol::views::{Body, FetchResponse, FetchSnapshotResponse, View};

use crate::facts::quorum::log_partition;

/// A successful Fetch response for the metadata log.
#[derive(Clone, Copy, Debug)]
pub struct LogFetch<'a> {
    /// The captured batches, of which the last may be incomplete.
    pub batches: &'a [u8],
    /// The offset before which all records are committed.
    pub high_watermark: i64,
    /// The epoch of the responding leader; -1 if it is unknown.
    pub leader_epoch: i32,
    /// If the follower has records that the leader lacks: the last epoch that both have, and its end in the leader's log.
    pub divergence: Option<(i32, i64)>,
}

impl<'a> LogFetch<'a> {
    /// Returns `None` for any other message.
    pub fn read(message: StructView<'a>) -> Option<LogFetch<'a>> {
        let partition = log_partition(message.cast::<FetchResponse>()?.responses())?;
        if partition.error_code()? != 0 {
            return None;
        }
        let leader_epoch = partition.current_leader().and_then(|leader| leader.leader_epoch());
        let divergence = partition
            .diverging_epoch()
            .and_then(|end| end.epoch().zip(end.end_offset()));
        Some(LogFetch {
            batches: partition.records().unwrap_or_default().captured,
            high_watermark: partition.high_watermark()?,
            leader_epoch: leader_epoch.unwrap_or(-1),
            divergence: divergence.filter(|(epoch, end)| *epoch >= 0 && *end >= 0),
        })
    }

    /// The topic ids in the records that do not name them.
    pub fn topic_ids(&self) -> Vec<[u8; 16]> {
        let mut ids = Vec::new();
        let mut tape = Tape::new();
        for batch in batch_headers(self.batches) {
            batch.visit_values(None, |_, _, record| {
                let fields = decode_log_record(record, false, &mut tape).fields;
                ids.extend(match fields.map(|fields| Body::new(fields.view())) {
                    Some(Body::PartitionRecord(record)) => record.topic_id(),
                    Some(Body::PartitionChangeRecord(record)) => record.topic_id(),
                    Some(Body::RemoveTopicRecord(record)) => record.topic_id(),
                    _ => None,
                });
                true
            });
        }
        ids
    }
}

/// A successful FetchSnapshot response.
#[derive(Clone, Copy, Debug)]
pub struct SnapshotPart<'a> {
    /// The offset after the last record that the snapshot covers.
    pub end_offset: i64,
    /// The size of the whole snapshot in bytes.
    pub size: i64,
    /// The position of `bytes` in the snapshot.
    pub position: i64,
    /// The captured bytes, which may begin and end inside a batch.
    pub bytes: &'a [u8],
}

impl<'a> SnapshotPart<'a> {
    /// Returns `None` for any other message.
    pub fn read(message: StructView<'a>) -> Option<SnapshotPart<'a>> {
        let partition = log_partition(message.cast::<FetchSnapshotResponse>()?.topics())?;
        if partition.error_code()? != 0 {
            return None;
        }
        Some(SnapshotPart {
            end_offset: partition.snapshot_id()?.end_offset()?,
            size: partition.size()?,
            position: partition.position()?,
            bytes: partition.unaligned_records()?.captured,
        })
    }
}
