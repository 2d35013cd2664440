//! The amount of payload that one side of a TCP connection has sent, whether or not anybody has read it.

use kraft_protocol::util::Timestamp;

use super::half_stream::PayloadAnalysis;
use super::tcp::TcpHeader;
use crate::thresholds::{MAX_NORMAL_WAIT, TRANSIT};

/// The payload of one direction. Each byte counts once, and also if only the sequence numbers show it.
#[derive(Clone, Copy, Debug, Default)]
pub struct SentPayload {
    /// The number of sequence numbers that were used. A FIN takes one.
    sequence_numbers: u64,
    /// The time of the first byte.
    pub first_at: Timestamp,
    /// The time of the last byte.
    pub last_at: Timestamp,
    /// The number of bytes within [`TRANSIT`] of the first one.
    pub early_bytes: u32,
    /// The number of first bytes that may be the end of one message: they came without a long pause and within
    /// [`MAX_NORMAL_WAIT`], and no segment was a whole message.
    pub first_run: u32,
    /// The time of the last segment that was one whole message.
    pub last_whole_at: Timestamp,
    /// The length in bytes of the PROXY protocol header at the start, or 0.
    pub proxy_header: u32,
    /// Whether the receiver advertises a zero window.
    pub is_blocked: bool,
    /// Whether a segment was captured after later ones, or overlaps earlier ones.
    pub is_out_of_order: bool,
    has_fin: bool,
}

impl SentPayload {
    /// The number of bytes.
    pub fn bytes(&self) -> u64 {
        self.sequence_numbers.saturating_sub(self.has_fin.into())
    }

    /// Counts a segment.
    pub(super) fn add(&mut self, header: &TcpHeader, analysis: &PayloadAnalysis, time: Timestamp) {
        let extension = analysis.extension;
        let before = self.bytes();
        self.sequence_numbers += u64::from(extension);
        self.has_fin |= header.is_fin;
        self.is_out_of_order |= analysis.is_out_of_order();
        if header.length == 0 || extension == 0 {
            return;
        }

        if before == 0 {
            self.first_at = time;
            self.proxy_header = header.proxy_header;
        }
        let is_pause = before > 0 && time - self.last_at > TRANSIT;
        let continues_run = before == u64::from(self.first_run) && !is_pause && time - self.first_at <= MAX_NORMAL_WAIT;
        self.last_at = time;
        if time - self.first_at <= TRANSIT {
            self.early_bytes = self.early_bytes.saturating_add(extension);
        }
        if header.is_size_prefixed {
            self.last_whole_at = time;
        } else if continues_run {
            self.first_run = self.first_run.saturating_add(extension);
        }
    }
}
