//! Repeats values under filter names that are the same in all messages: the common names `kraft.error`,
//! `kraft.topic.name` and others, and the names of Wireshark's built-in Kafka dissector.

use std::ffi::c_int;
use std::ptr;

use super::item::{set_generated, set_text};
use super::painter::Painter;
use crate::analysis::Summary;
use crate::bytes::tape::{ByteRange, FieldId, FieldValue, payload};
use crate::epan::builtin::{BuiltinField, BuiltinFields, TypedField, builtin_fields};
use crate::epan::registry::HeaderField;
use crate::epan::sys;
use crate::schema::messages::{REQUEST_HEADER, RESPONSE_HEADER};
use crate::schema::subject::{ErrorCodeSet, FieldSubject, subject_of, values_outside_records};
use crate::schema::{self, Direction, FieldSpec, header};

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
            (FieldSubject::Error | FieldSubject::Offset, _) => return false,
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
        let builtin = if self.packet.needs_builtin_fields != 0 {
            builtin_fields()
        } else {
            None
        };
        if builtin.is_none() && !self.is_visible && !common_fields.iter().any(|hf| hf.is_referenced()) {
            return;
        }

        let mut seen_subjects = SeenSubjects::default();
        let mut added = 0;
        for (id, at, len, value) in values_outside_records(self.tape.events()) {
            let range = ByteRange { at, len };
            let Some(field) = schema::field(id) else { continue };
            let Some(subject) = subject_of(field) else {
                if let Some(builtin) = builtin {
                    // SAFETY: as the caller promises.
                    unsafe { self.add_builtin_header_fields(builtin, id, range, value) };
                }
                continue;
            };
            if value == FieldValue::Null {
                continue;
            }

            let is_first = seen_subjects.insert(subject, value);
            let common = self.needed_common_field(subject, field, value, is_first);
            let alias = builtin.and_then(|builtin| builtin.if_referenced(builtin_field_of(subject)?));
            if common.is_some() || alias.is_some() {
                // These items are counted apart, because the fields of the message may have reached the limit.
                added += 1;
                if added > self.max_items {
                    self.has_omitted_items = true;
                    break;
                }
                // SAFETY: as the caller promises.
                unsafe { self.add_subject(subject, range, value, common, alias) };
            }
        }

        // SAFETY: as the caller promises.
        unsafe {
            self.add_implied_ids(summary, &mut seen_subjects);
            if let Some(builtin) = builtin {
                self.add_builtin_message_fields(builtin, summary);
            }
        }
    }

    /// Adds the group ids and transactional ids that are not in the message under their common names.
    unsafe fn add_implied_ids(&mut self, summary: &Summary, seen_subjects: &mut SeenSubjects) {
        let analysis = self.analysis;
        for (subject, id) in analysis.implied_ids(summary) {
            let Some(hf) = self.common_field(subject) else { continue };
            let is_first = seen_subjects.insert(subject, FieldValue::Text { prefix: 0 });
            if hf.is_referenced() || (is_first && self.is_visible) {
                set_text(&analysis.state.names.bytes(id), self.text);
                self.terminate_text();
                // SAFETY: as the caller promises.
                unsafe { self.add_common_string(subject, hf) };
            }
        }
    }

    /// The field that a subject has in all messages, if there is one.
    fn common_field(&self, subject: FieldSubject) -> Option<HeaderField> {
        match subject {
            FieldSubject::Error => Some(self.registry.error),
            FieldSubject::Topic => Some(self.registry.topic_name),
            FieldSubject::Partition => Some(self.registry.partition_id),
            FieldSubject::Group => Some(self.registry.group_id),
            FieldSubject::Transaction => Some(self.registry.transactional_id),
            FieldSubject::Offset => None,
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
        let hf = self.common_field(subject)?;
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

    /// Repeats a value as a generated item of the `common` field, and as a hidden item of the built-in `alias`.
    unsafe fn add_subject(
        &mut self,
        subject: FieldSubject,
        range: ByteRange,
        value: FieldValue,
        common: Option<HeaderField>,
        alias: Option<TypedField>,
    ) {
        // SAFETY: as the caller promises.
        unsafe {
            if let FieldValue::Int(number) = value {
                if let Some(hf) = common {
                    set_generated(self.add_root_int(hf, number as c_int));
                }
                self.add_builtin_number(alias, number);
                return;
            }

            let has_text = self.load_text(range, value);
            if !has_text {
                return;
            }
            if let Some(hf) = common {
                self.add_common_string(subject, hf);
            }
            self.add_builtin_string(alias);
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
    fn load_text(&mut self, range: ByteRange, value: FieldValue) -> bool {
        let bytes = payload(self.bytes, range.at, range.len, value.prefix());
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

    /// Repeats a value of the size prefix or the header under the names that the built-in dissector has for it.
    unsafe fn add_builtin_header_fields(
        &mut self,
        builtin: &BuiltinFields,
        id: FieldId,
        range: ByteRange,
        value: FieldValue,
    ) {
        const REQUEST_CORRELATION_ID: FieldId = REQUEST_HEADER.id_of("CorrelationId");
        const RESPONSE_CORRELATION_ID: FieldId = RESPONSE_HEADER.id_of("CorrelationId");
        let names: &[BuiltinField] = match id {
            header::SIZE => &[BuiltinField::Length],
            header::API_KEY => &[BuiltinField::ApiKey, BuiltinField::RequestKey],
            header::API_VERSION => &[BuiltinField::ApiVersion, BuiltinField::RequestVersion],
            REQUEST_CORRELATION_ID | RESPONSE_CORRELATION_ID => &[BuiltinField::CorrelationId],
            header::CLIENT_ID => &[BuiltinField::ClientId],
            _ => return,
        };

        for name in names {
            let alias = builtin.if_referenced(*name);
            if alias.is_none() {
                continue;
            }
            if let FieldValue::Int(number) = value {
                // SAFETY: as the caller promises.
                unsafe { self.add_builtin_number(alias, number) };
                continue;
            }
            let has_text = self.load_text(range, value);
            if has_text {
                // SAFETY: as the caller promises.
                unsafe { self.add_builtin_string(alias) };
            }
        }
    }

    /// Adds the protocol `kafka`, and the built-in fields that a response gets from its request.
    unsafe fn add_builtin_message_fields(&mut self, builtin: &BuiltinFields, summary: &Summary) {
        if builtin.protocol.is_referenced() {
            let hf = builtin.protocol.id();
            let length = self.packet.captured_length as c_int;
            // SAFETY: as the caller promises.
            unsafe {
                let item = sys::kraft_add_item(self.root, hf, self.packet.tvb, 0, length);
                sys::kraft_set_hidden(item);
            }
        }

        if summary.direction != Direction::Response {
            return;
        }
        let Some((key, version)) = summary.api else { return };
        // SAFETY: as the caller promises.
        unsafe {
            self.add_builtin_number(builtin.if_referenced(BuiltinField::ApiKey), key.into());
            self.add_builtin_number(builtin.if_referenced(BuiltinField::ResponseKey), key.into());
            self.add_builtin_number(builtin.if_referenced(BuiltinField::ResponseVersion), version.into());
            let request = summary.counterpart;
            if let Some(number) = request.and_then(|request| self.packet.link_to(request.frame, self.frames)) {
                self.add_builtin_number(builtin.if_referenced(BuiltinField::RequestFrame), number.into());
            }
        }
    }

    /// Adds an integer directly below the protocol.
    unsafe fn add_root_int(&self, hf: HeaderField, number: c_int) -> *mut sys::proto_item {
        // SAFETY: as the caller promises.
        unsafe { sys::kraft_add_int(self.root, hf.id(), self.packet.tvb, 0, 0, number) }
    }

    /// Adds the current text directly below the protocol.
    unsafe fn add_root_string(&self, hf: HeaderField) -> *mut sys::proto_item {
        // SAFETY: as the caller promises; epan copies the text, which ends with NUL.
        unsafe { sys::kraft_add_string(self.root, hf.id(), self.packet.tvb, 0, 0, self.text.as_ptr().cast()) }
    }

    /// Adds a number as a hidden item of a built-in field, if there is one.
    unsafe fn add_builtin_number(&self, field: Option<TypedField>, number: i64) {
        let Some(TypedField { hf, kind }) = field else { return };
        let tvb = self.packet.tvb;
        // SAFETY: as the caller promises. The function fits the type of the field.
        unsafe {
            let item = match kind {
                sys::FT_INT16 | sys::FT_INT32 => self.add_root_int(hf, number as c_int),
                sys::FT_INT64 => sys::kraft_add_int64(self.root, hf.id(), tvb, 0, 0, number),
                sys::FT_FRAMENUM => sys::kraft_add_uint(self.root, hf.id(), tvb, 0, 0, number as u32),
                _ => ptr::null_mut(),
            };
            sys::kraft_set_hidden(item);
        }
    }

    /// Adds the current text as a hidden item of a built-in field, if there is one.
    unsafe fn add_builtin_string(&self, field: Option<TypedField>) {
        if let Some(TypedField {
            hf,
            kind: sys::FT_STRING,
        }) = field
        {
            // SAFETY: as the caller promises.
            unsafe { sys::kraft_set_hidden(self.add_root_string(hf)) };
        }
    }
}

/// The field that the built-in dissector has for a subject, if it is offered as an alias.
fn builtin_field_of(subject: FieldSubject) -> Option<BuiltinField> {
    match subject {
        FieldSubject::Error => Some(BuiltinField::Error),
        FieldSubject::Topic => Some(BuiltinField::Topic),
        FieldSubject::Partition => Some(BuiltinField::PartitionId),
        FieldSubject::Group => Some(BuiltinField::ConsumerGroup),
        FieldSubject::Offset => Some(BuiltinField::Offset),
        FieldSubject::Transaction => None,
    }
}
