//! Tests the library and the `kraftshark` command through their public interfaces.

mod avro;
mod brokers;
#[cfg(target_os = "linux")]
mod capture;
mod clock;
mod command;
mod copies;
mod data_causes;
mod decode;
mod encapsulation;
mod encrypted;
mod example;
mod extreme_values;
mod field;
mod files;
mod health;
mod html;
mod info;
mod latency;
mod mask;
mod messages;
pub(crate) mod narrowing;
mod numbers;
mod old_clients;
mod overview;
pub(crate) mod protocol;
mod readme;
mod rebalances;
mod records;
mod report;
mod tcp;
mod testing_page;
mod timeline;
mod updates;
mod variants;
mod verdict;
