//! Generates code from the message definitions: the tables of `src/schema/mod.rs`, and the types of `src/views.rs`.

use std::path::PathBuf;
use std::{env, fs};

fn main() {
    let files = kraft_codegen::files(read);
    let out = PathBuf::from(env::var_os("OUT_DIR").expect("cargo sets OUT_DIR"));
    for (name, code) in files {
        fs::write(out.join(name), code).expect("OUT_DIR can be written");
    }
}

fn read(name: &str) -> String {
    let file = format!("src/schema/{name}");
    println!("cargo:rerun-if-changed={file}");
    fs::read_to_string(&file).unwrap_or_else(|error| panic!("{file}: {error}"))
}
