//! Generates the tables of messages, filters and APIs from the message definitions. `src/schema/mod.rs` includes them.

mod codegen;

use std::path::PathBuf;
use std::{env, fs};

fn main() {
    let tables = codegen::tables(&read("src/schema/around.json"), &read("src/schema/messages.json"));
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR")).join("tables.rs");
    fs::write(out, tables).expect("OUT_DIR can be written");
}

fn read(file: &str) -> String {
    println!("cargo:rerun-if-changed={file}");
    fs::read_to_string(file).unwrap_or_else(|error| panic!("{file}: {error}"))
}
