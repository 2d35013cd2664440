//! The bytes of a packet, which epan calls a `tvb`.

use std::ffi::CStr;
use std::slice;

use super::exception::{Exception, catching};
use super::packet::PacketInfo;
use super::sys;

/// Bytes of the current packet, of which the end may not have been captured.
#[derive(Clone, Copy)]
pub(crate) struct Buffer<'p> {
    pub(super) raw: *mut sys::tvbuff_t,
    captured: &'p [u8],
    length: u32,
}

impl<'p> Buffer<'p> {
    /// # Safety
    /// `raw` must be a buffer that epan keeps for `'p`, and whose bytes do not change.
    #[inline]
    pub(super) unsafe fn new(raw: *mut sys::tvbuff_t) -> Buffer<'p> {
        // SAFETY: as the caller promises. Asking for the captured bytes does not throw.
        unsafe {
            let captured = match sys::tvb_captured_length(raw) {
                0 => &[][..],
                len => slice::from_raw_parts(sys::tvb_get_ptr(raw, 0, len as _), len as usize),
            };
            let length = sys::tvb_reported_length(raw);
            Buffer { raw, captured, length }
        }
    }

    /// The bytes that were captured.
    #[inline]
    pub(crate) const fn captured(self) -> &'p [u8] {
        self.captured
    }

    /// The number of those bytes.
    #[inline]
    pub(crate) const fn captured_length(self) -> u32 {
        self.captured.len() as u32
    }

    /// The number of bytes on the wire.
    #[inline]
    pub(crate) const fn length(self) -> u32 {
        self.length
    }

    /// Whether all bytes were captured.
    #[inline]
    pub(crate) const fn is_whole(self) -> bool {
        self.captured_length() == self.length
    }

    /// A number that no other buffer of this packet has.
    pub(crate) fn id(self) -> usize {
        self.raw.addr()
    }

    /// The first `length` bytes.
    pub(crate) fn start(self, length: u32) -> Result<Buffer<'p>, Exception> {
        // SAFETY: C catches the exception, and a subset lives as long as its buffer.
        unsafe { catching(|caught| sys::kraft_try_subset(self.raw, 0, length, caught)).map(|raw| Buffer::new(raw)) }
    }

    /// The bytes from `start` on.
    pub(crate) fn rest(self, start: u32) -> Result<Buffer<'p>, Exception> {
        // SAFETY: C catches the exception, and a subset lives as long as its buffer.
        unsafe { catching(|caught| sys::kraft_try_rest(self.raw, start, caught)).map(|raw| Buffer::new(raw)) }
    }

    /// Keeps epan from reporting bytes after its end as malformed.
    pub(crate) fn mark_as_fragment(self) {
        // SAFETY: the function only sets a flag.
        unsafe { sys::tvb_set_fragment(self.raw) };
    }

    /// A new buffer with a copy of `captured`, which has `length` bytes on the wire. It is freed with this one.
    pub(crate) fn new_child(self, packet: PacketInfo<'p>, captured: &[u8], length: u32) -> Buffer<'p> {
        let copy = packet.copy_to_pool(captured);
        // epan throws for a length that would be negative.
        let length = length.min(i32::MAX as u32);
        // SAFETY: the copy has that many bytes, and lives as long as the packet.
        unsafe {
            let child = sys::tvb_new_child_real_data(self.raw, copy, captured.len() as _, length as _);
            Buffer::new(child)
        }
    }

    /// Shows the bytes in a further tab of the GUI, and in the hex dump of tshark.
    pub(crate) fn show_as_data_source(self, packet: PacketInfo<'p>, name: &CStr) {
        // SAFETY: the buffer lives as long as the packet, and epan copies the name.
        unsafe { sys::add_new_data_source(packet.raw, self.raw, name.as_ptr()) };
    }
}
