//! Finds values that are listed twice.

use kraft_protocol::bytes::ByteRange;
use smallvec::SmallVec;

/// The maximum number of values that are compared with each other.
pub(crate) const COMPARED: usize = 256;

/// Calls `found` for each value that occurred before. The number of comparisons is limited, whatever the length of the message.
pub(crate) fn for_duplicates<T: Copy + PartialEq>(
    values: impl Iterator<Item = (ByteRange, T)>,
    mut found: impl FnMut(ByteRange, T),
) {
    let mut seen = SmallVec::<T, 8>::new();
    for (place, value) in values.take(COMPARED) {
        if seen.contains(&value) {
            found(place, value);
        } else {
            seen.push(value);
        }
    }
}
