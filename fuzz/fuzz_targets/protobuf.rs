//! See `kraft_testing::fuzz::protobuf`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    kraft_testing::fuzz::protobuf::run(input);
});
