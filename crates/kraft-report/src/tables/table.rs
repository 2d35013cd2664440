//! The interface of all statistics tables.

use kraft_state::State;

use crate::sections::rows::TableContext;
use crate::sections::section::TableSection;
use crate::select::selection::TappedPdu;

/// A statistics table. It counts the messages that pass a filter, and shows the state at the end of the capture. A
/// table neither decodes nor diagnoses anything, so two tables cannot contradict each other.
pub(crate) trait Table: Send {
    /// The name in `-z kraft,NAME`.
    fn name(&self) -> &'static str;

    /// Counts a PDU that has passed the filter. A table that only shows the state counts nothing.
    fn add_pdu(&mut self, _: &TappedPdu, _: &State) {}

    /// Omits the rows of the departed clients and empty groups that the state has evicted.
    fn omit_evicted(&mut self, _: &State) {}

    /// Renders the sections, from top to bottom.
    fn sections(&mut self, context: &TableContext) -> Vec<TableSection>;
}
