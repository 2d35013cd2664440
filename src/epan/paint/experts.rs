//! Shows findings and faults as expert items.

use std::ffi::c_int;
use std::fmt::Write;

use kraft_analysis::Analysis;
use kraft_diagnosis::{Evidence, ExpertItem};
use kraft_protocol::bytes::{ByteRange, Fault, FieldId, TapeEvent};
use kraft_protocol::schema::{self, FieldSpec};

use super::item::{PROTOCOL_LABEL, set_generated};
use super::painter::{ITEMS_PER_FAULT, Painter};
use crate::epan::frames::FrameNumbers;
use crate::epan::plugin::Plugin;
use crate::epan::registry::{RegisteredExpert, Registry, registry};
use crate::epan::sys;

/// Shows the findings of a frame about its connection. Each gets a protocol item with an expert item, and a short text
/// in the Info column.
///
/// # Safety
/// As for [`paint`](super::paint).
pub(in crate::epan) unsafe fn paint_connection(packet: &sys::kraft_pdu, plugin: &mut Plugin) {
    let Some(registry) = registry() else { return };
    let analysis = &plugin.analysis;
    for finding in analysis.engine.log.items_in(packet.frame) {
        // SAFETY: as the caller promises.
        unsafe { paint_connection_finding(packet, registry, analysis, &plugin.frames, finding, &mut plugin.text) };
    }
}

unsafe fn paint_connection_finding(
    packet: &sys::kraft_pdu,
    registry: &Registry,
    analysis: &Analysis,
    frames: &FrameNumbers,
    finding: &ExpertItem,
    text: &mut String,
) {
    let Some(expert) = registry.expert(finding.rule) else {
        return;
    };

    // The buffer gets three texts: the label, the addition to the Info column, and the message of the expert item.
    text.clear();
    text.extend([PROTOCOL_LABEL, finding.rule.summary, "\0"]);
    let column_at = text.len();
    text.extend([" [", finding.rule.summary, "]\0"]);
    let message_at = text.len();
    analysis.write_finding(finding, text);
    text.push('\0');

    let occurrences = analysis.occurrences(finding);
    let link_to = |frame| packet.link_to(frame, frames);
    let numbers = [
        (registry.evidence, analysis.evidence_frame(finding).and_then(link_to)),
        (registry.occurrences, occurrences.map(|occurrences| occurrences.count)),
        (
            registry.last_occurrence,
            occurrences.and_then(|occurrences| link_to(occurrences.last.frame)),
        ),
    ];

    let tvb = packet.tvb;
    // SAFETY: as the caller promises. Each of the three texts ends with NUL, and epan copies them.
    unsafe {
        let item = sys::kraft_add_protocol(packet.tree, tvb, 0, text.as_ptr().cast());
        sys::kraft_add_expert(packet.pinfo, item, expert.field(), text[message_at..].as_ptr().cast());
        for (hf, number) in numbers {
            let Some(number) = number else { continue };
            let subtree = sys::proto_item_add_subtree(item, registry.ett);
            set_generated(sys::kraft_add_uint(subtree, hf.id(), tvb, 0, 0, number));
        }
        sys::col_append_str(
            packet.columns,
            sys::COL_INFO as c_int,
            text[column_at..].as_ptr().cast(),
        );
    }
}

impl Painter<'_> {
    /// Attaches the findings about `range` to a new item, and remembers the item for faults that follow.
    #[inline]
    pub(super) unsafe fn finish_item(&mut self, id: FieldId, range: ByteRange, item: *mut sys::proto_item) {
        self.last_field = Some(id);
        self.last_item = item;
        if !self.is_visible {
            return;
        }
        for (index, finding) in self.findings.iter().enumerate() {
            if finding.range == range && !self.attached_findings.contains(&index) {
                self.attached_findings.push(index);
                // SAFETY: as the caller promises.
                unsafe { self.add_finding(finding, item) };
            }
        }
    }

    /// Adds the findings that are attached to no item: those about the whole PDU or about bytes without an item of their
    /// own, and all if the tree is not visible. So each finding is added once, whatever is needed of the tree.
    pub(super) unsafe fn add_remaining_findings(&mut self) {
        for (index, finding) in self.findings.iter().enumerate() {
            if !self.attached_findings.contains(&index) {
                // SAFETY: as the caller promises. A tree and an item have the same type.
                unsafe { self.add_finding(finding, self.root) };
            }
        }
    }

    /// Adds what is needed of a finding: its expert item, and its generated fields.
    unsafe fn add_finding(&mut self, finding: &ExpertItem, item: *mut sys::proto_item) {
        let Some(expert) = self.registry.expert(finding.rule) else {
            return;
        };
        if self.needs_expert_text(expert) {
            self.text.clear();
            self.analysis.write_finding(finding, self.text);
            self.terminate_text();
            // SAFETY: as the caller promises; epan copies the text.
            unsafe { sys::kraft_add_expert(self.pinfo, item, expert.field(), self.text.as_ptr().cast()) };
        } else {
            self.skip_expert(expert);
        }
        if self.packet.needs_fields != 0 {
            // SAFETY: as the caller promises.
            unsafe { self.add_finding_fields(finding, item) };
        }
    }

    /// Adds the number of occurrences of a finding, and links to its evidence and to its last occurrence.
    unsafe fn add_finding_fields(&self, finding: &ExpertItem, item: *mut sys::proto_item) {
        // SAFETY: as the caller promises.
        unsafe {
            // `add_registration_links` shows the other kinds of evidence.
            if let (Evidence::Cause, Some(frame)) = (finding.rule.evidence, self.analysis.evidence_frame(finding)) {
                self.add_link(item, self.registry.evidence, frame);
            }
            if let Some(occurrences) = self.analysis.occurrences(finding) {
                self.add_generated_uint(item, self.registry.occurrences, occurrences.count);
                self.add_link(item, self.registry.last_occurrence, occurrences.last.frame);
            }
        }
    }

    /// Adds the faults of the tape without the tree around them.
    pub(super) unsafe fn add_all_faults(&mut self) {
        for event in self.tape.faults() {
            if let TapeEvent::Fault { field, at, len, fault } = *event {
                // SAFETY: as the caller promises.
                unsafe { self.add_fault(field, ByteRange { at, len }, fault) };
            }
        }
    }

    /// Adds a fault to the item of its field, or to its bytes if there is no such item.
    pub(super) unsafe fn add_fault(&mut self, field: FieldId, range: ByteRange, fault: Fault) {
        let Some(expert) = self.registry.expert(fault.expert_info()) else {
            return;
        };
        if !self.needs_expert_text(expert) {
            self.skip_expert(expert);
            return;
        }

        self.item_count += ITEMS_PER_FAULT;
        let title = schema::field(field).map_or("", FieldSpec::title);
        self.text.clear();
        let _ = write!(self.text, "{title}: {fault}");
        self.terminate_text();

        let expert = expert.field();
        let text = self.text.as_ptr().cast();
        if self.last_field == Some(field) && !self.last_item.is_null() {
            // SAFETY: as the caller promises; epan copies the text.
            unsafe { sys::kraft_add_expert(self.pinfo, self.last_item, expert, text) };
            return;
        }

        let tree = self.tree();
        let start = range.at as c_int;
        let captured = (self.bytes.len() as u32).saturating_sub(range.at).min(range.len) as c_int;
        // SAFETY: as the caller promises; epan copies the text.
        unsafe { sys::kraft_add_expert_at(tree, self.pinfo, expert, self.tvb, start, captured, text) };
    }

    pub(super) fn needs_expert_text(&self, expert: RegisteredExpert) -> bool {
        self.needs_experts || self.needs(expert.hf())
    }

    /// Skips an expert item whose text is not needed, but remembers it if it is the most severe so far.
    pub(super) fn skip_expert(&mut self, expert: RegisteredExpert) {
        if expert.severity() > self.highest_severity {
            self.highest_severity = expert.severity();
            self.worst_skipped_expert = Some(expert);
        }
    }

    /// Adds the most severe skipped expert item without a text, because Wireshark always shows the highest severity.
    pub(super) unsafe fn add_worst_skipped_expert(&self) {
        if let Some(expert) = self.worst_skipped_expert {
            // SAFETY: as the caller promises.
            unsafe { sys::kraft_add_severity(self.pinfo, expert.field()) };
        }
    }
}
