//! Joins the chunks that become readable into deliveries for TCP.

use std::collections::VecDeque;

use kraft_net::{MAX_SIZE, Segment, Side, StreamChunk, StreamKey};

/// TCP does not begin to reassemble a PDU of which one segment has more bytes than this.
const MAX_DELIVERY: usize = 1 << 20;

/// Consecutive bytes that TCP gets as if they were one segment.
#[derive(Clone)]
pub(crate) struct Delivery {
    pub(super) key: StreamKey,
    pub(super) sender: Side,
    /// Whether `sender` is the receiver of the current segment.
    pub(crate) is_reversed: bool,
    /// The end of the overtaken run to which the bytes belong, if there is one.
    pub(super) run_end: Option<u32>,
    /// As on the wire.
    pub(crate) sequence: u32,
    /// The captured bytes.
    pub(crate) bytes: Vec<u8>,
    /// The length on the wire, which is greater if the snap length has cut a segment.
    pub(crate) length: u32,
    /// The frames that have carried the bytes.
    pub(crate) frames: Vec<u32>,
}

impl Delivery {
    /// Whether the snap length has cut the bytes.
    pub(super) const fn is_cut(&self) -> bool {
        self.bytes.len() < self.length as usize
    }

    /// Whether these bytes directly follow those of another delivery.
    pub(super) fn follows(&self, previous: &Delivery) -> bool {
        let is_next = previous.sequence.wrapping_add(previous.length) == self.sequence;
        is_next && previous.sender == self.sender && previous.run_end == self.run_end
    }

    pub(super) fn to_segment(&self) -> Segment<'_> {
        Segment {
            captured: &self.bytes,
            length: self.length,
            sequence: None,
            max_size: MAX_SIZE,
        }
    }
}

/// Joins the chunks that become readable in one direction.
pub(super) struct DeliveryWriter<'a> {
    pub(super) deliveries: &'a mut VecDeque<Delivery>,
    pub(super) key: StreamKey,
    pub(super) sender: Side,
    pub(super) is_reversed: bool,
}

impl DeliveryWriter<'_> {
    pub(super) fn add(&mut self, chunk: StreamChunk, run_end: Option<u32>) {
        if chunk.captured.is_empty() {
            return;
        }
        // TCP does not reassemble a segment that the snap length has cut, so that one stays apart.
        if let Some(last) = self.deliveries.back_mut()
            && !last.is_cut()
            && chunk.is_whole()
        {
            let is_next = last.sequence.wrapping_add(last.length) == chunk.sequence;
            let has_room = last.bytes.len() + chunk.captured.len() <= MAX_DELIVERY;
            if is_next && has_room && last.sender == self.sender && last.run_end == run_end {
                last.bytes.extend_from_slice(chunk.captured);
                last.length += chunk.length;
                return;
            }
        }
        self.deliveries.push_back(Delivery {
            key: self.key,
            sender: self.sender,
            is_reversed: self.is_reversed,
            run_end,
            sequence: chunk.sequence,
            bytes: chunk.captured.to_vec(),
            length: chunk.length,
            frames: Vec::new(),
        });
    }
}
