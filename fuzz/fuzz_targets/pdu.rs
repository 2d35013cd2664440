//! See `kraft_fuzz::pdu`.
#![no_main]

use kraft_fuzz::invariants::should_render;

libfuzzer_sys::fuzz_target!(|input: &[u8]| kraft_fuzz::pdu::run(input, should_render(input)));
