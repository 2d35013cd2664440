//! Enters requests, responses and closed connections into the [ledger](crate::Ledger).

mod answered;
mod appended;
mod fetched;
mod following;
mod groups;
mod originals;
mod placement;
mod sent;
mod unanswered;

pub(super) use self::answered::on_produce_response;
pub(super) use self::fetched::{on_fetch_response, on_watermark};
pub(super) use self::following::retire_clients;
pub(super) use self::groups::{GroupEntry, on_group_commit, on_group_fetch, on_stored_offsets};
pub(super) use self::sent::{SentRequest, on_produce_request};
