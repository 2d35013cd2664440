//! Follows the metadata log and its snapshots.

use kraft_net::{ChunkBeginning, bytes_to_complete_batch};
use kraft_protocol::decode::records::{BatchHeader, batch_headers};
use kraft_protocol::util::NameTable;

use crate::facts::Facts;
use crate::facts::image::{ChangeReader, LogFetch, MetadataChange, SnapshotPart};
use crate::model::ids::ClusterKey;
use crate::model::image::Images;
use crate::model::image::logged::{LoggedBatch, LoggedImage};
use crate::model::image::replay::SnapshotLoad;
use crate::state::State;

fn cluster_of(facts: &Facts, state: &State) -> Option<ClusterKey> {
    let (_, cluster) = facts.quorum_message?;
    Some(state.cluster_key(cluster))
}

/// Kafka never compresses its metadata log, so such a batch is not worth the cost of decompressing it once more.
fn read_changes(batch: &BatchHeader, reader: &mut ChangeReader, names: &NameTable) -> Vec<MetadataChange> {
    if batch.codec_of_any_format().is_some() {
        return vec![MetadataChange::Unknown];
    }
    reader.read(batch, names)
}

pub(super) fn on_fetch_response(facts: &Facts, state: &mut State) {
    let (Some(cluster), Some(fetch)) = (cluster_of(facts, state), LogFetch::read(facts.message)) else {
        return;
    };
    let Images {
        logs, profiles, reader, ..
    } = &mut state.images;
    let log = logs.entry(cluster);
    log.last_response = Some(facts.pdu_ref());
    log.high_watermark = log.high_watermark.max(fetch.high_watermark);
    let mut has_changes = false;
    log.sequence.add(
        &fetch,
        |batch| {
            let changes = read_changes(batch, reader, &state.names);
            has_changes |= !changes.is_empty();
            for change in &changes {
                if let MetadataChange::BrokerRegistered(profile, update) = change {
                    let process = (cluster.node(update.broker), profile.incarnation);
                    profiles.get_or_insert_with(process, || (0, profile.clone()));
                }
            }
            LoggedBatch {
                changes,
                frame: facts.frame,
            }
        },
        |batch| log.settled.add(batch),
    );
    if has_changes {
        log.record_changes(facts.pdu_ref());
    }
}

/// Applies a chunk of a snapshot. A snapshot only counts once all its chunks were seen.
pub(super) fn on_snapshot_response(facts: &Facts, state: &mut State) {
    let (Some(cluster), Some(part)) = (cluster_of(facts, state), SnapshotPart::read(facts.message)) else {
        return;
    };
    let log = state.images.logs.entry(cluster);
    if !facts.is_complete || !log.settled.needs_snapshot(part.end_offset) {
        return;
    }
    let id = (part.end_offset, part.size);
    if part.position == 0 {
        log.snapshot = Some(SnapshotLoad {
            id,
            position: 0,
            image: LoggedImage::default(),
        });
    }
    let is_next = |load: &&mut SnapshotLoad| load.id == id && load.position == part.position;
    let Some(load) = log.snapshot.as_mut().filter(is_next) else {
        return;
    };

    let (joined, rest) = match state.capture.snapshots.chunk_start(Some(facts.id), part.position) {
        ChunkBeginning::Batch => (Vec::new(), part.bytes),
        ChunkBeginning::BatchMiddle => (Vec::new(), &[][..]),
        ChunkBeginning::BatchEnd(start) => {
            let taken = bytes_to_complete_batch(&start, part.bytes).unwrap_or(part.bytes.len());
            ([&start, &part.bytes[..taken]].concat(), &part.bytes[taken..])
        }
        ChunkBeginning::RepeatedBatchEnd | ChunkBeginning::Unknown | ChunkBeginning::TooLarge => return,
    };
    for batch in batch_headers(&joined).chain(batch_headers(rest)) {
        let changes = if batch.is_corrupt() {
            vec![MetadataChange::Unknown]
        } else {
            read_changes(&batch, &mut state.images.reader, &state.names)
        };
        let frame = facts.frame;
        load.image
            .apply_snapshot_batch(part.end_offset, LoggedBatch { changes, frame });
    }
    load.position += part.bytes.len() as i64;
    if let Some(load) = log.snapshot.take_if(|load| load.position >= part.size) {
        log.last_response = Some(facts.pdu_ref());
        log.record_changes(facts.pdu_ref());
        log.settled.restart_from(load.image);
    }
}
