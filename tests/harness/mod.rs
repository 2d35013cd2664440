//! Runs the programs that this package builds, and reads their output. All other helpers are in the crate `kraft-testing`.

pub(crate) mod command;
pub(crate) mod instructions;
#[cfg(feature = "plugin")]
pub(crate) mod marks;
#[cfg(feature = "plugin")]
pub(crate) mod pdml;
#[cfg(feature = "plugin")]
pub(crate) mod tshark;
#[cfg(feature = "plugin")]
pub(crate) mod tshark_output;
