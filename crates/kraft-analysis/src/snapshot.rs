//! Prepares the chunks of metadata snapshots for decoding. A chunk can be cut anywhere, even inside a batch, so decoding
//! depends on the previous chunks.

use kraft_protocol::bytes::{BatchPart, FieldValue, StructView, Tape};
use kraft_protocol::decode::ChunkStart;
use kraft_protocol::schema::messages::FETCH_SNAPSHOT_RESPONSE as RESPONSE;
use kraft_protocol::util::PduId;
use kraft_state::State;
use kraft_state::net::{ChunkBeginning, SnapshotChunk, SnapshotKey, bytes_to_complete_batch};

use super::pdu::{Pass, Pdu};

/// Finds the chunk in a FetchSnapshot response. Kafka requests only one partition at a time.
///
/// Returns `None` if the chunk is empty or was not captured completely.
pub(crate) fn find_chunk<'a>(view: &StructView, pdu: &Pdu<'a>) -> Option<SnapshotChunk<'a>> {
    const TOPICS: u16 = RESPONSE.ord("Topics");
    const PARTITIONS: u16 = RESPONSE.ord("Topics.Topic.Partitions");
    const INDEX: u16 = RESPONSE.ord("Topics.Topic.Partitions.Partition.Index");
    const SNAPSHOT_ID: u16 = RESPONSE.ord("Topics.Topic.Partitions.Partition.SnapshotId");
    const END_OFFSET: u16 = RESPONSE.ord("Topics.Topic.Partitions.Partition.SnapshotId.EndOffset");
    const EPOCH: u16 = RESPONSE.ord("Topics.Topic.Partitions.Partition.SnapshotId.Epoch");
    const POSITION: u16 = RESPONSE.ord("Topics.Topic.Partitions.Partition.Position");
    const RECORDS: u16 = RESPONSE.ord("Topics.Topic.Partitions.Partition.UnalignedRecords");

    let topic = view.structs(TOPICS).next()?;
    let partition = topic.structs(PARTITIONS).next()?;
    let snapshot_id = partition.nested_struct(SNAPSHOT_ID)?;
    let snapshot = SnapshotKey {
        connection: pdu.connection,
        partition: partition.int(INDEX)? as i32,
        end_offset: snapshot_id.int(END_OFFSET)?,
        epoch: snapshot_id.int(EPOCH)? as i32,
    };

    let records = partition.find(RECORDS)?;
    let start = records.at + u32::from(records.value.prefix());
    let length = records.size() as u32;
    if records.value == FieldValue::Null || length == 0 {
        return None;
    }
    Some(SnapshotChunk {
        snapshot,
        position: partition.int(POSITION)?,
        bytes: pdu.captured.get(start as usize..(start + length) as usize)?,
    })
}

/// Determines how the chunk in the PDU `id` starts. The first pass also stores the bytes that the next chunk needs.
pub(crate) fn chunk_beginning(
    chunk: &SnapshotChunk,
    id: Option<PduId>,
    pass: Pass,
    state: &mut State,
    tape: &mut Tape,
) -> ChunkStart {
    if let (Pass::First, Some(id)) = (pass, id) {
        state.cluster.snapshots.add_chunk(id, chunk);
    }
    match state.cluster.snapshots.chunk_start(id, chunk.position) {
        ChunkBeginning::Batch => ChunkStart::Batch,
        ChunkBeginning::BatchEnd(batch_start) => {
            // Join the two parts of the batch in a buffer of the tape.
            let taken = bytes_to_complete_batch(&batch_start, chunk.bytes).unwrap_or(chunk.bytes.len());
            let mut batch = tape.take_spare_buffer();
            batch.extend_from_slice(&batch_start);
            batch.extend_from_slice(&chunk.bytes[..taken]);
            ChunkStart::End {
                buffer: tape.store_buffer(batch),
                taken: taken as u32,
            }
        }
        ChunkBeginning::RepeatedBatchEnd => ChunkStart::Part(BatchPart::RepeatedEnd),
        ChunkBeginning::BatchMiddle => ChunkStart::Part(BatchPart::Middle),
        ChunkBeginning::Unknown => ChunkStart::Part(BatchPart::Unknown),
        ChunkBeginning::TooLarge => ChunkStart::Part(BatchPart::TooLarge),
    }
}
