//! See `kraft_testing::fuzz::schema_files`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    kraft_testing::fuzz::schema_files::run_proto(input);
});
