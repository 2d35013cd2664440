//! The report: one value with the diagnosis of a capture. The text, JSON and HTML output and Wireshark's windows only
//! render it. This crate owns the entries, the events, the tables, the counts under a display filter, and their
//! rendering. It makes no diagnosis of its own.
//!
//! **Narrowing only selects.** The whole capture is judged first. Then a [`Scope`] picks entries, events and rows by their
//! [`Labels`].

#![forbid(unsafe_code)]

mod cell;
mod changes;
mod entry;
mod events;
mod evidence;
mod excerpt;
pub mod filter;
mod headline;
mod html;
mod marks;
mod mask;
mod menu;
pub mod not_read;
mod overview;
mod preceding;
mod row_entries;
mod rows;
mod rule_name;
mod scope;
mod selection;
mod tables;
mod taps;
mod text;
mod timeline;
mod unnamed_topics;
mod updates;

pub use cell::{Cell, Cells, ColumnType};
pub use entry::{Cause, ComponentName, Entry, EvidenceItem};
pub use events::{Event, Importance};
pub use evidence::EvidenceLog;
pub use marks::{MARK_EXPERT_INFOS, Mark, MarkKind, MarkedFrame, Marks};
pub use mask::NameMasker;
pub use menu::submenu_of;
pub use not_read::ResetLoss;
pub use preceding::PrecedingChange;
pub use rows::{TableSection, omitted_rows_text};
pub use rule_name::RuleName;
pub use scope::{ClientFilter, Labels, Narrowing, Scope, similar_names};
pub use selection::TappedPdu;
pub use taps::{DIAGNOSIS_TAP, EVENTS_TAP, HTML_TAP, JSON_TAP, REPORT_TAP, Tap, TapId, Taps, UnfilteredTap};
pub use text::Style;
pub use text::lines::{Lines, NORMAL, TextBlock, TextStyle, sanitize, width_of};
pub use timeline::{GroupLag, Interval, Lane, LaneSegment, LaneState, Timeline};
pub use unnamed_topics::{describe_first_unnamed_topic, describe_never_named_topic};
pub use updates::{ProblemTracker, ProblemUpdate};

use std::collections::BTreeMap;
use std::{fmt, io};

use kraft_analysis::Analysis;
use kraft_diagnosis::{ComponentCounts, Diagnosis};
use kraft_protocol::util::{RedactableText, Timestamp};
use kraft_state::{Coverage, State};

use self::entry::{EntryBuilder, EntryRoom, MAX_ENTRIES_SHOWN};
use self::events::{EVENTS_TABLE, EntryDigest, EventLog};
use self::rows::TableContext;
use self::selection::Selection;
use self::tables::table::Table;
use self::timeline::TimelineBuilder;

/// The version of the JSON format.
const FORMAT: u32 = 4;

/// The key in [`Report::rows_omitted`] for the notes and resolved problems that exceed the limit of entries.
const OMITTED_NOTES: &str = "notes";
/// The key for the evicted episodes of notes and resolved problems. This is not a number of entries, because one entry
/// may merge several episodes.
const OMITTED_EPISODES: &str = "episodes";
/// The key for the evicted findings that belong to no problem or warning.
const OMITTED_FINDINGS: &str = "findings";

/// The diagnosis of a capture. `{report}` prints it as text. The field names are a stable interface, because scripts
/// read them in JSON.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct Report {
    /// The version of the JSON format.
    pub format: u32,
    /// The version of wireshark-kraft that built the report.
    pub version: String,
    /// The overall result.
    pub verdict: Verdict,
    /// Whether names are masked. See `Reader::mask`.
    #[serde(default)]
    pub masked: bool,
    /// The names that the report is [narrowed](crate::Narrowing) to: `group billing`.
    pub narrowed_to: Option<RedactableText>,
    /// The entries that these names or a display filter leave out. The verdict does not cover them.
    pub hidden: HiddenEntries,
    /// The extent of the capture.
    pub capture: CaptureSummary,
    /// The components that are failing at the end of the capture, and damage that it proves. Culprits come first.
    pub problems: Vec<Entry>,
    /// The components that are degraded: worth a look, and possibly intended.
    #[serde(default)]
    pub warnings: Vec<Entry>,
    /// The problems that ended because the same operation later succeeded for the same party.
    pub resolved: Vec<Entry>,
    /// Facts that may explain a complaint, and failures that the capture is too short to judge.
    pub notes: Vec<Entry>,
    /// For each kind of component, how many have each status. A display filter does not apply to it.
    #[serde(default)]
    pub components: ComponentCounts,
    /// The parts of the capture that could not be read. They may hide a problem, or make counts too low.
    pub not_read: Vec<NotRead>,
    /// The events, in the order of time.
    pub events: Vec<Event>,
    /// The rows of the tables, by their names in JSON: `report.tables["topics"][0]["topic"] == "orders"`.
    pub tables: BTreeMap<String, Vec<Cells>>,
    /// The number of rows that each table lacks because it has too many, by its name. The events count as the table
    /// `events`. The key `notes` counts omitted notes and resolved problems, and the keys `episodes` and `findings`
    /// count evicted data that belongs to no problem or warning. A table that is complete has no entry.
    #[serde(default)]
    pub rows_omitted: BTreeMap<String, u64>,
    /// States and metrics over time, for charts.
    #[serde(default)]
    pub timeline: Timeline,
}

/// The overall result of a [`Report`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// [`Report::problems`] is not empty.
    Problems,
    /// There are no problems, but [`Report::warnings`] is not empty.
    Warnings,
    /// No problems were detected, but part of the capture could not be read.
    Incomplete,
    /// The capture contains no Kafka messages.
    NoKafka,
    /// There are no problems and no warnings, and [`Report::not_read`] is empty.
    Ok,
}

/// The numbers of entries that a [`Report`] lacks because it is narrowed or filtered.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct HiddenEntries {
    /// The number of other problems.
    pub problems: usize,
    /// The number of other warnings.
    pub warnings: usize,
}

/// The time range of a capture, and counts of what it contains.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[non_exhaustive]
pub struct CaptureSummary {
    /// The time of the first frame. `None` if there are no frames.
    pub start: Option<Timestamp>,
    /// The time of the latest frame that is no duplicate. `None` if there are no frames.
    pub end: Option<Timestamp>,
    /// The number of frames in the file.
    pub frames: u32,
    /// The number of requests and responses.
    pub messages: u64,
    /// The number of those messages that were decrypted from TLS.
    #[serde(default)]
    pub messages_decrypted: u64,
    /// The number of records that were acknowledged, or sent with `acks=0`. `None` instead of 0 if records were sent
    /// whose result is unknown, as in a capture without responses.
    pub records_produced: Option<u64>,
    /// The number of records that consumers have fetched. Replication does not count.
    pub records_consumed: u64,
    /// The number of clients in their table, without brokers and controllers.
    pub clients: usize,
    /// The number of groups.
    pub groups: usize,
}

/// A part of the capture that could not be read.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct NotRead {
    /// Why it could not be read.
    pub reason: NotReadReason,
    /// A description of that part.
    pub text: RedactableText,
    /// How to make it readable.
    pub remedy: String,
    /// The number of affected connections, packets or other items, depending on the reason.
    pub count: u64,
}

impl fmt::Display for NotRead {
    /// One line with the text and the remedy.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.", self.text)?;
        if self.remedy.is_empty() {
            return Ok(());
        }
        write!(f, " {}", self.remedy)
    }
}

/// The data that a tap has collected for a report.
pub(crate) struct TapData<'a> {
    pub(crate) selection: &'a Selection,
    pub(crate) tables: &'a mut [Box<dyn Table>],
    pub(crate) events: &'a EventLog,
    pub(crate) timeline: Option<&'a TimelineBuilder>,
}

impl Report {
    /// Judges the whole capture, and reports what is in the selection of a tap and in `scope`.
    pub(crate) fn new(
        analysis: &Analysis,
        mut tap: TapData,
        scope: &Scope,
        evidence: Option<&mut EvidenceLog>,
    ) -> Report {
        let state = analysis.state();
        if !analysis.engine().depth.diagnoses() {
            tap.tables = &mut [];
            tap.timeline = None;
        }
        let judged = analysis.judge();
        let mut diagnosis = Diagnosis::new(&judged, state);

        let mut context = TableContext::new(analysis, tap.selection, &diagnosis);
        let (mut tables, mut rows_omitted) = render_tables(tap.tables, &context);
        let capture = CaptureSummary::new(state, tap.selection, &tables, &rows_omitted);
        let is_whole = scope.description().is_none();
        if !is_whole {
            context.scope = Some(scope);
            (tables, rows_omitted) = render_tables(tap.tables, &context);
        }
        drop(context);

        let hidden = select_entries(&mut diagnosis, tap.selection, scope, analysis);
        let mut room = EntryRoom::new();
        let [problems, warnings, resolved, notes] = entry_lists(&diagnosis, state, evidence, &mut room);
        let timeline = tap.timeline.map(|builder| builder.build(&diagnosis, scope, state));
        let mut report = Report {
            format: FORMAT,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            verdict: Verdict::of(&diagnosis, tap.selection),
            masked: false,
            narrowed_to: scope.description().cloned(),
            hidden,
            capture,
            problems,
            warnings,
            resolved,
            notes,
            components: judged.count_components(|component| scope.has_component(component, state), is_whole),
            not_read: Vec::new(),
            events: Vec::new(),
            tables,
            rows_omitted,
            timeline: timeline.unwrap_or_default(),
        };
        for entry in not_read::collect(analysis, room.omitted) {
            report.add_not_read(entry);
        }

        if let Some(entry) = not_read::describe_unnamed_topics(&scope.unnamed_topics, &state.names) {
            report.add_not_read(entry);
        }

        // The events are rendered last, so that they can reuse the memory of the diagnosis.
        let entries = EntryDigest::new(&diagnosis);
        drop(diagnosis);
        drop(judged);
        let list = tap.events.events(analysis, tap.selection, scope, &entries);
        report.events = list.events;
        report.add_omissions(list.evicted, room.omitted_notes, analysis);
        report
    }

    /// Whether something was not read for one of these reasons.
    fn has_not_read(&self, reasons: &[NotReadReason]) -> bool {
        self.not_read.iter().any(|entry| reasons.contains(&entry.reason))
    }

    /// Counts the events, notes and findings that the report lacks. None of them can change the verdict.
    fn add_omissions(&mut self, events: u64, notes: u64, analysis: &Analysis) {
        let findings = analysis.engine().evicted_findings.harmless + analysis.state().clients.outdated.evictions();
        let counts = [
            (EVENTS_TABLE, events),
            (OMITTED_NOTES, notes),
            (OMITTED_EPISODES, analysis.engine().evicted_episodes.harmless),
            (OMITTED_FINDINGS, findings),
        ];
        for (name, count) in counts {
            if count > 0 {
                self.rows_omitted.insert(name.to_owned(), count);
            }
        }
    }

    /// The sentence about the notes and resolved problems that the report lacks; `None` if it has all.
    fn describe_omitted_notes(&self) -> Option<String> {
        let has_evictions = [OMITTED_EPISODES, OMITTED_FINDINGS]
            .iter()
            .any(|name| self.rows_omitted.contains_key(*name));
        let amount = match (self.rows_omitted.get(OMITTED_NOTES), has_evictions) {
            (None, false) => return None,
            (None, true) => "may lack some".to_owned(),
            (Some(count), false) => format!("lacks {count}"),
            (Some(count), true) => format!("lacks at least {count}"),
        };
        Some(format!(
            "Because of its limits, the report {amount} of its notes and resolved problems."
        ))
    }

    /// Adds a part that could not be read. Unless there are problems or warnings, the verdict becomes [`Verdict::Incomplete`].
    pub fn add_not_read(&mut self, entry: NotRead) {
        self.not_read.push(entry);
        if !matches!(self.verdict, Verdict::Problems | Verdict::Warnings) {
            self.verdict = Verdict::Incomplete;
        }
    }

    /// Writes the report as one JSON object, followed by a line break.
    ///
    /// # Errors
    /// Fails if `out` fails.
    pub fn write_json(&self, out: &mut impl io::Write) -> io::Result<()> {
        serde_json::to_writer_pretty(&mut *out, self)?;
        writeln!(out)
    }

    /// Parses the output of [`write_json`](Report::write_json) or of `tshark -z kraft,json`.
    ///
    /// # Errors
    /// Fails if the JSON is not a report, or has another format version.
    // Neither the plugin nor the command calls this. With `inline`, its large parser is only compiled for callers.
    #[inline]
    pub fn from_json(json: &[u8]) -> io::Result<Report> {
        #[derive(serde::Deserialize)]
        struct FormatProbe {
            format: u32,
        }
        let FormatProbe { format } = serde_json::from_slice(json)?;
        if format != FORMAT {
            let message = format!("The report has format {format}, but this version reads format {FORMAT}");
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        Ok(serde_json::from_slice(json)?)
    }
}

impl Verdict {
    /// The verdict if everything was read.
    fn of(diagnosis: &Diagnosis, selection: &Selection) -> Verdict {
        if !diagnosis.problems.is_empty() {
            Verdict::Problems
        } else if !diagnosis.warnings.is_empty() {
            Verdict::Warnings
        } else if selection.messages == 0 {
            Verdict::NoKafka
        } else {
            Verdict::Ok
        }
    }
}

/// Removes the entries that are outside of the selection or the scope, and counts them.
fn select_entries(
    diagnosis: &mut Diagnosis,
    selection: &Selection,
    scope: &Scope,
    analysis: &Analysis,
) -> HiddenEntries {
    let all_problems = diagnosis.problems.len();
    let all_warnings = diagnosis.warnings.len();
    let is_selected = selection.episode_filter(analysis);
    diagnosis.retain(|problem| is_selected(&problem.episode) && scope.has_problem(problem, analysis.state()));
    HiddenEntries {
        problems: all_problems - diagnosis.problems.len(),
        warnings: all_warnings - diagnosis.warnings.len(),
    }
}

/// The rows of each section by its name, and the number of rows that it omits.
fn render_tables(
    tables: &mut [Box<dyn Table>],
    context: &TableContext,
) -> (BTreeMap<String, Vec<Cells>>, BTreeMap<String, u64>) {
    let mut rows = BTreeMap::new();
    let mut omitted = BTreeMap::new();
    for table in tables {
        for section in table.sections(context) {
            if section.omitted_rows > 0 {
                omitted.insert(section.name.to_owned(), section.omitted_rows);
            }
            rows.insert(section.name.to_owned(), section.into_rows());
        }
    }
    (rows, omitted)
}

/// The problems, the warnings, the resolved problems and the notes. Without `evidence`, they have no proof.
fn entry_lists(
    diagnosis: &Diagnosis,
    state: &State,
    mut evidence: Option<&mut EvidenceLog>,
    room: &mut EntryRoom,
) -> [Vec<Entry>; 4] {
    if let Some(evidence) = &mut evidence {
        evidence.admit_suspects(state);
    }
    let builder = EntryBuilder::new(state);
    diagnosis.sections().map(|groups| {
        let mut entries = builder.entries(groups, room);
        if let Some(evidence) = &evidence {
            for (entry, group) in entries.iter_mut().zip(groups).take(MAX_ENTRIES_SHOWN) {
                evidence.add_proof(entry, group.main(), state);
            }
        }
        entries
    })
}

impl CaptureSummary {
    /// Counts the participants in the `tables`, so that the summary agrees with the tables.
    fn new(
        state: &State,
        selection: &Selection,
        tables: &BTreeMap<String, Vec<Cells>>,
        rows_omitted: &BTreeMap<String, u64>,
    ) -> CaptureSummary {
        let rows = |table: &str| tables.get(table).into_iter().flatten();
        let omitted = |table: &str| rows_omitted.get(table).map_or(0, |count| *count as usize);
        let applications = rows("clients").filter(|client| !overview::is_node(client));
        let Coverage { start, frames, .. } = state.capture.coverage;
        CaptureSummary {
            start: if frames > 0 { Some(start) } else { None },
            end: if frames > 0 { Some(state.now) } else { None },
            frames,
            messages: selection.messages,
            messages_decrypted: selection.messages_decrypted,
            records_produced: selection.records_produced.count(),
            records_consumed: selection.records_consumed,
            clients: applications.count() + omitted("clients"),
            groups: rows("groups").count() + omitted("groups"),
        }
    }
}

/// Why a part of the capture could not be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum NotReadReason {
    /// Connections use TLS, and their keys are missing.
    Encrypted,
    /// Connections were decrypted, but only up to a packet that is missing or out of order.
    DecryptionStopped,
    /// Packets that reached their receiver are missing from the capture.
    PacketsMissing,
    /// A snap length has truncated packets.
    PacketsCut,
    /// Only one direction of some connections was captured.
    OneDirection,
    /// A filter has kept the segments with data, and removed handshakes and acknowledgments.
    Filtered,
    /// The clock stepped back, the clocks of two files differ, or packets are not in the order in which they were sent.
    Clock,
    /// Frames have an unknown link type, or messages have an unknown API or version.
    Undecoded,
    /// Topics were selected by name, and clients use topic ids whose names are unknown.
    UnnamedTopics,
    /// State was evicted, because the capture has more of something than can be tracked. Or it was discarded, because it
    /// mixes two clusters.
    Limit,
    /// A file is truncated or corrupt. Everything before the damage was read.
    FileDamaged,
    /// The preference `kraft.analyze` of the plugin is off. Nothing was diagnosed or counted.
    AnalysisOff,
}
