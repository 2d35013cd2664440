//! The executable of the command, whose code is in `crates/kraftshark`.
//!
//! It belongs to this package because cargo only builds a package's own executables for its tests, and many of them
//! compare the command with the plugin.

#![forbid(unsafe_code)]

fn main() -> std::process::ExitCode {
    kraftshark::main()
}
