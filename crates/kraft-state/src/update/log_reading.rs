//! Reads each batch of the metadata log and of its snapshots once, and hands it to the diagnosis and to the tables.

use kraft_net::{ChunkBeginning, bytes_to_complete_batch};
use kraft_protocol::decode::records::{BatchHeader, batch_headers};
use kraft_protocol::util::PduRef;

use crate::facts::image::{LogFetch, MetadataChange, NodeRole, SnapshotPart};
use crate::facts::{ClusterName, Facts, LogBatchInfo, LogEntry, LogUpdates};
use crate::model::cluster::log_transactions::{LogPart, RecordFate};
use crate::model::ids::ClusterKey;
use crate::model::image::logged::{LoggedBatch, LoggedImage};
use crate::model::image::replay::{FetchedBatch, SnapshotLoad};
use crate::model::image::sequence::{BatchFate, SettledBatch};
use crate::state::State;

/// Reads what a response adds to the metadata log, before the checks run. With `keeps_image`, this also updates the image for
/// the tables. Returns `None` unless the message is a successful Fetch or FetchSnapshot response for that log.
#[inline]
pub fn read_log(facts: &Facts, keeps_image: bool, state: &mut State) -> Option<Box<LogUpdates>> {
    let (_, cluster) = facts.quorum_message?;
    let mut reading = LogReading {
        response: facts.pdu_ref(),
        cluster,
        key: state.cluster_key(cluster),
        keeps_image,
        updates: LogUpdates::default(),
    };
    match LogFetch::read(facts.message) {
        Some(fetch) => reading.read_fetch(&fetch, state.host_facts(facts.server.host).knows_replicas, state),
        None => reading.read_snapshot(&SnapshotPart::read(facts.message)?, facts.is_complete, state),
    }
    Some(Box::new(reading.updates))
}

/// The reading of one response.
struct LogReading {
    response: PduRef,
    cluster: ClusterName,
    key: ClusterKey,
    keeps_image: bool,
    updates: LogUpdates,
}

impl LogReading {
    /// Reads the new batches of a Fetch response, and passes on those that it commits. Partition changes from before the capture
    /// only serve to find out-of-sync replicas, so the diagnosis gets them only if the server `knows_replicas`.
    fn read_fetch(&mut self, fetch: &LogFetch, knows_replicas: bool, state: &mut State) {
        let live_from = &mut state.cluster.logs.entry(self.cluster).live_from;
        if fetch.high_watermark >= 0 {
            live_from.get_or_insert(fetch.high_watermark);
        }
        let live_from = live_from.unwrap_or(i64::MAX);

        let mut sequence = std::mem::take(&mut state.images.logs.entry(self.key).sequence);
        let mut has_changes = false;
        let mut settled = Vec::new();
        let read = |header: &BatchHeader| {
            let batch = self.read_batch(header, None, header.next_offset > live_from, state);
            has_changes |= !batch.changes.is_empty();
            batch
        };
        sequence.add(fetch, read, |batch| settled.push(batch));

        let replay = state.images.logs.entry(self.key);
        replay.sequence = sequence;
        replay.last_response = Some(self.response);
        replay.high_watermark = replay.high_watermark.max(fetch.high_watermark);
        if has_changes && self.keeps_image {
            replay.record_changes(self.response);
        }
        let log = state.cluster.logs.entry(self.cluster);
        for SettledBatch { offsets, fate, content } in settled {
            if fate == BatchFate::Uncommitted {
                // Too many batches were waiting.
                log.evicted_before_commit += content.changes.len() as u64;
            }
            if fate != BatchFate::Committed {
                continue;
            }
            let is_live = offsets.end > live_from;
            let is_latest = log.transactions.is_latest(offsets.start);
            let is_needed = |change: &MetadataChange| match change {
                _ if content.is_control => false,
                MetadataChange::Partition(_) | MetadataChange::Setting(_) => is_latest && is_live,
                MetadataChange::PartitionChanged(_) => is_latest && (is_live || knows_replicas),
                MetadataChange::Transaction(_) => true,
                _ => is_always_needed(change),
            };
            let parts = entries(&content, is_needed).map(|LogEntry { change, offset, batch }| {
                LogPart::of(change, |change| LogEntry { change, offset, batch })
            });
            log.transactions.add(offsets.clone(), parts, |entry, fate| match fate {
                RecordFate::Applied => self.updates.committed.push(entry),
                RecordFate::Evicted => log.evicted_from_transaction += 1,
                RecordFate::Aborted | RecordFate::Undecided => {}
            });
            if self.keeps_image {
                replay.settled.add(offsets, into_logged(content));
            }
        }
    }

    /// Reads a chunk of a snapshot. The diagnosis takes any chunk, but the tables only a snapshot of which all were seen.
    fn read_snapshot(&mut self, part: &SnapshotPart, is_complete: bool, state: &mut State) {
        let id = (part.end_offset, part.size);
        let snapshot = &mut state.images.logs.entry(self.key).snapshot;
        if snapshot
            .as_ref()
            .is_some_and(|load| load.id == id && part.position < load.position)
        {
            return;
        }
        if part.position == 0 {
            *snapshot = Some(SnapshotLoad {
                id,
                position: 0,
                image: LoggedImage::default(),
            });
        }

        let beginning = state
            .capture
            .snapshots
            .chunk_start(Some(self.response.pdu), part.position);
        let Some((joined, rest)) = whole_batches(beginning, part.bytes) else {
            return;
        };
        let mut batches = Vec::new();
        for header in batch_headers(&joined).chain(batch_headers(rest)) {
            let batch = self.read_batch(&header, Some(part.end_offset), false, state);
            if !batch.is_control {
                self.updates.committed.extend(entries(&batch, is_always_needed));
            }
            batches.push(into_logged(batch));
        }

        let replay = state.images.logs.entry(self.key);
        let is_next = |load: &&mut SnapshotLoad| is_complete && load.id == id && load.position == part.position;
        let Some(load) = replay.snapshot.as_mut().filter(is_next) else {
            return;
        };
        load.position += part.bytes.len() as i64;
        if !self.keeps_image || !replay.settled.needs_snapshot(part.end_offset) {
            load.image = LoggedImage::default();
            return;
        }
        for batch in batches {
            load.image.apply_snapshot_batch(part.end_offset, batch);
        }
        if load.position >= part.size {
            replay.settled.restart_from(std::mem::take(&mut load.image));
            replay.last_response = Some(self.response);
            replay.record_changes(self.response);
        }
    }

    /// Decodes a new batch of the log, or of the snapshot that ends at `snapshot_end`, and takes what needs no commit.
    fn read_batch(
        &mut self,
        header: &BatchHeader,
        snapshot_end: Option<i64>,
        is_live: bool,
        state: &mut State,
    ) -> FetchedBatch {
        // Kafka never compresses its metadata log, so such a batch is not worth the cost of decompressing it once more.
        let is_unreadable = header.codec_of_any_format().is_some() || (snapshot_end.is_some() && header.is_corrupt());
        let mut changes = if is_unreadable {
            vec![(header.base_offset, MetadataChange::Unknown)]
        } else {
            state.images.reader.read(header, is_live, &state.names)
        };
        for (offset, change) in &mut changes {
            *offset = snapshot_end.map_or(*offset, |end| end.saturating_sub(1));
            // An id stands for the same topic or process whatever becomes of its record.
            match change {
                MetadataChange::Topic(id, name) => state.names.record_topic_name(*id, *name, self.response.pdu),
                MetadataChange::BrokerRegistered(profile, update) if self.keeps_image => {
                    let process = (self.key.node(update.broker), profile.incarnation);
                    state
                        .images
                        .profiles
                        .get_or_insert_with(process, || (0, profile.clone()));
                }
                _ => {}
            }
        }
        let origin = LogBatchInfo {
            epoch: header.leader_epoch().unwrap_or(-1),
            offset: header.base_offset,
            time_ms: header.max_timestamp().unwrap_or(-1),
            is_in_snapshot: snapshot_end.is_some(),
            response: self.response,
        };
        let batch = FetchedBatch {
            origin,
            is_control: header.is_control,
            changes,
        };
        if batch.is_control {
            self.updates.control.extend(entries(&batch, |_| true));
        } else if snapshot_end.is_none() {
            self.updates.fetched.extend(entries(&batch, is_about_broker_or_feature));
        }
        batch
    }
}

const fn is_about_broker_or_feature(change: &MetadataChange) -> bool {
    use MetadataChange::{BrokerChanged, BrokerRegistered, FeatureLevel, Unregistered};
    matches!(
        change,
        BrokerRegistered(..) | BrokerChanged(_) | Unregistered(NodeRole::Broker, _) | FeatureLevel(..)
    )
}

/// Whether the diagnosis needs a change even if it is from before the capture.
const fn is_always_needed(change: &MetadataChange) -> bool {
    use MetadataChange::{Migration, Topic, TopicRemoved};
    is_about_broker_or_feature(change) || matches!(change, Topic(..) | TopicRemoved(_) | Migration { .. })
}

/// Copies some changes of a batch for the diagnosis.
fn entries(batch: &FetchedBatch, is_needed: impl Fn(&MetadataChange) -> bool) -> impl Iterator<Item = LogEntry> {
    let needed = batch.changes.iter().filter(move |(_, change)| is_needed(change));
    needed.map(|(offset, change)| LogEntry {
        change: change.clone(),
        offset: *offset,
        batch: batch.origin,
    })
}

fn into_logged(batch: FetchedBatch) -> LoggedBatch {
    LoggedBatch {
        changes: batch.changes,
        frame: batch.origin.response.frame,
    }
}

/// The batch that a chunk of a snapshot completes, and the bytes after it. Returns `None` if its boundaries are unknown.
fn whole_batches(beginning: ChunkBeginning, chunk: &[u8]) -> Option<(Vec<u8>, &[u8])> {
    match beginning {
        ChunkBeginning::Batch => Some((Vec::new(), chunk)),
        ChunkBeginning::BatchMiddle => Some((Vec::new(), &[])),
        ChunkBeginning::BatchEnd(start) => {
            let taken = bytes_to_complete_batch(&start, chunk).unwrap_or(chunk.len());
            Some(([&start, &chunk[..taken]].concat(), &chunk[taken..]))
        }
        ChunkBeginning::RepeatedBatchEnd | ChunkBeginning::Unknown | ChunkBeginning::TooLarge => None,
    }
}
