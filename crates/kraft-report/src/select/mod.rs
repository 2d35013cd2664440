//! What a report covers: the PDUs that pass a display filter, and the clients, groups and topics that the user has named.

pub(crate) mod forwarded;
pub(crate) mod scope;
pub(crate) mod selection;
