//! Fuzzes decompression. An input consists of one byte, which selects the codec and the surrounding message, and the compressed
//! bytes.

use kraft::internals::decode::compression::{Codec, DecompressLimits, DecompressOutcome, decompress};

use super::batches;

/// Where the codec stands in the first byte.
pub const CODEC: u8 = 3;
/// They are of a message of magic 0 or 1.
pub const LEGACY: u8 = 4;
/// Of magic 1.
pub const MAGIC_1: u8 = 8;
/// They are of the metadata log.
pub const METADATA: u8 = 16;

/// A bound that inputs meet.
const SMALL: DecompressLimits = DecompressLimits {
    size: 1000,
    ratio: 256,
    ratio_exempt: DecompressLimits::DEFAULT_RATIO_EXEMPT,
    parts: 1000,
};
/// One that many do not meet.
const LARGE: DecompressLimits = DecompressLimits {
    size: 1 << 16,
    ratio: 256,
    ratio_exempt: DecompressLimits::DEFAULT_RATIO_EXEMPT,
    parts: 1000,
};

/// Decompresses the bytes, then dissects the batch or message that holds them.
///
/// # Panics
/// If something that must hold does not.
pub fn run(input: &[u8], shown: bool) {
    let Some((&what, payload)) = input.split_first() else {
        return;
    };
    let number = (what & CODEC) + 1;
    let codec = Codec::from_attributes(number.into()).expect("the four codecs are 1 to 4");
    check_limits(codec, payload, what & LEGACY != 0);
    let records = match what & LEGACY {
        0 => batch(number, payload),
        _ => message(number, u8::from(what & MAGIC_1 != 0), payload),
    };
    let holder = if what & METADATA == 0 {
        batches::FETCHED
    } else {
        batches::METADATA
    };
    batches::run(&[&[holder, 0], &records[..]].concat(), shown);
}

/// No more comes out than may, the same each time, and of a larger bound what comes out of a smaller one, and then more.
fn check_limits(codec: Codec, payload: &[u8], legacy: bool) {
    let mut some = vec![0xaa; 100];
    let mut all = Vec::new();
    let large = decompress(codec, payload, legacy, &mut LARGE.clone(), &mut all);
    let small = decompress(codec, payload, legacy, &mut SMALL.clone(), &mut some);
    assert!(all.len() <= LARGE.size && some.len() <= SMALL.size, "more than may");
    assert!(all.starts_with(&some), "a bound changes what comes out");
    match small {
        DecompressOutcome::LimitReached(_) => {
            assert!(
                large != DecompressOutcome::Complete || all.len() > SMALL.size,
                "{large:?} is bounded below"
            )
        }
        _ => assert_eq!(
            (small, some.len()),
            (large, all.len()),
            "a bound that was not met changes what comes out"
        ),
    }
    let mut again = Vec::new();
    assert_eq!(
        (
            decompress(codec, payload, legacy, &mut LARGE.clone(), &mut again),
            &again
        ),
        (large, &all),
        "not the same again"
    );
}

/// A batch of three records that is compressed so.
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

/// A message that holds compressed ones.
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
