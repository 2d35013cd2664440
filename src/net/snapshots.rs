//! Reassembles record batches of snapshots. A snapshot is fetched in chunks that can end anywhere, so a batch may start in one
//! response and end in a later one. It is shown in the response that completes it.
//!
//! For each snapshot being fetched, the incomplete batch is stored. For each response, the first pass stores what it completes,
//! so that later passes show the same.

use std::rc::Rc;

use foldhash::HashMap;

use crate::bytes::pdu::{ConnectionId, PduId};
use crate::decode::records::batch_size;

/// The maximum size of a reassembled batch in bytes. Kafka's batches have up to 8 MiB (`KafkaRaftClient.MAX_BATCH_SIZE_BYTES`).
const MAX_BATCH: usize = 16 << 20;
/// The maximum number of bytes that are stored in total.
const MAX_KEPT: usize = 64 << 20;
/// The maximum number of bytes of earlier chunks that are read again for a chunk that is sent again.
const MAX_AGAIN: usize = 16 << 10;
/// The maximum number of snapshots that are tracked, and of responses that are remembered.
const MAX_SNAPSHOTS: usize = 1000;
const MAX_RESPONSES: usize = 1_000_000;

/// A snapshot that is being fetched on a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct SnapshotKey {
    /// The connection.
    pub(crate) connection: ConnectionId,
    /// The partition. There is only one, that of the metadata log.
    pub(crate) partition: i32,
    /// The offset after the last record of the snapshot.
    pub(crate) end_offset: i64,
    /// The epoch of its last record.
    pub(crate) epoch: i32,
}

/// A chunk of a snapshot.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SnapshotChunk<'a> {
    /// The snapshot.
    pub(crate) snapshot: SnapshotKey,
    /// Position of the chunk in the snapshot, in bytes.
    pub(crate) position: i64,
    /// The bytes.
    pub(crate) bytes: &'a [u8],
}

/// What is at the start of a chunk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ChunkBeginning {
    /// The start of a batch.
    Batch,
    /// The end of a batch that started in an earlier response. Contains the earlier bytes.
    BatchEnd(Rc<[u8]>),
    /// The end of a large batch that an earlier response already contained.
    RepeatedBatchEnd,
    /// The middle of a batch that also continues after the chunk.
    BatchMiddle,
    /// The middle of a batch whose start was not captured.
    Unknown,
    /// The middle of a batch that is too large to be reassembled.
    TooLarge,
}

/// The state of a snapshot that is being fetched.
#[derive(Debug)]
struct SnapshotTransfer {
    /// The expected position of the next chunk.
    next: i64,
    /// The bytes of the incomplete batch; `None` if it is too large.
    tail: Option<Vec<u8>>,
    /// Position, length and start of the last chunk, because it may be sent again.
    last: (i64, usize, ChunkBeginning),
}

/// The snapshots of one capture file.
#[derive(Debug, Default)]
pub(crate) struct SnapshotReassembler {
    fetches: HashMap<SnapshotKey, SnapshotTransfer>,
    starts: HashMap<PduId, ChunkBeginning>,
    /// The number of stored bytes, for responses and incomplete batches.
    kept: usize,
}

impl SnapshotReassembler {
    /// Processes a chunk in the first pass.
    pub(crate) fn add_chunk(&mut self, pdu: PduId, chunk: &SnapshotChunk) {
        let start = self.advance(chunk);
        // The first chunk always starts with a batch, so there is nothing to store.
        let is_known = start == ChunkBeginning::Batch && chunk.position == 0;
        if !is_known && self.starts.len() < MAX_RESPONSES {
            self.starts.insert(pdu, start);
        }
    }

    /// What is at the start of the chunk in a response.
    pub(crate) fn chunk_start(&self, pdu: Option<PduId>, position: i64) -> ChunkBeginning {
        match pdu.and_then(|pdu| self.starts.get(&pdu)) {
            Some(start) => start.clone(),
            None if position == 0 => ChunkBeginning::Batch,
            None => ChunkBeginning::Unknown,
        }
    }

    /// Forgets what only later looks at a response need.
    pub(crate) fn forget_responses(&mut self) {
        self.starts.clear();
        self.kept = self
            .fetches
            .values()
            .filter_map(|transfer| transfer.tail.as_ref())
            .map(Vec::len)
            .sum();
    }

    fn advance(&mut self, chunk: &SnapshotChunk) -> ChunkBeginning {
        let SnapshotChunk {
            snapshot: fetch,
            position,
            bytes,
        } = *chunk;
        let before = self.fetches.remove(&fetch);
        self.kept -= before
            .as_ref()
            .and_then(|before| before.tail.as_ref())
            .map_or(0, Vec::len);
        let (start, tail) = match before {
            // The same chunk was sent again: nothing changes. A large batch is not put together again, because the chunk that ends it
            // may be tiny.
            Some(before) if before.last.0 == position && before.last.1 == bytes.len() => {
                let start = match &before.last.2 {
                    ChunkBeginning::BatchEnd(beginning) if beginning.len() > MAX_AGAIN => {
                        ChunkBeginning::RepeatedBatchEnd
                    }
                    start => start.clone(),
                };
                return self.keep_state(fetch, before, start);
            }
            Some(before) if (1..before.next).contains(&position) => {
                return self.keep_state(fetch, before, ChunkBeginning::Unknown);
            }
            _ if position == 0 => self.begin(bytes),
            Some(before) if before.next == position => match before.tail {
                Some(tail) => self.continue_batch(tail, bytes),
                None => (ChunkBeginning::TooLarge, None),
            },
            // A chunk is missing, so the start of the next batch is unknown.
            _ => return ChunkBeginning::Unknown,
        };
        self.kept += tail.as_ref().map_or(0, Vec::len);
        if self.fetches.len() >= MAX_SNAPSHOTS {
            self.forget_one();
        }
        let next = position.saturating_add(bytes.len() as i64);
        self.fetches.insert(
            fetch,
            SnapshotTransfer {
                next,
                tail,
                last: (position, bytes.len(), start.clone()),
            },
        );
        start
    }

    /// Keeps the previous state.
    fn keep_state(&mut self, fetch: SnapshotKey, before: SnapshotTransfer, start: ChunkBeginning) -> ChunkBeginning {
        self.kept += before.tail.as_ref().map_or(0, Vec::len);
        self.fetches.insert(fetch, before);
        start
    }

    /// Processes a chunk that starts with a batch.
    fn begin(&self, bytes: &[u8]) -> (ChunkBeginning, Option<Vec<u8>>) {
        (ChunkBeginning::Batch, self.keep(behind_batches(bytes)))
    }

    /// Processes a chunk that continues the batch in `tail`.
    fn continue_batch(&mut self, mut tail: Vec<u8>, bytes: &[u8]) -> (ChunkBeginning, Option<Vec<u8>>) {
        if tail.is_empty() {
            return self.begin(bytes);
        }
        match bytes_to_complete_batch(&tail, bytes) {
            Some(taken) => {
                let rest = behind_batches(&bytes[taken..]);
                self.kept += tail.len();
                (ChunkBeginning::BatchEnd(tail.into()), self.keep(rest))
            }
            None if tail.len() + bytes.len() > MAX_BATCH || self.kept + tail.len() + bytes.len() > MAX_KEPT => {
                (ChunkBeginning::TooLarge, None)
            }
            None => {
                tail.extend_from_slice(bytes);
                (ChunkBeginning::BatchMiddle, Some(tail))
            }
        }
    }

    /// A copy of the remaining bytes, if they fit into the limit.
    fn keep(&self, rest: &[u8]) -> Option<Vec<u8>> {
        (rest.len() <= MAX_BATCH && self.kept + rest.len() <= MAX_KEPT).then(|| rest.to_vec())
    }

    fn forget_one(&mut self) {
        if let Some(fetch) = self.fetches.keys().next().copied() {
            let tail = self.fetches.remove(&fetch).and_then(|progress| progress.tail);
            self.kept -= tail.map_or(0, |tail| tail.len());
        }
    }
}

/// The number of bytes of the chunk that complete the batch in `tail`; `None` if the batch continues after the chunk. If the
/// batch has an invalid length, it ends with its chunk.
pub(crate) fn bytes_to_complete_batch(tail: &[u8], bytes: &[u8]) -> Option<usize> {
    let mut head = [0; 12];
    let of_tail = tail.len().min(head.len());
    let of_bytes = bytes.len().min(head.len() - of_tail);
    head[..of_tail].copy_from_slice(&tail[..of_tail]);
    head[of_tail..of_tail + of_bytes].copy_from_slice(&bytes[..of_bytes]);
    if of_tail + of_bytes < head.len() {
        return None;
    }
    let Some(size) = batch_size(&head) else {
        return Some(bytes.len());
    };
    size.checked_sub(tail.len()).filter(|taken| *taken <= bytes.len())
}

/// The bytes after the last complete batch; empty if a batch has an invalid length.
fn behind_batches(mut bytes: &[u8]) -> &[u8] {
    while bytes.len() >= 12 {
        match batch_size(bytes) {
            Some(size) if size <= bytes.len() => bytes = &bytes[size..],
            Some(_) => break,
            None => return &[],
        }
    }
    bytes
}
