//! Checks the structure of a tape.

use kraft::internals::bytes::tape::TapeEvent;

/// Walks over a tape and gives the offset at which it ends.
///
/// Length prefixes of what is opened, and leaves, lie end to end: each begins where the one before it ends. So offsets never
/// go back, no byte belongs to two values, and none before the end belongs to no value. What is closed was opened, and its
/// range is that of what lies between.
///
/// # Panics
/// If it is not so.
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
            // What was decompressed has offsets of its own, and stands for all that is left of what is open.
            TapeEvent::Buffer { .. } => {
                open.last_mut().expect("a buffer stands in something").1 = true;
                end = 0;
            }
            TapeEvent::Close => {
                let (opened, in_buffer) = open.pop().expect("what closes was opened");
                assert!(
                    in_buffer || opened == end,
                    "what closes at {end} was opened with end {opened}"
                );
                end = opened;
            }
            TapeEvent::Fault { .. } => {}
        }
    }
    assert!(open.is_empty(), "{} events stay open", open.len());
    end
}
