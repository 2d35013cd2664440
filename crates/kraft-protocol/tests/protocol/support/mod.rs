//! The helpers that these tests share with those of the root package, and with the fuzz targets.

#[path = "../../../../../tests/support/avro.rs"]
pub mod avro;
pub mod avro_generator;
#[path = "../../../../../fuzz/src/avro.rs"]
pub mod fuzz_avro;
#[path = "../../../../../tests/support/random.rs"]
pub mod random;
