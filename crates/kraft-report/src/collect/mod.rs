//! What a report remembers of the PDUs besides the tables: events, evidence, and the data of the charts.

pub(crate) mod events;
pub(crate) mod evidence;
pub(crate) mod timeline;
