//! Generates const tables from the facts files. Part of `build.rs`, not of the crate.

mod emit;
mod facts;
mod naming;
mod overlay;
mod words;

/// Returns the tables as Rust code. The arguments are the contents of the facts files.
pub fn tables(around: &str, messages: &str) -> String {
    let mut all = facts::read(around, "around.json");
    all.extend(facts::read(messages, "messages.json"));
    emit::tables(all)
}
