//! See `kraft_testing::fuzz::avro`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    kraft_testing::fuzz::avro::run(input);
});
