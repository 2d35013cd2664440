//! See `kraft_testing::fuzz::opening`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| kraft_testing::fuzz::opening::run(input));
