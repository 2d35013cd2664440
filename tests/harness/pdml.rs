//! Reads the parts of tshark's XML output (PDML) that belong to this protocol.

use std::cell::LazyCell;
use std::collections::BTreeMap;
use std::iter::successors;

use kraft_protocol::bytes::{ExpertGroup, FAULT_EXPERT_INFOS};
use roxmltree::{Document, Node};

/// The tshark arguments that print PDML for this protocol only, which is a quarter of the full output.
pub(crate) const KRAFT_ONLY: [&str; 4] = ["-T", "pdml", "-J", "kraft"];

/// The last line of PDML. Statistics follow it.
pub(crate) const END: &str = "</pdml>\n";

/// An item of the protocol tree.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Item {
    /// The filter name.
    pub filter: String,
    /// The offset of the first byte from the start of the PDU.
    pub at: u32,
    /// The length in bytes; 0 for a generated item.
    pub len: u32,
    /// The displayed value.
    pub show: String,
    /// Whether the offset refers to a data source other than the packet, such as decompressed bytes.
    pub is_decompressed: bool,
}

/// The items of each PDU, keyed by frame number. The PDUs of a frame are in order.
pub(crate) type Pdus = BTreeMap<u32, Vec<Vec<Item>>>;

/// The PDUs in a PDML.
pub(crate) fn pdus(pdml: &str) -> Pdus {
    let mut pdus = Pdus::new();
    for_each_packet(pdml, |packet| add_pdus(packet, &mut pdus));
    pdus
}

/// Adds the PDUs of a packet. Protocol items without bytes describe the connection and are skipped.
pub(crate) fn add_pdus(packet: Node, pdus: &mut Pdus) {
    let protocols = packet
        .children()
        .filter(|node| node.attribute("name") == Some("kraft"))
        .map(Element::parse);
    for protocol in protocols.filter(|protocol| protocol.size > 0) {
        let mut items = Vec::new();
        protocol.add_items(protocol.pos, false, &mut items);
        pdus.entry(frame_number(packet)).or_default().push(items);
    }
}

/// The names of the items in the findings of a packet about its connection.
pub(crate) fn connection_items(packet: Node) -> Vec<String> {
    let findings = packet
        .children()
        .filter(|node| node.attribute("name") == Some("kraft") && node.attribute("size") == Some("0"));
    let names = findings
        .flat_map(|node| node.descendants())
        .filter_map(|node| node.attribute("name"));
    names
        .filter(|name| name.starts_with("kraft."))
        .map(str::to_owned)
        .collect()
}

/// Parses PDML and calls `visit` for each packet.
pub(crate) fn for_each_packet(pdml: &str, mut visit: impl FnMut(Node)) {
    // tshark does not escape control characters, which XML forbids. They are rare and slow to search for, so they are
    // only removed if parsing fails.
    let clean = LazyCell::new(|| pdml.replace(|c: char| c.is_control() && !c.is_ascii_whitespace(), ""));
    let document = Document::parse(pdml)
        .or_else(|_| Document::parse(&clean))
        .expect("PDML should be valid XML");
    for packet in document.root_element().children().filter(Node::is_element) {
        visit(packet);
    }
}

/// The frame number of a packet.
pub(crate) fn frame_number(packet: Node) -> u32 {
    let number = packet.descendants().find(|node| node.attribute("name") == Some("num"));
    number
        .and_then(|node| node.attribute("show")?.parse().ok())
        .expect("a packet should have a frame number")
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

    /// Adds the descendants of this element. `start` is the position of the PDU in its packet.
    fn add_items(&self, start: u32, is_decompressed: bool, items: &mut Vec<Item>) {
        let is_decompressed = is_decompressed || self.has_own_data_source();
        for field in &self.children {
            if field.name.starts_with("kraft.") {
                let at = if field.size == 0 {
                    // The position of an item without bytes is meaningless.
                    0
                } else if is_decompressed {
                    field.pos
                } else {
                    field.pos.saturating_sub(start)
                };
                items.push(Item {
                    filter: field.name.to_owned(),
                    at,
                    len: field.size,
                    show: show(field.show),
                    is_decompressed,
                });
            }
            field.add_items(start, is_decompressed, items);
        }
    }

    /// Whether the children refer to another data source, whose positions restart at 0. Wireshark moves a child that
    /// would start before its parent, but not the descendants of that child, so both levels are checked.
    fn has_own_data_source(&self) -> bool {
        if self.size == 0 {
            return false;
        }
        let restarts = |element: &Element| element.first_descendant_pos().is_some_and(|first| first < element.pos);
        let first_child = self.children.iter().find(|field| field.size > 0);
        restarts(self) || first_child.is_some_and(restarts)
    }

    /// The position of the first descendant that covers bytes.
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

/// Normalizes a displayed value: booleans are numbers in Wireshark 4.0 and words in later versions.
fn show(text: &str) -> String {
    match text {
        "True" => "1".to_owned(),
        "False" => "0".to_owned(),
        _ => text.to_owned(),
    }
}

/// Whether the items of a PDU have an expert item for bytes that cannot be parsed. Its values then count nowhere.
pub(crate) fn is_malformed(items: &[Item]) -> bool {
    let rules = items
        .iter()
        .filter_map(|item| item.filter.strip_prefix("kraft.expert."));
    let mut infos = rules.filter_map(|rule| FAULT_EXPERT_INFOS.iter().find(|info| info.name == rule));
    infos.any(|info| info.group == ExpertGroup::Malformed)
}
