//! See `kraft_fuzz::codecs`.
#![no_main]

use kraft_fuzz::invariants::should_render;

libfuzzer_sys::fuzz_target!(|input: &[u8]| kraft_fuzz::codecs::run(input, should_render(input)));
