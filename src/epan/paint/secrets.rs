//! Keeps secrets out of the bytes that items cover.
//!
//! The item of a secret has no value. But PDML has the bytes of each item, and so have the JSON formats with `-x`. For these
//! formats, the items refer to a copy in which the secrets are overwritten. So they keep their positions and sizes.

use std::borrow::Cow;

use kraft_protocol::bytes::{ByteRange, FieldValue, TapeNode, TapeNodes, contains_hidden};
use kraft_protocol::redact::FILLER;

use super::packet::Packet;
use crate::epan::program::demand::prints_bytes_of_items;
use crate::epan::wrappers::Item;

/// Returns the item of a PDU, whose bytes and those of its future children have no secrets.
pub(super) fn mask_pdu<'p>(packet: &Packet, item: Item<'p>, nodes: TapeNodes) -> Item<'p> {
    let secrets = printed_secrets(packet, nodes, packet.captured_length);
    if secrets.is_empty() {
        item
    } else {
        item.masked(&secrets)
    }
}

/// Returns decompressed or reassembled bytes without their secrets. `nodes` are the fields in them.
pub(super) fn mask_buffer<'b>(packet: &Packet, bytes: &'b [u8], nodes: TapeNodes) -> Cow<'b, [u8]> {
    let mut masked = Cow::Borrowed(bytes);
    for ByteRange { at, len } in printed_secrets(packet, nodes, bytes.len() as u32) {
        masked.to_mut()[at as usize..][..len as usize].fill(FILLER);
    }
    masked
}

/// The secrets among the first `len` bytes, or none if nothing prints the bytes of items.
fn printed_secrets(packet: &Packet, nodes: TapeNodes, len: u32) -> Vec<ByteRange> {
    let mut secrets = Vec::new();
    if packet.is_visible() && prints_bytes_of_items() {
        add_secrets(nodes, ByteRange { at: 0, len }, &mut secrets);
    }
    for secret in &mut secrets {
        secret.at = secret.at.min(len);
        secret.len = secret.len.min(len - secret.at);
    }
    secrets
}

/// Adds the secrets in the children of a field that covers `parent`.
fn add_secrets(mut children: TapeNodes, parent: ByteRange, secrets: &mut Vec<ByteRange>) {
    let mut read_until = parent.at;
    while let Some(child) = children.next() {
        match child {
            TapeNode::Field(node) => {
                read_until = read_until.max(node.range.at + node.range.len);
                match node.value {
                    Some(FieldValue::Hidden { .. }) => secrets.push(node.payload_range()),
                    None if contains_hidden(node.events()) => add_secrets(node.children(), node.range, secrets),
                    _ => {}
                }
            }
            TapeNode::Fault(_) => {}
            // The other children are in a buffer, which was made from the rest of the parent.
            TapeNode::Buffer(_) => {
                if children.fields().any(|node| contains_hidden(node.events())) {
                    let len = (parent.at + parent.len).saturating_sub(read_until);
                    secrets.push(ByteRange { at: read_until, len });
                }
                return;
            }
        }
    }
}
