//! Reads Kafka's primitive types from the bytes of one PDU.
//!
//! Offsets count from the first byte of the size prefix. There are two different ends: the end of the *frame*, which
//! the size prefix declares, and the end of the *captured* bytes. Reading past the end of the frame is a [`Fault`] of
//! the sender. Reading past the captured bytes only is [`StopReason::NotCaptured`], which is not the sender's fault.
//!
//! Source of the encodings: Kafka's `ByteUtils`, `ByteBufferAccessor` and the protocol guide.

use super::fault::{Fault, StopReason};

/// An unsigned varint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Varint {
    /// The value, truncated to 32 bits as in Kafka.
    pub(crate) value: u32,
    /// The encoded length, 1 to 5 bytes.
    pub(crate) len: u8,
    /// A fault that Kafka tolerates: unnecessary padding, or more than 32 bits.
    pub(crate) fault: Option<Fault>,
}

/// A cursor over the captured bytes of one PDU. A failed read does not move it.
#[derive(Clone, Copy, Debug)]
pub struct ByteReader<'a> {
    captured: &'a [u8],
    /// The bytes that can be read: captured, and before `end`.
    rest: &'a [u8],
    pos: u32,
    end: u32,
}

/// A decoder that owns a reader.
pub(crate) trait HasReader<'a> {
    /// The reader of this decoder.
    fn reader(&mut self) -> &mut ByteReader<'a>;

    /// Runs `read` with the reader [limited](ByteReader::limited) to the next `size` bytes. Afterwards, the limit is
    /// lifted, and the position is where `read` left it.
    #[inline]
    fn with_limit<T>(&mut self, size: u32, read: impl FnOnce(&mut Self) -> T) -> T {
        let end = self.reader().end;
        *self.reader() = self.reader().limited(size);
        let result = read(self);

        let reader = self.reader();
        reader.end = end;
        reader.rest = reader.between(reader.pos, end);
        result
    }
}

impl<'a> HasReader<'a> for ByteReader<'a> {
    fn reader(&mut self) -> &mut ByteReader<'a> {
        self
    }
}

impl<'a> ByteReader<'a> {
    /// A reader at offset 0 of a PDU. `length` is its length on the wire; `captured` may be shorter.
    #[inline]
    pub fn new(captured: &'a [u8], length: u32) -> ByteReader<'a> {
        let captured = &captured[..captured.len().min(length as usize)];
        ByteReader {
            captured,
            rest: captured,
            pos: 0,
            end: length,
        }
    }

    /// A reader for bytes that were captured completely.
    #[inline]
    pub fn from_slice(bytes: &'a [u8]) -> ByteReader<'a> {
        ByteReader::new(bytes, bytes.len() as u32)
    }

    /// Offset of the next byte.
    #[inline]
    pub fn pos(&self) -> u32 {
        self.pos
    }

    /// The number of bytes left in the frame (or up to the limit), captured or not.
    #[inline]
    pub fn remaining(&self) -> u32 {
        self.end - self.pos
    }

    /// The number of remaining bytes that were captured.
    #[inline]
    pub(crate) fn captured_remaining(&self) -> u32 {
        self.rest.len() as u32
    }

    /// The remaining bytes that were captured.
    #[inline]
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// All captured bytes, which offsets refer to.
    pub fn captured(&self) -> &'a [u8] {
        self.captured
    }

    /// Goes back to an earlier offset.
    pub(crate) fn rewind(&mut self, pos: u32) {
        debug_assert!(pos <= self.pos);
        self.pos = pos;
        self.rest = self.between(pos, self.end);
    }

    /// Returns a reader that is confined to the next `size` bytes. The caller must have checked that so many remain.
    #[inline]
    pub(crate) fn limited(&self, size: u32) -> ByteReader<'a> {
        debug_assert!(size <= self.remaining());
        ByteReader {
            rest: self.rest.get(..size as usize).unwrap_or(self.rest),
            end: self.pos + size,
            ..*self
        }
    }

    /// The captured bytes between two offsets.
    fn between(&self, from: u32, end: u32) -> &'a [u8] {
        let end = self.captured.len().min(end as usize);
        self.captured.get(from as usize..end).unwrap_or_default()
    }

    /// Reads the next `N` bytes.
    ///
    /// # Errors
    /// [`StopReason`] if fewer are left.
    #[inline(always)]
    pub fn array<const N: usize>(&mut self) -> Result<[u8; N], StopReason> {
        match self.rest.split_first_chunk() {
            Some((bytes, rest)) => {
                self.rest = rest;
                self.pos += N as u32;
                Ok(*bytes)
            }
            None => Err(self.shortage(N as u64)),
        }
    }

    /// Reads the next `len` bytes.
    ///
    /// # Errors
    /// [`StopReason`] if fewer are left.
    #[inline(always)]
    pub fn bytes(&mut self, len: u64) -> Result<&'a [u8], StopReason> {
        let split = usize::try_from(len)
            .ok()
            .and_then(|len| self.rest.split_at_checked(len));
        let Some((bytes, rest)) = split else {
            return Err(self.shortage(len));
        };
        self.rest = rest;
        self.pos += len as u32;
        Ok(bytes)
    }

    /// Skips the next byte if it equals `byte`. Returns whether it did.
    #[inline(always)]
    pub(crate) fn skip_byte_if(&mut self, byte: u8) -> bool {
        let matches = self.rest.first() == Some(&byte);
        if matches {
            self.rest = &self.rest[1..];
            self.pos += 1;
        }
        matches
    }

    /// Reads an unsigned varint (Kafka's `ByteUtils.readUnsignedVarint`) of one byte, the most common length. Returns
    /// `None`, without moving, if the varint is longer or missing.
    #[inline(always)]
    pub(crate) fn short_varint(&mut self) -> Option<u32> {
        match self.rest {
            [byte @ ..0x80, rest @ ..] => {
                self.rest = rest;
                self.pos += 1;
                Some(u32::from(*byte))
            }
            _ => None,
        }
    }

    /// Reads a compact string whose length prefix (an unsigned varint of the length plus 1) is one byte. Returns
    /// `None`, without moving, if the string is null, the prefix is longer, or bytes are missing.
    #[inline(always)]
    pub(crate) fn short_compact_string(&mut self) -> Option<&'a [u8]> {
        let [length @ 1..0x80, rest @ ..] = self.rest else {
            return None;
        };
        let (text, rest) = rest.split_at_checked(usize::from(*length) - 1)?;
        self.rest = rest;
        self.pos += u32::from(*length);
        Some(text)
    }

    /// Reads an unsigned varint of any length.
    ///
    /// # Errors
    /// [`StopReason`] if it is incomplete or too long.
    pub(crate) fn varint(&mut self) -> Result<Varint, StopReason> {
        // Fast path for two bytes without padding.
        if let [low @ 0x80..=0xff, high @ 1..0x80, rest @ ..] = self.rest {
            self.rest = rest;
            self.pos += 2;
            return Ok(Varint {
                value: u32::from(low & 0x7f) | u32::from(*high) << 7,
                len: 2,
                fault: None,
            });
        }

        let mut value = 0u64;
        for (len, byte) in (1..=5u8).zip(self.rest) {
            value |= u64::from(byte & 0x7f) << (7 * (len - 1));
            if *byte < 0x80 {
                self.rest = &self.rest[usize::from(len)..];
                self.pos += u32::from(len);
                let fault = if *byte == 0 && len > 1 {
                    Some(Fault::PaddedVarint)
                } else if value > u64::from(u32::MAX) {
                    Some(Fault::VarintOverflow)
                } else {
                    None
                };
                return Ok(Varint {
                    value: value as u32,
                    len,
                    fault,
                });
            }
        }

        if self.rest.len() < 5 {
            return Err(self.shortage(self.rest.len() as u64 + 1));
        }
        Err(StopReason::Fault(Fault::VarintTooLong))
    }

    /// Reads a signed 64-bit varint in zigzag encoding (Kafka's `ByteUtils.readVarlong`).
    ///
    /// # Errors
    /// [`StopReason`] if it is incomplete or too long.
    #[inline(always)]
    pub fn varlong(&mut self) -> Result<i64, StopReason> {
        match self.short_varint() {
            Some(zigzag) => Ok(i64::from(zigzag_decode(zigzag))),
            None => self.long_varlong(),
        }
    }

    fn long_varlong(&mut self) -> Result<i64, StopReason> {
        let mut zigzag = 0u64;
        for (len, byte) in (1..=10u8).zip(self.rest) {
            // The tenth byte has room for one bit only. Kafka ignores the rest.
            zigzag |= u64::from(byte & 0x7f) << (7 * (len - 1));
            if *byte < 0x80 {
                self.rest = &self.rest[usize::from(len)..];
                self.pos += u32::from(len);
                return Ok((zigzag >> 1) as i64 ^ -((zigzag & 1) as i64));
            }
        }
        if self.rest.len() < 10 {
            return Err(self.shortage(self.rest.len() as u64 + 1));
        }
        Err(StopReason::Fault(Fault::VarlongTooLong))
    }

    /// The reason why `needs` bytes cannot be read from here: the frame ends, or only the capture does.
    #[cold]
    pub(crate) fn shortage(&self, needs: u64) -> StopReason {
        if needs > u64::from(self.remaining()) {
            StopReason::Fault(Fault::Truncated {
                needs,
                left: self.remaining(),
            })
        } else {
            StopReason::NotCaptured { needs: needs as u32 }
        }
    }
}

/// Converts the value of a varint from zigzag encoding.
#[inline(always)]
pub(crate) fn zigzag_decode(zigzag: u32) -> i32 {
    (zigzag >> 1) as i32 ^ -((zigzag & 1) as i32)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn varint(bytes: &[u8]) -> Result<Varint, StopReason> {
        ByteReader::from_slice(bytes).varint()
    }

    #[test]
    fn reads_varints_of_each_length() {
        for (bytes, value) in [
            (&[0x7f][..], 127),
            (&[0x80, 0x01], 128),
            (&[0xff, 0xff, 0x7f], 2_097_151),
            (&[0xff, 0xff, 0xff, 0xff, 0x0f], u32::MAX),
        ] {
            let got = varint(bytes).expect("a whole varint");
            assert_eq!((got.value, usize::from(got.len), got.fault), (value, bytes.len(), None));
        }
    }

    #[test]
    fn reports_unusual_varints_and_reads_them_as_kafka_does() {
        assert_eq!(
            varint(&[0x81, 0x00]),
            Ok(Varint {
                value: 1,
                len: 2,
                fault: Some(Fault::PaddedVarint)
            })
        );
        let excess = varint(&[0xff, 0xff, 0xff, 0xff, 0x7f]).expect("Kafka reads it");
        assert_eq!((excess.value, excess.fault), (u32::MAX, Some(Fault::VarintOverflow)));
        assert_eq!(varint(&[0xff; 6]), Err(StopReason::Fault(Fault::VarintTooLong)));
        let varlong = ByteReader::from_slice(&[0xff; 11]).varlong();
        assert_eq!(varlong, Err(StopReason::Fault(Fault::VarlongTooLong)));
    }

    #[test]
    fn distinguishes_the_end_of_the_frame_from_the_end_of_the_capture() {
        let mut cut_by_sender = ByteReader::new(&[1, 2], 2);
        assert_eq!(
            cut_by_sender.array::<4>(),
            Err(StopReason::Fault(Fault::Truncated { needs: 4, left: 2 }))
        );
        let mut cut_by_capture = ByteReader::new(&[1, 2], 100);
        assert_eq!(cut_by_capture.array::<4>(), Err(StopReason::NotCaptured { needs: 4 }));
        assert_eq!(
            cut_by_capture.bytes(101),
            Err(StopReason::Fault(Fault::Truncated { needs: 101, left: 100 }))
        );
        assert_eq!(cut_by_capture.pos(), 0);
    }

    #[test]
    fn a_limited_reader_cannot_read_past_its_limit() {
        let mut reader = ByteReader::new(&[1, 2, 3, 4], 4);
        assert_eq!(
            reader.with_limit(2, ByteReader::array::<4>),
            Err(StopReason::Fault(Fault::Truncated { needs: 4, left: 2 }))
        );
        assert_eq!(reader.array::<4>(), Ok([1, 2, 3, 4]));
    }
}
