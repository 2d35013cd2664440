//! Keeps the decompressed records of a message, so that a second reader need not decompress them again.

use std::ops::Range;

use foldhash::HashMap;

/// The number of bytes that are kept for a message. Further batches have to be decompressed again.
const MAX_BYTES: usize = 16 << 20;

/// The records in the compressed batches of one message. Clear it before the bytes of that message are freed or reused.
#[derive(Clone, Debug, Default)]
pub struct DecompressedBatches {
    bytes: Vec<u8>,
    /// The place in `bytes` for each compressed input, by the address and the length of that input.
    places: HashMap<(usize, usize), Range<usize>>,
}

impl DecompressedBatches {
    /// Keeps the whole result for the `compressed` bytes in a message, if there is room.
    pub(crate) fn add(&mut self, compressed: &[u8], plain: &[u8]) {
        let place = self.bytes.len()..self.bytes.len() + plain.len();
        if place.end <= MAX_BYTES {
            self.bytes.extend_from_slice(plain);
            self.places.insert(key_of(compressed), place);
        }
    }

    /// The result for the same slice of the message, if it was kept.
    pub(crate) fn get(&self, compressed: &[u8]) -> Option<&[u8]> {
        let place = self.places.get(&key_of(compressed))?;
        Some(&self.bytes[place.clone()])
    }

    /// The size of the decompressed records.
    pub const fn size(&self) -> usize {
        self.bytes.len()
    }

    /// Makes the results apply to a `copy` of the `message`.
    pub fn move_to(&mut self, message: &[u8], copy: &[u8]) {
        let shift = copy.as_ptr().addr().wrapping_sub(message.as_ptr().addr());
        let places = self.places.drain();
        let in_message =
            places.filter(|((address, _), _)| address.wrapping_sub(message.as_ptr().addr()) < message.len());
        self.places = in_message
            .map(|((address, length), place)| ((address.wrapping_add(shift), length), place))
            .collect();
    }

    /// Forgets the batches, and keeps the memory for their bytes.
    pub fn clear(&mut self) {
        self.bytes.clear();
        self.places.clear();
        self.places.shrink_to(64);
    }
}

fn key_of(compressed: &[u8]) -> (usize, usize) {
    (compressed.as_ptr().addr(), compressed.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_only_found_for_the_same_slice_until_it_is_cleared() {
        let message = *b"abab";
        let mut batches = DecompressedBatches::default();
        batches.add(&message[..2], b"plain");
        batches.add(&message[1..], &vec![0; MAX_BYTES]);
        let found = [&message[..2], &message[2..], &message[..3], &message[1..]].map(|slice| batches.get(slice));
        assert_eq!(found, [Some(&b"plain"[..]), None, None, None]);
        batches.clear();
        assert_eq!(batches.get(&message[..2]), None);
    }
}
