//! Two running brokers with the same `node.id`. Several rules find them, and all of them use the same words.

use std::fmt::{self, Display};

use crate::findings::case::Case;
use crate::findings::wording::Located;
use crate::state::broker::Origin;
use crate::state::machine::Machine;

/// Two brokers with one id. Their text is the same, whichever of them is found.
#[derive(Hash)]
pub struct SameId<'a> {
    id: i32,
    machines: Option<[Located<'a>; 2]>,
}

impl<'a> SameId<'a> {
    /// The brokers that have registered, or tried to, from these places.
    pub fn of(case: &Case<'a>, id: i32, one: Origin, other: Origin) -> SameId<'a> {
        SameId { id, machines: locate(case, one, other) }
    }

    /// The capture does not tell them apart.
    pub const fn unnamed(id: i32) -> SameId<'static> {
        SameId { id, machines: None }
    }
}

impl Display for SameId<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let id = self.id;
        match &self.machines {
            Some([one, other]) => write!(f, "Two brokers have node.id {id}, change one: {one} and {other}"),
            None => write!(f, "Two brokers have node.id {id}: change one of them"),
        }
    }
}

/// The addresses of two brokers: their listeners, or the addresses that they registered from if the listeners are the same.
pub fn locate<'a>(case: &Case<'a>, one: Origin, other: Origin) -> Option<[Located<'a>; 2]> {
    let origins = [one, other];
    pair(case, origins.map(|origin| origin.listener)).or_else(|| pair(case, origins.map(|origin| case.address(origin))))
}

/// Two machines, always in the same order. `None` if they are the same, or if one is unknown.
pub fn pair<'a>(case: &Case<'a>, machines: [Machine; 2]) -> Option<[Located<'a>; 2]> {
    let [one, other] = machines;
    let mut sorted = machines;
    sorted.sort_unstable_by_key(|machine| (machine.host.0, machine.port));
    (one != other && one.is_known() && other.is_known()).then(|| sorted.map(|machine| case.locate(machine)))
}
