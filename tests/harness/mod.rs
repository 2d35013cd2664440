//! Runs the programs that this package builds, and reads their output. All other helpers are in the crate `kraft-testing`.

pub mod command;
pub mod instructions;
#[cfg(feature = "plugin")]
pub mod marks;
#[cfg(feature = "plugin")]
pub mod pdml;
#[cfg(feature = "plugin")]
pub mod tshark;
#[cfg(feature = "plugin")]
pub mod tshark_output;
