//! Rules for the clients of brokers: producers, consumers and tools.

pub mod administration;
pub mod advertised;
pub mod fencing;
pub mod quota;
pub mod reading;
pub mod records;
pub mod refused;
pub mod topics;
