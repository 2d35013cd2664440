//! Finds values that are listed twice.

use kraft_protocol::bytes::ByteRange;
use smallvec::SmallVec;

/// Calls `found` for each value that occurred before. This takes quadratic time, so pass at most
/// [`REGISTRATION_ENTRIES`](kraft_protocol::util::limits::REGISTRATION_ENTRIES) values.
pub(crate) fn for_duplicates<T: Copy + PartialEq>(
    values: impl Iterator<Item = (ByteRange, T)>,
    mut found: impl FnMut(ByteRange, T),
) {
    let mut seen = SmallVec::<T, 8>::new();
    for (place, value) in values {
        if seen.contains(&value) {
            found(place, value);
        } else {
            seen.push(value);
        }
    }
}
