//! Repeats values under filter names that are the same in all messages: the common names `kraft.error`,
//! `kraft.topic.name` and others.

use std::ffi::c_int;
use std::ptr;

use kraft_analysis::Summary;
use kraft_protocol::bytes::{FieldValue, payload};
use kraft_protocol::schema::subject::{subject_of, values_outside_records};
use kraft_protocol::schema::{self, ErrorCodeSet, FieldSpec, FieldSubject};

use super::item::{set_generated, set_text};
use super::painter::Painter;
use crate::epan::registry::HeaderField;
use crate::epan::sys;

/// The subjects that have occurred in a message so far.
#[derive(Default)]
struct SeenSubjects {
    errors: ErrorCodeSet,
    has_topic: bool,
    has_partition: bool,
    has_group: bool,
    has_transaction: bool,
}

impl SeenSubjects {
    /// Records a value. Returns whether it is the first one of its subject, or an error with a new code.
    fn insert(&mut self, subject: FieldSubject, value: FieldValue) -> bool {
        let has_occurred = match (subject, value) {
            (FieldSubject::Topic, _) => &mut self.has_topic,
            (FieldSubject::Partition, _) => &mut self.has_partition,
            (FieldSubject::Group, _) => &mut self.has_group,
            (FieldSubject::Transaction, _) => &mut self.has_transaction,
            (FieldSubject::Error, FieldValue::Int(code)) => return self.errors.insert(code),
            (FieldSubject::Error, _) => return false,
        };
        let is_first = !*has_occurred;
        *has_occurred = true;
        is_first
    }
}

impl Painter<'_> {
    /// Adds generated items for the errors, topics, partitions, groups and transactions of the message. A referenced
    /// field gets all its values. Otherwise, a visible tree gets one line each, because a message may contain thousands of
    /// partitions.
    pub(super) unsafe fn add_subjects(&mut self, summary: &Summary) {
        let registry = self.registry;
        let common_fields = [
            registry.error,
            registry.topic_name,
            registry.partition_id,
            registry.group_id,
            registry.transactional_id,
        ];
        if !self.is_visible && !common_fields.iter().any(|hf| hf.is_referenced()) {
            return;
        }

        let mut seen_subjects = SeenSubjects::default();
        let mut added = 0;
        for (id, at, len, value) in values_outside_records(self.tape.events()) {
            let Some(field) = schema::field(id) else { continue };
            let Some(subject) = subject_of(field) else { continue };
            if value == FieldValue::Null {
                continue;
            }

            let is_first = seen_subjects.insert(subject, value);
            if let Some(hf) = self.needed_common_field(subject, field, value, is_first) {
                // These items are counted apart, because the fields of the message may have reached the limit.
                added += 1;
                if added > self.max_items {
                    self.has_omitted_items = true;
                    break;
                }
                // SAFETY: as the caller promises.
                unsafe { self.add_subject(subject, hf, value, payload(self.bytes, at, len, value.prefix())) };
            }
        }

        // SAFETY: as the caller promises.
        unsafe { self.add_implied_ids(summary, &mut seen_subjects) };
    }

    /// Adds the group ids and transactional ids that are not in the message under their common names.
    unsafe fn add_implied_ids(&mut self, summary: &Summary, seen_subjects: &mut SeenSubjects) {
        let analysis = self.analysis;
        for (subject, id) in analysis.implied_ids(summary) {
            let hf = self.common_field(subject);
            let is_first = seen_subjects.insert(subject, FieldValue::Text { prefix: 0 });
            if hf.is_referenced() || (is_first && self.is_visible) {
                set_text(&analysis.state.names.bytes(id), self.text);
                self.terminate_text();
                // SAFETY: as the caller promises.
                unsafe { self.add_common_string(subject, hf) };
            }
        }
    }

    /// The field that a subject has in all messages.
    fn common_field(&self, subject: FieldSubject) -> HeaderField {
        match subject {
            FieldSubject::Error => self.registry.error,
            FieldSubject::Topic => self.registry.topic_name,
            FieldSubject::Partition => self.registry.partition_id,
            FieldSubject::Group => self.registry.group_id,
            FieldSubject::Transaction => self.registry.transactional_id,
        }
    }

    /// The common field under which a value must be repeated, if any. `is_first` comes from [`SeenSubjects::insert`].
    fn needed_common_field(
        &self,
        subject: FieldSubject,
        field: &FieldSpec,
        value: FieldValue,
        is_first: bool,
    ) -> Option<HeaderField> {
        let hf = self.common_field(subject);
        // The value is already in the tree under this name. A topic id has the name below its item.
        if self.registry.hf(field) == Some(hf) || value == FieldValue::Uuid {
            return None;
        }

        let is_needed = if is_first {
            self.needs(hf)
        } else {
            // Each error code is added only once, and success not at all.
            subject != FieldSubject::Error && hf.is_referenced()
        };
        if is_needed { Some(hf) } else { None }
    }

    /// Repeats a value with these bytes as a generated item of the common field `hf`.
    unsafe fn add_subject(&mut self, subject: FieldSubject, hf: HeaderField, value: FieldValue, bytes: &[u8]) {
        // SAFETY: as the caller promises.
        unsafe {
            if let FieldValue::Int(number) = value {
                set_generated(self.add_root_number(hf, number));
            } else if self.load_text(value, bytes) {
                self.add_common_string(subject, hf);
            }
        }
    }

    /// Adds the current text, which must end with NUL, as a generated item of the common field of a subject.
    unsafe fn add_common_string(&mut self, subject: FieldSubject, hf: HeaderField) {
        let title = match subject {
            FieldSubject::Group => "Group ID",
            FieldSubject::Transaction => "Transactional ID",
            // The title of the field for topics is only "Name".
            _ => "Topic",
        };
        // SAFETY: as the caller promises.
        unsafe {
            let item = self.add_root_string(hf);
            if self.is_visible {
                self.set_string_label(item, title);
            }
            set_generated(item);
        }
    }

    /// Replaces the current text with a string, or with the name of a topic id, and terminates it. Returns false for
    /// other values, and if the name is unknown.
    pub(super) fn load_text(&mut self, value: FieldValue, bytes: &[u8]) -> bool {
        match value {
            FieldValue::Text { .. } => set_text(bytes, self.text),
            FieldValue::Uuid => {
                let Some(&topic_id) = bytes.first_chunk() else {
                    return false;
                };
                let is_known = self.write_topic_name(topic_id, set_text);
                if !is_known {
                    return false;
                }
            }
            _ => return false,
        }
        self.terminate_text();
        true
    }

    /// Adds the current text directly below the protocol.
    pub(super) unsafe fn add_root_string(&self, hf: HeaderField) -> *mut sys::proto_item {
        // SAFETY: as the caller promises; epan copies the text, which ends with NUL.
        unsafe { sys::kraft_add_string(self.root, hf.id(), self.packet.tvb, 0, 0, self.text.as_ptr().cast()) }
    }

    /// Adds an integer directly below the protocol. Returns null if the field has another type.
    pub(super) unsafe fn add_root_number(&self, hf: HeaderField, number: i64) -> *mut sys::proto_item {
        let tvb = self.packet.tvb;
        // SAFETY: as the caller promises. The function fits the type of the field.
        unsafe {
            match hf.kind() {
                sys::FT_INT8 | sys::FT_INT16 | sys::FT_INT32 => {
                    sys::kraft_add_int(self.root, hf.id(), tvb, 0, 0, number as c_int)
                }
                sys::FT_INT64 => sys::kraft_add_int64(self.root, hf.id(), tvb, 0, 0, number),
                sys::FT_UINT16 | sys::FT_UINT32 | sys::FT_FRAMENUM => {
                    sys::kraft_add_uint(self.root, hf.id(), tvb, 0, 0, number as u32)
                }
                _ => ptr::null_mut(),
            }
        }
    }
}
