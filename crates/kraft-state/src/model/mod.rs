//! The data of the state, and the methods that need nothing but that data. No code here knows the state as a whole.
//!
//! Each part of the state has a folder. All may use [`ids`] and [`occurrences`], and each may only use the folders before
//! it in this order: [`capture`], [`latency`], [`endpoint`], [`timeline`], [`connection`], [`cluster`], [`image`],
//! [`client`], [`partition`], [`ledger`], [`group`].

pub(crate) mod capture;
pub(crate) mod client;
pub(crate) mod cluster;
pub(crate) mod connection;
pub(crate) mod endpoint;
pub(crate) mod evicted;
pub(crate) mod group;
pub(crate) mod ids;
pub(crate) mod image;
pub(crate) mod latency;
pub(crate) mod ledger;
pub(crate) mod occurrences;
pub(crate) mod partition;
pub(crate) mod timeline;
