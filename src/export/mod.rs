//! Messages, object trees and records as data, for the library and the command. Nothing here judges them.

pub(crate) mod baseline;
pub mod coordinator_json;
pub(crate) mod decoded;
mod escape;
pub mod message;
pub(crate) mod message_json;
pub(crate) mod object_tree;
pub(crate) mod records;
pub mod value;
