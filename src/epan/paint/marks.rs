//! Shows the problems and warnings of the report on the frames that are their evidence.
//!
//! A mark is about a frame, which may have no Kafka message or several. So it stands beside the protocols in the tree,
//! and does not make the filter `kraft` match.

use std::ffi::{CString, c_int};
use std::fmt::Write;

use kraft_analysis::Analysis;
use kraft_protocol::util::text::truncate_utf8;
use kraft_report::{Mark, MarkKind, MarkedFrame, sanitize};

use super::item::{MAX_LABEL_LEN, set_generated};
use crate::epan::plugin::Plugin;
use crate::epan::registry::{Registry, registry};
use crate::epan::sys;

/// The number of marks that the Info column names. Further ones are counted.
const MAX_MARKS_IN_INFO: usize = 2;

/// Adds a field and an expert item for each mark of a frame, and names the marks at the start of Info.
///
/// # Safety
/// As for [`paint`](super::paint).
pub(in crate::epan) unsafe fn paint_marks(packet: &sys::kraft_pdu, plugin: &Plugin) {
    let Some(registry) = registry() else { return };
    let marks: Vec<(&Mark, &MarkedFrame)> = plugin.marks.in_frame(packet.frame).collect();
    if marks.is_empty() {
        return;
    }
    // SAFETY: as the caller promises; epan copies the text.
    unsafe {
        sys::kraft_prepend_info(packet.columns, label(&info_prefix(&marks)).as_ptr());
        for (mark, frame) in marks {
            paint_mark(packet, registry, &plugin.analysis, mark, &frame.reason());
        }
    }
}

/// Returns `[Problem 1] `, `[Problem 1: Last heartbeat of broker 2] `, or `[Problem 1, Warning 2, +3] `.
fn info_prefix(marks: &[(&Mark, &MarkedFrame)]) -> String {
    if let [(mark, frame)] = marks {
        if frame.is_cited {
            return format!("[{}: {}] ", mark.name(), sanitize(&frame.reason()));
        }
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

unsafe fn paint_mark(packet: &sys::kraft_pdu, registry: &Registry, analysis: &Analysis, mark: &Mark, reason: &str) {
    let hf = match mark.kind {
        MarkKind::Problem => registry.problem,
        MarkKind::Warning => registry.warning,
    };
    let Some(expert) = registry.expert(mark.kind.expert_info()) else {
        return;
    };
    let sentences = mark.entry.sentences();
    let headline = label(&format!("{}: {}", mark.name(), sentences[0]));
    let title = label(&format!("{}: {}", mark.name(), sanitize(reason)));

    // SAFETY: as the caller promises. The texts end with NUL, and epan copies them.
    unsafe {
        let item = sys::kraft_add_uint(packet.tree, hf.id(), packet.tvb, 0, 0, mark.number());
        sys::kraft_set_label(item, title.as_ptr(), title.count_bytes() as u32, 0);
        set_generated(item);
        let subtree = sys::proto_item_add_subtree(item, registry.mark_subtree);
        for sentence in sentences {
            let sentence = CString::new(sentence).unwrap_or_default();
            let hf = registry.diagnosis.id();
            set_generated(sys::kraft_add_string(subtree, hf, packet.tvb, 0, 0, sentence.as_ptr()));
        }
        if severity_of_rule(&mark.entry.rule, packet.frame, analysis, registry) < Some(expert.severity()) {
            let row = registry.mark_rows[mark.kind as usize].get(mark.number() as usize - 1);
            let expert = row.map_or(expert, |row| row.relabel(&headline, expert.severity()));
            sys::kraft_add_expert(packet.pinfo, item, expert.field(), headline.as_ptr());
        }
    }
}

/// The severity of the expert item that the first pass has given to a frame for a rule; `None` if it has none.
fn severity_of_rule(rule: &str, frame: u32, analysis: &Analysis, registry: &Registry) -> Option<c_int> {
    let log = &analysis.engine.log;
    let in_pdus = analysis
        .state
        .capture
        .pdus
        .in_frame(frame)
        .flat_map(|pdu| log.items_of(pdu));
    let item = in_pdus.chain(log.items_in(frame)).find(|item| item.rule.name == rule)?;
    Some(registry.expert(item.rule)?.severity())
}

/// As much of a text as fits into a label. epan itself would cut it in the middle of a character.
fn label(text: &str) -> CString {
    /// The room for what epan puts before the text: `Expert Info (Warning/Sequence): `.
    const PREFIX_LEN: usize = 40;
    let kept = truncate_utf8(text.as_bytes(), MAX_LABEL_LEN - PREFIX_LEN);
    let ellipsis: &[u8] = if kept.len() < text.len() { b"..." } else { b"" };
    CString::new([kept, ellipsis].concat()).unwrap_or_default()
}
