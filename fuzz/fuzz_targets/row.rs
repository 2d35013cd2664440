//! See `kraft_testing::fuzz::files`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| kraft_testing::fuzz::files::row(input));
