//! How generated fields reach the protocol tree or a message of the library.

use kraft_protocol::schema::{FilterId, FilterValue};

/// When the packet details show a generated field. Filters, columns and `-e` always find it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Visibility {
    /// Always.
    Shown,
    /// Never, but exports of the whole tree have it.
    Hidden,
    /// Never, not even in exports of the whole tree. The field is only added if a filter, a column or `-e` names it.
    ByName,
}

/// The receiver of generated fields.
pub trait FieldSink {
    /// Whether the field is needed. If not, its value is not computed.
    fn wants(&self, filter: FilterId, visibility: Visibility) -> bool;

    /// Receives a field that is needed.
    fn add(&mut self, filter: FilterId, visibility: Visibility, value: FilterValue);

    /// Adds a field if it is needed and has a value.
    #[inline]
    fn offer<'v>(&mut self, filter: FilterId, visibility: Visibility, value: impl FnOnce() -> Option<FilterValue<'v>>) {
        if self.wants(filter, visibility)
            && let Some(value) = value()
        {
            self.add(filter, visibility, value);
        }
    }
}
