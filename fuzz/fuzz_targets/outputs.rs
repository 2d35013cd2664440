//! See `kraft_testing::fuzz::outputs`.
#![no_main]

use kraft_testing::fuzz::{mutator, outputs};

libfuzzer_sys::fuzz_target!(|input: &[u8]| outputs::run(input));

libfuzzer_sys::fuzz_mutator!(|buffer: &mut [u8], size: usize, max_size: usize, seed: u32| {
    mutator::mutate(buffer, size, max_size, seed, libfuzzer_sys::fuzzer_mutate)
});
