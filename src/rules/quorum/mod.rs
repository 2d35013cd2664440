//! Rules for the quorum of controllers, and for nodes that read its metadata log.

mod context;
pub(crate) mod election;
pub(crate) mod endpoints;
pub(crate) mod fetch;
pub(crate) mod lag;
pub(crate) mod leader_id;
mod lost_log;
pub(crate) mod releases;
pub(crate) mod voter_errors;
pub(crate) mod voters;
