//! Gives [`LateFields`](super::late_fields::LateFields) what it needs from epan, and prints its warning.

use kraft_analysis::{Pass, Pdu};

use super::command_line::TsharkOptions;
use super::demand::{TSHARK, warn};
use super::late_fields::{DissectedPdu, FieldReaders};
use super::plugin::Plugin;
use super::registry::HeaderField;
use super::session::with_plugin;

/// Use the result while a packet is dissected: only then does epan know which fields are referenced.
fn field_readers<'a>(options: &'a TsharkOptions, plugin: &Plugin) -> FieldReaders<'a> {
    FieldReaders {
        options,
        is_referenced: |name| HeaderField::by_name(name).is_some_and(HeaderField::is_referenced),
        exports_topic_by_name: plugin.exports.selects_topic_by_name,
    }
}

/// Warns if the first pass reads a field that is empty until the end of the capture.
#[unsafe(no_mangle)]
extern "C" fn kraft_warn_of_empty_fields() {
    with_plugin(|plugin| {
        let Some(options) = &*TSHARK else { return };
        let readers = field_readers(options, plugin);
        let diagnoses = plugin.analysis.engine().depth.diagnoses();
        if let Some(warning) = plugin.late_fields.on_first_frame(&readers, diagnoses) {
            warn(&warning);
        }
    });
}

/// Warns if the PDU that was dissected last shows that a field which this pass reads is missing.
/// `last_displayed` returns the last earlier frame that has passed the display filter, or 0.
pub(super) fn warn_of_missing_fields(pdu: &Pdu, pass: Pass, last_displayed: impl Fn() -> u32, plugin: &mut Plugin) {
    let Some(options) = &*TSHARK else { return };
    let Some(dissection) = &plugin.dissection else { return };
    let readers = field_readers(options, plugin);
    let current = DissectedPdu {
        pdu,
        pass,
        dissection,
        tape: &plugin.tape,
        analysis: &plugin.analysis,
    };
    if let Some(warning) = plugin.late_fields.on_pdu(&current, &readers, last_displayed) {
        warn(&warning);
    }
}
