//! What the program can ask for.
//!
//! Wireshark can show anything at any time, but the output of tshark is fixed when it starts. `dissect/needs.rs` decides with
//! the help of this file what is painted of each PDU.

use std::env;
use std::sync::LazyLock;

use kraft_state::Frontend;

use super::command_line::TsharkOptions;
use crate::epan::wrappers::program::is_tshark;
use crate::epan::wrappers::{HeaderField, Registered};

/// The options of this process; `None` unless it is tshark.
pub(crate) static TSHARK: LazyLock<Option<TsharkOptions>> = LazyLock::new(|| {
    let arguments = env::args_os().map(|argument| argument.to_string_lossy().into_owned());
    is_tshark().then(|| TsharkOptions::parse(arguments))
});

/// Whether this process is tshark, and prints no fields with `-e`.
pub(crate) fn is_tshark_without_printed_fields() -> bool {
    TSHARK.as_ref().is_some_and(|options| options.printed_fields.is_empty())
}

/// Whether this process is tshark, and may print the bytes that an item covers.
pub(crate) fn prints_bytes_of_items() -> bool {
    TSHARK.as_ref().is_some_and(TsharkOptions::prints_bytes_of_items)
}

/// Whether a value of this many bytes, with this many JSON values in it, goes to the JSON dissector. In tshark, a large one
/// only does if a filter, a column, a script or an option names that protocol or one of its fields.
pub(crate) fn wants_json(bytes: usize, values: usize, is_referenced: bool) -> bool {
    /// The items of the JSON dissector multiply the output by eight.
    const MAX_BYTES: usize = 64 << 10;
    /// The time of `-T ek` grows with the square of the number of items.
    const MAX_VALUES_IN_EK: usize = 1000;

    let Some(options) = &*TSHARK else { return true };
    let is_large = bytes > MAX_BYTES || (options.format == "ek" && values > MAX_VALUES_IN_EK);
    if !is_large {
        return true;
    }
    let mut names = options.detailed_protocols.iter().chain(&options.printed_fields);
    is_referenced || names.any(|name| name.split('.').next() == Some("json"))
}

/// Whether a display filter has the name of a field.
pub(crate) fn has_field(filter: &str, name: &str) -> bool {
    let mut words = filter.split(|c: char| !c.is_ascii_alphanumeric() && c != '.' && c != '_');
    words.any(|word| word == name)
}

/// The kind of this program.
pub(crate) fn frontend() -> Frontend {
    if TSHARK.is_some() {
        Frontend::CommandLine
    } else {
        Frontend::Gui
    }
}

/// Whether this program may dissect a frame again after it has read the whole file.
pub(crate) fn has_later_passes() -> bool {
    TSHARK.as_ref().is_none_or(|options| options.has_two_passes)
}

/// Whether this process is known to be `tshark -2`.
pub(crate) fn has_second_pass() -> bool {
    TSHARK
        .as_ref()
        .is_some_and(|options| options.has_two_passes && !options.are_unknown)
}

/// Marks the fields that tshark prints with `-e` as referenced, which it does itself from version 4.4 on. Returns whether its
/// options read nothing else of the tree than referenced fields.
pub(crate) fn reference_printed_fields() -> bool {
    /// Those that this plugin may add or have added, and those that need TCP's items.
    static FIELDS: Registered<Vec<HeaderField>> = Registered::new();

    let Some(options) = &*TSHARK else { return false };
    let fields = FIELDS.get_or_init(|| {
        let names = options.printed_fields.iter();
        let matters = |name: &&String| {
            let protocol = name.split('.').next();
            *name == "frame.protocols" || matches!(protocol, Some("kraft" | "kafka" | "json" | "_ws" | "tcp" | "mptcp"))
        };
        names
            .filter(matters)
            .filter_map(|name| HeaderField::by_name(name))
            .collect()
    });
    for field in fields {
        field.reference();
    }
    !options.printed_fields.is_empty() && !options.may_read_everything
}
