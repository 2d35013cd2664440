//! Keeps panics from reaching C, where they would abort Wireshark.

use std::env;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::LazyLock;

/// Runs the body of an entry point. Returns `None` if it panics, which is a bug in the plugin.
///
/// The state may be incomplete after a panic, but it is still valid, so only the current packet or table is affected.
#[inline]
pub(crate) fn catch_panic<T>(body: impl FnOnce() -> T) -> Option<T> {
    catch_unwind(AssertUnwindSafe(body)).ok()
}

/// For tests: whether this is a debug build, `KRAFT_TEST_PANIC` is set, and the bytes contain `trigger`.
#[inline]
pub(crate) fn is_asked_by_test(captured: &[u8], trigger: &[u8]) -> bool {
    static IS_ENABLED: LazyLock<bool> = LazyLock::new(|| env::var_os("KRAFT_TEST_PANIC").is_some());
    cfg!(debug_assertions) && *IS_ENABLED && captured.windows(trigger.len()).any(|window| window == trigger)
}

/// Panics if that is so.
#[inline]
pub(crate) fn panic_for_test(captured: &[u8], trigger: &[u8]) {
    assert!(!is_asked_by_test(captured, trigger), "as asked");
}
