//! The buffers of a TLS connection: for records that wait for their secrets, and for incomplete messages.

use kraft_net::{BySide, OwnedChunk, Side, StreamChunk};

use super::secrets::TlsSecrets;
use super::session::Decryptor;
use crate::stream::reassembly::Reassembler;

/// The number of first records that may wait for their secrets. A handshake has about ten.
const MAX_HELD_RECORDS: usize = 32;

/// A TLS connection that is being decrypted.
#[derive(Debug, Default)]
pub(crate) struct TlsStream {
    pub(crate) decryptor: Decryptor,
    /// The reassemblers of the plaintext, indexed by the sending [`Side`].
    pub(crate) reassemblers: BySide<Reassembler>,
    /// The sender of the last data in which no Kafka request was recognized.
    pub(crate) last_unrecognized_sender: Option<Side>,
    /// The number of times that this sender has changed.
    pub(crate) unrecognized_turns: u32,
    held: Vec<(Side, OwnedChunk)>,
    has_stopped_holding: bool,
}

impl TlsStream {
    /// Keeps one of the first records of a live capture if its secrets may just not be logged yet. Returns whether it has.
    pub(crate) fn hold(&mut self, record: StreamChunk, sender: Side, secrets: &mut TlsSecrets) -> bool {
        let may_wait = secrets.is_live
            && secrets.are_given()
            && !self.has_stopped_holding
            && self.held.len() < MAX_HELD_RECORDS
            && self.decryptor.hellos.client_random.is_some();
        if !may_wait || self.decryptor.has_secrets(secrets) {
            return false;
        }
        self.held.push((sender, OwnedChunk::new(record)));
        true
    }

    /// Returns the records that were held, in order. After this call, no more records are held.
    pub(crate) fn release(&mut self) -> Vec<(Side, OwnedChunk)> {
        self.has_stopped_holding = true;
        std::mem::take(&mut self.held)
    }

    /// The size of all buffers in bytes.
    pub(crate) fn memory_usage(&self) -> usize {
        let held = self.held.iter().map(|(_, record)| record.chunk().captured.len());
        held.chain(self.reassemblers.iter().map(Reassembler::memory_usage))
            .sum()
    }
}
