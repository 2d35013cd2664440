//! The plain values in which checks say what they have found: rules, components, sentences and findings.

pub(crate) mod circumstance;
pub(crate) mod component;
pub(crate) mod concerned;
pub(crate) mod finding;
pub(crate) mod frames;
pub(crate) mod hash;
pub(crate) mod join_step;
pub(crate) mod outcomes;
pub(crate) mod period;
pub(crate) mod repeat;
pub(crate) mod rule;
pub(crate) mod sentence;
pub(crate) mod settings;
