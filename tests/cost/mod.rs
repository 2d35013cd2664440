//! Tests the cost of the analysis, in instructions and bytes. No test measures time.

mod decoder;
mod hostile;
#[cfg(feature = "plugin")]
mod hostile_plugin;
#[cfg(feature = "plugin")]
mod plugin;
