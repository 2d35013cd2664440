//! The thread that reads ahead, which must keep away from epan.

use std::cell::Cell;
use std::thread::{self, JoinHandle};

/// The usual size of the main thread's stack, in bytes.
const STACK_SIZE: usize = 8 << 20;

thread_local! {
    static IS_OURS: Cell<bool> = const { Cell::new(false) };
}

/// Returns `None` if the process has only one CPU, or if the system refuses a thread.
pub(crate) fn spawn_beside_epan(body: impl FnOnce() + Send + 'static) -> Option<JoinHandle<()>> {
    if thread::available_parallelism().ok()?.get() == 1 {
        return None;
    }
    let builder = thread::Builder::new().name("kraft".into()).stack_size(STACK_SIZE);
    let thread = builder.spawn(move || {
        IS_OURS.set(true);
        avoid_preempting();
        body();
    });
    thread.ok()
}

/// In a debug build: panics on that thread.
#[inline]
#[track_caller]
pub(super) fn assert_epan_thread() {
    debug_assert!(!IS_OURS.get(), "only epan's thread may use this");
}

/// Keeps the current thread from preempting epan's when it wakes up on the same CPU. Its share of a CPU stays the same.
fn avoid_preempting() {
    // SAFETY: the parameter only has numbers, and is valid during the call. If the call fails, the thread keeps its policy.
    #[cfg(target_os = "linux")]
    unsafe {
        libc::sched_setscheduler(0, libc::SCHED_BATCH, &std::mem::zeroed());
    }
}
