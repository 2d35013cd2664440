//! What a table is.

use crate::analysis::Analysis;
use crate::report::rows::TableSection;
use crate::report::selection::{Selection, TappedPdu};

/// A table. It counts the messages that pass a filter, and shows the state at the end of the capture. It reads no message and decides
/// nothing, so two tables cannot contradict each other.
pub(crate) trait Table {
    /// Its name in `-z kraft,NAME`, and its title in Wireshark's menu.
    fn names(&self) -> (&'static str, &'static str);

    /// Counts a PDU.
    fn add_pdu(&mut self, seen: &TappedPdu, analysis: &Analysis);

    /// Its sections, from top to bottom. Columns with the same name have the same type.
    fn sections(&mut self, analysis: &Analysis, selection: &Selection) -> Vec<TableSection>;
}
