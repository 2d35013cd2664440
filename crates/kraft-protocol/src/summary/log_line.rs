//! The fields of a record of the metadata log in one line. It has more room than the label in a protocol tree.

use super::phrases::write_short;
use super::{endpoint, feature, metadata_records, records};
use crate::bytes::{FieldIndex, StructView};
use crate::schema::METADATA_VERSION;
use crate::schema::values::directory_name;
use crate::util::NameTable;
use crate::util::text::kafka_uuid;
use crate::views::{Array, Body, NodeRegistration};

/// Writes the fields of a metadata record or a control record: `orders-3, leader 2, isr [2, 3]`.
pub fn write_log_record(view: StructView, is_control: bool, names: &NameTable, out: &mut String) {
    let index = FieldIndex::new(&view);
    let view = view.indexed(&index);
    let start = out.len();
    if is_control {
        records::write_control_value(view, out);
    } else {
        metadata_records::write(view, names, out);
    }
    match Body::new(view) {
        Body::RegisterBrokerRecord(record) => write_registration(record.into(), out),
        Body::RegisterControllerRecord(record) => write_registration(record.into(), out),
        Body::BrokerRegistrationChangeRecord(record) => {
            write_directories(" ", record.log_dirs(), out);
            write_directories(", cordoned ", record.cordoned_log_dirs(), out);
        }
        Body::PartitionRecord(record) => write_directories(", directories ", record.directories(), out),
        Body::PartitionChangeRecord(record) => write_directories(", directories ", record.directories(), out),
        _ => {}
    }
    if out[start..].starts_with(", ") {
        out.replace_range(start..start + 2, "");
    }
}

fn write_registration(node: NodeRegistration, out: &mut String) {
    for listener in node.listeners() {
        if let (Some(name), Some(host), Some(port)) = (listener.name(), listener.host(), listener.port()) {
            out.push_str(", ");
            let protocol = listener.security_protocol().map(i64::from);
            endpoint::write(name, host, port.into(), protocol, out);
        }
    }
    if let Some(rack) = node.rack() {
        out.push_str(", rack ");
        write_short(rack, out);
    }
    if let Some(range) = node.features().find(|range| range.name() == Some(METADATA_VERSION)) {
        out.push_str(", ");
        feature::write_range(
            range.name(),
            range.min_supported_version(),
            range.max_supported_version(),
            out,
        );
    }
    write_directories(", directories ", node.log_dirs(), out);
}

/// Writes a prefix and `[kqCUtTXAR5Gh7VKPM7LZLQ, unassigned]`, unless the record lacks the list.
fn write_directories(prefix: &str, ids: Array<[u8; 16]>, out: &mut String) {
    if ids.declared_len().is_none() {
        return;
    }
    out.extend([prefix, "["]);
    for (index, id) in ids.enumerate() {
        if index > 0 {
            out.push_str(", ");
        }
        match directory_name(id) {
            Some(name) => out.push_str(name),
            None => out.push_str(&kafka_uuid(id)),
        }
    }
    out.push(']');
}
