//! Tests of the checks and of the engine that judges their findings, with synthetic scenarios and with captures.

mod checks;
mod docs;
mod engine;
