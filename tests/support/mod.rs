//! What tests share.

pub mod alone;
pub mod batches;
pub mod bombs;
#[cfg_attr(
    not(feature = "plugin"),
    allow(dead_code, reason = "the tests of the plugin need more of it")
)]
pub mod capture_writer;
pub mod captured;
pub mod consumer;
pub mod conversation;
pub mod corpus;
pub mod damage;
pub mod dump;
pub mod encoder;
pub mod encrypted;
#[allow(dead_code, reason = "benchmarks need more of it")]
pub mod fetched;
pub mod floods;
pub mod frames;
pub mod fuzz;
pub mod instructions;
pub mod kafka_json;
pub mod load;
pub mod one_name;
#[cfg(feature = "plugin")]
pub mod pdml;
#[cfg(feature = "plugin")]
pub mod printed;
pub mod produce;
pub mod produce_v3;
pub mod protocols;
pub mod random;
pub mod rows;
pub mod talk;
pub mod tiling;
pub mod told;
#[cfg(feature = "plugin")]
pub mod tshark;
pub mod work;
#[cfg_attr(
    not(feature = "plugin"),
    allow(dead_code, reason = "the tests of the plugin need more of it")
)]
pub mod worst;
