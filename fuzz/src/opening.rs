//! Fuzzes the recognition of connections. An input consists of two bytes, with the number of bytes that were not captured, and
//! the first segment.

use kraft::internals::bytes::tape::Tape;
use kraft::internals::net::recognize::{SenderRole, is_kafka_connection, request_likelihood};

use super::tiling::assert_contiguous;

/// The largest size prefix that is plausible.
const MAX_SIZE: u32 = 100 << 20;

/// Asks whether the bytes open a connection.
///
/// # Panics
/// If the answer depends on what was asked before, or is yes for no bytes.
pub fn run(input: &[u8]) {
    let Some((missing, captured)) = input.split_first_chunk() else {
        return;
    };
    let length = captured.len() as u32 + u32::from(u16::from_be_bytes(*missing));
    let mut tape = Tape::new();
    let opens = is_kafka_connection(captured, length, MAX_SIZE, SenderRole::Client, &mut tape);
    assert!(!opens || !captured.is_empty(), "nothing opens a connection");
    assert_contiguous_or_empty(&tape);
    assert_eq!(
        opens,
        is_kafka_connection(captured, length, MAX_SIZE, SenderRole::Client, &mut tape),
        "it depends on what was asked before"
    );
    request_likelihood(captured, length);
    for max_size in [0, 1000, u32::MAX] {
        is_kafka_connection(captured, length, max_size, SenderRole::Client, &mut tape);
    }
}

/// The tape of the last request that was tried, which begins behind the size prefix.
fn assert_contiguous_or_empty(tape: &Tape) {
    use kraft::internals::bytes::tape::TapeEvent;
    if tape.is_empty() {
        return;
    }
    let size = TapeEvent::Leaf {
        field: kraft::internals::schema::header::SIZE,
        at: 0,
        len: 4,
        value: kraft::internals::bytes::tape::FieldValue::Int(0),
    };
    assert_contiguous(&[&[size], tape.events()].concat());
}
