//! The exit statuses of a command that has run to its end.

/// The exit status with `--check` if there is a problem, and of `decode` for a malformed message.
pub(crate) const EXIT_PROBLEMS: u8 = 1;
/// The exit status if a file cannot be read or written. clap uses the same one for wrong usage.
pub(crate) const EXIT_FAILURE: u8 = 2;
/// The exit status with `--check` if some traffic could not be read, or there is no Kafka traffic. The exports use the
/// same status in these cases, and `decode` uses it if some bytes could not be checked.
pub(crate) const EXIT_INCOMPLETE: u8 = 3;
/// The exit status of `capture --check` if the program has not succeeded, whatever the report says.
#[cfg(target_os = "linux")]
pub(crate) const EXIT_PROGRAM_FAILED: u8 = 4;
