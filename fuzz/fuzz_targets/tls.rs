//! See `kraft_testing::fuzz::tls`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| kraft_testing::fuzz::tls::run(input));
