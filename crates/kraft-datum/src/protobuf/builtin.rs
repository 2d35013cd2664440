//! The imports that a registry does not return, because its serializers have them built in.

/// The names, numbers and types of each file. A line `== PATH` begins one.
const FILES: &str = include_str!("builtin_types.txt");

/// The path and the text of each file.
pub(crate) fn builtin_files() -> impl Iterator<Item = (&'static str, &'static str)> {
    let sections = FILES.split("== ").skip(1);
    sections.filter_map(|section| section.split_once(char::is_whitespace))
}
