//! Decompresses zstd frames as zstd-jni does.

use std::cell::RefCell;

use zstd::zstd_safe::zstd_sys::ZSTD_ErrorCode;
use zstd::zstd_safe::{DCtx, DParameter, InBuffer, OutBuffer, ResetDirective};

use super::output::{BoundedOutput, DecompressOutcome, u32_le};

/// The size of the header of a zstd frame, from its `Frame_Header_Descriptor` (RFC 8878, section 3.1.1.1).
pub(crate) fn zstd_header_len(descriptor: u8) -> usize {
    const MAGIC_AND_DESCRIPTOR_LEN: usize = 5;

    let is_single_segment = descriptor & (1 << 5) != 0;
    let window_descriptor_len = if is_single_segment { 0 } else { 1 };
    let dictionary_id_len = [0, 1, 2, 4][usize::from(descriptor & 3)];
    let content_size_len = match descriptor >> 6 {
        0 if !is_single_segment => 0,
        flag => 1 << flag,
    };
    MAGIC_AND_DESCRIPTOR_LEN + window_descriptor_len + dictionary_id_len + content_size_len
}

/// The number of blocks in a zstd frame, as far as their headers are present.
fn count_zstd_blocks(frame: &[u8]) -> usize {
    /// The offset of the descriptor in its frame, after the magic number.
    const DESCRIPTOR_AT: usize = 4;
    /// The type of a block that repeats one byte, and contains only that byte.
    const RLE_BLOCK: u32 = 1;

    let Some(&descriptor) = frame.get(DESCRIPTOR_AT) else {
        return 0;
    };
    let mut at = zstd_header_len(descriptor);
    let mut count = 0;
    while let Some(&[low, middle, high]) = frame.get(at..).and_then(|rest| rest.first_chunk()) {
        count += 1;
        let header = u32::from_le_bytes([low, middle, high, 0]);
        let is_last = header & 1 == 1;
        if is_last {
            break;
        }
        let block_type = (header >> 1) & 3;
        let content_len = if block_type == RLE_BLOCK { 1 } else { header >> 3 };
        at += 3 + content_len as usize;
    }
    count
}

/// The magic number of a skippable zstd frame. Its lowest four bits can have any value.
pub(crate) const SKIPPABLE_MAGIC: u32 = 0x184D_2A50;

/// Why a zstd frame was not read to its end.
enum ZstdFrameError {
    /// The input ends inside the frame.
    Cut,
    /// The frame is invalid, or exceeds a limit.
    Failed(DecompressOutcome),
}

impl From<DecompressOutcome> for ZstdFrameError {
    fn from(outcome: DecompressOutcome) -> ZstdFrameError {
        ZstdFrameError::Failed(outcome)
    }
}

pub(super) fn decompress_zstd(input: &[u8], output: &mut BoundedOutput) -> Result<(), DecompressOutcome> {
    let mut at = 0;
    loop {
        match take_zstd_frame(&input[at..], output) {
            Ok(frame_len) => at += frame_len,
            // Once zstd-jni has finished a frame, it does not notice that the input ends inside another one.
            Err(ZstdFrameError::Cut) if at > 0 => return Ok(()),
            Err(ZstdFrameError::Cut) => return Err(DecompressOutcome::Corrupt),
            Err(ZstdFrameError::Failed(outcome)) => return Err(outcome),
        }
    }
}

/// Decompresses or skips the zstd frame at the start of `bytes`, and returns its size.
fn take_zstd_frame(bytes: &[u8], output: &mut BoundedOutput) -> Result<usize, ZstdFrameError> {
    const MAGIC: [u8; 4] = [0x28, 0xB5, 0x2F, 0xFD];

    if bytes.starts_with(&MAGIC) {
        return decompress_zstd_frame(bytes, output);
    }
    if MAGIC.starts_with(bytes) {
        return Err(ZstdFrameError::Cut);
    }
    if u32_le(bytes, 0)? & !0xF != SKIPPABLE_MAGIC {
        return Err(DecompressOutcome::Corrupt.into());
    }
    let length = u32_le(bytes, 4).map_err(|_| ZstdFrameError::Cut)? as usize;
    let content = bytes[8..].get(..length).ok_or(ZstdFrameError::Cut)?;
    Ok(8 + content.len())
}

/// Decompresses the zstd frame at the start of `frame`, and returns its compressed size.
fn decompress_zstd_frame(frame: &[u8], output: &mut BoundedOutput) -> Result<usize, ZstdFrameError> {
    /// The maximum output of a block (RFC 8878, section 3.1.1.2.4).
    const MAX_BLOCK_SIZE: usize = 128 << 10;
    /// Most frames have one small block, which Java follows with an empty one.
    const USUAL_ROOM: usize = 2 * MAX_BLOCK_SIZE;

    thread_local! {
        /// A new decoder asks the CPU for its features, which is slow in a virtual machine.
        static DECODER: RefCell<DCtx<'static>> = RefCell::new(DCtx::create());
        /// Zeroing the room for a small frame each time would take longer than decompressing it.
        static ROOM: RefCell<Vec<u8>> = RefCell::new(vec![0; USUAL_ROOM]);
    }

    let blocks = count_zstd_blocks(frame);
    output.spend_parts(1 + blocks)?;
    let max_frame_size = blocks.saturating_mul(MAX_BLOCK_SIZE);
    let capacity = max_frame_size.min(output.remaining());

    let read_into = |room: &mut [u8]| {
        let mut target = OutBuffer::around(room);
        let result = DECODER.with_borrow_mut(|decoder| read_zstd_frame(frame, &mut target, decoder));
        (result, target.pos())
    };
    let result = if capacity <= USUAL_ROOM {
        ROOM.with_borrow_mut(|room| {
            let (result, length) = read_into(&mut room[..capacity]);
            output.bytes.extend_from_slice(&room[..length]);
            result
        })
    } else {
        let start = output.bytes.len();
        output.make_room(capacity);
        let (result, length) = read_into(&mut output.bytes[start..]);
        output.bytes.truncate(start + length);
        // An encoder fills all blocks but the last two.
        output.unused_room += (capacity - length).saturating_sub(2 * MAX_BLOCK_SIZE);
        result
    };

    match result {
        // The frame declares or contains more than its blocks can hold.
        Err(ZstdFrameError::Failed(DecompressOutcome::LimitReached)) if capacity == max_frame_size => {
            Err(DecompressOutcome::Corrupt.into())
        }
        result => result,
    }
}

/// Decompresses the frame at the start of `bytes` into `target`, and returns the compressed size of the frame.
/// Fails with `LimitReached` if a block, or the content size in the header, does not fit into `target`.
fn read_zstd_frame(bytes: &[u8], target: &mut OutBuffer<[u8]>, decoder: &mut DCtx) -> Result<usize, ZstdFrameError> {
    /// The library's functions return the negative of an error code.
    const TARGET_FULL: usize = (ZSTD_ErrorCode::ZSTD_error_dstSize_tooSmall as usize).wrapping_neg();

    // The last frame may have ended with an error.
    decoder
        .reset(ResetDirective::SessionOnly)
        .expect("a session can always be reset");
    // Otherwise, the library allocates the window that the frame asks for, and fills it regardless of the size of `target`.
    decoder
        .set_parameter(DParameter::StableOutBuffer(true))
        .expect("the parameter is accepted before a frame");

    // A call that fails does not say what it has written. So each call gets only what the library asks for: one block.
    let mut at = 0;
    let mut wanted = 1;
    while wanted > 0 {
        let part = bytes[at..].get(..wanted).ok_or(ZstdFrameError::Cut)?;
        let mut source = InBuffer::around(part);
        wanted = match decoder.decompress_stream(target, &mut source) {
            Ok(wanted) => wanted,
            Err(TARGET_FULL) => return Err(DecompressOutcome::LimitReached.into()),
            Err(_) => return Err(DecompressOutcome::Corrupt.into()),
        };
        at += source.pos();
    }
    Ok(at)
}
