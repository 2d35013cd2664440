//! Paints a whole PDU: the columns, the protocol item, and then everything below it that is needed.

use std::sync::Once;

use kraft_analysis::AnnotatedPdu;
use kraft_protocol::bytes::ByteRange;
use smallvec::SmallVec;

use super::packet::Packet;
use super::painter::{Painter, datum_budget, max_items};
use super::secrets::mask_pdu;
use crate::epan::fields::INTERNAL_ERROR;
use crate::epan::state::frames::FrameNumbers;
use crate::epan::state::plugin::PaintState;
use crate::epan::state::warnings::Warnings;
use crate::epan::wrappers::Item;

/// The start of the label of a protocol item.
pub(super) const PROTOCOL_LABEL: &str = "Apache Kafka (KRaft), ";

/// Shows a PDU: columns, tree and expert items.
pub(crate) fn paint(packet: &Packet, pdu: &AnnotatedPdu, frames: &FrameNumbers, state: &mut PaintState) {
    let label = &mut state.text;
    label.clear();
    label.push_str(PROTOCOL_LABEL);
    if packet.needs.label || packet.needs.columns {
        pdu.write_line(label);
    }
    let root = paint_summary(packet, label);
    if !packet.needs.has_items() {
        return;
    }

    let mut painter = Painter {
        packet,
        pdu,
        frames,
        root: mask_pdu(packet, root, pdu.tape.nodes(pdu.pdu.captured)),
        needs_topics: false,
        needs_all_nodes: false,
        findings: pdu.findings(),
        attached_findings: SmallVec::new(),
        worst_own_expert: None,
        decoder: Some(&mut state.decoder),
        warnings: &mut state.warnings,
        json_items: &mut state.json_items,
        text: &mut state.text,
        record: None,
        datum_budget: datum_budget(packet),
        last_item: None,
        pending_delta: None,
        item_count: 0,
        max_items: max_items(packet),
        has_omitted_items: false,
    };
    if packet.needs.fields {
        add_fields(&mut painter);
    } else {
        for fault in pdu.tape.faults() {
            painter.add_fault(fault, &painter.root_level());
        }
    }
    painter.add_remaining_findings();
    if !packet.needs.experts {
        add_highest_severity(&painter);
    }
}

/// Adds only the most severe expert item, for the status bar and the Expert column. Without a tree, that column shows
/// the last item that was added.
fn add_highest_severity(painter: &Painter) {
    let mut worst = painter.worst_own_expert;
    painter
        .packet
        .registry
        .keep_worst(painter.pdu.expert_infos(), &mut worst);
    if let Some(expert) = worst.filter(|expert| expert.severity() > painter.packet.needs.severity) {
        painter.packet.painting.add_severity(expert);
    }
}

fn add_fields(painter: &mut Painter) {
    // These items are counted apart, because the fields of the message may have reached the limit.
    let mut generated = painter.generated_items(painter.root);
    // A column shows the first topic, and a record of Kafka itself may name others.
    if let Some(row) = painter.pdu.row {
        row.list_fields(&mut generated);
    }
    painter.add_message_tree();
    painter.add_aliases();
    generated.limit = painter.max_items;
    if painter.pdu.row.is_none() {
        painter.pdu.list_message_fields(&mut generated);
    }

    if painter.pdu.tape.is_limited() || painter.has_omitted_items || generated.count > generated.limit {
        warn_of_missing_fields(painter.packet.frame, painter.warnings);
    } else if painter
        .datum_budget
        .as_ref()
        .is_some_and(|budget| budget.has_skipped_repeats)
    {
        warn_of_skipped_repeats(painter.packet.frame, painter.warnings);
    }
}

/// Says once that a frame lacks fields. Its expert item says so, too, but nobody sees a frame that a filter has missed.
#[cold]
fn warn_of_missing_fields(frame: u32, warnings: &mut Warnings) {
    static WARNING: Once = Once::new();
    WARNING.call_once(|| {
        warnings.add(format!(
            "Frame {frame} has more Kafka records or fields than are dissected, so filters and -e miss some. Later \
             frames may, too. To search the records, use -z kraft,records or kraftshark records."
        ));
    });
}

#[cold]
fn warn_of_skipped_repeats(frame: u32, warnings: &mut Warnings) {
    static WARNING: Once = Once::new();
    WARNING.call_once(|| {
        warnings.add(format!(
            "Frame {frame} has so many decoded fields that repeats of a field with the same value are left out. Later frames \
             may, too. Comparisons still find every value, but count() and scripts see fewer fields."
        ));
    });
}

/// Shows a PDU on which the plugin has failed: as a Kafka message, so that filters find it, with an expert item.
pub(crate) fn paint_failure(packet: &Packet) {
    let Some(expert) = packet.registry.expert(&INTERNAL_ERROR) else {
        return;
    };
    let root = paint_summary(packet, &format!("{PROTOCOL_LABEL}message on which the plugin failed"));
    // Nothing is known about the secrets in this message, so the item covers no bytes.
    root.add_expert_at(expert, ByteRange::default(), |out| {
        out.push_str("This dissector failed on this message, which is a bug. Please report it with the capture.");
    });
}

/// Shows a text in place of the fields of a frame.
pub(crate) fn paint_remark(packet: &Packet, remark: &str) {
    paint_summary(packet, &[PROTOCOL_LABEL, remark].concat());
}

/// Sets the columns and adds the protocol item, as far as they are needed. Returns the parent of the PDU's fields.
/// `label` starts with [`PROTOCOL_LABEL`].
#[inline]
fn paint_summary<'p>(packet: &Packet<'p>, label: &str) -> Item<'p> {
    packet.set_columns(&label[PROTOCOL_LABEL.len()..]);
    // The protocol item is expensive. Without it, needed fields are added to the packet's tree.
    if !packet.needs.protocol_item {
        return packet.painting.root();
    }
    let needs_value = packet.needs.label && !packet.is_visible();
    let item = packet.add_protocol(packet.captured_length, needs_value.then_some(label));
    if packet.is_visible() {
        item.set_label(|out| out.push_str(label));
    }
    item
}
