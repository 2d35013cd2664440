//! Adds the hidden items of the [aliases](crate::epan::fields::aliases) that are referenced.

use kraft_analysis::{FieldSink, Visibility};
use kraft_protocol::bytes::{ByteRange, TapeNodes};
use kraft_protocol::schema::{FieldType, FilterId, FilterValue};

use super::painter::Painter;
use crate::epan::fields::aliases::{Alias, AliasSource};

impl Painter<'_> {
    /// Adds all values of each alias that a filter, column or output option needs.
    pub(super) fn add_aliases(&mut self) {
        let aliases = &self
            .packet
            .registry
            .referenced_aliases(self.packet.needs.builtin_fields);
        if aliases.is_empty() {
            return;
        }
        for alias in aliases {
            if let [AliasSource::AnyPdu] = *alias.sources {
                let range = ByteRange {
                    at: 0,
                    len: self.packet.captured_length,
                };
                self.root
                    .add_field(alias.hf, range, FilterValue::Present)
                    .generated()
                    .hide();
            }
        }
        let pdu = self.pdu;
        let mut items = AliasItems { painter: self, aliases };
        let nodes = pdu.tape.nodes(pdu.pdu.captured);
        if let Some(row) = pdu.row {
            row.list_fields(&mut items);
            return items.add_fields(nodes, true);
        }
        items.add_fields(nodes, false);
        pdu.list_message_fields(&mut items);
    }
}

/// Repeats the decoded and generated fields of a PDU that are sources of these aliases.
struct AliasItems<'a, 'p> {
    painter: &'a mut Painter<'p>,
    aliases: &'a [&'a Alias],
}

impl AliasItems<'_, '_> {
    fn add_fields(&mut self, nodes: TapeNodes, is_in_records: bool) {
        let pdu = self.painter.pdu;
        for node in nodes.fields() {
            for alias in self.aliases.iter().filter(|alias| alias.repeats(&node, is_in_records)) {
                match node.filter_value() {
                    topic_id @ FilterValue::Uuid(_) if !alias.hf.accepts(topic_id) => {
                        pdu.read_name(topic_id, |name| self.add_value(alias, FilterValue::Text(name)));
                    }
                    value => self.add_value(alias, value),
                }
            }
            if node.value.is_some() {
                pdu.list_value_fields(&node, self);
            } else {
                let has_records = matches!(node.spec().kind, FieldType::Records);
                self.add_fields(node.children(), is_in_records || has_records);
            }
        }
    }

    fn add_value(&mut self, alias: &Alias, value: FilterValue) {
        let painter = &mut *self.painter;
        // Null is no value, and the built-in dissector has other types for some fields.
        if !alias.hf.accepts(value) {
            return;
        }
        if painter.is_full() {
            painter.has_omitted_items = true;
            return;
        }
        painter.item_count += 1;
        let item = painter.root.add_field(alias.hf, ByteRange::WHOLE_PDU, value);
        item.generated().hide();
    }
}

impl FieldSink for AliasItems<'_, '_> {
    fn wants(&self, filter: FilterId, _: Visibility) -> bool {
        self.aliases.iter().any(|alias| alias.repeats_generated(filter))
    }

    fn add(&mut self, filter: FilterId, _: Visibility, value: FilterValue) {
        let Some(value) = self.painter.packet.renumber(value, self.painter.frames) else {
            return;
        };
        for alias in self.aliases.iter().filter(|alias| alias.repeats_generated(filter)) {
            self.add_value(alias, value);
        }
    }
}
