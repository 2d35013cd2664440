//! The one engine. A [rule](rule::Rule) runs on a message, on an event of a connection, or at the end ([`check`]). Whatever it
//! is about, it tells its [`reporter`] a [`sentence`]. The [`journal`] counts that as a [`problem`], which is open until the
//! same party reaches its goal.

pub mod check;
pub(crate) mod frames;
pub(crate) mod journal;
pub mod problem;
pub mod reporter;
pub mod rule;
pub mod sentence;
mod settings;
pub mod subject;
pub(crate) mod violation;
