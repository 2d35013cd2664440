//! The questions about the whole [`State`](crate::State), by subject. The checks, the report and the updates ask them.
//!
//! A question that needs only one part of the state is a method of that part, in `model`.

mod activity;
pub(crate) mod balance;
mod broker;
mod byte_account;
pub(crate) mod capture;
mod client;
mod cluster;
mod connection;
pub(crate) mod consumer_lag;
pub(crate) mod departed;
mod endpoint;
mod eviction;
mod group;
mod hosts;
pub(crate) mod image;
mod ledger;
pub(crate) mod member_fetches;
mod partition;
mod quorum;
pub mod raft;
mod settlement;
pub(crate) mod status;
pub(crate) mod unidentified;
pub(crate) mod waits;
