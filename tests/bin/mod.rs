//! Tests of the command `kraftshark`.

mod avro;
mod baseline;
#[cfg(target_os = "linux")]
mod capture;
mod clients;
mod cluster;
mod command;
mod decode;
mod encode;
mod explain;
mod extract;
mod framings;
#[cfg(unix)]
mod many_files;
mod messages;
mod protobuf;
mod questions;
mod records;
mod rows;
mod scope;
mod tls;
mod violations;
