//! See `kraft_testing::fuzz::batches`.
#![no_main]

use kraft_testing::fuzz::invariants::should_render;

libfuzzer_sys::fuzz_target!(|input: &[u8]| kraft_testing::fuzz::batches::run(input, should_render(input)));
