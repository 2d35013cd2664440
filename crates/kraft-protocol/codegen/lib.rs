//! Generates const tables and typed views from the message definitions in `src/schema/*.json` of kraft-protocol, whose
//! `build.rs` calls this.

mod common_views;
mod definitions;
mod descriptions;
mod emit;
mod naming;
mod overlay;
mod types;
mod views;

/// Returns the name and the code of each file. `read` returns the content of a file in `src/schema`.
///
/// # Panics
/// If the definitions contradict themselves or the overlay. That fails the build.
pub fn files(read: impl Fn(&str) -> String) -> [(&'static str, String); 2] {
    let mut messages = definitions::parse(&read("framing.json"), "framing.json");
    messages.extend(definitions::parse(&read("messages.json"), "messages.json"));
    let generated = definitions::parse_generated(&read("generated.json"));
    let descriptions = descriptions::Descriptions::parse(&read("descriptions.txt"));
    let purposes = descriptions::purpose_rows(&read("purposes.txt"));
    emit::sort(&mut messages);
    [
        ("tables.rs", emit::tables(&messages, generated, descriptions, &purposes)),
        ("views.rs", views::views(&messages)),
    ]
}
