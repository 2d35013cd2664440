//! Prepares chunks of snapshots. They can be cut anywhere, so decoding depends on the previous chunks.

use super::pdu::{Pass, Pdu};
use crate::bytes::fault::BatchPart;
use crate::bytes::pdu::{ConnectionId, PduId};
use crate::bytes::tape::{ByteRange, FieldValue, StructView, Tape};
use crate::decode::message::ChunkStart;
use crate::net::snapshots::{self, ChunkBeginning};
use crate::schema::messages::FETCH_SNAPSHOT_RESPONSE as SNAPSHOT;
use crate::state::State;

/// The chunk in a response: its snapshot, its position there, and its position in the response. Kafka requests only one
/// partition at a time.
pub(crate) fn find_chunk(
    view: &StructView,
    connection: ConnectionId,
) -> Option<(snapshots::SnapshotKey, i64, ByteRange)> {
    const TOPICS: u16 = SNAPSHOT.ord("Topics");
    const PARTITIONS: u16 = SNAPSHOT.ord("Topics.Topic.Partitions");
    const INDEX: u16 = SNAPSHOT.ord("Topics.Topic.Partitions.Partition.Index");
    const ID: u16 = SNAPSHOT.ord("Topics.Topic.Partitions.Partition.SnapshotId");
    const END: u16 = SNAPSHOT.ord("Topics.Topic.Partitions.Partition.SnapshotId.EndOffset");
    const EPOCH: u16 = SNAPSHOT.ord("Topics.Topic.Partitions.Partition.SnapshotId.Epoch");
    const POSITION: u16 = SNAPSHOT.ord("Topics.Topic.Partitions.Partition.Position");
    const BYTES: u16 = SNAPSHOT.ord("Topics.Topic.Partitions.Partition.UnalignedRecords");
    let partition = view.structs(TOPICS).next()?.structs(PARTITIONS).next()?;
    let id = partition.nested_struct(ID)?;
    let bytes = partition.find(BYTES)?;
    let place = ByteRange {
        at: bytes.at + u32::from(bytes.value.prefix()),
        len: bytes.size() as u32,
    };
    let fetch = snapshots::SnapshotKey {
        connection,
        partition: partition.int(INDEX)? as i32,
        end_offset: id.int(END)?,
        epoch: id.int(EPOCH)? as i32,
    };
    (bytes.value != FieldValue::Null && place.len > 0).then_some((fetch, partition.int(POSITION)?, place))
}

/// What is at the start of a chunk. The first look stores the bytes that the next chunk needs.
pub(crate) fn chunk_beginning(
    (fetch, position, place): (snapshots::SnapshotKey, i64, ByteRange),
    id: Option<PduId>,
    pdu: &Pdu,
    look: Pass,
    state: &mut State,
    tape: &mut Tape,
) -> Option<ChunkStart> {
    let bytes = pdu.captured.get(place.at as usize..(place.at + place.len) as usize)?;
    let sent = snapshots::SnapshotChunk {
        snapshot: fetch,
        position,
        bytes,
    };
    if let (Pass::First, Some(id)) = (look, id) {
        state.snapshots.add_chunk(id, &sent);
    }
    Some(match state.snapshots.chunk_start(id, sent.position) {
        ChunkBeginning::Batch => ChunkStart::Batch,
        ChunkBeginning::BatchEnd(beginning) => {
            let taken = snapshots::bytes_to_complete_batch(&beginning, sent.bytes).unwrap_or(sent.bytes.len());
            let mut whole = tape.take_spare_buffer();
            whole.extend_from_slice(&beginning);
            whole.extend_from_slice(&sent.bytes[..taken]);
            ChunkStart::End {
                buffer: tape.store_buffer(whole),
                taken: taken as u32,
            }
        }
        ChunkBeginning::RepeatedBatchEnd => ChunkStart::Part(BatchPart::RepeatedEnd),
        ChunkBeginning::BatchMiddle => ChunkStart::Part(BatchPart::Middle),
        ChunkBeginning::Unknown => ChunkStart::Part(BatchPart::Unknown),
        ChunkBeginning::TooLarge => ChunkStart::Part(BatchPart::TooLarge),
    })
}
