//! Assembles a report from the diagnosis and from the data of a tap.

use std::collections::BTreeMap;

use kraft_analysis::Analysis;
use kraft_diagnosis::Diagnosis;
use kraft_protocol::schema;
use kraft_protocol::schema::ApiVersion;
use kraft_state::{Coverage, State};

use super::entries::{EntryBuilder, EntryRoom};
use super::not_read;
use crate::collect::events::{EntryDigest, EventLog};
use crate::collect::evidence::EvidenceLog;
use crate::collect::timeline::TimelineBuilder;
use crate::data::cell::Cells;
use crate::data::entry::{Entry, MAX_ENTRIES_SHOWN};
use crate::data::event::EVENTS_TABLE;
use crate::data::newer_versions::NewerVersion;
use crate::data::report::{
    CaptureSummary, FORMAT, HiddenEntries, OMITTED_EPISODES, OMITTED_FINDINGS, OMITTED_NOTES, Report, Verdict,
};
use crate::sections::reported_rows::ReportedRow;
use crate::sections::rows::{Row, TableContext};
use crate::select::scope::Scope;
use crate::select::selection::Selection;
use crate::tables::clients::{ReportedClient, is_node};
use crate::tables::groups::GroupRow;
use crate::tables::table::Table;

/// The data that a tap has collected for a report.
pub(crate) struct TapData<'a> {
    pub(crate) selection: &'a Selection,
    pub(crate) tables: &'a mut [Box<dyn Table>],
    pub(crate) events: &'a EventLog,
    pub(crate) timeline: Option<&'a TimelineBuilder>,
    /// See [`TableContext::lists_all`].
    pub(crate) lists_all: bool,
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
        let is_whole = scope.description().is_none();
        context.lists_all = tap.lists_all && is_whole;
        let (mut tables, mut rows_omitted) = render_tables(tap.tables, &context);
        let capture = CaptureSummary::new(state, tap.selection, &tables, &rows_omitted);
        if !is_whole {
            context.lists_all = tap.lists_all;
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
            newer_versions: newer_versions(state),
            events: Vec::new(),
            tables,
            rows_omitted,
            log_position: None,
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

/// Removes the entries that are outside of the selection or the scope, and counts them. Merged entries keep only
/// their problems in the scope.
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
    if scope.description().is_some() {
        diagnosis.narrow_entries(|problem| scope.has_problem(problem, analysis.state()));
    }
    HiddenEntries {
        problems: all_problems - diagnosis.problems.len(),
        warnings: all_warnings - diagnosis.warnings.len(),
    }
}

/// The rows of each section by its name, and the number of rows that it omits.
pub(super) fn render_tables(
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
pub(crate) fn entry_lists(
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
        let applications = rows(ReportedClient::SECTION).filter(|client| !is_node(client));
        let Coverage { start, frames, .. } = state.capture.coverage;
        CaptureSummary {
            start: if frames > 0 { Some(start) } else { None },
            end: if frames > 0 { Some(state.now) } else { None },
            frames,
            messages: selection.messages,
            messages_decrypted: selection.messages_decrypted,
            records_produced: selection.records_produced.count(),
            records_consumed: selection.records_consumed,
            ledger: selection.is_unfiltered.then(|| state.balance().total(state)),
            clients: applications.count() + omitted(ReportedClient::SECTION),
            groups: rows(GroupRow::NAME).count() + omitted(GroupRow::NAME),
        }
    }
}

/// The versions that were read with an older layout, in the order of their API keys.
fn newer_versions(state: &State) -> Vec<NewerVersion> {
    let counts = state.capture.coverage.older_layouts.iter();
    let versions = counts.filter_map(
        |(
            &ApiVersion {
                key,
                version: api_version,
            },
            &messages,
        )| {
            let api = schema::api(key)?;
            Some(NewerVersion {
                api: api.name.to_owned(),
                api_version,
                layout_version: api.versions().last,
                messages,
                strings_hidden: api.carries_secrets(),
            })
        },
    );
    versions.collect()
}
