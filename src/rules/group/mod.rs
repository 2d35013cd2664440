//! Rules for groups of consumers: why a member has left, does not get in, or falls behind.

mod case;
pub mod joining;
pub mod lag;
pub mod leaving;
