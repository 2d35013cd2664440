//! See `kraft_testing::fuzz::capture`.
#![no_main]

use kraft_testing::fuzz::{capture, mutator};

libfuzzer_sys::fuzz_target!(|input: &[u8]| capture::run(input));

libfuzzer_sys::fuzz_mutator!(|buffer: &mut [u8], size: usize, max_size: usize, seed: u32| {
    mutator::mutate(buffer, size, max_size, seed, libfuzzer_sys::fuzzer_mutate)
});
