//! A line of the verdict: one cause, and all whom it hits.

use std::collections::BTreeMap;
use std::fmt::Write;

use foldhash::HashSet;

use super::rows::{Cell, Cells};
use crate::bytes::expert::Severity;
use crate::bytes::name::{NameTable, RedactableText};
use crate::bytes::time::Timestamp;
use crate::facts::client::ClientKey;
use crate::facts::errors::TopicPartition;
use crate::findings::problem::{Explanation, Problem};
use crate::findings::sentence::{Argument, Certainty, say};
use crate::findings::subject::Who;

/// The number of parties that a text names, and of frames that a filter does.
const MOST_NAMED: usize = 3;
const MOST_FRAMES: usize = 20;

/// The number of entries of a list that a person is shown.
pub(crate) const MAX_ENTRIES_SHOWN: usize = 50;

/// A trouble or a note.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Entry {
    /// The name of the rule.
    pub rule: String,
    /// How serious it is.
    pub severity: Severity,
    /// How sure it is of the cause.
    pub certainty: Certainty,
    /// Who, what and why.
    pub text: RedactableText,
    /// What to do. It may be empty.
    pub remedy: RedactableText,
    /// All who have it.
    pub who: Vec<RedactableText>,
    /// The values in the text and in the remedy.
    pub values: Cells,
    /// How often it has happened.
    pub count: u64,
    /// The frame of the first time.
    pub first_frame: u32,
    /// The frame of the last time.
    pub last_frame: u32,
    /// The first time.
    pub first_time: Timestamp,
    /// The last time.
    pub last_time: Timestamp,
    /// A display filter for its packets.
    pub filter: String,
    /// The few messages that show it, in order. Only the first 50 entries of a list have them.
    #[serde(default)]
    pub proof: Vec<EvidenceItem>,
}

/// A message, or an event of a connection, that shows a trouble.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct EvidenceItem {
    /// Its time.
    pub time: Timestamp,
    /// Its frame.
    pub frame: u32,
    /// The client of its connection.
    pub client: RedactableText,
    /// The server.
    pub server: RedactableText,
    /// Whether the client sends it or the server, if that is known.
    pub is_of_client: Option<bool>,
    /// Whether it has an error, or is a connection that fails.
    pub is_error: bool,
    /// What it is.
    pub text: RedactableText,
}

/// A trouble with the most serious thing that was said of it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ExplainedProblem<'a> {
    /// The trouble.
    pub(crate) problem: &'a Problem,
    /// What was said.
    pub(crate) explanation: &'a Explanation,
    /// Whether it was found at the end, so that no packet has an expert item for it.
    pub(crate) found_at_end: bool,
}

impl Entry {
    /// The entry for troubles with the same cause. The first one has the words. If other entries share its rule, the filter names frames.
    pub(crate) fn from_problems(all: &[ExplainedProblem], shares_rule: bool, names: &NameTable) -> Option<Entry> {
        let ExplainedProblem {
            problem: trouble,
            explanation: said,
            found_at_end: is_of_end,
        } = *all.first()?;
        let mut parties = HashSet::default();
        let who: Vec<Who> = all
            .iter()
            .flat_map(|it| it.problem.who())
            .filter(|who| parties.insert(who.party()))
            .collect();
        let mut text = RedactableText::default();
        let mut remedy = RedactableText::default();
        if who.len() == 1 {
            write_label(trouble.subject.who, said, &mut text);
        }
        said.cause.write(names, &mut text);
        write_parties(&who, names, &mut text);
        write_targets(all, names, &mut text);
        said.remedy.write(names, &mut remedy);
        // A request and its refusal may have the same cause. It has happened once.
        let of_rule = || all.iter().filter(|it| it.explanation.rule == said.rule);
        let first = of_rule()
            .map(|it| it.problem.occurrences.first)
            .min_by_key(|at| at.frame)?;
        let last = of_rule()
            .map(|it| it.problem.occurrences.last)
            .max_by_key(|at| at.frame)?;
        let mut frames: Vec<u32> = of_rule()
            .take(MOST_FRAMES)
            .map(|it| it.explanation.at.frame)
            .chain(is_of_end.then_some(first.frame))
            .collect();
        frames.sort_unstable();
        frames.dedup();
        // The first failures of connections are counted, but not worth a word yet.
        let or_first = if frames.contains(&first.frame) {
            String::new()
        } else {
            format!(" or frame.number == {}", first.frame)
        };
        let frames = frames.iter().map(u32::to_string).collect::<Vec<_>>().join(", ");
        let values = said.remedy.values().into_iter().chain(said.cause.values());
        let values: BTreeMap<_, _> = values.filter(|(name, _)| !name.is_empty()).collect();
        Some(Entry {
            rule: said.rule.name.to_owned(),
            severity: said.rule.severity,
            certainty: said.certainty(),
            text: text.compact(),
            remedy: remedy.compact(),
            who: who
                .iter()
                .map(|who| build_text(|out| write_who(*who, names, out)))
                .collect(),
            values: values
                .into_iter()
                .map(|(name, value)| (name.to_owned(), cell(value, names)))
                .collect(),
            count: of_rule().map(|it| u64::from(it.problem.occurrences.count)).sum(),
            first_frame: first.frame,
            last_frame: last.frame,
            first_time: first.time,
            last_time: last.time,
            filter: match (is_of_end, shares_rule) {
                (true, _) => format!("frame.number in {{{frames}}}"),
                (false, true) => format!(
                    "kraft.expert.{} and frame.number in {{{frames}}}{or_first}",
                    said.rule.name
                ),
                (false, false) => format!("kraft.expert.{}{or_first}", said.rule.name),
            },
            proof: Vec::new(),
        })
    }
}

/// What a function writes.
pub(crate) fn build_text(write: impl FnOnce(&mut RedactableText)) -> RedactableText {
    let mut prose = RedactableText::default();
    write(&mut prose);
    prose
}

fn cell(value: &Argument, names: &NameTable) -> Cell {
    match *value {
        Argument::Node(id) => Cell::Number(id.into()),
        Argument::Number(number)
        | Argument::Measure(number)
        | Argument::Error(number)
        | Argument::RetriableError(number)
        | Argument::Level(number)
        | Argument::Size(number) => Cell::Number(number),
        Argument::Seconds(span) | Argument::Time(span) => Cell::Seconds(span.as_secs_f64()),
        _ => build_text(|out| value.write(names, out)).into(),
    }
}

/// Writes `Broker 3: `, unless the cause names it.
pub(crate) fn write_label(who: Who, said: &Explanation, out: &mut RedactableText) {
    let label = match who {
        _ if said.rule.is_about_log || who.id().is_some_and(|id| said.cause.names_node(id)) => None,
        Who::Broker(_, id) => Some(("Broker", id)),
        Who::Node(_, id) => Some(("Node", id)),
        Who::Quorum(_) | Who::Client(_) => None,
    };
    if let Some((kind, id)) = label {
        let _ = write!(out.text, "{kind} {id}: ");
    }
}

/// Writes `broker 1`, or `shop (10.0.0.7)`.
pub(crate) fn write_who(who: Who, names: &NameTable, out: &mut RedactableText) {
    match who {
        Who::Broker(_, id) => _ = write!(out.text, "broker {id}"),
        Who::Node(_, id) => _ = write!(out.text, "node {id}"),
        Who::Quorum(_) => out.text.push_str("the quorum"),
        Who::Client(ClientKey { host, id: Some(id) }) => say!("{id} ({host})", id, host).write(names, out),
        Who::Client(ClientKey { host, id: None }) => names.write(host, out),
    }
}

/// Writes whom a cause hits, if they are several.
fn write_parties(all: &[Who], names: &NameTable, out: &mut RedactableText) {
    if all.len() > 1 {
        say!("Affected: ").write_next(names, out);
        write_some(all, out, |who, out| write_who(*who, names, out));
    }
}

/// Writes which topics or partitions a cause hits beside the one that it names.
fn write_targets(all: &[ExplainedProblem], names: &NameTable, out: &mut RedactableText) {
    let mut known = HashSet::default();
    let others: Vec<TopicPartition> = all
        .iter()
        .filter_map(|it| it.explanation.cause.target())
        .filter(|it| known.insert(*it))
        .skip(1)
        .collect();
    if !others.is_empty() {
        say!("Also affects ").write_next(names, out);
        write_some(&others, out, |target, out| Argument::Target(*target).write(names, out));
    }
}

/// Writes `a, b and c`, or `a, b, c and 7 more`.
fn write_some<T>(all: &[T], out: &mut RedactableText, write: impl Fn(&T, &mut RedactableText)) {
    for (place, it) in all.iter().enumerate().take(MOST_NAMED) {
        out.text.push_str(match place {
            0 => "",
            _ if place + 1 == all.len() => " and ",
            _ => ", ",
        });
        write(it, out);
    }
    if all.len() > MOST_NAMED {
        let _ = write!(out.text, " and {} more", all.len() - MOST_NAMED);
    }
}

/// A text without the label that [`write_label`] has given it, and without the word of [`with_severity_prefix`].
pub fn strip_prefixes(text: &str) -> &str {
    let introduced = |word| text.strip_prefix(word)?.strip_prefix([':', ','])?.strip_prefix(' ');
    without_label(["Warning", "Error"].into_iter().find_map(introduced).unwrap_or(text))
}

fn without_label(text: &str) -> &str {
    let is_label = |label: &str| matches!(label.split_once(' '), Some(("Broker" | "broker" | "Node" | "node", id)) if id.parse::<i32>().is_ok());
    text.split_once(": ")
        .filter(|(label, _)| is_label(label))
        .map_or(text, |(_, rest)| rest)
}

/// Puts `Warning: ` or `Error: ` before a text. A label goes on in lower case: `Warning, broker 3: `.
pub(crate) fn with_severity_prefix(severity: Severity, text: &RedactableText) -> RedactableText {
    let word = match severity {
        Severity::Chat | Severity::Note => return text.clone(),
        Severity::Warn => "Warning",
        Severity::Error => "Error",
    };
    let is_labelled = without_label(text).len() < text.len();
    let mut out = RedactableText {
        text: format!("{word}{} ", if is_labelled { ',' } else { ':' }),
        names: Vec::new(),
    };
    let start = out.text.len();
    out.push(text);
    if is_labelled {
        out.text[start..=start].make_ascii_lowercase();
    }
    out
}
