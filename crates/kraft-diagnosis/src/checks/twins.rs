//! Two running brokers with the same `node.id`. Several checks find them, and all of them use the same words.

use kraft_protocol::util::Endpoint;
use kraft_state::facts::RegistrationOrigin;

use crate::{Sentence, node_id, say};

/// The remedy for two nodes with one id. The capture does not tell which of them has the data.
pub(crate) const CHANGE_ONE: &str = "Find the node that has this id's data in log.dirs. It keeps the id, even if it \
    is the one being rejected. Stop the other node, and restart the first if its partitions then have no leader. The \
    stopped node needs its own node.id and new directories; keep its old ones, which may have records";

/// The text for two brokers with one id, with their addresses if the capture tells them apart.
pub(crate) fn same_id(id: i32, machines: Option<[Endpoint; 2]>) -> Sentence {
    match machines {
        Some([one, other]) => say!(
            "Two brokers have node.id {id}: {one} and {other}",
            id = node_id(id),
            one,
            other
        ),
        None => say!("Two brokers have node.id {id}", id = node_id(id)),
    }
}

/// The addresses of two brokers: their listeners, or the addresses that they registered from if the listeners are the same.
pub(crate) fn locate(one: RegistrationOrigin, other: RegistrationOrigin) -> Option<[Endpoint; 2]> {
    pair([one.listener, other.listener]).or_else(|| pair([one.sender, other.sender]))
}

/// Two machines, always in the same order. `None` if they are the same, or if one is unknown.
pub(crate) fn pair([one, other]: [Endpoint; 2]) -> Option<[Endpoint; 2]> {
    if one == other || !one.is_known() || !other.is_known() {
        return None;
    }
    Some([one.min(other), one.max(other)])
}
