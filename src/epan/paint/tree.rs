//! Walks the tape and builds the protocol tree: one item for each field that is needed.

use kraft_protocol::bytes::{
    ByteRange, Fault, FieldId, FieldNode, FieldValue, LocatedFault, TapeEvent, TapeNode, TapeNodes,
};
use kraft_protocol::decode::records::{DELTAS, OFFSET_DELTA, RECORD, RECORD_BATCH, RECORD_HEADER, SET_ENTRY};
use kraft_protocol::schema::messages::{FRAME, TAGS};
use kraft_protocol::schema::{FieldStyle, FieldType, FilterId, FilterValue, generated};
use kraft_protocol::summary;
use kraft_protocol::util::limits;
use kraft_protocol::views::View;

use super::content::starts_expanded;
use super::painter::{Painter, TreeLevel};
use super::payloads::{PayloadRole, needs_schema_ids};
use super::secrets::mask_buffer;
use super::values;
use crate::epan::wrappers::Item;

impl<'p> Painter<'p> {
    /// Adds the items for the fields and faults on the tape.
    pub(super) fn add_message_tree(&mut self) {
        let packet = self.packet;
        let tape = self.pdu.tape;
        self.needs_topics =
            packet.needs(FilterId::TOPIC_PARTITION) || packet.needs.payloads || needs_schema_ids(packet);
        // Nothing can be skipped if something is needed that can occur anywhere, such as a fault or `kraft.null`.
        self.needs_all_nodes = self.needs_topics
            || tape.faults().next().is_some()
            || packet.registry.ubiquitous_fields.is_any_referenced();

        self.add_children(FRAME.field_id(0), tape.nodes(self.pdu.pdu.captured), self.root_level());
        if self.is_full() {
            self.has_omitted_items = true;
            self.last_item = None;
            let truncation = LocatedFault {
                field: FRAME.field_id(0),
                range: ByteRange::WHOLE_PDU,
                fault: Fault::TooManyValues { limit: self.item_count },
            };
            packet
                .registry
                .keep_worst([truncation.fault.expert_info()], &mut self.worst_own_expert);
            self.add_fault(truncation, &self.root_level());
        }
    }

    fn add_children(&mut self, parent: FieldId, children: TapeNodes<'p>, mut level: TreeLevel<'p>) {
        for (index, child) in children.enumerate() {
            if self.is_full() {
                return;
            }
            if self.item_count >= limits::TREE_DETAILS && !self.packet.is_visible() {
                self.packet.painting.reset_item_count();
            }
            match child {
                TapeNode::Field(node) if !self.needs_all_nodes && !self.may_be_referenced(&node) => {}
                TapeNode::Field(node) if node.value.is_some() => self.add_leaf(&node, &level),
                TapeNode::Field(node) => self.add_subtree(&node, level),
                TapeNode::Fault(fault) => self.add_fault(fault, &level),
                TapeNode::Buffer(bytes) => {
                    let name = match (parent, index) {
                        (RECORD_BATCH, 0) => c"Reassembled record batch",
                        _ => c"Decompressed records",
                    };
                    let mut inside = children;
                    inside.nth(index);
                    let masked = mask_buffer(self.packet, bytes, inside);
                    level.parent = level.parent.with_data_source(name, &masked);
                    level.captured = bytes.len() as u32;
                }
            }
        }
    }

    /// Whether a field may be or contain one that is referenced.
    #[inline]
    fn may_be_referenced(&self, node: &FieldNode) -> bool {
        let registry = self.packet.registry;
        if node.value.is_some() {
            return registry.is_value_referenced(node.id);
        }
        // A tagged field section contains fields of other messages.
        if node.id.message == TAGS.id {
            return node.count > 0;
        }
        // An element is needed if its array is.
        is_inner_struct(node) || registry.is_subtree_referenced(node.id, node.spec())
    }

    /// Adds the item of a field, if it is needed. A body has none: its fields are directly below the protocol.
    fn add_item(&mut self, node: &FieldNode, level: &TreeLevel<'p>) -> Option<Item<'p>> {
        if let Some((filter, length)) = node.length_prefix() {
            self.add_length_prefix(filter, length, node, level.parent);
        }
        let filter = node.filter().filter(|filter| self.packet.needs(*filter))?;
        let value = node.filter_value();
        let item = if filter == FilterId::TOPIC_PARTITION {
            let name = self.pdu.partitions_in(node, level.topic).next().unwrap_or_default();
            level.parent.add(filter, node.range, FilterValue::Text(&name))
        } else {
            values::add_field(level.parent, filter, node, value)
        };
        if self.packet.is_visible() {
            let pdu = self.pdu;
            let decode = &mut |bytes: &[u8], is_key| self.json_start(bytes, is_key, level);
            values::set_label(item, node, value, level.topic, decode, pdu);
        }
        self.item_count += 1;
        Some(item)
    }

    /// Adds the length of a record's key or value, if it is needed. Null has its own item for the same bytes.
    fn add_length_prefix(&mut self, filter: FilterId, length: i32, node: &FieldNode, parent: Item) {
        if !self.packet.needs(filter) {
            return;
        }
        let range = ByteRange {
            len: node.prefix.into(),
            ..node.range
        };
        let item = parent.add(filter, range, FilterValue::Int(length.into()));
        if node.value == Some(FieldValue::Null) {
            item.hide();
        }
        self.item_count += 1;
    }

    /// Adds a field with children.
    fn add_subtree(&mut self, node: &FieldNode<'p>, mut level: TreeLevel<'p>) {
        if self.needs_topics {
            level.topic = summary::generic::topic_inside(node, level.topic);
            match node.id {
                RECORD => self.record = node.view().cast(),
                // The old message formats have no headers.
                SET_ENTRY => self.record = None,
                _ => {}
            }
        }
        if let Some(item) = self.add_item(node, &level) {
            level.parent = if self.packet.is_visible() && starts_expanded(node, self.item_count) {
                item.expanded_subtree(FilterId::of(node.id))
            } else {
                item.subtree(FilterId::of(node.id))
            };
            self.finish_item(node, item);
            if self.needs_all_nodes && self.item_count >= limits::TREE_DETAILS && may_collapse(node) {
                self.has_omitted_items = true;
                return item.append_label(|out| out.push_str(" (details not shown: the tree is too large)"));
            }
        }
        self.add_children(node.id, node.children(), level);
        if node.id == RECORD_HEADER
            && self.packet.registry.is_referenced(generated::RECORD_HEADER_PAIR)
            && let Some(header) = node.view().cast()
        {
            self.add_header_pair(header, level.parent);
        }
        if level.topic.is_some() {
            let mut generated = self.generated_items(level.parent);
            generated.limit = self.max_items.saturating_sub(self.item_count);
            self.pdu.list_partitions(node, level.topic, &mut generated);
            self.item_count += generated.count.min(generated.limit);
        }
    }

    /// Adds a value and the fields that go with it, as far as they are needed.
    fn add_leaf(&mut self, node: &FieldNode, level: &TreeLevel<'p>) {
        if node.spec().style == FieldStyle::Aspect {
            return self.add_aspect(node, *level);
        }
        let item = self.add_item(node, level);
        // What is generated from the bytes of a field is below it.
        let parent = match (item, node.value) {
            (Some(item), Some(FieldValue::Uuid | FieldValue::Bytes { .. } | FieldValue::Hidden { .. })) => {
                item.subtree(FilterId::of(node.id))
            }
            _ => level.parent,
        };
        // The alias of a key or value in the old message formats is added as its sibling, not as its child.
        let role = PayloadRole::of(node);
        let mut generated = self.generated_items(if role.is_some() { level.parent } else { parent });
        generated.range = values::covered_bytes(node);
        self.pdu.list_value_fields(node, &mut generated);
        self.item_count += generated.count;

        if let Some(item) = item {
            self.finish_leaf(node, item);
        }
        if let Some(role) = role {
            self.add_payload(role, node, &TreeLevel { parent, ..*level });
        }
    }

    fn finish_leaf(&mut self, node: &FieldNode, item: Item<'p>) {
        let is_computed = node.range.len == 0 && matches!(node.value, Some(FieldValue::Int(_)));
        if is_computed || node.spec().style == FieldStyle::Derived {
            item.generated();
            if let Some(delta) = self.pending_delta.take() {
                item.set_origin(delta);
            }
        } else if DELTAS.contains(&node.id) && !(node.id == OFFSET_DELTA && values::is_produced(self.pdu)) {
            // Hide the delta, because the item with the absolute value is enough. The offset delta in a Produce request
            // stays visible, because the producer does not know the absolute offset.
            self.pending_delta = self.packet.is_visible().then_some(node.range);
            item.hide();
        } else {
            self.finish_item(node, item);
        }
    }

    /// Adds a detail of the previous value, such as one of its bits, below the item of that value.
    fn add_aspect(&mut self, node: &FieldNode, mut level: TreeLevel<'p>) {
        if let (Some((field, item)), true) = (self.last_item, self.packet.is_visible()) {
            level.parent = item.subtree(FilterId::of(field));
        }
        if let Some(item) = self.add_item(node, &level) {
            item.generated();
        }
    }
}

/// Whether a field is a struct other than a message itself.
fn is_inner_struct(node: &FieldNode) -> bool {
    !node.id.is_root() && matches!(node.spec().kind, FieldType::Struct(_))
}

/// Whether a field has content, and no fault in it.
fn may_collapse(node: &FieldNode) -> bool {
    let is_fault = |event: &TapeEvent| matches!(event, TapeEvent::Fault { .. });
    node.children().next().is_some() && !node.events().iter().any(is_fault)
}
