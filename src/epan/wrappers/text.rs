//! Converts texts and times between Rust and C.

use std::ffi::{CStr, CString, c_char, c_int};

use super::sys;

/// A text for C. A NUL inside it, which Kafka's strings may contain, is replaced with U+2400 (SYMBOL FOR NULL).
pub(super) fn c_string(text: &str) -> CString {
    CString::new(without_nul(text)).unwrap_or_default()
}

#[cold]
pub(super) fn without_nul(text: &str) -> String {
    text.replace('\0', "\u{2400}")
}

/// A text that is never freed, because epan keeps the pointer.
pub(super) fn leak(text: &str) -> *const c_char {
    c_string(text).into_raw()
}

/// A copy that epan frees when it ends, after all its protocols and dissectors.
pub(super) fn epan_string(text: &str) -> *const c_char {
    let text = c_string(text);
    // SAFETY: the pointer and the length are those of the text with its NUL.
    unsafe { sys::wmem_memdup(sys::wmem_epan_scope(), text.as_ptr().cast(), text.count_bytes() + 1).cast() }
}

/// A copy that C frees with `g_free`.
pub(super) fn glib_string(text: &str) -> *mut c_char {
    // SAFETY: the text ends with NUL.
    unsafe { sys::g_strdup(c_string(text).as_ptr()) }
}

/// A text of C, which is empty for null.
///
/// # Safety
/// `text` must be null or end with NUL, and must not change while the result is used.
pub(super) unsafe fn borrow<'a>(text: *const c_char) -> &'a CStr {
    if text.is_null() {
        return c"";
    }
    // SAFETY: as the caller promises.
    unsafe { CStr::from_ptr(text) }
}

/// A copy of a text of C, which is empty for null.
///
/// # Safety
/// `text` must be null or end with NUL.
pub(super) unsafe fn copy(text: *const c_char) -> String {
    // SAFETY: as the caller promises.
    unsafe { borrow(text) }.to_string_lossy().into_owned()
}

/// Reads a `gboolean` or a `bool`.
#[inline]
pub(super) fn is_set(flag: impl Into<c_int>) -> bool {
    flag.into() != 0
}

const NANOS_PER_SECOND: i64 = 1_000_000_000;

/// Converts nanoseconds to epan's type for times and durations.
pub(super) fn to_nstime(nanos: i64) -> sys::nstime_t {
    sys::nstime_t {
        secs: nanos.div_euclid(NANOS_PER_SECOND),
        nsecs: nanos.rem_euclid(NANOS_PER_SECOND) as c_int,
    }
}

/// A pcapng file can have times beyond the year 2262, whose nanoseconds would overflow.
#[inline]
pub(super) fn to_nanos(time: sys::nstime_t) -> i64 {
    const MAX_SECONDS: i64 = i64::MAX / NANOS_PER_SECOND - 3;
    time.secs.clamp(-MAX_SECONDS, MAX_SECONDS) * NANOS_PER_SECOND + i64::from(time.nsecs)
}
