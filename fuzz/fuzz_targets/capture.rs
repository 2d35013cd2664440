//! See `kraft_fuzz::capture`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| kraft_fuzz::capture::run(input));
