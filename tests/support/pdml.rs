//! Reads tshark's XML output (PDML), as far as it is about this protocol.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::iter::successors;

use roxmltree::{Document, Node};

/// Arguments of tshark for the PDML of this protocol alone, which is a quarter of all.
pub const KRAFT_ONLY: [&str; 4] = ["-T", "pdml", "-J", "kraft"];

/// The last line of PDML. Statistics follow it.
pub const END: &str = "</pdml>\n";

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
    pub is_decompressed: bool,
}

/// The items of each PDU, by the frame that shows it; within a frame in the order of the PDUs.
pub type Pdus = BTreeMap<u32, Vec<Vec<Item>>>;

/// The PDUs in a PDML.
pub fn pdus(pdml: &str) -> Pdus {
    let mut pdus = Pdus::new();
    for_each_packet(pdml, |packet| add_pdus(packet, &mut pdus));
    pdus
}

/// Adds those of a packet. PDUs have bytes; what is said of a connection has none.
pub fn add_pdus(packet: Node, pdus: &mut Pdus) {
    let ours = packet
        .children()
        .filter(|node| node.attribute("name") == Some("kraft"))
        .map(Element::parse);
    for protocol in ours.filter(|protocol| protocol.size > 0) {
        let mut items = Vec::new();
        protocol.add_items(protocol.pos, false, &mut items);
        pdus.entry(frame_number(packet)).or_default().push(items);
    }
}

/// Parses a PDML.
pub fn for_each_packet(pdml: &str, each: impl FnMut(Node)) {
    // tshark writes control characters as they are, which XML does not allow. They are rare, and it takes long to look for them.
    let clean = LazyCell::new(|| pdml.replace(|c: char| c.is_control() && !c.is_ascii_whitespace(), ""));
    let document = Document::parse(pdml)
        .or_else(|_| Document::parse(&clean))
        .expect("PDML is XML");
    document
        .root_element()
        .children()
        .filter(Node::is_element)
        .for_each(each);
}

/// The number of a packet.
pub fn frame_number(packet: Node) -> u32 {
    let number = packet.descendants().find(|node| node.attribute("name") == Some("num"));
    number
        .and_then(|node| node.attribute("show")?.parse().ok())
        .expect("a packet has a number")
}

/// A protocol or a field. Its attributes are read once, because there are millions.
#[derive(Default)]
struct Element<'a> {
    name: &'a str,
    show: &'a str,
    pos: u32,
    size: u32,
    children: Vec<Element<'a>>,
}

impl<'a> Element<'a> {
    fn parse(node: Node<'a, '_>) -> Element<'a> {
        let mut element = Element::default();
        for attribute in node.attributes() {
            match attribute.name().as_bytes() {
                b"name" => element.name = attribute.value(),
                b"show" => element.show = attribute.value(),
                b"pos" => element.pos = attribute.value().parse().unwrap_or(0),
                b"size" => element.size = attribute.value().parse().unwrap_or(0),
                _ => {}
            }
        }
        element.children = successors(node.first_element_child(), Node::next_sibling_element)
            .map(Element::parse)
            .collect();
        element
    }

    /// Adds what stands below it; `start` is where the bytes of the PDU begin.
    fn add_items(&self, start: u32, unpacked: bool, items: &mut Vec<Item>) {
        let unpacked = unpacked || self.has_own_data_source();
        for field in &self.children {
            if field.name.starts_with("kraft.") {
                items.push(Item {
                    filter: field.name.to_owned(),
                    // What covers nothing stands nowhere.
                    at: if field.size == 0 {
                        0
                    } else {
                        field.pos.saturating_sub(if unpacked { 0 } else { start })
                    },
                    len: field.size,
                    show: show(field.show),
                    is_decompressed: unpacked,
                });
            }
            field.add_items(start, unpacked, items);
        }
    }

    /// Whether what stands below it is in other bytes than itself: those begin anew. Wireshark moves an item that would begin before
    /// the one that it stands below, but not what is below that item.
    fn has_own_data_source(&self) -> bool {
        let begins_anew = |element: &Element| element.first_descendant_pos().is_some_and(|first| first < element.pos);
        self.size > 0
            && (begins_anew(self)
                || self
                    .children
                    .iter()
                    .find(|field| field.size > 0)
                    .is_some_and(begins_anew))
    }

    /// The position of the first field below it that covers bytes.
    fn first_descendant_pos(&self) -> Option<u32> {
        self.children.iter().find_map(|field| {
            if field.size > 0 {
                Some(field.pos)
            } else {
                field.first_descendant_pos()
            }
        })
    }
}

/// Booleans are numbers in Wireshark 4.0 and words later.
fn show(text: &str) -> String {
    match text {
        "True" => "1".to_owned(),
        "False" => "0".to_owned(),
        _ => text.to_owned(),
    }
}
