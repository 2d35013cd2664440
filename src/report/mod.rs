//! The report: one value that tells what is wrong in a capture. Text, JSON, the page and Wireshark's windows only print it.

mod changes;
pub mod diagnosis_table;
mod encrypted;
pub mod entry;
pub(crate) mod events;
mod evidence;
mod gaps;
mod html;
pub(crate) mod mask;
pub mod message;
pub mod rows;
pub mod selection;
pub mod statistics;
pub(crate) mod tables;
pub mod taps;
pub mod text;
pub mod timeline;
pub(crate) mod updates;
pub mod value;
mod verdict;

use std::collections::BTreeMap;
use std::io;

use self::entry::{Entry, MAX_ENTRIES_SHOWN, build_text};
use self::events::Event;
use self::evidence::EvidenceLog;
use self::rows::{Cells, TableSection};
use self::selection::Selection;
use self::tables::table::Table;
use self::timeline::{Timeline, TimelineBuilder};

use crate::analysis::Analysis;
use crate::bytes::name::RedactableText;
use crate::bytes::time::Timestamp;
use crate::findings::sentence::{Sentence, say};
use crate::state::State;
use crate::state::coverage::Coverage;

/// The version of the layout.
const FORMAT: u32 = 2;

/// What a capture shows. The names of its fields are a contract: scripts read them in JSON. `{report}` prints it as text.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct Report {
    /// The version of this layout.
    pub format: u32,
    /// The version of the plugin.
    pub version: String,
    /// The answer in one word.
    pub verdict: Verdict,
    /// Whether its names are masked. See [`Reader::mask`](crate::Reader::mask).
    #[serde(default)]
    pub masked: bool,
    /// What was looked at.
    pub capture: CaptureSummary,
    /// What is wrong at the end, the worst first.
    pub problems: Vec<Entry>,
    /// Troubles that are over, because the same party has reached its purpose.
    pub resolved: Vec<Entry>,
    /// Facts that may explain a complaint, but may be intended.
    pub notes: Vec<Entry>,
    /// What could hide a trouble, or make numbers too small.
    pub not_read: Vec<NotRead>,
    /// What happened, in order.
    pub events: Vec<Event>,
    /// The rows of the tables, by their names in JSON: `report.tables["topics"][0]["topic"] == "orders"`.
    pub tables: BTreeMap<String, Vec<Cells>>,
    /// The course of the capture, for pictures.
    #[serde(default)]
    pub timeline: Timeline,
}

/// The answer in one word.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// There are troubles.
    Problems,
    /// There are none in what could be read, but that is not all.
    Incomplete,
    /// There are no messages.
    NoKafka,
    /// Nothing is wrong at the end, and [`Report::not_read`] is empty.
    Ok,
}

/// What was looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct CaptureSummary {
    /// The time of the first frame in the file, if there is one.
    pub start: Option<Timestamp>,
    /// The time of the last one.
    pub end: Option<Timestamp>,
    /// The number of frames in the file.
    pub frames: u32,
    /// The number of requests and responses.
    pub messages: u64,
    /// The number of records that producers have sent, without those that were refused.
    pub records_produced: u64,
    /// The number of records that consumers have got. Replication is not reading.
    pub records_consumed: u64,
    /// The number of voters.
    pub controllers: usize,
    /// The number of brokers that register, send heartbeats, or are in the metadata log.
    pub brokers: usize,
    /// The number of clients. Nodes are clients of each other.
    pub clients: usize,
    /// The number of groups.
    pub groups: usize,
}

/// Something that was not read.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub struct NotRead {
    /// Why not.
    pub reason: NotReadReason,
    /// What it is.
    pub text: RedactableText,
    /// How to read it.
    pub remedy: String,
    /// How many there are of it.
    pub count: u64,
}

/// What is counted for the pictures of a report.
#[derive(Debug, Default)]
pub(crate) struct DetailCollectors {
    evidence: EvidenceLog,
    timeline: TimelineBuilder,
}

impl Report {
    /// The report of what has passed a filter, with these events (and the number of those without room), these tables and these pictures.
    pub(crate) fn new(
        analysis: &Analysis,
        selection: &Selection,
        (events, left_out): (Vec<Event>, u64),
        tables: &mut [Box<dyn Table>],
        pictures: Option<&DetailCollectors>,
    ) -> Report {
        let ([problems, resolved, notes], timeline) = judged(analysis, selection, pictures);
        let sections = tables.iter_mut().flat_map(|table| table.sections(analysis, selection));
        let tables: BTreeMap<&str, TableSection> = sections.map(|section| (section.name, section)).collect();
        let of_report = [
            ("timeline events", left_out),
            ("table rows", tables.values().map(|it| it.omitted_rows).sum()),
        ];
        let verdict = match (problems.is_empty(), selection.messages) {
            (false, _) => Verdict::Problems,
            (true, 0) => Verdict::NoKafka,
            (true, _) => Verdict::Ok,
        };
        let version = env!("CARGO_PKG_VERSION").to_owned();
        let capture = CaptureSummary::of(&analysis.state, selection);
        let tables = tables
            .into_iter()
            .map(|(name, section)| (name.to_owned(), section.into_rows()))
            .collect();
        let mut report = Report {
            format: FORMAT,
            version,
            verdict,
            masked: false,
            capture,
            problems,
            resolved,
            notes,
            not_read: Vec::new(),
            events,
            tables,
            timeline,
        };
        not_read(analysis, of_report)
            .into_iter()
            .for_each(|entry| report.add_not_read(entry));
        report
    }

    /// Adds something that was not read. Without troubles, the verdict is then [`Verdict::Incomplete`].
    pub fn add_not_read(&mut self, entry: NotRead) {
        self.not_read.push(entry);
        if self.verdict != Verdict::Problems {
            self.verdict = Verdict::Incomplete;
        }
    }

    /// Writes it as one JSON object, and a line break.
    pub fn write_json(&self, out: &mut impl io::Write) -> io::Result<()> {
        serde_json::to_writer_pretty(&mut *out, self)?;
        writeln!(out)
    }

    /// Reads what [`write_json`](Report::write_json) or `tshark -z kraft,json` has written.
    pub fn from_json(json: &[u8]) -> io::Result<Report> {
        #[derive(serde::Deserialize)]
        struct FormatProbe {
            format: u32,
        }
        let FormatProbe { format } = serde_json::from_slice(json)?;
        if format != FORMAT {
            let problem = format!("The report has format {format}, but this version reads format {FORMAT}");
            return Err(io::Error::new(io::ErrorKind::InvalidData, problem));
        }
        Ok(serde_json::from_slice(json)?)
    }
}

/// The troubles, the earlier ones and the notes. If pictures were counted, they have their proofs, and there is a timeline.
fn judged(
    analysis: &Analysis,
    selection: &Selection,
    pictures: Option<&DetailCollectors>,
) -> ([Vec<Entry>; 3], Timeline) {
    let concluded = verdict::concluded(analysis, selection);
    let causes = verdict::causes(analysis, selection, &concluded);
    let mut entries = verdict::entries(&causes, &analysis.state);
    let Some(DetailCollectors {
        evidence: outlines,
        timeline: chronicle,
    }) = pictures
    else {
        return (entries, Timeline::default());
    };
    let shown = entries
        .iter_mut()
        .zip(&causes)
        .flat_map(|(all, of)| all.iter_mut().zip(of).take(MAX_ENTRIES_SHOWN));
    shown.for_each(|(entry, cause)| entry.proof = outlines.evidence_for(&cause[0], &analysis.state));
    (entries, chronicle.build(&causes, &analysis.state))
}

impl CaptureSummary {
    fn of(state: &State, selection: &Selection) -> CaptureSummary {
        let Coverage { start, frames, .. } = state.coverage;
        CaptureSummary {
            start: (frames > 0).then_some(start),
            end: (frames > 0).then_some(state.now),
            frames,
            messages: selection.messages,
            records_produced: selection.records_produced,
            records_consumed: selection.records_consumed,
            controllers: state
                .quorums
                .clusters()
                .map(|(_, quorum)| quorum.voters().0.len())
                .sum(),
            brokers: state.processes.count_brokers(),
            clients: state.clients.all.len(),
            groups: state.groups.len(),
        }
    }
}

fn not_read(Analysis { state, journal, .. }: &Analysis, of_report: [(&'static str, u64); 2]) -> Vec<NotRead> {
    let entry = |reason, text: Sentence, remedy: &str, count| NotRead {
        reason,
        text: build_text(|out| text.write(&state.names, out)),
        remedy: remedy.to_owned(),
        count,
    };
    let forgotten = state.evictions().into_iter().chain(journal.evicted()).chain(of_report);
    let limits = forgotten.filter(|(_, count)| *count > 0).map(|(what, count)| {
        let text = say!(
            "The capture has more {what} than can be tracked: {count} were evicted",
            what,
            count = count as i64
        );
        entry(
            NotReadReason::Limit,
            text,
            "Split the capture with editcap, or keep only some hosts (tshark -Y ... -w)",
            count,
        )
    });
    let lacking = encrypted::of(state)
        .chain(gaps::of(state))
        .map(|(reason, text, remedy, count)| entry(reason, text, remedy, count));
    lacking.chain(limits).collect()
}

/// Why something was not read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NotReadReason {
    /// Connections use TLS, and their secrets are missing.
    Encrypted,
    /// Connections were decrypted, but only up to a packet that is missing or out of order.
    DecryptionStopped,
    /// The capture lacks packets that have reached their receiver.
    PacketsMissing,
    /// A snap length has cut packets.
    PacketsCut,
    /// The capture has only one direction of connections.
    OneDirection,
    /// Frames or messages are of a kind that is not decoded.
    Undecoded,
    /// The capture has more of something than is kept.
    Limit,
    /// A file is cut or damaged. All before the fault was read.
    FileDamaged,
}
