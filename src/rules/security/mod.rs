//! Rules for TLS, logins and rights.

pub mod access;
pub mod sasl;
pub mod tls;
