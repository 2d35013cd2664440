//! Messages, object trees and records as data, for the library and the command. Nothing here judges them.

pub(crate) mod baseline;
pub mod coordinator_json;
pub(crate) mod decoded;
mod escape;
pub mod message;
pub(crate) mod message_json;
#[path = "../../kraft-protocol/src/object_tree/mod.rs"]
pub(crate) mod object_tree;
pub(crate) mod records;
#[path = "../../kraft-protocol/src/object_tree/value.rs"]
pub mod value;
