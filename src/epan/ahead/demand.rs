//! Decides whether a first pass can be read ahead, and notes what it needs of each PDU. That stays the same until its end.

use std::ffi::CStr;
use std::path::PathBuf;

use kraft_protocol::decode::RecordsWanted;
use kraft_report::TapId;

use crate::epan::dissect::needs::{frozen_wanted_records, is_tcp_read, needs_of, readers};
use crate::epan::fields::{Registry, registry};
use crate::epan::paint::Needs;
use crate::epan::program::demand::{TSHARK, has_second_pass, prints_bytes_of_items};
use crate::epan::program::preferences::{self, SETTINGS, preferences};
use crate::epan::state::plugin::Plugin;
use crate::epan::state::session::with_plugin;
use crate::epan::ui::{marks, objects, options, statistics, tables};
use crate::epan::wrappers::gui::CaptureFile;
use crate::epan::wrappers::{Call, PreferenceModule, Turn, table_has_rows};

/// The preferences with which another dissector, or another conversation, may get any segment.
const ROUTING_PREFERENCES: [[&CStr; 2]; 3] = [
    [c"tcp", c"try_heuristic_first"],
    [c"udp", c"try_heuristic_first"],
    [c"protocols", c"conversation_deinterlacing_key"],
];
/// The preferences and their tables with which Wireshark may decrypt TLS.
const SECRET_PREFERENCES: [&CStr; 2] = [c"keylog_file", c"psk"];
const SECRET_TABLES: [&CStr; 2] = [c"TLS Decrypt", c"RSA Private Keys"];

/// All that the analysis and the painter would ask epan.
pub(super) struct Demand {
    pub(super) needs: Needs,
    pub(super) registry: Registry,
    pub(super) wanted_records: fn() -> RecordsWanted,
    pub(super) has_tree: bool,
    /// Whether nobody reads the items of TCP.
    pub(super) hides_tree: bool,
    /// The reports and tables that tshark prints at the end.
    reports: Vec<TapId>,
    /// Whether any report may be needed.
    pub(super) keeps_evidence: bool,
    pub(super) reads_dns: bool,
    /// Whether TLS on any port may turn out to carry Kafka.
    pub(super) has_secrets: bool,
    pub(super) max_size: u32,
}

impl Demand {
    /// Returns `None` if a script could not do what this call needs, or if it is not certain what TCP passes on.
    pub(super) fn of(call: &Call) -> Option<Demand> {
        let (turn, needs) = (&call.turn, needs_of(call, false));
        let tcp = SETTINGS.get(turn).tcp;
        let is_tcp_usual = tcp.lets_plugin_reorder()
            && tcp.has_relative_sequences
            && !ROUTING_PREFERENCES
                .iter()
                .any(|[module, name]| PreferenceModule::is_changed(module, name));
        let needs_packet = needs.subdissectors || needs.transcript || (needs.whole_tree && prints_bytes_of_items());
        let is_exporting = with_plugin(turn, |plugin| plugin.exports.is_running())?;
        if !is_tcp_usual || needs_packet || is_exporting || marks::exist_in_first_pass(turn) || is_listened_to(&needs) {
            return None;
        }
        Some(Demand {
            needs,
            registry: registry().frozen(needs.builtin_fields),
            wanted_records: frozen_wanted_records(&needs),
            has_tree: call.tree.is_some(),
            hides_tree: call.tree.is_some() && !is_tcp_read(call),
            reports: if has_second_pass() {
                Vec::new()
            } else {
                options::unfiltered_reports(turn)?
            },
            keeps_evidence: options::may_ask_for_report(turn),
            reads_dns: preferences::analyzes(),
            has_secrets: SECRET_PREFERENCES
                .iter()
                .any(|name| PreferenceModule::is_changed(c"tls", name))
                || SECRET_TABLES.into_iter().any(table_has_rows),
            max_size: preferences().max_message_size.get(),
        })
    }

    /// Does for a frame that has ended what the listeners of tshark's reports do.
    pub(super) fn count_in_reports(&self, frame: u32, plugin: &mut Plugin) {
        for tap in &self.reports {
            plugin.taps.on_filter_match(*tap, frame, &plugin.analysis);
        }
    }

    /// The length in bytes of the longest PDU that is reassembled. A script with the items of all its records is much larger.
    pub(super) fn max_length(&self) -> usize {
        if (self.wanted_records)() == RecordsWanted::All {
            256 << 10
        } else {
            8 << 20
        }
    }
}

/// Whether a tap has a listener that would miss something. In the GUI, one can come at any time.
pub(super) fn is_listened_to(needs: &Needs) -> bool {
    // tshark opens its listeners at the start, but they get nothing from the first of two passes.
    if has_second_pass() {
        return false;
    }
    statistics::TAP.get().id.has_listeners()
        || objects::TAP.get().id.has_listeners()
        || (TSHARK.is_none() && tables::has_listeners())
        || (!needs.experts && readers().expert_tap.has_listeners())
}

/// The file that epan is reading from its start, and the last frame that it will read. Returns `None` if that is not known, or if
/// epan's frames differ from those of the file.
pub(super) fn input(turn: &Turn) -> Option<(PathBuf, u32)> {
    if let Some(options) = &*TSHARK {
        let is_whole_file = !options.may_limit_input && options.input != "-";
        return is_whole_file.then(|| (options.input.clone().into(), options.frame_count.unwrap_or(u32::MAX)));
    }
    // sharkd does not tell a plugin the name of its file.
    let file = CaptureFile::get(turn).filter(|file| file.is_read_at_once() && !file.has_altered_frames())?;
    let last_frame = if file.is_redissecting() {
        file.frame_count()
    } else {
        u32::MAX
    };
    Some((file.path().into(), last_frame))
}
