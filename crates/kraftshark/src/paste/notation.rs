//! The values of `--notation`, each of which settles something that the text may leave open.

use clap::ValueEnum;

/// How the bytes of an input are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Notation {
    /// The bytes themselves, not text
    Raw,
    /// Hex digits without offsets, or a list of hex numbers
    Hex,
    /// A list of decimal numbers
    Decimal,
    /// A hex dump with offsets, whose bytes are in order
    Dump,
    /// A dump of little-endian words, as from hexdump without -C
    Swapped,
    /// A string in which \012 is one byte in octal, as in C, Go and Python
    C,
    /// A string in which \012 is a zero byte and two digits
    Rust,
    /// A string in which each character is one byte, not UTF-8
    Latin1,
}
