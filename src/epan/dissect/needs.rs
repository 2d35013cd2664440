//! Finds out what somebody reads of a packet, and which records and which parts of the analysis that needs.

use std::ffi::CStr;

use kraft_diagnosis::AnalysisDepth;
use kraft_protocol::decode::RecordsWanted;
use kraft_protocol::schema::generated;

use crate::epan::fields::registry;
use crate::epan::paint::Needs;
use crate::epan::program::demand::{self, TSHARK};
use crate::epan::program::preferences::SETTINGS;
use crate::epan::program::topics;
use crate::epan::state::exports;
use crate::epan::state::session::with_plugin;
use crate::epan::ui::statistics::FOLLOW_TAP;
use crate::epan::wrappers::taps::{self, TapId};
use crate::epan::wrappers::{Call, FieldSet, HeaderField, PacketInfo, Protocol, Registered, SeverityLevel, Tree, Turn};

/// The protocols and taps of others, some of which epan registers after all dissectors.
pub(crate) struct Readers {
    own: HeaderField,
    /// Wireshark's built-in Kafka dissector.
    pub(super) builtin: Option<(Protocol, HeaderField)>,
    /// The protocols of the fields that epan adds to expert items: `_ws.expert` to all, and `_ws.malformed` to that group.
    of_experts: [Option<HeaderField>; 2],
    pub(crate) expert_tap: TapId,
}

#[inline]
pub(crate) fn readers() -> &'static Readers {
    static READERS: Registered<Readers> = Registered::new();
    READERS.get_or_init(|| Readers {
        own: HeaderField::of_protocol(Protocol::own()),
        builtin: Protocol::find(c"kafka").map(|protocol| (protocol, HeaderField::of_protocol(protocol))),
        of_experts: [c"_ws.expert", c"_ws.malformed"].map(|name| Protocol::find(name).map(HeaderField::of_protocol)),
        expert_tap: TapId::find(c"expert"),
    })
}

/// Whether all items are needed with their labels. Before 4.4, tshark makes the whole tree visible for `-T fields`, instead of
/// marking the fields that it prints. A tap or a script may rely on that.
pub(crate) fn needs_whole_tree(call: &Call) -> bool {
    static IS_ANY_TREE_VISIBLE: Registered<bool> = Registered::new();

    let is_visible = call.tree.is_some_and(Tree::is_visible);
    if is_visible && !cfg!(since_4_4) && demand::reference_printed_fields() {
        return taps::is_dissection_required()
            || *IS_ANY_TREE_VISIBLE.get_or_init(|| call.packet.is_any_tree_visible());
    }
    is_visible
}

/// Whether somebody may read an item that TCP adds to the tree, or what it passes to a tap.
#[inline]
pub(crate) fn is_tcp_read(call: &Call) -> bool {
    const TAPS: [&CStr; 6] = [
        c"tcp",
        c"tcp_follow",
        c"mptcp",
        c"expert",
        c"kraft_follow",
        c"OSI layer 4",
    ];
    const OTHER_FIELDS: [&str; 4] = ["frame.protocols", "_ws.expert", "_ws.malformed", "text"];
    static READERS: Registered<Option<(FieldSet, [TapId; TAPS.len()])>> = Registered::new();

    let Some((fields, taps)) = READERS.get_or_init(|| {
        // Each of TCP's options is a protocol of its own.
        let protocols = HeaderField::of_protocols(Protocol::find(c"tcp")?, Protocol::find(c"mptcp")?);
        let others = OTHER_FIELDS.into_iter().filter_map(HeaderField::by_name);
        Some((protocols.chain(others).collect(), TAPS.map(TapId::find)))
    }) else {
        return true;
    };
    let is_in_tree = |tree: Tree| needs_whole_tree(call) || tree.needs_protocols() || fields.is_any_referenced();
    call.tree.is_some_and(is_in_tree)
        || (taps::is_dissection_required() && (taps::is_tree_required() || taps.iter().any(|tap| tap.has_listeners())))
}

/// The severity that an expert item has to exceed to change what is shown. Wireshark's main window shows the highest one in the
/// file, and a column the highest of each packet.
#[inline]
pub(crate) fn severity_to_exceed(packet: PacketInfo) -> SeverityLevel {
    if packet.has_expert_column() {
        SeverityLevel::default()
    } else {
        SeverityLevel::highest_in_file()
    }
}

/// What is needed of the PDUs in a segment. `is_delivery` says whether that was out of order.
#[inline]
pub(crate) fn needs_of(call: &Call, is_delivery: bool) -> Needs {
    let readers = readers();
    let has_expert_column = call.packet.has_expert_column();
    let mut needs = Needs {
        columns: call.packet.has_writable_info(),
        experts: readers.expert_tap.has_listeners(),
        all_faults: has_expert_column,
        severity: severity_to_exceed(call.packet),
        ..Needs::default()
    };
    if call.tree.is_some() {
        // This may mark fields as referenced.
        needs.whole_tree = needs_whole_tree(call);
        let needs_expert_fields = readers
            .of_experts
            .iter()
            .flatten()
            .any(|protocol| protocol.is_referenced());
        needs.experts |= needs.whole_tree || needs_expert_fields;
        needs.all_faults |= needs_expert_fields;
        needs.subdissectors = topics::has_subdissectors(&call.turn);
        (needs.json, needs.json_fields) = topics::json_if_needed(needs.whole_tree);
        needs.payloads = needs.subdissectors || needs.json.is_some() || registry().datum_fields.is_any_referenced();
        // A user who has disabled the built-in dissector wants none of its fields.
        needs.builtin_fields = readers
            .builtin
            .is_some_and(|(protocol, field)| field.is_referenced() && protocol.is_enabled());
        needs.fields = needs.builtin_fields || readers.own.is_referenced();
        // A follower has a filter, and therefore a tree.
        needs.transcript = FOLLOW_TAP.get().0.has_listeners();
    }
    needs.payloads |= (needs.experts || has_expert_column) && SETTINGS.get(&call.turn).has_schemas;
    let needs_protocols = call.tree.is_some_and(Tree::needs_protocols);
    needs.fields |= needs.whole_tree || needs.payloads || needs_protocols;
    needs.label = needs.whole_tree || (needs.fields && readers.own.is_named());
    // epan removes a protocol from `frame.protocols` if it adds no item, and TCP has no tree for its own in a delivery.
    needs.protocol_item = needs.label
        || needs.subdissectors
        || needs_protocols
        || (call.tree.is_some() && (is_delivery || taps::is_tree_required()));
    needs
}

/// Returns a function that says which records are needed, so that epan's flags are only read for a message that has records.
///
/// A tap that lists expert items only needs a scan for faults, which has lower limits. A filter on expert items must find the
/// same faults as the full tree, so it needs all records.
#[inline]
pub(super) fn wanted_records(needs: &Needs) -> fn() -> RecordsWanted {
    match (needs.fields, needs.experts) {
        _ if needs_all_records(needs) => || RecordsWanted::All,
        (true, true) => || records_for_filter(true)(),
        (true, false) => || records_for_filter(false)(),
        (false, true) => || RecordsWanted::Faults,
        (false, false) => || RecordsWanted::Metadata,
    }
}

/// Like [`wanted_records`], but reads epan's flags at once, so that any thread can call the result.
pub(crate) fn frozen_wanted_records(needs: &Needs) -> fn() -> RecordsWanted {
    if needs.fields && !needs_all_records(needs) {
        return records_for_filter(needs.experts);
    }
    wanted_records(needs)
}

#[inline]
fn needs_all_records(needs: &Needs) -> bool {
    let shows_records = needs.whole_tree || needs.transcript || needs.payloads || needs.all_faults;
    let has_record_alias = || {
        let aliases = registry().referenced_aliases(true);
        aliases.iter().any(|alias| alias.needs_records())
    };
    shows_records || exports::needs_all_records() || (needs.builtin_fields && has_record_alias())
}

/// The records of coordinators share fields such as `kraft.group_id` with many messages. These records are decoded for any
/// filter, so that a filter on such a field does not require decoding the records of all other topics.
#[inline]
fn records_for_filter(needs_faults: bool) -> fn() -> RecordsWanted {
    if registry().record_fields.is_any_referenced() {
        return || RecordsWanted::All;
    }
    match (registry().metadata_fields.is_any_referenced(), needs_faults) {
        // A scan for faults decompresses all topics anyway.
        (true, true) => || RecordsWanted::All,
        (true, false) => || RecordsWanted::InternalTopics,
        (false, true) => || RecordsWanted::FaultsAndCoordinators,
        (false, false) => || RecordsWanted::Coordinators,
    }
}

/// Skips the optional parts of the analysis for the rest of the file, as far as no referenced field needs them. In a single pass,
/// tshark needs the same of every PDU, so the `needs` of the first one show that.
pub(super) fn skip_unused_analysis(turn: &Turn, needs: &Needs, has_columns: bool) {
    // The first of two passes does not know the filter and the columns of the second.
    let is_fixed = TSHARK
        .as_ref()
        .is_some_and(|options| !options.has_two_passes && !options.may_read_everything);
    if needs.whole_tree || !is_fixed {
        return;
    }
    let shows_findings = has_columns || needs.experts || needs.label || taps::is_dissection_required();
    with_plugin(turn, |plugin| {
        let mut scope = plugin.analysis.scope();
        scope.skips_latency |= !registry().is_latency_referenced();
        scope.skips_idle = !registry().is_referenced(generated::IDLE);
        if !shows_findings && !registry().is_finding_referenced() {
            scope.depth = scope.depth.min(AnalysisDepth::ConnectionRules);
        }
        plugin.analysis.set_scope(scope);
    });
}
