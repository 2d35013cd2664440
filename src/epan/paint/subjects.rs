//! What a message is about, under names that are the same in all messages: `kraft.error`, `kraft.topic.name` and others. The same for
//! the names of Wireshark's own Kafka dissector.

use std::ffi::c_int;
use std::ptr;

use super::{Painter, generated, set_text};
use crate::analysis::Summary;
use crate::bytes::tape::{FieldId, FieldValue, TapeEvent, payload};
use crate::epan::builtin::{BuiltinField, BuiltinFields, builtin_fields};
use crate::epan::register::HeaderField;
use crate::epan::sys;
use crate::schema::messages::{REQUEST_HEADER, RESPONSE_HEADER};
use crate::schema::subject::{ErrorCodeSet, FieldSubject, subject_of, values_outside_records};
use crate::schema::{self, Direction, FieldSpec, header};

/// What the tree has so far.
#[derive(Default)]
struct SubjectsInTree {
    errors: ErrorCodeSet,
    /// Whether there is a line with a topic, a partition, a group.
    lines: [bool; 3],
}

impl<'p> Painter<'p> {
    /// Adds generated items for what the message is about. Those with a name that is asked for are all added. Of the others, a visible
    /// tree gets one line each: a message may contain thousands of partitions.
    ///
    /// # Safety
    /// As for [`paint`](super::paint).
    pub(super) unsafe fn subjects(&mut self, summary: &Summary, events: &'p [TapeEvent]) {
        let registered = self.registered;
        let names = [
            registered.error,
            registered.topic_name,
            registered.partition_id,
            registered.group_id,
        ];
        let kafka = builtin_fields().filter(|kafka| self.packet.needs_builtin_fields != 0 || kafka.is_printed());
        if kafka.is_none() && !self.visible && !names.iter().any(|name| name.is_referenced()) {
            return;
        }
        let mut had = SubjectsInTree::default();
        for (id, at, len, value) in values_outside_records(events) {
            // SAFETY: as the caller promises.
            unsafe {
                if let Some((field, subject)) = schema::field(id).and_then(|field| Some((field, subject_of(field)?))) {
                    self.subject(subject, field, (at, len, value), &mut had, kafka);
                } else if let Some(kafka) = kafka {
                    self.header(kafka, id, (at, len, value));
                }
            }
        }
        if let Some(kafka) = kafka {
            // SAFETY: as the caller promises.
            unsafe { self.message(kafka, summary) };
        }
    }

    /// Adds a value under the names for its subject.
    unsafe fn subject(
        &mut self,
        subject: FieldSubject,
        field: &FieldSpec,
        (at, len, value): (u32, u32, FieldValue),
        had: &mut SubjectsInTree,
        kafka: Option<&BuiltinFields>,
    ) {
        if value == FieldValue::Null {
            return;
        }
        let registered = self.registered;
        let (name, old, line) = match subject {
            FieldSubject::Error => (Some(registered.error), BuiltinField::Error, None),
            FieldSubject::Topic => (Some(registered.topic_name), BuiltinField::Topic, Some(0)),
            FieldSubject::Partition => (Some(registered.partition_id), BuiltinField::PartitionId, Some(1)),
            FieldSubject::Group => (Some(registered.group_id), BuiltinField::ConsumerGroup, Some(2)),
            FieldSubject::Offset => (None, BuiltinField::Offset, None),
        };
        let old = kafka.and_then(|kafka| kafka.if_requested(old));
        let has_name = registered.hf(field) == name || value == FieldValue::Uuid;
        let is_first = match (line, value) {
            (None, FieldValue::Int(code)) => subject == FieldSubject::Error && had.errors.insert(code),
            (Some(line), _) => !std::mem::replace(&mut had.lines[line], true),
            _ => false,
        };
        let is_asked = name.is_some_and(HeaderField::is_requested) && (line.is_some() || is_first);
        let is_shown = is_asked || self.visible && is_first;
        let name = name.filter(|_| is_shown && !has_name);
        if name.is_none() && old.is_none() {
            return;
        }
        // SAFETY: as the caller promises.
        unsafe {
            match value {
                FieldValue::Int(n) => {
                    if let Some(name) = name {
                        generated(self.number_of(name, n as c_int));
                    }
                    self.hide_number(old, n);
                }
                FieldValue::Text { .. } | FieldValue::Uuid => {
                    if !self.read_text(at, len, value) {
                        return;
                    }
                    if let Some(name) = name {
                        let item = self.text_of(name);
                        if self.visible {
                            // The title of the field for topics is only "Name".
                            self.label_string(
                                item,
                                if subject == FieldSubject::Topic {
                                    "Topic"
                                } else {
                                    "Group ID"
                                },
                            );
                        }
                        generated(item);
                    }
                    self.hide_text(old);
                }
                _ => {}
            }
        }
    }

    /// Reads a text, or the name of a topic id. Returns false if the name is unknown.
    fn read_text(&mut self, at: u32, len: u32, value: FieldValue) -> bool {
        let bytes = payload(self.pdu, at, len, value.prefix());
        match (value, bytes.first_chunk::<16>()) {
            (FieldValue::Uuid, Some(id)) if self.with_topic_name(*id, set_text) => {}
            (FieldValue::Uuid, _) => return false,
            _ => set_text(bytes, self.text),
        }
        self.end_text();
        true
    }

    /// Adds a value of the headers under its old name.
    unsafe fn header(&mut self, kafka: &BuiltinFields, id: FieldId, (at, len, value): (u32, u32, FieldValue)) {
        const ASKED: FieldId = REQUEST_HEADER.id_of("CorrelationId");
        const ANSWERED: FieldId = RESPONSE_HEADER.id_of("CorrelationId");
        let names: &[BuiltinField] = match id {
            header::SIZE => &[BuiltinField::Length],
            header::API_KEY => &[BuiltinField::ApiKey, BuiltinField::RequestKey],
            header::API_VERSION => &[BuiltinField::ApiVersion, BuiltinField::RequestVersion],
            ASKED | ANSWERED => &[BuiltinField::CorrelationId],
            header::CLIENT_ID => &[BuiltinField::ClientId],
            _ => return,
        };
        for name in names {
            let field = kafka.if_requested(*name);
            // SAFETY: as the caller promises.
            unsafe {
                match value {
                    FieldValue::Int(n) => self.hide_number(field, n),
                    FieldValue::Text { .. } if field.is_some() && self.read_text(at, len, value) => {
                        self.hide_text(field)
                    }
                    _ => {}
                }
            }
        }
    }

    /// Adds what a response does not contain itself, and the protocol.
    unsafe fn message(&mut self, kafka: &BuiltinFields, summary: &Summary) {
        // SAFETY: as the caller promises.
        unsafe {
            if kafka.protocol.is_referenced() {
                let length = self.packet.captured_length as c_int;
                let item =
                    sys::proto_tree_add_item(self.root, kafka.protocol.id(), self.packet.tvb, 0, length, sys::ENC_NA);
                sys::kraft_set_hidden(item);
            }
            let (Direction::Response, Some((key, version))) = (summary.direction, summary.api) else {
                return;
            };
            let frame = summary.partner.map(|request| request.frame);
            for (name, value) in [
                (BuiltinField::ApiKey, Some(key.into())),
                (BuiltinField::ResponseKey, Some(key.into())),
                (BuiltinField::ResponseVersion, Some(version.into())),
                (BuiltinField::RequestFrame, frame.map(i64::from)),
            ] {
                if let Some(value) = value {
                    self.hide_number(kafka.if_requested(name), value);
                }
            }
        }
    }

    unsafe fn number_of(&self, name: HeaderField, n: c_int) -> *mut sys::proto_item {
        // SAFETY: as the caller promises.
        unsafe { sys::proto_tree_add_int(self.root, name.id(), self.packet.tvb, 0, 0, n) }
    }

    unsafe fn text_of(&self, name: HeaderField) -> *mut sys::proto_item {
        // SAFETY: as the caller promises; epan copies the text, which ends with NUL.
        unsafe { sys::proto_tree_add_string(self.root, name.id(), self.packet.tvb, 0, 0, self.text.as_ptr().cast()) }
    }

    unsafe fn hide_number(&self, field: Option<(HeaderField, sys::ftenum)>, n: i64) {
        let Some((hf, kind)) = field else { return };
        let tree = self.root;
        let tvb = self.packet.tvb;
        // SAFETY: as the caller promises. The function fits the type of the field.
        unsafe {
            sys::kraft_set_hidden(match kind {
                sys::FT_INT16 | sys::FT_INT32 => self.number_of(hf, n as c_int),
                sys::FT_INT64 => sys::proto_tree_add_int64(tree, hf.id(), tvb, 0, 0, n),
                sys::FT_FRAMENUM => sys::proto_tree_add_uint(tree, hf.id(), tvb, 0, 0, n as u32),
                _ => ptr::null_mut(),
            });
        }
    }

    unsafe fn hide_text(&self, field: Option<(HeaderField, sys::ftenum)>) {
        if let Some((hf, sys::FT_STRING)) = field {
            // SAFETY: as the caller promises.
            unsafe { sys::kraft_set_hidden(self.text_of(hf)) };
        }
    }
}
