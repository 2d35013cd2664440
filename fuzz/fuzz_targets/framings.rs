//! See `kraft_testing::fuzz::framings`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    kraft_testing::fuzz::framings::run(input);
});
