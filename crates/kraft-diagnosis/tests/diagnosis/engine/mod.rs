//! Tests of the engine: the expert log, status and folding.

mod consistency;
mod earned;
mod eviction;
mod hiding;
mod incidents;
mod log;
mod past;
mod problems;
mod statements;
mod status;
mod times;
mod variants;
mod verdicts;
