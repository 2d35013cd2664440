//! Rules for the quorum of controllers, and for nodes that read its metadata log.

mod case;
pub mod election;
pub mod endpoints;
pub mod fetch;
pub mod lag;
pub mod releases;
pub mod voter_refusals;
pub mod voters;
