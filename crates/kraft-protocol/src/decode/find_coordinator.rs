//! The keys of a FindCoordinator request: a single one up to v3, and a batch since v4 (KIP-699).

use crate::bytes::StructView;
use crate::schema::messages::FIND_COORDINATOR_REQUEST;

/// The keys of any type in a FindCoordinator request.
pub fn requested_keys<'a>(request: &StructView<'a>) -> impl Iterator<Item = &'a [u8]> + use<'a> {
    const SINGLE_KEY: u16 = FIND_COORDINATOR_REQUEST.ord("Key");
    const BATCHED_KEYS: u16 = FIND_COORDINATOR_REQUEST.ord("CoordinatorKeys");

    let batched = request.values(BATCHED_KEYS).filter_map(|key| key.text());
    request.text(SINGLE_KEY).into_iter().chain(batched)
}
