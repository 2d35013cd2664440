//! Paints a whole PDU: the columns, the protocol item, and then everything below it that is needed.

use std::ffi::c_int;
use std::mem::MaybeUninit;
use std::ptr;
use std::sync::Once;

use kraft_analysis::{Analysis, Pdu, Summary};
use kraft_protocol::bytes::Tape;
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use smallvec::SmallVec;

use super::item::{PROTOCOL_LABEL, len_without_nul, set_label};
use super::painter::{MAX_DEPTH, Painter, max_items};
use super::payloads::needs_schema_ids;
use crate::epan::demand::warn_in_tshark;
use crate::epan::plugin::Plugin;
use crate::epan::registry::{INTERNAL_ERROR, Registry, registry};
use crate::epan::sys;

/// Shows the PDU that was dissected last: columns, tree and expert items.
///
/// # Safety
/// The pointers in `packet` must come from epan and belong to the current packet. The shim must take the exception
/// of `guard.c` afterwards.
pub(in crate::epan) unsafe fn paint(packet: &sys::kraft_pdu, pdu: &Pdu, plugin: &mut Plugin) {
    let Some(registry) = registry() else { return };
    let Some(summary) = &plugin.summary else {
        // SAFETY: as the caller promises.
        unsafe { paint_failure(packet) };
        return;
    };

    let analysis = &plugin.analysis;
    let text = &mut plugin.text;
    text.clear();
    if packet.needs_label != 0 || !packet.columns.is_null() {
        write_label(summary, pdu, &plugin.tape, analysis, text);
    }
    // SAFETY: as the caller promises. `text` ends with NUL if it is needed.
    let root = unsafe { paint_summary(packet, registry, text) };
    if !packet.needs_items() {
        return;
    }

    // These arrays are only initialized if they are needed, because most PDUs get no tree.
    let mut levels;
    let mut struct_names;
    let mut painter = Painter {
        packet,
        pinfo: packet.pinfo,
        registry,
        tape: &plugin.tape,
        analysis,
        frames: &plugin.frames,
        findings: summary.id.map_or(&[][..], |id| analysis.engine.log.items_of(id)),
        attached_findings: SmallVec::new(),
        pdu_id: summary.id,
        sasl_token: summary.sasl_token_field(),
        avro: plugin.avro.as_mut(),
        is_produce_request: summary.body.is_some_and(|body| body.id == PRODUCE_REQUEST.id),
        is_visible: packet.is_visible != 0,
        needs_experts: packet.needs_experts != 0,
        worst_skipped_expert: None,
        highest_severity: packet.severity,
        root,
        levels: &mut [],
        struct_names: &mut [],
        depth: 0,
        tvb: packet.tvb,
        bytes: pdu.captured,
        text,
        last_field: None,
        last_item: ptr::null_mut(),
        pending_delta: None,
        item_count: 0,
        max_items: max_items(packet),
        json_items: &mut plugin.json_items,
        has_omitted_items: false,
    };
    if packet.needs_fields != 0 {
        levels = [MaybeUninit::uninit(); MAX_DEPTH];
        painter.levels = &mut levels;
        painter.open_root_level();
        if packet.is_visible != 0 || packet.needs_payloads != 0 || needs_schema_ids(registry) {
            struct_names = [None; MAX_DEPTH];
            painter.struct_names = &mut struct_names;
        }
    }
    // SAFETY: as the caller promises.
    unsafe { add_items(&mut painter, summary) };
}

/// Writes the label of the protocol item, with NUL at its end.
fn write_label(summary: &Summary, pdu: &Pdu, tape: &Tape, analysis: &Analysis, out: &mut String) {
    out.push_str(PROTOCOL_LABEL);
    summary.write_line(pdu.captured, tape, analysis, out);
    out.push('\0');
}

/// Says once that a frame lacks fields. Its expert item says so, too, but nobody sees a frame that a filter has missed.
#[cold]
fn warn_of_missing_fields(frame: u32) {
    static WARNING: Once = Once::new();
    WARNING.call_once(|| {
        warn_in_tshark(&format!(
            "Frame {frame} has more Kafka records or fields than are dissected, so filters and -e miss some. Later \
             frames may, too. To search the records, use -z kraft,records or kraftshark records."
        ));
    });
}

/// Adds everything below the protocol item. If no field is needed, adds only expert items.
unsafe fn add_items(painter: &mut Painter, summary: &Summary) {
    // SAFETY: as the caller promises.
    unsafe {
        if painter.packet.needs_fields != 0 {
            painter.add_message_tree();
            painter.add_subjects(summary);
            painter.add_aliases(summary);
            painter.add_conversation(summary);
            painter.add_registration_links();
            if painter.lacks_fields() {
                warn_of_missing_fields(painter.packet.frame);
            }
        } else {
            painter.add_all_faults();
        }
        painter.add_remaining_findings();
        painter.add_worst_skipped_expert();
    }
}

/// Shows a PDU on which the plugin has failed: as a Kafka message, so that filters find it, with an expert item.
///
/// # Safety
/// As for [`paint`].
pub(crate) unsafe fn paint_failure(packet: &sys::kraft_pdu) {
    const LABEL: &str = "Apache Kafka (KRaft), message on which the plugin failed\0";
    let Some(registry) = registry() else { return };
    let Some(expert) = registry.expert(&INTERNAL_ERROR) else {
        return;
    };

    // SAFETY: as the caller promises.
    unsafe {
        let tree = paint_summary(packet, registry, LABEL);
        sys::kraft_add_expert_at(
            tree,
            packet.pinfo,
            expert.field(),
            packet.tvb,
            0,
            packet.captured_length as c_int,
            c"This dissector failed on this message, which is a bug. Please report it with the capture.".as_ptr(),
        );
    }
}

/// Sets the columns and adds the protocol item, as far as they are needed. Returns the tree for the fields of the PDU.
/// If `label` is needed, it must start with [`PROTOCOL_LABEL`] and end with NUL.
#[inline]
unsafe fn paint_summary(packet: &sys::kraft_pdu, registry: &Registry, label: &str) -> *mut sys::proto_tree {
    if !packet.columns.is_null() {
        // SAFETY: as the caller promises.
        unsafe { set_columns(packet.columns, packet.ordinal, &label[PROTOCOL_LABEL.len()..]) };
    }
    // The protocol item is expensive. Without it, needed fields are added to the packet's tree.
    if packet.needs_protocol_item == 0 {
        return packet.tree;
    }
    // SAFETY: as the caller promises.
    unsafe { add_protocol_item(packet, registry, label) }
}

/// Sets the columns Protocol and Info. If a frame contains several PDUs, their texts are separated by `; `.
unsafe fn set_columns(columns: *mut sys::column_info, ordinal: u32, info: &str) {
    // SAFETY: as the caller promises; `info` ends with NUL.
    unsafe {
        sys::col_set_str(columns, sys::COL_PROTOCOL as c_int, c"KRaft".as_ptr());
        if ordinal == 0 {
            sys::kraft_set_info(columns, info.as_ptr().cast(), len_without_nul(info));
        } else {
            sys::col_append_str(columns, sys::COL_INFO as c_int, c"; ".as_ptr());
            sys::col_append_str(columns, sys::COL_INFO as c_int, info.as_ptr().cast());
        }
    }
}

/// Adds the item of the whole PDU, with the same text as the Info column. Returns its subtree.
unsafe fn add_protocol_item(packet: &sys::kraft_pdu, registry: &Registry, label: &str) -> *mut sys::proto_tree {
    let length = packet.captured_length as c_int;
    // SAFETY: as the caller promises. `label` ends with NUL if it is needed.
    unsafe {
        let item = if packet.needs_label != 0 && packet.is_visible == 0 {
            // Here, the text is not a label but the value of a field.
            sys::kraft_add_protocol(packet.tree, packet.tvb, length, label.as_ptr().cast())
        } else {
            sys::kraft_add_item(packet.tree, sys::proto_kraft, packet.tvb, 0, length)
        };
        if packet.is_visible != 0 {
            set_label(item, label);
        }
        sys::proto_item_add_subtree(item, registry.ett)
    }
}
