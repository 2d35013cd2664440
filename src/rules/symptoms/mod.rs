//! Rules for the end of the capture: what should have happened, and has not. If another rule knows the cause, the report names that.

pub(crate) mod brokers;
pub(crate) mod calls;
