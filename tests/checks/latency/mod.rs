//! Tests of the checks in `src/checks/latency`.

mod backlog;
mod breakdowns;
