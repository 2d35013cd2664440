//! Warns if the user asks for fields that this run leaves empty.

use std::sync::Once;

use kraft_analysis::{Pass, Pdu};

use super::needs::readers;
use crate::epan::fields::aliases::warn_of_unfilled_fields;
use crate::epan::program::command_line::TsharkOptions;
use crate::epan::program::demand::TSHARK;
use crate::epan::state::late_fields::{DissectedPdu, FieldReaders};
use crate::epan::state::plugin::Plugin;
use crate::epan::state::session::with_plugin;
use crate::epan::wrappers::program::warn_in_tshark;
use crate::epan::wrappers::{Global, HeaderField, Turn};

/// Use the result while a packet is dissected: only then does epan know which fields are referenced.
fn field_readers<'a>(options: &'a TsharkOptions, plugin: &Plugin) -> FieldReaders<'a> {
    FieldReaders {
        options,
        is_referenced: |name| HeaderField::by_name(name).is_some_and(HeaderField::is_referenced),
        exports_topic_by_name: plugin.exports.selects_topic_by_name,
    }
}

/// Warns if the first pass reads a field that is empty until the end of the capture.
pub(crate) fn of_empty_fields(turn: &Turn) {
    let Some(options) = &*TSHARK else { return };
    with_plugin(turn, |plugin| {
        let readers = field_readers(options, plugin);
        let diagnoses = plugin.analysis.engine().depth.diagnoses();
        if let Some(warning) = plugin.late_fields.on_first_frame(&readers, diagnoses) {
            warn_in_tshark(&warning);
        }
    });
}

/// Warns if the PDU that was dissected last shows that a field which this pass reads is missing.
#[inline]
pub(super) fn of_missing_fields(pdu: &Pdu, pass: Pass, last_displayed: impl Fn() -> u32, plugin: &mut Plugin) {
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
        plugin.paint.warnings.add(warning);
    }
}

/// Warns once if tshark is asked for the details of the built-in dissector instead of those of this plugin.
pub(super) fn of_builtin_details() {
    static WARNING: Once = Once::new();
    let Some(options) = &*TSHARK else { return };
    let is_detailed = |name: &str| options.detailed_protocols.iter().any(|protocol| protocol == name);
    if is_detailed("kafka") && !is_detailed("kraft") {
        WARNING.call_once(|| {
            warn_in_tshark(
                "The KRaft plugin decodes this Kafka traffic, so kafka has no details. Use kraft, as in -O kraft.",
            );
        });
    }
}

/// Warns of referenced fields of the built-in dissector that the plugin does not fill. They only change between passes, so it is
/// enough to check when a pass begins.
pub(super) fn of_builtin_fields(turn: &mut Turn, frame: u32) {
    static PREVIOUS_FRAME: Global<Option<u32>> = Global::new();
    let is_new_pass = PREVIOUS_FRAME
        .get(turn)
        .replace(frame)
        .is_none_or(|previous| frame <= previous);
    if is_new_pass && let Some((protocol, _)) = readers().builtin {
        warn_of_unfilled_fields(turn, protocol);
    }
}
