//! Tests of the faults in the bytes of a message.

pub mod fault;
