//! Fuzzes decompression. An input consists of one byte, which selects the codec and the surrounding message, and the compressed
//! bytes.

use kraft_protocol::bytes::WorkBudget;
use kraft_protocol::decode::{Codec, DecompressOutcome, decompress};

use super::batches;

/// The bits of the first byte that select the codec.
pub const CODEC: u8 = 3;
/// Flag: the payload is in a legacy message with magic 0 or 1.
pub const LEGACY: u8 = 4;
/// Flag: the legacy message has magic 1.
pub const MAGIC_1: u8 = 8;
/// Flag: the payload is from the metadata log.
pub const METADATA: u8 = 16;

/// A size that inputs exceed.
const SMALL: usize = 1000;
/// A size that many inputs do not exceed.
const LARGE: usize = 1 << 16;
const BUDGET: WorkBudget = WorkBudget {
    bytes: LARGE,
    parts: 1000,
    values: 0,
};

/// Decompresses the bytes, then dissects the batch or message that holds them.
///
/// # Panics
/// If an invariant is violated.
pub fn run(input: &[u8], should_render: bool) {
    let Some((&flags, payload)) = input.split_first() else {
        return;
    };
    let codec_id = (flags & CODEC) + 1;
    let codec = Codec::from_attributes(codec_id.into()).expect("the four codecs are 1 to 4");
    let is_legacy = flags & LEGACY != 0;
    check_limits(codec, payload, is_legacy);

    let records = if is_legacy {
        let magic = if flags & MAGIC_1 == 0 { 0 } else { 1 };
        message(codec_id, magic, payload)
    } else {
        batch(codec_id, payload)
    };
    let container = if flags & METADATA == 0 {
        batches::FETCHED
    } else {
        batches::METADATA
    };
    batches::run(&[&[container, 0], &records[..]].concat(), should_render);
}

/// Checks that the output stays within the limits, is deterministic, and that the output with small limits is a prefix
/// of that with large limits.
fn check_limits(codec: Codec, payload: &[u8], legacy: bool) {
    let mut small_output = vec![0xaa; 100];
    let mut large_output = Vec::new();
    let large = decompress(codec, payload, legacy, LARGE, &mut { BUDGET }, &mut large_output);
    let small = decompress(codec, payload, legacy, SMALL, &mut { BUDGET }, &mut small_output);
    assert!(
        large_output.len() <= LARGE && small_output.len() <= SMALL,
        "the output exceeds its limit"
    );
    assert!(large_output.starts_with(&small_output), "a limit changes the output");
    match small {
        DecompressOutcome::LimitReached => {
            assert!(
                large != DecompressOutcome::Complete || large_output.len() > SMALL,
                "{large:?} fits into the small limit, which was reported as reached"
            );
        }
        _ => assert_eq!(
            (small, small_output.len()),
            (large, large_output.len()),
            "a limit that was not reached changes the output"
        ),
    }
    let mut second_output = Vec::new();
    let second = decompress(codec, payload, legacy, LARGE, &mut { BUDGET }, &mut second_output);
    assert_eq!(
        (second, &second_output),
        (large, &large_output),
        "decompression is not deterministic"
    );
}

/// A batch that claims three records, with a compressed payload.
fn batch(codec: u8, payload: &[u8]) -> Vec<u8> {
    let parts: [&[u8]; 7] = [
        &[0; 8],
        &(payload.len() as u32 + 49).to_be_bytes(),
        &[0, 0, 0, 1, 2, 0, 0, 0, 0, 0, codec],
        &[0, 0, 0, 2],
        &[0; 16],
        &[0xff; 14],
        &[0, 0, 0, 3],
    ];
    [&parts.concat(), payload].concat()
}

/// A legacy wrapper message with a compressed payload.
fn message(codec: u8, magic: u8, payload: &[u8]) -> Vec<u8> {
    let time: &[u8] = if magic == 0 { &[] } else { &[0; 8] };
    let size = (14 + time.len() + payload.len()) as u32;
    let length = (payload.len() as u32).to_be_bytes();
    [
        &[0; 8],
        &size.to_be_bytes()[..],
        &[0, 0, 0, 0, magic, codec],
        time,
        &[0xff; 4],
        &length,
        payload,
    ]
    .concat()
}
