//! Reassembles the record batches in FetchSnapshot responses.
//!
//! A snapshot is fetched in chunks that can end anywhere, so a batch may start in one response and end in a later one.
//! The batch is shown in the response that completes it.
//!
//! For each snapshot that is being fetched, the incomplete batch is stored. For each response, the first pass stores
//! the earlier bytes of the batch that it completes, so that later passes show the same.

use std::sync::Arc;

use foldhash::HashMap;
use kraft_protocol::decode::records::batch_size;
use kraft_protocol::util::{ConnectionId, PduId};

/// The maximum size of a reassembled batch in bytes. Kafka's batches have up to 8 MiB
/// (`KafkaRaftClient.MAX_BATCH_SIZE_BYTES`).
const MAX_BATCH_BYTES: usize = 16 << 20;
/// The maximum number of bytes that are stored in total.
const MAX_STORED_BYTES: usize = 64 << 20;
/// The maximum number of bytes from earlier chunks that are decoded again when a chunk is sent twice.
const MAX_REPEATED_BYTES: usize = 16 << 10;
/// The maximum number of snapshots that are tracked.
const MAX_SNAPSHOTS: usize = 1000;
/// The maximum number of responses that are remembered for later passes.
const MAX_RESPONSES: usize = 1_000_000;
/// The number of bytes at the start of a batch that determine its size: the base offset and the length.
const BATCH_PREFIX_LENGTH: usize = 12;

/// Identifies a snapshot that is being fetched on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct SnapshotKey {
    /// The connection of the FetchSnapshot requests.
    pub connection: ConnectionId,
    /// The partition index. In practice there is only one partition, that of the metadata log.
    pub partition: i32,
    /// The offset after the last record of the snapshot.
    pub end_offset: i64,
    /// The leader epoch of the last record.
    pub epoch: i32,
}

/// The part of a snapshot that one FetchSnapshot response carries.
#[derive(Clone, Copy, Debug)]
pub struct SnapshotChunk<'a> {
    /// The snapshot that the chunk belongs to.
    pub snapshot: SnapshotKey,
    /// The position of the chunk in the snapshot, in bytes.
    pub position: i64,
    /// The content of the chunk.
    pub bytes: &'a [u8],
}

/// How the first bytes of a chunk relate to the record batches of the snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChunkBeginning {
    /// The start of a batch.
    Batch,
    /// The end of a batch that started in an earlier response. Contains the earlier bytes.
    BatchEnd(Arc<[u8]>),
    /// The end of a large batch that an earlier response has already completed.
    RepeatedBatchEnd,
    /// The middle of a batch that continues after the chunk.
    BatchMiddle,
    /// The middle of a batch whose start was not captured.
    Unknown,
    /// The middle of a batch that is too large to reassemble.
    TooLarge,
}

/// The state of a snapshot that is being fetched.
#[derive(Debug)]
struct SnapshotTransfer {
    /// The expected position of the next chunk.
    next_position: i64,
    /// The bytes of the incomplete batch. `None` if the batch is too large.
    partial_batch: Option<Vec<u8>>,
    /// The last chunk, which may be sent again.
    last_position: i64,
    last_length: usize,
    last_beginning: ChunkBeginning,
}

impl SnapshotTransfer {
    fn stored_bytes(&self) -> usize {
        self.partial_batch.as_ref().map_or(0, Vec::len)
    }

    /// The beginning of a chunk that repeats earlier bytes. Returns `None` if the chunk is new or restarts the
    /// transfer.
    fn beginning_of_repeated(&self, chunk: &SnapshotChunk) -> Option<ChunkBeginning> {
        if chunk.position == self.last_position && chunk.bytes.len() == self.last_length {
            // A large batch is not reassembled twice, because the chunk that ends it may be tiny.
            return match &self.last_beginning {
                ChunkBeginning::BatchEnd(earlier) if earlier.len() > MAX_REPEATED_BYTES => {
                    Some(ChunkBeginning::RepeatedBatchEnd)
                }
                beginning => Some(beginning.clone()),
            };
        }
        if (1..self.next_position).contains(&chunk.position) {
            return Some(ChunkBeginning::Unknown);
        }
        None
    }
}

/// Reassembles the snapshots in one capture.
#[derive(Debug, Default)]
pub struct SnapshotReassembler {
    transfers: HashMap<SnapshotKey, SnapshotTransfer>,
    /// The beginning of the chunk in each response.
    beginnings: HashMap<PduId, ChunkBeginning>,
    /// The number of bytes in `transfers` and `beginnings`.
    stored_bytes: usize,
}

impl SnapshotReassembler {
    /// Processes the chunk in a response, in the first pass.
    pub fn add_chunk(&mut self, response: PduId, chunk: &SnapshotChunk) {
        let beginning = self.advance(chunk);
        // The first chunk always starts with a batch, so there is nothing to store.
        let is_implied = beginning == ChunkBeginning::Batch && chunk.position == 0;
        if !is_implied && self.beginnings.len() < MAX_RESPONSES {
            self.beginnings.insert(response, beginning);
        }
    }

    /// The beginning of the chunk in a response. `position` is the chunk's position in the snapshot, in bytes.
    pub fn chunk_start(&self, response: Option<PduId>, position: i64) -> ChunkBeginning {
        match response.and_then(|response| self.beginnings.get(&response)) {
            Some(beginning) => beginning.clone(),
            None if position == 0 => ChunkBeginning::Batch,
            None => ChunkBeginning::Unknown,
        }
    }

    /// Evicts the data that is only needed to dissect a response again.
    pub fn forget_responses(&mut self) {
        self.beginnings.clear();
        self.stored_bytes = self.transfers.values().map(SnapshotTransfer::stored_bytes).sum();
    }

    fn advance(&mut self, chunk: &SnapshotChunk) -> ChunkBeginning {
        let SnapshotChunk {
            snapshot,
            position,
            bytes,
        } = *chunk;
        let repeated = self
            .transfers
            .get(&snapshot)
            .and_then(|transfer| transfer.beginning_of_repeated(chunk));
        if let Some(beginning) = repeated {
            return beginning;
        }

        let (beginning, partial_batch) = match self.remove_transfer(&snapshot) {
            _ if position == 0 => self.start_batch(bytes),
            Some(transfer) if transfer.next_position == position => match transfer.partial_batch {
                Some(partial_batch) => self.continue_batch(partial_batch, bytes),
                None => (ChunkBeginning::TooLarge, None),
            },
            // A chunk is missing, so the start of the next batch is unknown.
            _ => return ChunkBeginning::Unknown,
        };

        if self.transfers.len() >= MAX_SNAPSHOTS {
            self.evict_any_transfer();
        }
        let transfer = SnapshotTransfer {
            next_position: position.saturating_add(bytes.len() as i64),
            partial_batch,
            last_position: position,
            last_length: bytes.len(),
            last_beginning: beginning.clone(),
        };
        self.insert_transfer(snapshot, transfer);
        beginning
    }

    fn insert_transfer(&mut self, snapshot: SnapshotKey, transfer: SnapshotTransfer) {
        self.stored_bytes += transfer.stored_bytes();
        self.transfers.insert(snapshot, transfer);
    }

    fn remove_transfer(&mut self, snapshot: &SnapshotKey) -> Option<SnapshotTransfer> {
        let transfer = self.transfers.remove(snapshot)?;
        self.stored_bytes -= transfer.stored_bytes();
        Some(transfer)
    }

    fn evict_any_transfer(&mut self) {
        if let Some(snapshot) = self.transfers.keys().next().copied() {
            self.remove_transfer(&snapshot);
        }
    }

    /// Processes a chunk that starts with a batch. Returns its beginning, and the incomplete batch at its end.
    fn start_batch(&self, bytes: &[u8]) -> (ChunkBeginning, Option<Vec<u8>>) {
        (
            ChunkBeginning::Batch,
            self.copy_within_limits(after_complete_batches(bytes)),
        )
    }

    /// Processes a chunk that continues `partial_batch`. Returns its beginning, and the incomplete batch at its end.
    fn continue_batch(&mut self, mut partial_batch: Vec<u8>, bytes: &[u8]) -> (ChunkBeginning, Option<Vec<u8>>) {
        if partial_batch.is_empty() {
            return self.start_batch(bytes);
        }
        if let Some(used) = bytes_to_complete_batch(&partial_batch, bytes) {
            self.stored_bytes += partial_batch.len();
            let next_batch = self.copy_within_limits(after_complete_batches(&bytes[used..]));
            return (ChunkBeginning::BatchEnd(partial_batch.into()), next_batch);
        }
        if !self.can_store(partial_batch.len() + bytes.len()) {
            return (ChunkBeginning::TooLarge, None);
        }
        partial_batch.extend_from_slice(bytes);
        (ChunkBeginning::BatchMiddle, Some(partial_batch))
    }

    fn can_store(&self, batch_bytes: usize) -> bool {
        batch_bytes <= MAX_BATCH_BYTES && self.stored_bytes + batch_bytes <= MAX_STORED_BYTES
    }

    fn copy_within_limits(&self, partial_batch: &[u8]) -> Option<Vec<u8>> {
        if self.can_store(partial_batch.len()) {
            Some(partial_batch.to_vec())
        } else {
            None
        }
    }
}

/// The number of bytes at the start of `chunk` that complete `partial_batch`. Returns `None` if the batch continues
/// after the chunk. A batch with an invalid length ends with its chunk.
pub fn bytes_to_complete_batch(partial_batch: &[u8], chunk: &[u8]) -> Option<usize> {
    // The length of the batch may itself be split between two chunks.
    let mut prefix = [0; BATCH_PREFIX_LENGTH];
    let from_batch = partial_batch.len().min(BATCH_PREFIX_LENGTH);
    prefix[..from_batch].copy_from_slice(&partial_batch[..from_batch]);
    prefix[from_batch..].copy_from_slice(chunk.get(..BATCH_PREFIX_LENGTH - from_batch)?);

    let Some(size) = batch_size(&prefix) else {
        return Some(chunk.len());
    };
    let missing = size.checked_sub(partial_batch.len())?;
    if missing <= chunk.len() { Some(missing) } else { None }
}

/// The bytes after the last complete batch. The result is empty if a batch has an invalid length.
fn after_complete_batches(mut bytes: &[u8]) -> &[u8] {
    while bytes.len() >= BATCH_PREFIX_LENGTH {
        match batch_size(bytes) {
            Some(size) if size <= bytes.len() => bytes = &bytes[size..],
            Some(_) => break,
            None => return &[],
        }
    }
    bytes
}
