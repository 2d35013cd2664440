//! The fields, subtrees and expert items of the protocol, and which of them are needed.

pub(super) mod aliases;
mod descriptions;
mod registry;

pub(super) use self::descriptions::register;
pub(super) use self::registry::{INTERNAL_ERROR, MARK_ROWS, Registry, registry};
