//! Fuzzes the recognition of connections. An input consists of two bytes, with the number of bytes that were not captured, and
//! the first segment.

use kraft_net::{SenderRole, is_kafka_connection, request_likelihood};
use kraft_protocol::bytes::{FieldValue, Tape, TapeEvent};
use kraft_protocol::schema::header;

use crate::tiling::assert_contiguous;

/// The largest size prefix that is plausible.
const MAX_SIZE: u32 = 100 << 20;

/// Runs the heuristic that recognizes Kafka connections.
///
/// # Panics
/// If the result depends on earlier calls, or an empty segment is recognized.
pub fn run(input: &[u8]) {
    let Some((missing, captured)) = input.split_first_chunk() else {
        return;
    };
    let length = captured.len() as u32 + u32::from(u16::from_be_bytes(*missing));
    let mut tape = Tape::new();
    let is_kafka = is_kafka_connection(captured, length, MAX_SIZE, SenderRole::Client, &mut tape);
    assert!(!is_kafka || !captured.is_empty(), "an empty segment is recognized");
    assert_contiguous_or_empty(&tape);
    assert_eq!(
        is_kafka,
        is_kafka_connection(captured, length, MAX_SIZE, SenderRole::Client, &mut tape),
        "the result depends on the previous call"
    );
    request_likelihood(captured, length);
    for max_size in [0, 1000, u32::MAX] {
        is_kafka_connection(captured, length, max_size, SenderRole::Client, &mut tape);
    }
}

/// Checks the tape of the last request that the heuristic tried, which starts after the size prefix.
fn assert_contiguous_or_empty(tape: &Tape) {
    if tape.is_empty() {
        return;
    }
    let size = TapeEvent::Leaf {
        field: header::SIZE,
        at: 0,
        len: 4,
        value: FieldValue::Int(0),
    };
    assert_contiguous(&[&[size], tape.events()].concat());
}
