//! Rules for connections, and for servers that are not what their clients expect.

pub(crate) mod brokers;
pub(crate) mod cut;
pub(crate) mod encrypted;
pub(crate) mod listener;
pub(crate) mod path;
pub mod protocol;
pub(crate) mod proxy_header;
mod suspect;
pub(crate) mod unanswered;
pub(crate) mod unreached;
pub(crate) mod versions;
pub(crate) mod waiting;
