//! Helpers that the tests share.

pub mod accidents;
#[cfg_attr(
    not(feature = "plugin"),
    allow(dead_code, reason = "the tests of the plugin use more of this module")
)]
pub mod avro;
pub mod batches;
pub mod bombs;
#[cfg_attr(
    not(feature = "plugin"),
    allow(dead_code, reason = "the tests of the plugin use more of this module")
)]
pub mod capture_writer;
pub mod captured;
pub mod command;
pub mod consumer;
pub mod corpus;
pub mod crowds;
pub mod damage;
pub mod dissection;
pub mod edit;
pub mod encapsulation;
pub mod encoder;
pub mod encrypted;
pub mod expert_items;
#[allow(dead_code, reason = "benchmarks use more of this module")]
pub mod fetch_responses;
pub mod findings;
pub mod floods;
pub mod frames;
pub mod fuzz;
pub mod instructions;
pub mod kafka_json;
#[cfg(feature = "plugin")]
pub mod marks;
#[cfg(feature = "plugin")]
pub mod pdml;
pub mod produce;
pub mod produce_v3;
pub mod protocols;
pub mod random;
pub mod recordings;
pub mod registration;
pub mod reports;
pub mod rows;
#[path = "../../crates/kraft-protocol/tests/protocol/samples.rs"]
pub mod samples;
pub mod scenario;
pub mod scenes;
pub mod secrets_capture;
pub mod sections;
pub mod standalone;
pub mod tiling;
pub mod tls_twin;
#[cfg(feature = "plugin")]
pub mod tshark;
#[cfg(feature = "plugin")]
pub mod tshark_output;
pub mod uniform_names;
pub mod work;
#[cfg_attr(
    not(feature = "plugin"),
    allow(dead_code, reason = "the tests of the plugin use more of this module")
)]
pub mod worst_cases;
