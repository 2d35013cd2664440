//! The report as data, which is also its form in JSON.

use std::collections::BTreeMap;
use std::io;

use kraft_diagnosis::ComponentCounts;
use kraft_protocol::util::{RedactableText, Timestamp};
use kraft_state::LedgerCounts;

use super::cell::Cells;
use super::entry::Entry;
use super::event::Event;
use super::newer_versions::NewerVersion;
use super::not_read::{NotRead, NotReadReason};
use super::timeline::Timeline;

/// The version of the JSON format.
pub(crate) const FORMAT: u32 = 4;

/// The key in [`Report::rows_omitted`] for the notes and resolved problems that exceed the limit of entries.
pub(crate) const OMITTED_NOTES: &str = "notes";
/// The key for the evicted episodes of notes and resolved problems. This is not a number of entries, because one entry
/// may merge several episodes.
pub(crate) const OMITTED_EPISODES: &str = "episodes";
/// The key for the evicted findings that belong to no problem or warning.
pub(crate) const OMITTED_FINDINGS: &str = "findings";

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
    /// The extent of the whole capture, even if the report is narrowed.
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
    /// The API versions that are unknown here, but were read because their messages exactly fit an older layout.
    #[serde(default)]
    pub newer_versions: Vec<NewerVersion>,
    /// The events, in the order of time.
    pub events: Vec<Event>,
    /// The rows of the tables, by their names in JSON: `report.tables["topics"][0]["topic"] == "orders"`.
    pub tables: BTreeMap<String, Vec<Cells>>,
    /// The number of rows that each table lacks because it has too many, by its name. The events count as the table
    /// `events`. The key `notes` counts omitted notes and resolved problems, and the keys `episodes` and `findings`
    /// count evicted data that belongs to no problem or warning. A table that is complete has no entry.
    #[serde(default)]
    pub rows_omitted: BTreeMap<String, u64>,
    /// The place in the metadata log whose state the tables show, if they are from Kafka's files and not from a capture.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_position: Option<LogPosition>,
    /// States and metrics over time, for charts.
    #[serde(default)]
    pub timeline: Timeline,
}

/// The last record of a metadata log that was applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct LogPosition {
    /// Its offset; `None` for a snapshot that has lost its file name.
    pub offset: Option<i64>,
    /// The time at which the controller has written it.
    pub time: Option<Timestamp>,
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
    /// What has become of the records that were sent. `None` with a display filter, and in the reports of releases before 0.9.
    #[serde(default)]
    pub ledger: Option<LedgerCounts>,
    /// The number of clients in their table, without brokers and controllers.
    pub clients: usize,
    /// The number of groups.
    pub groups: usize,
}

impl Report {
    /// The rows of a section. There are none if the report lacks it.
    pub(crate) fn rows_of(&self, section: &str) -> &[Cells] {
        self.tables.get(section).map_or(&[], Vec::as_slice)
    }

    /// The number of rows that a section lacks because it has too many.
    pub(crate) fn omitted_rows_of(&self, section: &str) -> u64 {
        self.rows_omitted.get(section).copied().unwrap_or(0)
    }

    /// Whether something was not read for one of these reasons.
    pub(crate) fn has_not_read(&self, reasons: &[NotReadReason]) -> bool {
        self.not_read.iter().any(|entry| reasons.contains(&entry.reason))
    }

    /// The sentence about the notes and resolved problems that the report lacks; `None` if it has all.
    pub(crate) fn describe_omitted_notes(&self) -> Option<String> {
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

    /// Parses the output of [`write_json`](Report::write_json) or of `tshark -z kraft,json`, also as PowerShell saves it.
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
        let (json, ..) = encoding_rs::UTF_8.decode(json);
        let FormatProbe { format } = serde_json::from_str(&json)?;
        if format != FORMAT {
            let message = format!("The report has format {format}, but this version reads format {FORMAT}");
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        }
        Ok(serde_json::from_str(&json)?)
    }
}
