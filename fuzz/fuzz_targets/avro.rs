//! See `kraft_fuzz::avro`.
#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    kraft_fuzz::avro::run(input);
});
