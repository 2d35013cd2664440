//! The warnings that a selection by topic name may be incomplete, because some traffic only has topic ids.

use kraft_protocol::util::text::{kafka_uuid, write_text};
use kraft_protocol::util::{Name, NameKind, NameTable, RedactableText, TextSink};

/// The maximum number of topic ids that are listed.
const MAX_IDS_LISTED: usize = 10;

/// How to get a complete answer.
pub(crate) const REMEDY: &str = "Save the output of kafka-topics.sh --describe, and add --topic-names FILE (Wireshark: the \
    preference kraft.topic_names). Or select the id like a topic";

/// Says that the traffic of the topic ids with these placeholders was skipped.
pub(crate) fn describe(placeholders: &[Name], names: &NameTable) -> RedactableText {
    let mut out = RedactableText::default();
    out.text += "This may be incomplete, because traffic was skipped while its topic was known only by its id: ";
    for (index, &id) in placeholders.iter().take(MAX_IDS_LISTED).enumerate() {
        if index > 0 {
            out.text += ", ";
        }
        out.write_name(NameKind::Id, |text| write_text(&names.bytes(id), text));
        let name = names.resolve_placeholder(id);
        if name != id {
            out.text += " (later named ";
            names.write(name, &mut out);
            out.text += ")";
        }
    }
    if placeholders.len() > MAX_IDS_LISTED {
        out.text += &format!(", and {} more", placeholders.len() - MAX_IDS_LISTED);
    }
    out
}

/// The warning for the first topic id that has no name in the whole capture.
pub fn describe_never_named_topic(id: [u8; 16], frame: u32) -> String {
    format!(
        "Frame {frame} has the topic id {}, whose name is not in the capture, so it cannot be selected or printed by name. \
         Save the output of kafka-topics.sh --describe, and add -o kraft.topic_names:FILE",
        kafka_uuid(id)
    )
}

/// The warning for the first topic id without a name, for a reader that cannot look ahead.
pub fn describe_first_unnamed_topic(id: [u8; 16], frame: u32) -> String {
    format!(
        "Frame {frame} has the topic id {}, whose name is not known yet, so it cannot be selected or printed by name. \
         During a live capture, run kafka-topics.sh --describe now, so that the names are captured. \
         Or save its output, and start again with --topic-names FILE",
        kafka_uuid(id)
    )
}
