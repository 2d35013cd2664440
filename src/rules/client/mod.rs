//! Rules for the clients of brokers: producers, consumers and tools.

pub(crate) mod advertised;
pub(crate) mod coordinator;
pub(crate) mod errors;
pub(crate) mod fencing;
pub(crate) mod losses;
mod operations;
pub(crate) mod outdated;
pub(crate) mod quota;
pub(crate) mod reading;
pub(crate) mod records;
pub(crate) mod topics;
pub(crate) mod unexplained;
pub(crate) mod wrong_address;
