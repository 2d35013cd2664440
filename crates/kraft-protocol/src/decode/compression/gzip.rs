//! Decompresses gzip members as Java's `GZIPInputStream` does.

use std::cell::RefCell;

use flate2::{Decompress, FlushDecompress, Status};

use super::output::{BoundedOutput, DecompressOutcome, u32_le};
use crate::decode::crc;

pub(super) fn decompress_gzip(input: &[u8], output: &mut BoundedOutput) -> Result<(), DecompressOutcome> {
    let mut body = skip_gzip_header(input).ok_or(DecompressOutcome::Corrupt)?;
    loop {
        output.spend_parts(1)?;
        let start = output.bytes.len();
        let trailer = inflate(body, output)?;
        let content = &output.bytes[start..];
        if u32_le(trailer, 0)? != crc::ieee(content) || u32_le(trailer, 4)? != content.len() as u32 {
            return Err(DecompressOutcome::Corrupt);
        }
        // Java's `GZIPInputStream` ignores the bytes after a member, unless they begin with a valid header.
        match skip_gzip_header(&trailer[8..]) {
            Some(next_body) => body = next_body,
            None => return Ok(()),
        }
    }
}

/// The bytes after the header of a gzip member (RFC 1952, section 2.3), or `None` if that header is invalid. Unlike
/// zlib, Java ignores the reserved flags.
fn skip_gzip_header(member: &[u8]) -> Option<&[u8]> {
    const MAGIC_AND_DEFLATE: [u8; 3] = [0x1f, 0x8b, 8];
    const HEADER_CHECKSUM: u8 = 1 << 1;
    const EXTRA_FIELD: u8 = 1 << 2;
    const NAME: u8 = 1 << 3;
    const COMMENT: u8 = 1 << 4;

    let (&[flags, ..], mut rest) = member.strip_prefix(&MAGIC_AND_DEFLATE)?.split_first_chunk::<7>()?;
    if flags & EXTRA_FIELD != 0 {
        let (length, field) = rest.split_first_chunk()?;
        rest = field.get(usize::from(u16::from_le_bytes(*length))..)?;
    }
    for text in [NAME, COMMENT] {
        if flags & text != 0 {
            let end = rest.iter().position(|byte| *byte == 0)?;
            rest = &rest[end + 1..];
        }
    }
    if flags & HEADER_CHECKSUM != 0 {
        let checksum = crc::ieee(&member[..member.len() - rest.len()]) as u16;
        rest = rest.strip_prefix(&checksum.to_le_bytes())?;
    }
    Some(rest)
}

/// Decompresses the deflate stream at the start of `input`, and returns the bytes after it.
fn inflate<'a>(input: &'a [u8], output: &mut BoundedOutput) -> Result<&'a [u8], DecompressOutcome> {
    thread_local! {
        /// zlib-rs allocates aligned memory, which glibc before 2.38 rarely reuses. A decoder for each batch takes gigabytes.
        /// The buffer holds most batches whole, which spares the decoder the copies into its window.
        static DECODER: RefCell<(Decompress, Vec<u8>)> = RefCell::new((Decompress::new(false), vec![0; 128 << 10]));
    }

    DECODER.with_borrow_mut(|(decoder, buffer)| {
        decoder.reset(false);
        loop {
            // One more byte shows that the limit is exceeded.
            let room = buffer.len().min(output.remaining() + 1);
            let chunk = &mut buffer[..room];
            let read = decoder.total_in() as usize;
            let written = decoder.total_out();
            let status = decoder.decompress(&input[read..], chunk, FlushDecompress::None);
            output.push(&chunk[..(decoder.total_out() - written) as usize])?;
            match status {
                Ok(Status::StreamEnd) => return Ok(&input[decoder.total_in() as usize..]),
                Ok(_) if decoder.total_out() > written => {}
                // There was room for output, so the input is invalid or has ended.
                Ok(_) | Err(_) => return Err(DecompressOutcome::Corrupt),
            }
        }
    })
}
