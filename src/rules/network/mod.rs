//! Rules for connections, and for servers that are not what their clients expect.

pub mod clients;
pub mod controllers;
pub mod listener;
pub mod protocol;
pub mod versions;
