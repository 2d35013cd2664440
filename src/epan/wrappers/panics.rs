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

/// For tests: panics in a debug build if `KRAFT_TEST_PANIC` is set and the bytes contain `trigger`.
#[inline]
pub(crate) fn panic_for_test(captured: &[u8], trigger: &[u8]) {
    static IS_ENABLED: LazyLock<bool> = LazyLock::new(|| env::var_os("KRAFT_TEST_PANIC").is_some());
    if cfg!(debug_assertions) && *IS_ENABLED {
        let is_triggered = captured.windows(trigger.len()).any(|window| window == trigger);
        assert!(!is_triggered, "as asked");
    }
}
