//! An entry of the report: one cause, with everyone whom it affects.

use std::collections::BTreeMap;
use std::fmt::Write;

use foldhash::HashSet;

use super::rows::{Cell, Cells};
use crate::bytes::expert::Severity;
use crate::bytes::name::{NameTable, RedactableText};
use crate::bytes::time::Timestamp;
use crate::facts::client::ClientKey;
use crate::findings::problem::{Explanation, Problem};
use crate::findings::sentence::{Argument, Certainty, say};
use crate::findings::subject::Who;

/// The maximum number of parties or partitions that the text of an entry lists.
const MAX_LISTED: usize = 3;

/// The maximum number of problems whose frames a filter lists.
const MAX_FILTER_FRAMES: usize = 20;

/// The maximum number of entries in each list of the text and HTML output.
pub(crate) const MAX_ENTRIES_SHOWN: usize = 50;

/// A problem or a note in a [`Report`](super::Report).
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Entry {
    /// The name of the rule that found it, as in the filter `kraft.expert.NAME`.
    pub rule: String,
    /// The severity of the rule.
    pub severity: Severity,
    /// How certain the cause is.
    pub certainty: Certainty,
    /// The description: who is affected, what happened, and why.
    pub text: RedactableText,
    /// The suggested fix. May be empty.
    pub remedy: RedactableText,
    /// All affected clients, brokers and nodes.
    pub who: Vec<RedactableText>,
    /// The values in `text` and `remedy`, by name.
    pub values: Cells,
    /// The number of occurrences.
    pub count: u64,
    /// The frame of the first occurrence.
    pub first_frame: u32,
    /// The frame of the last occurrence.
    pub last_frame: u32,
    /// The time of the first occurrence.
    pub first_time: Timestamp,
    /// The time of the last occurrence.
    pub last_time: Timestamp,
    /// A Wireshark display filter for the relevant packets.
    pub filter: String,
    /// A few messages that show the problem, in capture order. Only the first 50 entries of a list have them.
    #[serde(default)]
    pub proof: Vec<EvidenceItem>,
}

/// A message or a connection event that shows a problem.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct EvidenceItem {
    /// The time of the frame.
    pub time: Timestamp,
    /// The number of the frame.
    pub frame: u32,
    /// The client of the connection.
    pub client: RedactableText,
    /// The server of the connection.
    pub server: RedactableText,
    /// True if the client is the sender, false if the server is, and `None` if that is unknown.
    pub is_from_client: Option<bool>,
    /// Whether this is an error response or a connection failure.
    pub is_error: bool,
    /// A short description: `Fetch v17 response: 64 records of orders`.
    pub text: RedactableText,
}

/// A problem with its most severe explanation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExplainedProblem<'a> {
    /// The problem.
    pub(crate) problem: &'a Problem,
    /// The explanation that the report shows.
    pub(crate) explanation: &'a Explanation,
    /// Whether the problem was found at the end of the capture, so that no packet has an expert item for it.
    pub(crate) found_at_end: bool,
}

impl Entry {
    /// Combines problems with the same cause. The first one provides the wording. `shares_rule` is true if other
    /// entries have the same rule, so that the filter has to list frames. Returns `None` if `problems` is empty.
    pub(crate) fn from_problems(problems: &[ExplainedProblem], shares_rule: bool, names: &NameTable) -> Option<Entry> {
        let main = problems.first()?;
        let explanation = main.explanation;
        let affected = affected_parties(problems);

        let mut text = RedactableText::default();
        if affected.len() == 1 {
            write_label(main.problem.subject.who, explanation, &mut text);
        }
        explanation.cause.write(names, &mut text);
        write_affected(&affected, names, &mut text);
        write_other_targets(problems, names, &mut text);
        let remedy = build_text(|out| explanation.remedy.write(names, out));

        // Two rules may find the same cause, in a request and in its error response. That counts as one occurrence.
        let same_rule = problems
            .iter()
            .filter(|other| other.explanation.rule == explanation.rule);
        let occurrences = same_rule.clone().map(|other| &other.problem.occurrences);
        let first = occurrences
            .clone()
            .map(|occurred| occurred.first)
            .min_by_key(|at| at.frame)?;
        let last = occurrences
            .clone()
            .map(|occurred| occurred.last)
            .max_by_key(|at| at.frame)?;
        let frames = same_rule
            .take(MAX_FILTER_FRAMES)
            .map(|other| other.explanation.at.frame)
            .collect();

        Some(Entry {
            rule: explanation.rule.name.to_owned(),
            severity: explanation.rule.severity,
            certainty: explanation.certainty(),
            text: text.compact(),
            remedy: remedy.compact(),
            who: affected
                .iter()
                .map(|who| build_text(|out| write_who(*who, names, out)))
                .collect(),
            values: named_values(explanation, names),
            count: occurrences.map(|occurred| u64::from(occurred.count)).sum(),
            first_frame: first.frame,
            last_frame: last.frame,
            first_time: first.time,
            last_time: last.time,
            filter: display_filter(main, frames, first.frame, shares_rule),
            proof: Vec::new(),
        })
    }
}

/// The parties of these problems, without duplicates.
fn affected_parties(problems: &[ExplainedProblem]) -> Vec<Who> {
    let mut known = HashSet::default();
    let mut parties = Vec::new();
    for who in problems.iter().flat_map(|explained| explained.problem.who()) {
        if known.insert(who.party()) {
            parties.push(who);
        }
    }
    parties
}

/// The display filter of an entry. `frames` are those with an expert item, and `first_frame` is its first occurrence.
fn display_filter(main: &ExplainedProblem, mut frames: Vec<u32>, first_frame: u32, shares_rule: bool) -> String {
    if main.found_at_end {
        frames.push(first_frame);
    }
    frames.sort_unstable();
    frames.dedup();
    let frame_list = frames.iter().map(u32::to_string).collect::<Vec<_>>().join(", ");
    if main.found_at_end {
        return format!("frame.number in {{{frame_list}}}");
    }

    let mut filter = format!("kraft.expert.{}", main.explanation.rule.name);
    if shares_rule {
        let _ = write!(filter, " and frame.number in {{{frame_list}}}");
    }
    // The first failures of a connection are counted, but get no expert item yet.
    if !frames.contains(&first_frame) {
        let _ = write!(filter, " or frame.number == {first_frame}");
    }
    filter
}

/// The named arguments of an explanation, sorted by name. Those of the cause take precedence over those of the remedy.
fn named_values(explanation: &Explanation, names: &NameTable) -> Cells {
    let mut arguments = BTreeMap::new();
    arguments.extend(explanation.remedy.values());
    arguments.extend(explanation.cause.values());
    arguments
        .into_iter()
        .filter(|(name, _)| !name.is_empty())
        .map(|(name, argument)| (name.to_owned(), to_cell(argument, names)))
        .collect()
}

fn to_cell(argument: &Argument, names: &NameTable) -> Cell {
    match *argument {
        Argument::Node(id) => Cell::Number(id.into()),
        Argument::Number(number)
        | Argument::Measure(number)
        | Argument::Error(number)
        | Argument::RetriableError(number)
        | Argument::Level(number)
        | Argument::Size(number) => Cell::Number(number),
        Argument::Seconds(duration) | Argument::Time(duration) => Cell::Seconds(duration.as_secs_f64()),
        _ => build_text(|out| argument.write(names, out)).into(),
    }
}

/// Creates a text from a function that writes it.
pub(crate) fn build_text(write: impl FnOnce(&mut RedactableText)) -> RedactableText {
    let mut text = RedactableText::default();
    write(&mut text);
    text
}

/// Writes `Broker 3: ` or `Node 3: `, unless the explanation already names that node or is about the metadata log.
pub(crate) fn write_label(who: Who, explanation: &Explanation, out: &mut RedactableText) {
    let (kind, id) = match who {
        Who::Broker(_, id) => ("Broker", id),
        Who::Node(_, id) => ("Node", id),
        Who::Quorum(_) | Who::Client(_) => return,
    };
    if !explanation.rule.is_about_log && !explanation.cause.names_node(id) {
        let _ = write!(out.text, "{kind} {id}: ");
    }
}

/// Writes the name of a party: `broker 1`, or `shop (10.0.0.7)`.
pub(crate) fn write_who(who: Who, names: &NameTable, out: &mut RedactableText) {
    match who {
        Who::Broker(_, id) => _ = write!(out.text, "broker {id}"),
        Who::Node(_, id) => _ = write!(out.text, "node {id}"),
        Who::Quorum(_) => out.text.push_str("the quorum"),
        Who::Client(ClientKey { host, id: Some(id) }) => say!("{id} ({host})", id, host).write(names, out),
        Who::Client(ClientKey { host, id: None }) => names.write(host, out),
    }
}

/// Lists the affected parties, if there are several.
fn write_affected(parties: &[Who], names: &NameTable, out: &mut RedactableText) {
    if parties.len() > 1 {
        say!("Affected: ").write_next(names, out);
        write_abbreviated_list(parties, out, |who, out| write_who(*who, names, out));
    }
}

/// Lists the affected topics or partitions, except for the first one, which the cause already names.
fn write_other_targets(problems: &[ExplainedProblem], names: &NameTable, out: &mut RedactableText) {
    let mut known = HashSet::default();
    let mut targets = Vec::new();
    for target in problems
        .iter()
        .filter_map(|explained| explained.explanation.cause.target())
    {
        if known.insert(target) {
            targets.push(target);
        }
    }
    if targets.len() > 1 {
        say!("Also affects ").write_next(names, out);
        write_abbreviated_list(&targets[1..], out, |target, out| {
            Argument::Target(*target).write(names, out);
        });
    }
}

/// Writes `a, b and c`, or `a, b, c and 7 more`.
fn write_abbreviated_list<T>(items: &[T], out: &mut RedactableText, write_item: impl Fn(&T, &mut RedactableText)) {
    for (index, item) in items.iter().enumerate().take(MAX_LISTED) {
        if index > 0 {
            let is_last = index + 1 == items.len();
            out.text.push_str(if is_last { " and " } else { ", " });
        }
        write_item(item, out);
    }
    if items.len() > MAX_LISTED {
        let _ = write!(out.text, " and {} more", items.len() - MAX_LISTED);
    }
}

/// Removes the severity and the label from the start of a text: `Warning, broker 3: `.
pub fn strip_prefixes(text: &str) -> &str {
    let without_severity = strip_severity(text).unwrap_or(text);
    strip_label(without_severity).unwrap_or(without_severity)
}

/// The text after the prefix from [`with_severity_prefix`], or `None` if it has no such prefix.
fn strip_severity(text: &str) -> Option<&str> {
    let rest = text.strip_prefix("Warning").or_else(|| text.strip_prefix("Error"))?;
    rest.strip_prefix([':', ','])?.strip_prefix(' ')
}

/// The text after the label from [`write_label`], or `None` if it has no such label.
fn strip_label(text: &str) -> Option<&str> {
    let (label, rest) = text.split_once(": ")?;
    let (kind, id) = label.split_once(' ')?;
    let is_label = matches!(kind, "Broker" | "broker" | "Node" | "node") && id.parse::<i32>().is_ok();
    if is_label { Some(rest) } else { None }
}

/// Puts `Warning: ` or `Error: ` before a text. A label continues in lower case: `Warning, broker 3: `.
pub(crate) fn with_severity_prefix(severity: Severity, text: &RedactableText) -> RedactableText {
    let word = match severity {
        Severity::Chat | Severity::Note => return text.clone(),
        Severity::Warn => "Warning",
        Severity::Error => "Error",
    };
    let has_label = strip_label(text).is_some();
    let separator = if has_label { ", " } else { ": " };

    let mut prefixed = RedactableText::from(format!("{word}{separator}"));
    let start = prefixed.text.len();
    prefixed.push(text);
    if has_label {
        prefixed.text[start..=start].make_ascii_lowercase();
    }
    prefixed
}
