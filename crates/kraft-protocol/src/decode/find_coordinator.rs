//! The keys of a FindCoordinator request: a single one up to v3, and a batch since v4 (KIP-699).

use crate::views::FindCoordinatorRequest;

/// The keys of any type in a FindCoordinator request.
pub fn requested_keys(request: FindCoordinatorRequest<'_>) -> impl Iterator<Item = &[u8]> {
    request.key().into_iter().chain(request.coordinator_keys())
}
