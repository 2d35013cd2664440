//! Reads tshark's XML output (PDML), as far as it is about this protocol.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use roxmltree::{Document, Node};

/// Arguments of tshark for the PDML of this protocol alone, which is a quarter of all.
pub const OURS: [&str; 4] = ["-T", "pdml", "-J", "kraft"];

/// An item of the protocol tree.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Item {
    /// Its filter name.
    pub filter: String,
    /// Offset of its first byte from the beginning of the PDU.
    pub at: u32,
    /// Bytes it covers; 0 for a generated one.
    pub len: u32,
    /// Its value.
    pub show: String,
    /// Whether its offset is one in decompressed bytes, or others that Wireshark shows beside the packet.
    pub unpacked: bool,
}

/// The items of each PDU, by the frame that shows it; within a frame in the order of the PDUs.
pub fn pdus(pdml: &str) -> BTreeMap<u32, Vec<Vec<Item>>> {
    // tshark writes control characters as they are, which XML does not allow. They are rare, and it takes long to look for them.
    let clean = LazyCell::new(|| pdml.replace(|c: char| c.is_control() && !c.is_ascii_whitespace(), ""));
    let document = Document::parse(pdml).or_else(|_| Document::parse(&clean)).expect("PDML is XML");
    let packets = document.descendants().filter(|node| node.has_tag_name("packet"));
    packets.map(|packet| (frame_number(packet), protocols(packet))).filter(|(_, pdus)| !pdus.is_empty()).collect()
}

fn frame_number(packet: Node) -> u32 {
    let number = packet.descendants().find(|node| node.attribute("name") == Some("num"));
    number.and_then(|node| node.attribute("show")?.parse().ok()).expect("a packet has a number")
}

/// PDUs have bytes; what is said of a connection has none.
fn protocols(packet: Node) -> Vec<Vec<Item>> {
    let ours = packet.children().filter(|node| node.attribute("name") == Some("kraft"));
    ours.filter(|node| number(*node, "size") > 0).map(items).collect()
}

fn items(protocol: Node) -> Vec<Item> {
    let mut items = Vec::new();
    collect(protocol, number(protocol, "pos"), false, &mut items);
    items
}

/// Adds what stands below a node; `start` is where the bytes of the PDU begin.
fn collect(above: Node, start: u32, unpacked: bool, items: &mut Vec<Item>) {
    let unpacked = unpacked || is_unpacked(above);
    for node in above.children().filter(|node| node.has_tag_name("field")) {
        if let Some(filter) = node.attribute("name").filter(|name| name.starts_with("kraft.")) {
            let (at, len) = (number(node, "pos"), number(node, "size"));
            items.push(Item {
                filter: filter.to_owned(),
                // What covers nothing stands nowhere.
                at: if len == 0 { 0 } else { at.saturating_sub(if unpacked { 0 } else { start }) },
                len,
                show: show(node.attribute("show").unwrap_or_default()),
                unpacked,
            });
        }
        collect(node, start, unpacked, items);
    }
}

/// Whether what stands below a node is in other bytes than the node itself: those begin anew. Wireshark moves an item that
/// would begin before the one that it stands below, but not what is below that item.
fn is_unpacked(above: Node) -> bool {
    let is_sized = |node: &Node| node.has_tag_name("field") && number(*node, "size") > 0;
    let first = |above: Node| above.descendants().skip(1).find(|node| is_sized(node)).map(|node| number(node, "pos"));
    let begins_anew = |node: Node| first(node).is_some_and(|first| first < number(node, "pos"));
    number(above, "size") > 0 && (begins_anew(above) || above.children().find(is_sized).is_some_and(begins_anew))
}

/// Booleans are numbers in Wireshark 4.0 and words later.
fn show(text: &str) -> String {
    match text {
        "True" => "1".to_owned(),
        "False" => "0".to_owned(),
        _ => text.to_owned(),
    }
}

fn number(node: Node, attribute: &str) -> u32 {
    node.attribute(attribute).and_then(|text| text.parse().ok()).unwrap_or(0)
}
