//! Prepares the chunks of metadata snapshots for decoding. A chunk can be cut anywhere, even inside a batch, so decoding
//! depends on the previous chunks.

use kraft_net::{ChunkBeginning, SnapshotChunk, SnapshotKey, bytes_to_complete_batch};
use kraft_protocol::bytes::{BatchPart, FieldValue, Tape};
use kraft_protocol::decode::ChunkStart;
use kraft_protocol::util::PduId;
use kraft_protocol::views::FetchSnapshotResponse;
use kraft_state::State;
use kraft_state::pdu::{Pass, Pdu};

/// Finds the chunk in a FetchSnapshot response. Kafka requests only one partition at a time.
///
/// Returns `None` if the chunk is empty or was not captured completely.
pub(crate) fn find_chunk<'a>(response: FetchSnapshotResponse, pdu: &Pdu<'a>) -> Option<SnapshotChunk<'a>> {
    let topic = response.topics().next()?;
    let partition = topic.partitions().next()?;
    let snapshot_id = partition.snapshot_id()?;
    let snapshot = SnapshotKey {
        connection: pdu.connection,
        partition: partition.index()?,
        end_offset: snapshot_id.end_offset()?,
        epoch: snapshot_id.epoch()?,
    };

    let records = partition.unaligned_records_field()?;
    let start = records.at + u32::from(records.value.prefix());
    let length = records.size() as u32;
    if records.value == FieldValue::Null || length == 0 {
        return None;
    }
    Some(SnapshotChunk {
        snapshot,
        position: partition.position()?,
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
        state.capture.snapshots.add_chunk(id, chunk);
    }
    match state.capture.snapshots.chunk_start(id, chunk.position) {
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
