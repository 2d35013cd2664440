//! The list of steps that paint a packet, which `steps.c` carries out inside one `TRY`.
//!
//! A step names its items and buffers by their numbers, because they may not exist yet. The list is run whenever it is full, and
//! the numbers stay valid. After an exception, all further steps are dropped. A list without a packet only grows: it belongs to a
//! [`Script`](super::Script).

use std::ffi::c_void;
use std::ptr;

use super::exception::{Exception, NOT_THROWN};
use super::sys;
use super::text::without_nul;

/// The number of steps after which the list is run. They and their data then still fit the processor's first cache.
const MAX_STEPS: usize = 128;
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
        data_start: 0,
        data_length: 0,
        value: sys::kraft_step__bindgen_ty_1 { integer: 0 },
    }
}

/// The packet on which steps are carried out, and their results.
#[derive(Default)]
pub(super) struct Target {
    /// Null if steps are only recorded.
    packet: *mut sys::packet_info,
    /// The item or buffer with each number.
    results: Vec<*mut c_void>,
    caught: sys::kraft_exception,
}

impl Target {
    /// # Safety
    /// The pointers must be those of one packet, and live as long as steps are run. `tree` may be null.
    #[inline]
    pub(super) unsafe fn begin(
        &mut self,
        packet: *mut sys::packet_info,
        tree: *mut sys::proto_tree,
        bytes: *mut sys::tvbuff_t,
    ) {
        self.make_room(UNUSED + 1);
        self.results[..=BYTES as usize].copy_from_slice(&[tree.cast(), bytes.cast()]);
        (self.packet, self.caught) = (packet, NOT_THROWN);
    }

    #[inline]
    fn make_room(&mut self, numbers: u32) {
        if self.results.len() < numbers as usize {
            self.results.resize(2 * numbers as usize, ptr::null_mut());
        }
    }

    /// Carries out steps, unless an earlier one has thrown.
    ///
    /// # Safety
    /// The target must have a packet. Each step must have the members that `steps.c` reads for its kind, with its part of `data`.
    /// Its numbers must be below `numbers`, and those that it reads must be results of earlier steps on this packet.
    #[inline]
    pub(super) unsafe fn run(&mut self, steps: &[sys::kraft_step], data: &[u8], numbers: u32) {
        self.make_room(numbers);
        if self.caught.code == 0 && !steps.is_empty() {
            let (data, results) = (data.as_ptr().cast(), self.results.as_mut_ptr());
            let caught = &raw mut self.caught;
            // SAFETY: as the caller promises.
            unsafe { sys::kraft_run_steps(steps.as_ptr(), steps.len(), data, results, self.packet, caught) };
        }
    }

    /// The first exception of any step.
    #[inline]
    pub(super) const fn check(&self) -> Result<(), Exception> {
        Exception::check(self.caught)
    }

    /// The item or buffer with a number. Its step must have run.
    pub(super) fn result<T>(&self, number: u32) -> *mut T {
        self.results[number as usize].cast()
    }
}

/// The steps that wait. Its memory is used again for the next PDU.
///
/// Only `painting.rs` adds steps, and each is as [`Target::run`] requires.
#[derive(Default)]
pub(super) struct StepList {
    pub(super) steps: Vec<sys::kraft_step>,
    /// The texts and bytes of the steps.
    pub(super) data: Vec<u8>,
    pub(super) next_number: u32,
    pub(super) target: Target,
}

impl StepList {
    /// Begins the numbers of a PDU or frame.
    #[inline]
    pub(super) const fn begin(&mut self) {
        self.next_number = UNUSED + 1;
    }

    #[inline]
    pub(super) fn clear(&mut self) {
        self.steps.clear();
        self.data.clear();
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
        step.data_start = self.copy(text.as_bytes());
        self.data.push(0);
        self.push(step);
    }

    #[cold]
    fn push_escaped(&mut self, step: sys::kraft_step, text: &str) {
        self.push_text(step, &without_nul(text));
    }

    pub(super) fn push_bytes(&mut self, mut step: sys::kraft_step, bytes: &[u8]) {
        step.data_length = bytes.len() as u32;
        if bytes.len() > MAX_COPIED_BYTES && !self.target.packet.is_null() {
            self.run();
            // SAFETY: there is a packet, and the bytes are the data of the step.
            return unsafe { self.target.run(&[step], bytes, self.next_number) };
        }
        step.data_start = self.copy(bytes);
        self.push(step);
    }

    /// Adds a step with a copy of a struct of epan.
    pub(super) fn push_struct<T: Copy>(&mut self, mut step: sys::kraft_step, value: T) {
        let start = self.data.len();
        self.data.resize(start + size_of::<T>(), 0);
        // SAFETY: there is room for the value. Its padding may be undefined, but only C reads the data.
        unsafe { self.data.as_mut_ptr().add(start).cast::<T>().write_unaligned(value) };
        step.data_start = start.try_into().expect("a list has less than 4 GB");
        self.push(step);
    }

    /// Adds bytes to the data, and returns their offset.
    #[inline]
    fn copy(&mut self, bytes: &[u8]) -> u32 {
        let start = self.data.len().try_into().expect("a list has less than 4 GB");
        self.data.extend_from_slice(bytes);
        start
    }

    /// Carries out the steps that wait, if there is a packet.
    pub(super) fn run(&mut self) {
        if !self.target.packet.is_null() {
            // SAFETY: there is a packet, and the list has given the steps their numbers and their data.
            unsafe { self.target.run(&self.steps, &self.data, self.next_number) };
            self.clear();
        }
    }

    /// Gives a number to a buffer that no step has made, or ends the painting with the exception that has prevented it.
    pub(super) fn adopt(&mut self, buffer: Result<*mut sys::tvbuff_t, Exception>) -> u32 {
        let number = self.new_number();
        self.run();
        match buffer {
            Ok(buffer) => self.target.results[number as usize] = buffer.cast(),
            Err(exception) => self.target.caught = exception.0,
        }
        number
    }
}
