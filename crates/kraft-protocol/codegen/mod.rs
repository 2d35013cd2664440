//! Generates const tables from the message definitions in `src/schema/*.json`. Part of `build.rs`, not of the crate.

mod definitions;
mod descriptions;
mod emit;
mod naming;
mod overlay;

/// Returns the tables as Rust code. The arguments are the contents of `around.json` and `messages.json`.
///
/// # Panics
/// If the definitions contradict themselves or the overlay. That fails the build.
pub fn tables(framing_json: &str, messages_json: &str) -> String {
    let mut messages = definitions::parse(framing_json, "around.json");
    messages.extend(definitions::parse(messages_json, "messages.json"));
    emit::tables(messages)
}
