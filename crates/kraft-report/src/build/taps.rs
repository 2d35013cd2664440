//! The consumers of dissected PDUs, which Wireshark calls taps: the tables, and the report in its various forms. Each
//! tap has its own display filter, and is identified by an index.

use std::collections::BTreeMap;

use kraft_analysis::Analysis;
use kraft_diagnosis::Diagnosis;
use kraft_state::OriginalsOnly;

use super::assemble::TapData;
use crate::Report;
use crate::collect::events::{EntryDigest, EventList, EventLog};
use crate::collect::evidence::EvidenceLog;
use crate::collect::timeline::TimelineBuilder;
use crate::data::event::EVENTS_TABLE;
use crate::sections::rows::TableContext;
use crate::sections::section::TableSection;
use crate::select::scope::Scope;
use crate::select::selection::{Selection, TappedPdu};
use crate::tables::TABLES;
use crate::tables::table::Table;

/// The index of the complete list of events. The indexes before it are those of the tables.
pub const EVENTS_TAP: usize = TABLES.len();
/// The index of the text report.
pub const REPORT_TAP: usize = EVENTS_TAP + 1;
/// The index of the JSON report. This tap and all later ones collect the data for charts.
pub const JSON_TAP: usize = REPORT_TAP + 1;
/// The index of the HTML report.
pub const HTML_TAP: usize = JSON_TAP + 1;
/// The index of Wireshark's *Diagnosis* window.
pub const DIAGNOSIS_TAP: usize = HTML_TAP + 1;

/// The data that one table or report has collected.
pub struct Tap {
    selection: Selection,
    /// `None` for a table, which has no events.
    events: Option<EventLog>,
    tables: Vec<Box<dyn Table>>,
    /// `None` unless the tap collects the data for charts.
    timeline: Option<TimelineBuilder>,
    originals: OriginalsOnly<TappedPdu>,
    /// The number of evicted clients and groups when the tables last omitted their rows.
    evicted: usize,
    /// Whether a report has all partitions and directories, and not only as many as other tables have rows.
    lists_all: bool,
}

impl Tap {
    /// Creates the tap with this index.
    pub fn new(index: usize) -> Tap {
        let mut tap = Tap {
            selection: Selection::default(),
            events: None,
            tables: Vec::new(),
            timeline: None,
            originals: OriginalsOnly::default(),
            evicted: 0,
            // The report of a single table is printed because the user has named it.
            lists_all: index < TABLES.len(),
        };
        if let Some(new_table) = TABLES.get(index) {
            tap.tables.push(new_table());
            return tap;
        }

        tap.events = Some(EventLog::default());
        if index != EVENTS_TAP {
            tap.tables = TABLES.iter().map(|new_table| new_table()).collect();
        }
        if index >= JSON_TAP {
            tap.timeline = Some(TimelineBuilder::default());
        }
        tap
    }

    /// Like [`new`](Tap::new), for a host that has no display filter and passes each PDU once.
    pub(crate) fn of_all(index: usize) -> Tap {
        Tap {
            selection: Selection::all(),
            ..Tap::new(index)
        }
    }

    /// The name in `-z kraft,NAME`. Only meaningful for a table and for [`EVENTS_TAP`].
    pub fn name(&self) -> &'static str {
        self.tables.first().map_or(EVENTS_TABLE, |table| table.name())
    }

    /// Adds a PDU that has passed the filter. Adding it again, or adding a copy of another PDU, has no effect.
    pub(crate) fn add_pdu(&mut self, pdu: &TappedPdu, analysis: &Analysis) {
        let copies = &analysis.state().connections.copies;
        while let Some(released) = self.originals.next_released(copies) {
            self.count_pdu(&released, analysis);
        }
        if self.originals.admits(pdu.id, copies, || pdu.clone()) {
            self.count_pdu(pdu, analysis);
        }
    }

    /// Counts the PDUs that were held back as possible copies, and were never proven to be copies.
    fn count_suspects(&mut self, analysis: &Analysis) {
        for pdu in self.originals.release_all(&analysis.state().connections.copies) {
            self.count_pdu(&pdu, analysis);
        }
    }

    /// Drops the rows of the clients and groups that the state has evicted, which makes room for new ones.
    fn omit_evicted(&mut self, analysis: &Analysis) {
        self.evicted = analysis.state().evicted.count();
        for table in &mut self.tables {
            table.omit_evicted(analysis.state());
        }
    }

    fn count_pdu(&mut self, pdu: &TappedPdu, analysis: &Analysis) {
        let is_new = self.selection.add(pdu);
        if !is_new {
            return;
        }
        if let Some(events) = &mut self.events {
            events.add_pdu(pdu, analysis);
        }
        if pdu.is_stray {
            return;
        }

        if self.evicted != analysis.state().evicted.count() {
            self.omit_evicted(analysis);
        }
        for table in &mut self.tables {
            table.add_pdu(pdu, analysis.state());
        }
        if let Some(timeline) = &mut self.timeline {
            timeline.add_pdu(pdu, &self.selection, analysis.state());
        }
    }

    /// Says whether the tap has no display filter. Its report then hides nothing, whichever frames the tap was given.
    pub const fn set_unfiltered(&mut self, is_unfiltered: bool) {
        self.selection.is_unfiltered = is_unfiltered;
    }

    /// Builds the report for the PDUs so far. Without `evidence`, its entries have no proof.
    pub fn report(&mut self, analysis: &Analysis, evidence: Option<&mut EvidenceLog>) -> Report {
        self.report_on(&Scope::default(), analysis, evidence)
    }

    /// Like [`report`](Tap::report), but only with what is in `scope`.
    pub fn report_on(&mut self, scope: &Scope, analysis: &Analysis, evidence: Option<&mut EvidenceLog>) -> Report {
        self.count_suspects(analysis);
        self.omit_evicted(analysis);
        let data = TapData {
            selection: &self.selection,
            tables: &mut self.tables,
            events: self.events.get_or_insert_default(),
            timeline: self.timeline.as_ref(),
            lists_all: self.lists_all,
        };
        Report::new(analysis, data, scope, evidence)
    }

    /// The complete list of events.
    pub(crate) fn events(&mut self, analysis: &Analysis) -> EventList {
        self.count_suspects(analysis);
        let log = self.events.get_or_insert_default();
        log.events(analysis, &self.selection, &Scope::default(), &EntryDigest::default())
    }

    /// Renders the tap for Wireshark's statistics window. Only meaningful for a table and for [`EVENTS_TAP`].
    pub fn sections(&mut self, analysis: &Analysis) -> Vec<TableSection> {
        self.count_suspects(analysis);
        let [table] = &mut self.tables[..] else {
            return vec![
                self.events(analysis)
                    .into_section(analysis.state().capture.coverage.start),
            ];
        };
        let judged = analysis.judge();
        let diagnosis = Diagnosis::new(&judged, analysis.state());
        table.sections(&TableContext::new(analysis, &self.selection, &diagnosis))
    }
}

/// Collects the full report, for a host that has no display filter and passes each PDU once.
pub struct UnfilteredTap {
    /// Whether the report needs the clients and groups that have left, so that the host must not evict them.
    pub keeps_departed: bool,
    tap: Tap,
    evidence: EvidenceLog,
}

impl Default for UnfilteredTap {
    fn default() -> UnfilteredTap {
        UnfilteredTap {
            keeps_departed: false,
            tap: Tap::of_all(JSON_TAP),
            evidence: EvidenceLog::default(),
        }
    }
}

impl UnfilteredTap {
    /// Collects no data for charts. The timeline of the report is then empty.
    pub fn skip_charts(&mut self) {
        self.tap.timeline = None;
    }

    /// Lets the report have all partitions and directories, however many there are.
    pub const fn list_all(&mut self) {
        self.tap.lists_all = true;
    }

    /// Adds the next PDU.
    pub fn add_pdu(&mut self, pdu: &TappedPdu, analysis: &Analysis) {
        self.tap.add_pdu(pdu, analysis);
        self.evidence.add_pdu(pdu, analysis);
    }

    /// Builds the report for the PDUs so far.
    pub fn report(&mut self, analysis: &Analysis) -> Report {
        self.report_on(&Scope::default(), analysis)
    }

    /// Like [`report`](UnfilteredTap::report), but only with what is in `scope`.
    pub fn report_on(&mut self, scope: &Scope, analysis: &Analysis) -> Report {
        self.tap.report_on(scope, analysis, Some(&mut self.evidence))
    }
}

/// Identifies an open tap. Each section of a table has its own window, and therefore its own filter and counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TapId {
    /// The argument of [`Tap::new`].
    pub index: usize,
    /// The index of the only section that is shown; `None` for all.
    pub section: Option<usize>,
}

impl TapId {
    /// The tap with this index, for a whole table or report.
    pub const fn whole(index: usize) -> TapId {
        TapId { index, section: None }
    }
}

/// The open taps, and the PDUs of the packet that is being dissected.
#[derive(Default)]
pub struct Taps {
    open: BTreeMap<TapId, Box<Tap>>,
    pdus: Vec<TappedPdu>,
}

impl Taps {
    /// Starts a new packet.
    pub fn begin_packet(&mut self) {
        self.pdus.clear();
    }

    /// Adds a PDU of the current packet. A tap that has a request also gets its response, whatever its filter says.
    pub fn add_pdu(&mut self, pdu: TappedPdu, analysis: &Analysis) {
        if let Some(request) = pdu.request {
            for tap in self.open.values_mut() {
                if tap.selection.contains(request) {
                    tap.add_pdu(&pdu, analysis);
                }
            }
        }
        self.pdus.push(pdu);
    }

    /// Passes the PDUs of the current packet to the tap whose filter it has matched. This opens the tap if necessary.
    pub fn on_filter_match(&mut self, id: TapId, frame: u32, analysis: &Analysis) {
        let tap = self.open.entry(id).or_insert_with(|| Box::new(Tap::new(id.index)));
        for pdu in &self.pdus {
            if pdu.frame_ref.frame == frame {
                tap.add_pdu(pdu, analysis);
            }
        }
        if !analysis.engine().log.items_in(frame).is_empty() || analysis.engine().has_failure_in(frame) {
            tap.selection.add_frame(frame);
        }
    }

    /// The tap with this id. Returns `None` if no packet has matched its filter.
    pub fn get_mut(&mut self, id: TapId) -> Option<&mut Tap> {
        Some(self.open.get_mut(&id)?)
    }

    /// Closes a tap and returns it. Returns `None` if it was not open.
    pub fn close(&mut self, id: TapId) -> Option<Tap> {
        Some(*self.open.remove(&id)?)
    }
}
