//! The list of steps that paint a packet, which `steps.c` carries out inside one `TRY`.
//!
//! A step names its items and buffers by their numbers, because they may not exist yet. The list is run whenever it is full, and
//! the numbers stay valid. After an exception, all further steps are dropped.

use std::ffi::c_void;
use std::ptr;

use super::exception::{Exception, NOT_THROWN};
use super::sys;
use super::text::without_nul;

/// The number of steps after which the list is run. They and their data then still fit the processor's first cache.
const MAX_STEPS: usize = 128;
/// The usual room for their texts and bytes.
const DATA_BYTES: usize = 8 << 10;
/// Longer bytes are not copied. The list is run at once instead, while they are still borrowed.
const MAX_COPIED_BYTES: usize = 512;

/// The number of the tree that the dissector has got.
pub(super) const TREE: u32 = 0;
/// The number of its bytes.
pub(super) const BYTES: u32 = 1;
/// The number for the result of a step that makes nothing.
const UNUSED: u32 = 2;

/// A step of this kind on an item, with nothing else set.
#[inline]
pub(super) const fn step(kind: sys::kraft_step_kind, item: u32) -> sys::kraft_step {
    sys::kraft_step {
        kind,
        id: 0,
        item,
        tvb: BYTES,
        result: UNUSED,
        start: 0,
        length: 0,
        data_length: 0,
        data: ptr::null(),
        value: sys::kraft_step__bindgen_ty_1 { integer: 0 },
    }
}

/// The steps that wait, and the results of those before them. Its memory is used again for the next PDU.
pub(super) struct StepList {
    steps: Vec<sys::kraft_step>,
    /// What the steps point to. It never grows while any waits.
    data: Vec<u8>,
    /// The item or buffer with each number.
    results: Vec<*mut c_void>,
    next_number: u32,
    packet: *mut sys::packet_info,
    caught: sys::kraft_exception,
}

impl Default for StepList {
    fn default() -> StepList {
        StepList {
            steps: Vec::with_capacity(MAX_STEPS),
            data: Vec::with_capacity(DATA_BYTES),
            results: vec![ptr::null_mut(); MAX_STEPS],
            next_number: 0,
            packet: ptr::null_mut(),
            caught: NOT_THROWN,
        }
    }
}

impl StepList {
    /// Empties the list for a packet.
    ///
    /// # Safety
    /// The pointers must be those of one packet, and live as long as steps are added. `tree` may be null. Each step must have
    /// the members that `steps.c` reads for its kind, and only numbers that this list has returned since.
    #[inline]
    pub(super) unsafe fn begin(
        &mut self,
        packet: *mut sys::packet_info,
        tree: *mut sys::proto_tree,
        bytes: *mut sys::tvbuff_t,
    ) {
        self.steps.clear();
        self.data.clear();
        self.results[..=BYTES as usize].copy_from_slice(&[tree.cast(), bytes.cast()]);
        (self.next_number, self.packet, self.caught) = (UNUSED + 1, packet, NOT_THROWN);
    }

    /// The number for a new item or buffer.
    #[inline]
    pub(super) const fn new_number(&mut self) -> u32 {
        self.next_number += 1;
        self.next_number - 1
    }

    #[inline]
    pub(super) fn push(&mut self, step: sys::kraft_step) {
        self.steps.push(step);
        if self.steps.len() == MAX_STEPS {
            self.run();
        }
    }

    /// Adds a step with a copy of a text.
    #[inline]
    pub(super) fn push_text(&mut self, mut step: sys::kraft_step, text: &str) {
        // SAFETY: the pointer and the length are those of the text.
        if !unsafe { libc::memchr(text.as_ptr().cast(), 0, text.len()) }.is_null() {
            return self.push_escaped(step, text);
        }
        step.data = self.reserve(text.len() + 1);
        self.data.extend_from_slice(text.as_bytes());
        self.data.push(0);
        self.push(step);
    }

    #[cold]
    fn push_escaped(&mut self, step: sys::kraft_step, text: &str) {
        self.push_text(step, &without_nul(text));
    }

    pub(super) fn push_bytes(&mut self, mut step: sys::kraft_step, bytes: &[u8]) {
        step.data_length = bytes.len() as u32;
        if bytes.len() > MAX_COPIED_BYTES {
            step.data = bytes.as_ptr().cast();
            self.steps.push(step);
            return self.run();
        }
        step.data = self.reserve(bytes.len());
        self.data.extend_from_slice(bytes);
        self.push(step);
    }

    /// Adds a step with a copy of a struct of epan.
    pub(super) fn push_struct<T: Copy>(&mut self, mut step: sys::kraft_step, value: T) {
        let room = size_of::<T>() + align_of::<T>();
        let start = self.reserve(room).cast::<u8>().cast_mut();
        self.data.resize(self.data.len() + room, 0);
        // SAFETY: the room is enough for the padding and the value. Only C reads it.
        unsafe {
            let place = start.add(start.align_offset(align_of::<T>())).cast::<T>();
            place.write(value);
            step.data = place.cast();
        }
        self.push(step);
    }

    /// Makes room for `len` further bytes of data, and returns where they will be.
    #[inline]
    fn reserve(&mut self, len: usize) -> *const c_void {
        if self.data.capacity() - self.data.len() < len {
            self.run();
            self.data.reserve(len);
        }
        self.data.as_mut_ptr().wrapping_add(self.data.len()).cast()
    }

    /// Carries out the steps that wait.
    pub(super) fn run(&mut self) {
        if self.results.len() < self.next_number as usize {
            self.results.resize(2 * self.next_number as usize, ptr::null_mut());
        }
        if self.caught.code == 0 && !self.steps.is_empty() {
            let (steps, results) = (self.steps.as_ptr(), self.results.as_mut_ptr());
            // SAFETY: as promised to `begin`. Each number is in the array, and its step has run before any that uses it.
            unsafe { sys::kraft_run_steps(steps, self.steps.len(), results, self.packet, &raw mut self.caught) };
        }
        self.steps.clear();
        self.data.clear();
    }

    /// Carries out the steps that wait, and returns the first exception of any step.
    #[inline]
    pub(super) fn complete(&mut self) -> Result<(), Exception> {
        if !self.steps.is_empty() {
            self.run();
        }
        Exception::check(self.caught)
    }

    /// The item or buffer with a number. The list must be [complete](Self::complete).
    pub(super) fn result<T>(&self, number: u32) -> *mut T {
        self.results[number as usize].cast()
    }

    /// Gives a number to a buffer that no step has made, or ends the painting with the exception that has prevented it.
    pub(super) fn adopt(&mut self, buffer: Result<*mut sys::tvbuff_t, Exception>) -> u32 {
        let number = self.new_number();
        self.run();
        match buffer {
            Ok(buffer) => self.results[number as usize] = buffer.cast(),
            Err(exception) => self.caught = exception.0,
        }
        number
    }
}
