//! Rules for connections, and for servers that are not what their clients expect.

pub mod brokers;
pub mod listener;
pub mod path;
pub mod protocol;
mod suspect;
pub mod unanswered;
pub mod unreached;
pub mod versions;
pub mod waiting;
