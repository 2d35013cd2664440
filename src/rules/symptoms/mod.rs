//! Rules for what can be seen whatever the cause is: requests that are refused or not answered, work that does not advance, and nodes that are
//! out of their cluster. If another rule knows the cause, the report names that.

pub(crate) mod brokers;
pub(crate) mod errors;
pub(crate) mod members;
pub(crate) mod offsets;
mod operations;
pub(crate) mod replicas;
pub(crate) mod requests;
