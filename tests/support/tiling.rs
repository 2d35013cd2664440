//! Checks the structure of a tape.

use kraft_protocol::bytes::TapeEvent;

/// Checks that the values of a tape are contiguous, and returns the offset at which the tape ends.
///
/// Each leaf and each length prefix of a container must start where the previous one ends. So offsets never decrease,
/// and every byte before the end belongs to exactly one value. Every `Close` must match an `Open` whose range covers
/// the events between them.
///
/// # Panics
/// If the tape violates one of these conditions.
pub fn assert_contiguous(events: &[TapeEvent]) -> u32 {
    let mut open = Vec::new();
    let mut end = 0;
    for event in events {
        match *event {
            TapeEvent::Open { at, len, prefix, .. } => {
                assert_eq!(at, end, "{event:?} does not begin where the value before it ends");
                open.push((at + len, false));
                end += u32::from(prefix);
            }
            TapeEvent::Leaf { at, len, .. } => {
                assert_eq!(at, end, "{event:?} does not begin where the value before it ends");
                end += len;
            }
            // Decompressed bytes have their own offsets, and replace the rest of the enclosing container.
            TapeEvent::Buffer { .. } => {
                open.last_mut().expect("a buffer should be inside a container").1 = true;
                end = 0;
            }
            TapeEvent::Close => {
                let (expected_end, in_buffer) = open.pop().expect("a Close event should match an Open event");
                assert!(
                    in_buffer || expected_end == end,
                    "a container that should end at {expected_end} is closed at {end}"
                );
                end = expected_end;
            }
            TapeEvent::Fault { .. } => {}
        }
    }
    assert!(open.is_empty(), "{} events stay open", open.len());
    end
}
