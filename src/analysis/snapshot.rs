//! Prepares chunks of snapshots. They can be cut anywhere, so decoding depends on the previous chunks.

use super::pdu::{Pass, Pdu};
use crate::bytes::fault::Part;
use crate::bytes::pdu::{ConnectionId, PduId};
use crate::bytes::tape::{Place, Tape, Value, View};
use crate::decode::message::ChunkBeginning;
use crate::net::snapshots::{self, Start};
use crate::schema::messages::FETCH_SNAPSHOT_RESPONSE as SNAPSHOT;
use crate::state::State;

/// The chunk in a response: its snapshot, its position there, and its position in the response. Kafka requests only one
/// partition at a time.
pub(crate) fn sent(view: &View, connection: ConnectionId) -> Option<(snapshots::Fetch, i64, Place)> {
    const TOPICS: u16 = SNAPSHOT.ord("Topics");
    const PARTITIONS: u16 = SNAPSHOT.ord("Topics.Topic.Partitions");
    const INDEX: u16 = SNAPSHOT.ord("Topics.Topic.Partitions.Partition.Index");
    const ID: u16 = SNAPSHOT.ord("Topics.Topic.Partitions.Partition.SnapshotId");
    const END: u16 = SNAPSHOT.ord("Topics.Topic.Partitions.Partition.SnapshotId.EndOffset");
    const EPOCH: u16 = SNAPSHOT.ord("Topics.Topic.Partitions.Partition.SnapshotId.Epoch");
    const POSITION: u16 = SNAPSHOT.ord("Topics.Topic.Partitions.Partition.Position");
    const BYTES: u16 = SNAPSHOT.ord("Topics.Topic.Partitions.Partition.UnalignedRecords");
    let partition = view.structs(TOPICS).next()?.structs(PARTITIONS).next()?;
    let id = partition.part(ID)?;
    let bytes = partition.find(BYTES)?;
    let place = Place { at: bytes.at + u32::from(bytes.value.prefix()), len: bytes.size() as u32 };
    let fetch = snapshots::Fetch {
        connection,
        partition: partition.int(INDEX)? as i32,
        end: id.int(END)?,
        epoch: id.int(EPOCH)? as i32,
    };
    (bytes.value != Value::Null && place.len > 0).then_some((fetch, partition.int(POSITION)?, place))
}

/// What is at the start of a chunk. The first look stores the bytes that the next chunk needs.
pub(crate) fn beginning(
    (fetch, position, place): (snapshots::Fetch, i64, Place),
    id: Option<PduId>,
    pdu: &Pdu,
    look: Pass,
    state: &mut State,
    tape: &mut Tape,
) -> Option<ChunkBeginning> {
    let bytes = pdu.captured.get(place.at as usize..(place.at + place.len) as usize)?;
    let sent = snapshots::Chunk { fetch, position, bytes };
    if let (Pass::First, Some(id)) = (look, id) {
        state.snapshots.read(id, &sent);
    }
    Some(match state.snapshots.start(id, sent.position) {
        Start::Batch => ChunkBeginning::Batch,
        Start::End(beginning) => {
            let taken = snapshots::bytes_of_last_batch(&beginning, sent.bytes).unwrap_or(sent.bytes.len());
            let mut whole = tape.lend();
            whole.extend_from_slice(&beginning);
            whole.extend_from_slice(&sent.bytes[..taken]);
            ChunkBeginning::End { buffer: tape.keep(whole), taken: taken as u32 }
        }
        Start::Again => ChunkBeginning::Part(Part::Again),
        Start::Midst => ChunkBeginning::Part(Part::Midst),
        Start::Unknown => ChunkBeginning::Part(Part::Unknown),
        Start::TooLarge => ChunkBeginning::Part(Part::TooLarge),
    })
}
