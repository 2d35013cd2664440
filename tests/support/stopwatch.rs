//! The CPU time of a test. Unlike the time of day, it does not count what other tests and programs do meanwhile.

use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};

/// What some work returns, and the CPU time that this thread has taken for it.
pub fn timed<T>(work: impl FnOnce() -> T) -> (T, Duration) {
    let now = || Duration::try_from(clock_gettime(ClockId::ThreadCPUTime)).expect("it is not negative");
    let began = now();
    let result = work();
    (result, now() - began)
}
