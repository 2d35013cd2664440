//! Generates const tables and typed views from the message definitions in `src/schema/*.json`. Part of `build.rs`.

mod common_views;
mod definitions;
mod descriptions;
mod emit;
mod naming;
mod overlay;
mod views;

/// Returns the name and the code of each file. The arguments are the contents of `around.json` and `messages.json`.
///
/// # Panics
/// If the definitions contradict themselves or the overlay. That fails the build.
pub fn files(framing_json: &str, messages_json: &str) -> [(&'static str, String); 2] {
    let mut messages = definitions::parse(framing_json, "around.json");
    messages.extend(definitions::parse(messages_json, "messages.json"));
    emit::sort(&mut messages);
    [
        ("tables.rs", emit::tables(&messages)),
        ("views.rs", views::views(&messages)),
    ]
}
