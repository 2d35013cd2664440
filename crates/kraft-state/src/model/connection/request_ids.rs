//! The group ids and transactional ids of requests. Most responses do not repeat them, but filters and checks need them there.

use foldhash::HashSet;
use kraft_protocol::util::{Name, NameKind, NameTable, PduId, SearchCursor, truncate_name};
use kraft_protocol::views::{AddPartitionsToTxnRequest, AnyMessage, FindCoordinatorRequest, View};

use crate::facts::metadata::coordinator_keys;

/// The ids in all requests, as names of the kinds [`NameKind::Group`] and [`NameKind::Id`].
///
/// Ids in arrays are left out, except for the keys of FindCoordinator: the response has the same arrays.
#[derive(Debug, Default)]
pub struct RequestIds {
    /// Each id with its request, in capture order.
    entries: Vec<(PduId, Name)>,
    /// The position at which the last search in `entries` ended.
    cursor: SearchCursor,
}

impl RequestIds {
    /// Adds the ids of a request, which must be the newest PDU.
    pub fn on_request(&mut self, request: PduId, message: AnyMessage, names: &NameTable) {
        if let Some(lookup) = message.cast::<FindCoordinatorRequest>() {
            for (kind, key) in coordinator_keys(lookup) {
                self.add(request, kind, key, names);
            }
            return;
        }
        if let Some(group) = message.group_id() {
            self.add(request, NameKind::Group, group, names);
        }
        let transactional_id = match message.cast::<AddPartitionsToTxnRequest>() {
            Some(message) => message.v3_and_below_transactional_id(),
            None => message.transactional_id(),
        };
        if let Some(id) = transactional_id {
            self.add(request, NameKind::Id, id, names);
        }
    }

    fn add(&mut self, request: PduId, kind: NameKind, id: &[u8], names: &NameTable) {
        // A truncated id would be a wrong one.
        if id.is_empty() || truncate_name(id).len() < id.len() {
            return;
        }
        let name = names.intern(kind, id);
        if name.is_known() {
            self.entries.push((request, name));
        }
    }

    /// The ids of a request, in wire order.
    pub fn of_request(&self, request: PduId) -> impl Iterator<Item = Name> {
        let start = self.cursor.partition_point(&self.entries, |(id, _)| *id < request);
        let own = self.entries[start..].iter().take_while(move |(id, _)| *id == request);
        own.map(|(_, name)| *name)
    }

    /// The first id of this kind in a request. Returns `None` if it has none, or was not captured.
    pub fn first(&self, kind: NameKind, request: Option<PduId>) -> Option<Name> {
        self.of_request(request?).find(|id| id.kind() == kind)
    }

    /// Evicts the ids of all requests that are not in `needed`.
    pub(crate) fn keep_only(&mut self, needed: &HashSet<PduId>) {
        self.entries.retain(|(request, _)| needed.contains(request));
    }
}
