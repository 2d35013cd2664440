//! Finds values that are listed twice.

use crate::bytes::tape::Place;

/// The maximum number of values that are compared with each other.
pub const COMPARED: usize = 256;

/// Calls `found` for each value that occurred before. The number of comparisons is limited, whatever the length of the message.
pub fn for_duplicates<T: PartialEq + AsRef<[u8]>>(
    values: impl Iterator<Item = (Place, T)> + Clone,
    mut found: impl FnMut(Place, T),
) {
    let mut seen = Fingerprints::default();
    for (i, (place, value)) in values.clone().take(COMPARED).enumerate() {
        if seen.may_repeat(value.as_ref()) && values.clone().take(i).any(|(_, before)| before == value) {
            found(place, value);
        }
    }
}

/// The 9-bit fingerprints of values, as bits. Values are only compared if an earlier one has the same fingerprint.
#[derive(Default)]
pub struct Fingerprints([u64; 8]);

impl Fingerprints {
    /// Adds a value. Returns whether it may have been added before.
    #[inline]
    pub fn may_repeat(&mut self, value: &[u8]) -> bool {
        let print = fingerprint(value);
        let (word, bit) = (&mut self.0[print as usize % 8], 1 << (print >> 3 & 0x3f));
        let before = *word;
        *word |= bit;
        before & bit != 0
    }
}

/// A hash of a value's length and of its first and last bytes. Names differ there: features begin, and numbered names end
/// differently.
#[inline]
fn fingerprint(value: &[u8]) -> u32 {
    let ends = match (value.first_chunk(), value.last_chunk()) {
        (Some(first), Some(last)) => u64::from_le_bytes(*first).rotate_left(29) ^ u64::from_le_bytes(*last),
        _ => value.iter().fold(0, |all, byte| all << 8 | u64::from(*byte)),
    };
    ((ends ^ value.len() as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32) as u32
}
