//! Shows what is about a whole frame: findings about its connection, its events, and marks for the problems and warnings of
//! which it is evidence.
//!
//! A mark is about a frame, which may have no Kafka message or several. So it stands beside the protocols in the tree,
//! and does not make the filter `kraft` match.

use std::fmt::Write;

use kraft_analysis::Analysis;
use kraft_protocol::bytes::ByteRange;
use kraft_protocol::schema::{FilterValue, generated};
use kraft_report::{EventMark, Mark, MarkKind, MarkedFrame, Marks, sanitize};

use super::generated::GeneratedItems;
use super::packet::{Needs, Packet};
use super::pdu::PROTOCOL_LABEL;
use crate::epan::fields::{MARK_ROWS, Registry};
use crate::epan::state::frames::FrameNumbers;
use crate::epan::wrappers::{MAX_LABEL_LEN, Painting, SeverityLevel};

/// The number of marks that the Info column names. Further ones are counted.
const MAX_MARKS_IN_INFO: usize = 2;

/// Paints what is about a whole frame.
pub(crate) fn paint_frame(
    painting: &Painting,
    frame: u32,
    whole_tree: bool,
    registry: &Registry,
    paint: impl FnOnce(&Packet),
) {
    let needs = &Needs {
        whole_tree,
        ..Needs::default()
    };
    paint(&Packet {
        painting,
        needs,
        registry,
        frame,
        ordinal: 0,
        captured_length: 0,
    });
}

/// Shows the findings of a frame about its connection. Each gets a protocol item with an expert item, and a short text
/// in the Info column.
pub(crate) fn paint_connection(packet: &Packet, analysis: &Analysis, frames: &FrameNumbers) {
    for finding in analysis.engine().log.items_in(packet.frame) {
        let Some(expert) = packet.registry.expert(&finding.rule.info) else {
            continue;
        };
        let summary = finding.rule.info.summary;
        let item = packet.add_protocol(0, Some(&[PROTOCOL_LABEL, summary].concat()));
        item.add_expert(expert, |out| _ = analysis.write_expert_item(finding, out));
        analysis.list_finding_fields(finding, &mut GeneratedItems::below(item, packet, frames));
        packet.painting.append_info(|out| out.extend([" [", summary, "]"]));
    }
}

/// Adds a field for each event of a frame. If the packet list `is_timeline`, they also replace Info.
pub(crate) fn paint_events(packet: &Packet, events: &[EventMark], is_timeline: bool) {
    if packet.needs(generated::EVENT) {
        for event in events {
            let text = FilterValue::Text(event.summary.as_bytes());
            let item = packet.painting.root().add(generated::EVENT, ByteRange::WHOLE_PDU, text);
            item.generated().set_value_label(generated::EVENT.title(), |out| {
                out.push_str(&label(event.summary.clone()));
            });
        }
    }
    if is_timeline {
        let summaries = Vec::from_iter(events.iter().map(|event| &*event.summary));
        packet.painting.set_info(&summaries.join("; "));
    }
}

/// Adds a field and an expert item for each mark of a frame, and names the marks at the start of Info.
pub(crate) fn paint_marks(packet: &Packet, analysis: &Analysis, marks: &Marks) {
    let marks: Vec<(&Mark, &MarkedFrame)> = marks.in_frame(packet.frame).collect();
    if marks.is_empty() {
        return;
    }
    packet.painting.prepend_info(&label(info_prefix(&marks)));
    for (mark, frame) in marks {
        paint_mark(packet, analysis, mark, &frame.reason);
    }
}

/// Returns `[Problem 1] `, `[Problem 1: Last heartbeat of broker 2] `, or `[Problem 1, Warning 2, +3] `.
fn info_prefix(marks: &[(&Mark, &MarkedFrame)]) -> String {
    if let [(mark, frame)] = marks
        && frame.is_cited
    {
        return format!("[{}: {}] ", mark.name(), sanitize(&frame.reason));
    }
    let names: Vec<String> = marks
        .iter()
        .take(MAX_MARKS_IN_INFO)
        .map(|(mark, _)| mark.name())
        .collect();
    let mut list = names.join(", ");
    if marks.len() > names.len() {
        let _ = write!(list, ", +{}", marks.len() - names.len());
    }
    format!("[{list}] ")
}

fn paint_mark(packet: &Packet, analysis: &Analysis, mark: &Mark, reason: &str) {
    let registry = packet.registry;
    let filter = match mark.kind {
        MarkKind::Problem => generated::PROBLEM,
        MarkKind::Warning => generated::WARNING,
    };
    let Some(expert) = registry.expert(mark.kind.expert_info()) else {
        return;
    };
    let lines = mark.lines();
    let headline = label(format!("{}: {}", mark.name(), lines[0]));
    let title = label(format!("{}: {}", mark.name(), sanitize(reason)));

    let number = FilterValue::Int(mark.number.into());
    let item = packet.painting.root().add(filter, ByteRange::WHOLE_PDU, number);
    item.set_label(|out| out.push_str(&title));
    let subtree = item.generated().subtree(filter);
    for line in lines {
        let line = FilterValue::Text(line.as_bytes());
        subtree
            .add(generated::DIAGNOSIS, ByteRange::WHOLE_PDU, line)
            .generated();
    }
    if severity_of_rule(&mark.rule, packet.frame, analysis, registry) < Some(expert.severity()) {
        let row = MARK_ROWS.get()[mark.kind as usize].get(mark.number as usize - 1);
        let expert = row.map_or(expert, |row| row.relabel(&headline, expert.severity()));
        item.add_expert(expert, |out| out.push_str(&headline));
    }
}

/// The severity of the expert item that the first pass has given to a frame for a rule; `None` if it has none.
fn severity_of_rule(rule: &str, frame: u32, analysis: &Analysis, registry: &Registry) -> Option<SeverityLevel> {
    let log = &analysis.engine().log;
    let in_pdus = analysis
        .state()
        .capture
        .pdus
        .in_frame(frame)
        .flat_map(|pdu| log.items_of(pdu));
    let item = in_pdus
        .chain(log.items_in(frame))
        .find(|item| item.rule.info.name == rule)?;
    Some(registry.expert(&item.rule.info)?.severity())
}

/// As much of a text as fits into a label. epan itself would cut it in the middle of a character.
fn label(mut text: String) -> String {
    /// The room for what epan puts before the text: `Expert Info (Warning/Sequence): `.
    const PREFIX_LEN: usize = 40;
    let kept = text.floor_char_boundary(MAX_LABEL_LEN - PREFIX_LEN);
    if kept < text.len() {
        text.replace_range(kept.., "...");
    }
    text
}
