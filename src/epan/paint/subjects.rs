//! What a message is about, under names that are the same in all messages: `kraft.error`, `kraft.topic.name` and others. The same for
//! the names of Wireshark's own Kafka dissector.

use std::ffi::c_int;
use std::ptr;

use super::{Painter, generated, set_text};
use crate::analysis::Summary;
use crate::bytes::tape::{Event, FieldId, Value, payload};
use crate::epan::kafka::{Kafka, KafkaField, kafka};
use crate::epan::register::Hf;
use crate::epan::sys;
use crate::schema::messages::{REQUEST_HEADER, RESPONSE_HEADER};
use crate::schema::subject::{ErrorCodes, Subject, subject, values_outside_records};
use crate::schema::{self, Direction, Field, header};

/// What the tree has so far.
#[derive(Default)]
struct SubjectsInTree {
    errors: ErrorCodes,
    /// Whether there is a line with a topic, a partition, a group.
    lines: [bool; 3],
}

impl<'p> Painter<'p> {
    /// Adds generated items for what the message is about. Those with a name that is asked for are all added. Of the others, a visible
    /// tree gets one line each: a message may contain thousands of partitions.
    ///
    /// # Safety
    /// As for [`paint`](super::paint).
    pub(super) unsafe fn subjects(&mut self, summary: &Summary, events: &'p [Event]) {
        let registered = self.registered;
        let names = [registered.error, registered.topic_name, registered.partition_id, registered.group_id];
        let kafka = kafka().filter(|kafka| self.packet.is_kafka_wanted != 0 || kafka.is_printed());
        if kafka.is_none() && !self.visible && !names.iter().any(|name| name.is_referenced()) {
            return;
        }
        let mut had = SubjectsInTree::default();
        for (id, at, len, value) in values_outside_records(events) {
            // SAFETY: as the caller promises.
            unsafe {
                if let Some((field, subject)) = schema::field(id).and_then(|field| Some((field, subject(field)?))) {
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
        subject: Subject,
        field: &Field,
        (at, len, value): (u32, u32, Value),
        had: &mut SubjectsInTree,
        kafka: Option<&Kafka>,
    ) {
        if value == Value::Null {
            return;
        }
        let registered = self.registered;
        let (name, old, line) = match subject {
            Subject::Error => (Some(registered.error), KafkaField::Error, None),
            Subject::Topic => (Some(registered.topic_name), KafkaField::Topic, Some(0)),
            Subject::Partition => (Some(registered.partition_id), KafkaField::PartitionId, Some(1)),
            Subject::Group => (Some(registered.group_id), KafkaField::ConsumerGroup, Some(2)),
            Subject::Offset => (None, KafkaField::Offset, None),
        };
        let old = kafka.and_then(|kafka| kafka.asked_for(old));
        let has_name = registered.hf(field) == name || value == Value::Uuid;
        let is_first = match (line, value) {
            (None, Value::Int(code)) => subject == Subject::Error && had.errors.adds(code),
            (Some(line), _) => !std::mem::replace(&mut had.lines[line], true),
            _ => false,
        };
        let is_asked = name.is_some_and(Hf::is_asked_for) && (line.is_some() || is_first);
        let is_shown = is_asked || self.visible && is_first;
        let name = name.filter(|_| is_shown && !has_name);
        if name.is_none() && old.is_none() {
            return;
        }
        // SAFETY: as the caller promises.
        unsafe {
            match value {
                Value::Int(n) => {
                    if let Some(name) = name {
                        generated(self.number_of(name, n as c_int));
                    }
                    self.hide_number(old, n);
                }
                Value::Text { .. } | Value::Uuid => {
                    if !self.read_text(at, len, value) {
                        return;
                    }
                    if let Some(name) = name {
                        let item = self.text_of(name);
                        if self.visible {
                            // The title of the field for topics is only "Name".
                            self.label_string(item, if subject == Subject::Topic { "Topic" } else { "Group ID" });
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
    fn read_text(&mut self, at: u32, len: u32, value: Value) -> bool {
        let bytes = payload(self.pdu, at, len, value.prefix());
        match (value, bytes.first_chunk::<16>()) {
            (Value::Uuid, Some(id)) if self.with_topic_name(*id, set_text) => {}
            (Value::Uuid, _) => return false,
            _ => set_text(bytes, self.text),
        }
        self.end_text();
        true
    }

    /// Adds a value of the headers under its old name.
    unsafe fn header(&mut self, kafka: &Kafka, id: FieldId, (at, len, value): (u32, u32, Value)) {
        const ASKED: FieldId = REQUEST_HEADER.id_of("CorrelationId");
        const ANSWERED: FieldId = RESPONSE_HEADER.id_of("CorrelationId");
        let names: &[KafkaField] = match id {
            header::SIZE => &[KafkaField::Length],
            header::API_KEY => &[KafkaField::ApiKey, KafkaField::RequestKey],
            header::API_VERSION => &[KafkaField::ApiVersion, KafkaField::RequestVersion],
            ASKED | ANSWERED => &[KafkaField::CorrelationId],
            header::CLIENT_ID => &[KafkaField::ClientId],
            _ => return,
        };
        for name in names {
            let field = kafka.asked_for(*name);
            // SAFETY: as the caller promises.
            unsafe {
                match value {
                    Value::Int(n) => self.hide_number(field, n),
                    Value::Text { .. } if field.is_some() && self.read_text(at, len, value) => self.hide_text(field),
                    _ => {}
                }
            }
        }
    }

    /// Adds what a response does not contain itself, and the protocol.
    unsafe fn message(&mut self, kafka: &Kafka, summary: &Summary) {
        // SAFETY: as the caller promises.
        unsafe {
            if kafka.protocol.is_referenced() {
                let length = self.packet.captured_length as c_int;
                let item =
                    sys::proto_tree_add_item(self.root, kafka.protocol.id(), self.packet.tvb, 0, length, sys::ENC_NA);
                sys::kraft_set_hidden(item);
            }
            let (Direction::Response, Some((key, version))) = (summary.direction, summary.api) else { return };
            let frame = summary.partner.map(|request| request.frame);
            for (name, value) in [
                (KafkaField::ApiKey, Some(key.into())),
                (KafkaField::ResponseKey, Some(key.into())),
                (KafkaField::ResponseVersion, Some(version.into())),
                (KafkaField::RequestFrame, frame.map(i64::from)),
            ] {
                if let Some(value) = value {
                    self.hide_number(kafka.asked_for(name), value);
                }
            }
        }
    }

    unsafe fn number_of(&self, name: Hf, n: c_int) -> *mut sys::proto_item {
        // SAFETY: as the caller promises.
        unsafe { sys::proto_tree_add_int(self.root, name.id(), self.packet.tvb, 0, 0, n) }
    }

    unsafe fn text_of(&self, name: Hf) -> *mut sys::proto_item {
        // SAFETY: as the caller promises; epan copies the text, which ends with NUL.
        unsafe { sys::proto_tree_add_string(self.root, name.id(), self.packet.tvb, 0, 0, self.text.as_ptr().cast()) }
    }

    unsafe fn hide_number(&self, field: Option<(Hf, sys::ftenum)>, n: i64) {
        let Some((hf, kind)) = field else { return };
        let (tree, tvb) = (self.root, self.packet.tvb);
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

    unsafe fn hide_text(&self, field: Option<(Hf, sys::ftenum)>) {
        if let Some((hf, sys::FT_STRING)) = field {
            // SAFETY: as the caller promises.
            unsafe { sys::kraft_set_hidden(self.text_of(hf)) };
        }
    }
}
