//! Formats listeners and addresses, in the same way for all summaries.

use std::fmt::Write;

use super::phrases::{array_length, write_and_more, write_short};
use crate::bytes::StructView;
use crate::schema::values::{SECURITY_PROTOCOLS, enum_name};
use crate::util::text::write_number;
use crate::views::{ControllerListener, RedirectingResponse, View};

/// Writes a listener as in `advertised.listeners`: `EXTERNAL://host:9092 (SASL_SSL)`.
pub(crate) fn write(name: &[u8], host: &[u8], port: i64, protocol: Option<i64>, out: &mut String) {
    if !name.is_empty() {
        write_short(name, out);
        out.push_str("://");
    }
    write_address(host, port, out);
    if let Some(protocol) = protocol {
        let _ = match enum_name(SECURITY_PROTOCOLS, protocol) {
            Some(name) => write!(out, " ({name})"),
            None => write!(out, " (security protocol {protocol})"),
        };
    }
}

/// Writes `, CONTROLLER://host:9093`.
pub(crate) fn write_controller_listener(listener: ControllerListener, out: &mut String) {
    if let (Some(name), Some(host), Some(port)) = (listener.name(), listener.host(), listener.port()) {
        let protocol = listener.security_protocol().map(i64::from);
        out.push_str(", ");
        write(name, host, port.into(), protocol, out);
    }
}

/// Writes a node id with its address: `2 (host:9093)`. A missing or negative id is omitted.
pub(crate) fn write_node(node: Option<impl Into<i64>>, host: &[u8], port: i64, out: &mut String) {
    match node.map(Into::<i64>::into).filter(|node| *node >= 0) {
        Some(node) => {
            write_number(node, out);
            out.push_str(" (");
            write_address(host, port, out);
            out.push(')');
        }
        None => write_address(host, port, out),
    }
}

/// Writes where a Produce or Fetch response with an error sends its client (KIP-951): `, redirect to kafka-2:9092`.
pub(crate) fn write_redirect(response: StructView, out: &mut String) {
    let Some(response) = response.cast::<RedirectingResponse>() else {
        return;
    };
    let Some(first) = response.node_endpoints().next() else {
        return;
    };
    if let (Some(host), Some(port)) = (first.host(), first.port()) {
        out.push_str(", redirect to ");
        write_address(host, port.into(), out);
        write_and_more(array_length(response.node_endpoints()), "address", "addresses", out);
    }
}

fn write_address(host: &[u8], port: i64, out: &mut String) {
    write_short(host, out);
    out.push(':');
    write_number(port, out);
}
