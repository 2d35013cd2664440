//! See `kraft_fuzz::tls`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| kraft_fuzz::tls::run(input));
