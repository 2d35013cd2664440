//! The content of a message, as opposed to its framing: the subtrees that lead to it, and its lines in *Follow Stream*.

use kraft_analysis::AnnotatedPdu;
use kraft_protocol::bytes::{FieldId, FieldNode, FoundValue, TapeEvent, TapeNode, TapeNodes};
use kraft_protocol::decode::records::{RECORD, SET_ENTRY};
use kraft_protocol::schema::FilterId;
use kraft_protocol::schema::messages::BROKER_REGISTRATION_REQUEST;
use kraft_protocol::summary;
use kraft_protocol::util::text::write_text;

use super::values::is_produced;

const RECORDS: [FieldId; 2] = [RECORD, SET_ENTRY];
const REGISTRATION_LISTS: [FieldId; 2] = [
    BROKER_REGISTRATION_REQUEST.id_of("Listeners"),
    BROKER_REGISTRATION_REQUEST.id_of("Features"),
];

/// Whether a subtree starts expanded, because it leads to a record, or has the listeners or features of a registration.
/// `position` is the number of items before it.
pub(super) fn starts_expanded(node: &FieldNode, position: u32) -> bool {
    // Wireshark 4.0 freezes for seconds when it lays out a list of 10,000 items.
    const MAX_CHILDREN: usize = 1_000;
    const MAX_POSITION: u32 = 10_000;

    position <= MAX_POSITION
        && (REGISTRATION_LISTS.contains(&node.id) || has_records(node))
        && node.children().nth(MAX_CHILDREN).is_none()
}

fn has_records(node: &FieldNode) -> bool {
    let mut inner = node.events().iter().skip(1);
    inner.any(|event| matches!(event, TapeEvent::Open { field, .. } if RECORDS.contains(field)))
}

/// Writes the summary of a message, and a line for each of its records below that of its partition. These are the labels
/// of the tree, so they have no secrets and no control characters.
pub(crate) fn write_transcript(pdu: &AnnotatedPdu, out: &mut String) {
    pdu.write_line(out);
    out.push('\n');
    write_records(pdu.tape.nodes(pdu.pdu.captured), None, pdu, out);
    if pdu.tape.is_limited() {
        out.push_str("  [The message has more than is dissected. For all records, use kraftshark records]\n");
    }
}

fn write_records<'a>(nodes: TapeNodes<'a>, topic: Option<FoundValue<'a>>, pdu: &'a AnnotatedPdu<'a>, out: &mut String) {
    for node in nodes {
        let TapeNode::Field(node) = node else { continue };
        if has_records(&node) {
            let topic = summary::generic::topic_inside(&node, topic);
            if node.filter() == Some(FilterId::TOPIC_PARTITION) {
                out.push_str("  ");
                write_text(&pdu.partitions_in(&node, topic).next().unwrap_or_default(), out);
                out.push('\n');
            }
            write_records(node.children(), topic, pdu, out);
        } else if RECORDS.contains(&node.id) {
            out.push_str("    ");
            summary::records::write_item(node.id, &node.view(), is_produced(pdu), pdu.names(), out);
            out.push('\n');
        }
    }
}
