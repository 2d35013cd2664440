//! Adds the item of a single field, with the label that its type needs.

use std::fmt::Write;

use kraft_analysis::AnnotatedPdu;
use kraft_net::SIZE_PREFIX_LENGTH;
use kraft_protocol::bytes::{ByteRange, FieldNode, FieldValue, FoundValue};
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_protocol::schema::values::{ValueNames, reserved_directory};
use kraft_protocol::schema::{ApiVersion, FieldSpec, FieldStyle, FieldType, FilterId, FilterType, FilterValue};
use kraft_protocol::summary;
use kraft_protocol::util::text;

use crate::epan::wrappers::{Item, MAX_LABEL_LEN};

/// Adds the item of a field, with the part of its label that a column can show, too.
pub(super) fn add_field<'p>(parent: Item<'p>, filter: FilterId, node: &FieldNode, value: FilterValue) -> Item<'p> {
    let field = node.spec();
    let range = covered_bytes(node);
    let write_secret = |out: &mut String| {
        let _ = write!(out, "{}: {} bytes, not shown", field.title, node.payload_range().len);
    };
    let item = match (value, filter.spec().filter_type) {
        (FilterValue::Null, _) => return parent.add_label(filter, range, |out| out.extend([field.title, ": null"])),
        (FilterValue::Hidden, FilterType::None) => return parent.add_label(filter, range, write_secret),
        _ => parent.add(filter, range, value),
    };
    match (value, filter.spec().unit) {
        (FilterValue::Hidden, _) => item.set_label(write_secret),
        (FilterValue::Uuid(uuid), _) => item.set_value_label(field.title, |out| write_uuid(field, uuid, out)),
        (FilterValue::Int(count), Some((singular, plural))) => item.set_value_label(field.title, |out| {
            let _ = write!(out, "{count} {}", if count == 1 { singular } else { plural });
        }),
        _ => {}
    }
    item
}

/// The bytes that the item of a field covers.
pub(super) fn covered_bytes(node: &FieldNode) -> ByteRange {
    let field = node.spec();
    let has_no_batches = matches!(field.kind, FieldType::Records)
        && match node.value {
            Some(FieldValue::Bytes { .. }) => node.payload_range().len == 0,
            value => value == Some(FieldValue::Null),
        };
    if has_no_batches || matches!(field.style, FieldStyle::Aspect | FieldStyle::Derived) {
        return ByteRange { len: 0, ..node.range };
    }
    match node.length_prefix() {
        Some(_) => node.payload_range(),
        None => node.range,
    }
}

/// Completes the label of a field in a visible tree. `topic` is the one that the field is about.
pub(super) fn set_label(
    item: Item,
    node: &FieldNode,
    value: FilterValue,
    topic: Option<FoundValue>,
    decode: summary::records::PayloadDecoder,
    pdu: &AnnotatedPdu,
) {
    let field = node.spec();
    let title = field.title;
    // epan labels an item with the title of its filter.
    let is_synonym = || field.filter.is_some_and(|filter| filter.title() != title);
    match (value, field.kind) {
        _ if node.id.is_root() => {
            item.set_label(|out| summary::write_header(node.view(), api_of_header(node, pdu), out));
        }
        (FilterValue::Present, _) => item.set_label(|out| {
            let view = node.view();
            let is_labeled =
                summary::records::write_decoded_item(node.id, &view, is_produced(pdu), pdu.names(), decode, out);
            if !is_labeled {
                out.push_str(title);
                // The label of an incomplete struct would take its missing fields for empty.
                let end = node.range.at + node.range.len;
                if pdu.tape.stop().is_none_or(|stop| stop.at > end) {
                    summary::write_label(node.id, &view, topic, pdu.names(), out);
                }
            }
        }),
        (_, FieldType::Records) if node.value.is_none() => item.set_value_label(title, |out| {
            summary::batches::write_field(node.events(), is_produced(pdu), out);
        }),
        // epan would label an empty value as missing.
        (FilterValue::Bytes([]), FieldType::Records) => item.set_label(|out| out.extend([title, ": none"])),
        (FilterValue::Bytes([]), _) => item.set_label(|out| out.extend([title, ": (empty)"])),
        (FilterValue::Text(text), _) if is_synonym() => set_text_label(item, title, text),
        (FilterValue::Int(number), _) if is_synonym() => item.set_value_label(title, |out| {
            let _ = match field.names.name_of(number) {
                Some(name) => write!(out, "{name} ({number})"),
                None if field.names == ValueNames::ErrorCodes => write!(out, "Unknown ({number})"),
                None => write!(out, "{number}"),
            };
        }),
        (FilterValue::Text(text), _) => escape_label(item, title, text),
        (FilterValue::Int(number), _) if summary::needs_explanation(field) => {
            item.append_label(|out| summary::write_explanation(field, number, out));
        }
        (FilterValue::Uuid(_), _) if field.names == ValueNames::TopicIds => {
            pdu.read_name(value, |name| {
                item.append_label(|out| {
                    out.push(' ');
                    text::write_text(name, out);
                });
            });
        }
        _ => {}
    }
}

/// The API key and version that a header belongs to. Any but the one behind the size prefix is inside an Envelope.
fn api_of_header(header: &FieldNode, pdu: &AnnotatedPdu) -> Option<ApiVersion> {
    if header.range.at == SIZE_PREFIX_LENGTH {
        pdu.dissection.api
    } else {
        Some(pdu.dissection.inner?.api)
    }
}

/// Whether the PDU is a Produce request, whose records have no offsets of their own.
pub(super) fn is_produced(pdu: &AnnotatedPdu) -> bool {
    pdu.dissection.body == Some(&PRODUCE_REQUEST)
}

/// Escapes the label of a string, because Wireshark itself lets some characters pass that break a line.
pub(super) fn escape_label(item: Item, title: &str, value: &[u8]) {
    if !std::str::from_utf8(value).is_ok_and(text::is_safe_to_print) {
        set_text_label(item, title, value);
    }
}

fn set_text_label(item: Item, title: &str, value: &[u8]) {
    item.set_value_label(title, |out| {
        write_text_start(String::from_utf8_lossy(value).as_bytes(), out);
    });
}

/// Writes as much of a text from the wire as a label can show, escaped.
pub(super) fn write_text_start(bytes: &[u8], out: &mut String) {
    text::write_text(text::truncate_utf8(bytes, MAX_LABEL_LEN), out);
}

/// Writes a UUID in the form of RFC 4122, which is its value, and in Kafka's form.
fn write_uuid(field: &FieldSpec, uuid: [u8; 16], out: &mut String) {
    out.extend([&text::rfc4122(uuid), " (", &text::kafka_uuid(uuid), ")"]);
    if field.names == ValueNames::DirectoryIds
        && let Some(name) = reserved_directory(uuid)
    {
        out.extend([" ", name]);
    }
}
