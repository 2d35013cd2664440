//! The engine: rules, findings and troubles.

pub mod case;
pub mod finding;
pub mod refused;
pub mod series;
pub mod who;
pub mod wording;
