//! Adds the hidden items of the [aliases](crate::epan::aliases) that are referenced.

use std::ffi::c_int;

use kraft_analysis::Summary;
use kraft_protocol::bytes::{FieldId, FieldValue, TapeEvent, node_events, payload};
use kraft_protocol::schema;
use kraft_state::net::PduKind;

use super::item::set_generated;
use super::painter::Painter;
use crate::epan::aliases::{Alias, AliasSource, referenced_aliases};
use crate::epan::registry::HeaderField;
use crate::epan::sys;

impl<'p> Painter<'p> {
    /// Adds all values of each alias that a filter, column or output option needs.
    pub(super) unsafe fn add_aliases(&mut self, summary: &Summary) {
        for alias in referenced_aliases(self.packet) {
            // SAFETY: as the caller promises.
            unsafe {
                for source in alias.sources {
                    if let Some(item) = self.add_message_alias(alias.hf, *source, summary) {
                        hide(item);
                    }
                }
                if alias.has_fields() {
                    self.add_field_aliases(alias, self.tape.events(), self.bytes, false);
                }
            }
        }
    }

    /// Adds an item for a source that is no field. Returns `None` if the message has no such value.
    unsafe fn add_message_alias(
        &self,
        hf: HeaderField,
        source: AliasSource,
        summary: &Summary,
    ) -> Option<*mut sys::proto_item> {
        let packet = self.packet;
        // SAFETY: as the caller promises.
        let add_bytes =
            |length: u32| unsafe { sys::kraft_add_item(self.root, hf.id(), packet.tvb, 0, length as c_int) };
        let number = match (source, summary.api_of_request()) {
            (AliasSource::AnyPdu, _) => return Some(add_bytes(packet.captured_length)),
            (AliasSource::Message(direction), _)
                if direction == summary.direction && summary.kind == PduKind::Message =>
            {
                return Some(add_bytes(0));
            }
            (AliasSource::Malformed, _) if summary.is_malformed => return Some(add_bytes(0)),
            (AliasSource::Counterpart(direction), _) if direction == summary.direction => {
                packet.link_to(summary.counterpart?.frame, self.frames)?.into()
            }
            (AliasSource::ResponseApiKey, Some([(_, key), _])) => key.into(),
            (AliasSource::ResponseApiVersion, Some([_, (_, version)])) => version.into(),
            _ => return None,
        };
        // SAFETY: as the caller promises.
        Some(unsafe { self.add_root_number(hf, number) })
    }

    /// Repeats the values in `events`, whose offsets refer to `bytes`, under an alias.
    unsafe fn add_field_aliases(
        &mut self,
        alias: &Alias,
        mut events: &[TapeEvent],
        mut bytes: &'p [u8],
        is_in_records: bool,
    ) {
        while let Some(event) = events.first() {
            let mut done = 1;
            match *event {
                TapeEvent::Open { field, count, .. } => {
                    let node = node_events(events);
                    done = node.len();
                    let has_records = is_in_records || schema::holds_records(field);
                    // SAFETY: as the caller promises.
                    unsafe {
                        self.add_alias_value(alias, field, is_in_records, FieldValue::Int(count.into()), &[]);
                        if !has_records || alias.needs_records() {
                            self.add_field_aliases(alias, &node[1..], bytes, has_records);
                        }
                    }
                }
                TapeEvent::Leaf { field, at, len, value } => {
                    let content = payload(bytes, at, len, value.prefix());
                    // SAFETY: as the caller promises.
                    unsafe { self.add_alias_value(alias, field, is_in_records, value, content) };
                }
                TapeEvent::Buffer { number, .. } => bytes = self.tape.buffer(number),
                TapeEvent::Fault { .. } | TapeEvent::Close => {}
            }
            events = &events[done..];
        }
    }

    /// Adds a value with its bytes, if the alias repeats its field and has its type. Secrets have none of these types.
    unsafe fn add_alias_value(
        &mut self,
        alias: &Alias,
        id: FieldId,
        is_in_records: bool,
        value: FieldValue,
        bytes: &[u8],
    ) {
        let hf = alias.hf;
        let Some(field) = schema::field(id) else { return };
        if !alias.repeats(field, is_in_records) || self.registry.hf(field) == Some(hf) {
            return;
        }
        if self.item_count >= self.max_items {
            self.has_omitted_items = true;
            return;
        }
        self.item_count += 1;

        let tvb = self.packet.tvb;
        // SAFETY: as the caller promises. Each function fits the type of the field, and epan copies the value.
        unsafe {
            let item = match (value, hf.kind()) {
                (FieldValue::Int(number), _) => self.add_root_number(hf, number),
                (FieldValue::Bytes { .. }, sys::FT_BYTES) => {
                    sys::kraft_add_bytes(self.root, hf.id(), tvb, 0, 0, bytes.as_ptr(), bytes.len() as c_int)
                }
                (_, sys::FT_STRING) if self.load_text(value, bytes) => self.add_root_string(hf),
                _ => return,
            };
            hide(item);
        }
    }
}

/// Marks an item, which may be null, as generated and hidden.
unsafe fn hide(item: *mut sys::proto_item) {
    // SAFETY: as the caller promises.
    unsafe {
        set_generated(item);
        sys::kraft_set_hidden(item);
    }
}
