//! Shows findings and faults as expert items.

use std::fmt::Write;

use kraft_diagnosis::ExpertItem;
use kraft_protocol::bytes::{ByteRange, ExpertInfo, FieldNode, LocatedFault};
use kraft_protocol::schema;

use super::painter::{ITEMS_PER_FAULT, Painter, TreeLevel};
use crate::epan::wrappers::{Item, RegisteredExpert};

impl<'p> Painter<'p> {
    /// Attaches the findings about a field to its new item, and remembers the item for faults that follow.
    #[inline]
    pub(super) fn finish_item(&mut self, node: &FieldNode, item: Item<'p>) {
        self.last_item = Some((node.id, item));
        // A header may have the same bytes as its correlation id.
        if !self.packet.is_visible() || node.id.is_root() {
            return;
        }
        for (index, finding) in self.findings.iter().enumerate() {
            if finding.range == node.range && !self.attached_findings.contains(&index) {
                self.attached_findings.push(index);
                self.add_finding(finding, item);
            }
        }
    }

    /// Adds the findings that are attached to no item: those about the whole PDU or about bytes without an item of their
    /// own, and all if the tree is not visible. So each finding is added once, whatever is needed of the tree.
    pub(super) fn add_remaining_findings(&mut self) {
        // `-e` prints them in the order of the visible tree, where those about the whole PDU come last.
        for is_about_pdu in [false, true] {
            for (index, finding) in self.findings.iter().enumerate() {
                if (finding.range == ByteRange::WHOLE_PDU) == is_about_pdu && !self.attached_findings.contains(&index) {
                    self.add_finding(finding, self.root);
                }
            }
        }
    }

    /// Adds what is needed of a finding: its expert item, and its generated fields.
    fn add_finding(&mut self, finding: &ExpertItem, item: Item<'p>) {
        if let Some(expert) = self.needed_expert(&finding.rule.info) {
            item.add_expert(expert, |out| _ = self.pdu.analysis.write_expert_item(finding, out));
        }
        if self.packet.needs.fields {
            self.pdu
                .analysis
                .list_finding_fields(finding, &mut self.generated_items(item));
        }
    }

    /// Adds a fault to the item of its field, or to its bytes if there is no such item.
    pub(super) fn add_fault(&mut self, located: LocatedFault, level: &TreeLevel<'p>) {
        let LocatedFault { field, range, fault } = located;
        let Some(expert) = self.needed_expert(fault.expert_info()) else {
            return;
        };
        self.item_count += ITEMS_PER_FAULT;
        let write = |out: &mut String| {
            let _ = write!(out, "{}: {fault}", schema::field(field).map_or("", |field| field.title));
        };
        match self.last_item {
            Some((last_field, item)) if last_field == field => item.add_expert(expert, write),
            _ => {
                let len = level.captured.saturating_sub(range.at).min(range.len);
                level.parent.add_expert_at(expert, ByteRange { len, ..range }, write);
            }
        }
    }

    /// The expert item to add, if its text is needed.
    pub(super) fn needed_expert(&self, info: &ExpertInfo) -> Option<RegisteredExpert> {
        let expert = self.packet.registry.expert(info);
        expert.filter(|expert| self.packet.needs.experts || expert.is_referenced())
    }
}
