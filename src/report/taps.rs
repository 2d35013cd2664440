//! Who listens to the packets: the tables, the story, and the report as a whole. Each has a display filter of its own.

use super::events::EventLog;
use super::rows::TableSection;
use super::selection::{Selection, TappedPdu};
use super::tables::TABLES;
use super::tables::table::Table;
use super::{DetailCollectors, Report, diagnosis_table};
use crate::analysis::Analysis;

/// The number of the story. The tables come before it.
pub const REPORT_TAP: usize = TABLES.len();
/// The number of the whole history, which is no table.
pub(crate) const EVENTS_TAP: usize = REPORT_TAP + 1;
/// The number of the whole report. All behind it have the whole report, too.
pub(crate) const JSON_TAP: usize = EVENTS_TAP + 1;
/// The number of the page.
pub(crate) const HTML_TAP: usize = JSON_TAP + 1;
/// The number of the window *What is wrong?*
pub(crate) const DIAGNOSIS_TAP: usize = HTML_TAP + 1;

/// What a listener has counted.
pub struct Tap {
    selection: Selection,
    /// `None` for a table, which has no events.
    events: Option<EventLog>,
    tables: Vec<Box<dyn Table>>,
    /// Only the whole report has them.
    details: Option<DetailCollectors>,
}

impl Tap {
    /// The listener with this number, before it has counted anything.
    pub fn new(number: usize) -> Tap {
        let tables = TABLES
            .iter()
            .enumerate()
            .filter(|(of, _)| *of == number || number >= JSON_TAP);
        let history = (number >= REPORT_TAP).then(EventLog::default);
        let tables = tables.map(|(_, new)| new()).collect();
        let pictures = (number >= JSON_TAP).then(DetailCollectors::default);
        Tap {
            selection: Selection::default(),
            events: history,
            tables,
            details: pictures,
        }
    }

    /// The whole report, for a host that has no filter and passes each PDU once.
    pub fn unfiltered() -> Tap {
        Tap {
            selection: Selection::all(),
            ..Tap::new(JSON_TAP)
        }
    }

    /// Its name in `-z kraft,NAME` and its title, if it is a table or the story.
    pub fn names(&self) -> (&'static str, &'static str) {
        self.tables
            .first()
            .map_or(("report", "Kafka KRaft Report"), |table| table.names())
    }

    /// Counts a PDU, unless it has.
    pub(crate) fn add_pdu(&mut self, seen: &TappedPdu, analysis: &Analysis) {
        if self.selection.add(seen) {
            self.events
                .iter_mut()
                .for_each(|history| history.add_pdu(seen, analysis));
            self.tables
                .iter_mut()
                .filter(|_| !seen.is_stray)
                .for_each(|table| table.add_pdu(seen, analysis));
            if let Some(DetailCollectors {
                evidence: outlines,
                timeline: chronicle,
            }) = self.details.as_mut().filter(|_| !seen.is_stray)
            {
                outlines.add_pdu(seen, analysis);
                chronicle.add_pdu(seen, &self.selection, &analysis.state);
            }
        }
    }

    /// Counts the findings about the connection in a frame.
    pub(crate) fn add_frame(&mut self, frame: u32) {
        self.selection.add_frame(frame);
    }

    /// The report of what it has counted, with its tables.
    pub fn report(&mut self, analysis: &Analysis) -> Report {
        let events = self.events.get_or_insert_default().events(analysis, &self.selection);
        Report::new(
            analysis,
            &self.selection,
            events,
            &mut self.tables,
            self.details.as_ref(),
        )
    }

    /// The same for the last time. The report can then use the memory of the history.
    #[cfg(feature = "plugin")]
    pub(crate) fn into_report(mut self, analysis: &Analysis) -> Report {
        let events = self.events.unwrap_or_default().events(analysis, &self.selection);
        Report::new(
            analysis,
            &self.selection,
            events,
            &mut self.tables,
            self.details.as_ref(),
        )
    }

    /// What it shows, if it is a table or the story.
    pub fn sections(&mut self, analysis: &Analysis) -> Vec<TableSection> {
        match self.tables.first_mut() {
            Some(table) => table.sections(analysis, &self.selection),
            None => diagnosis_table::sections(self.report(analysis)),
        }
    }
}

/// The open listeners, and the packet that is being dissected.
#[derive(Default)]
pub struct Taps {
    open: [Option<Tap>; DIAGNOSIS_TAP + 1],
    pdus: Vec<TappedPdu>,
}

impl Taps {
    /// A new packet is being dissected.
    pub fn begin_packet(&mut self) {
        self.pdus.clear();
    }

    /// Adds a PDU of the current packet. A response counts if its request has, whatever a filter says of it.
    pub fn add_pdu(&mut self, seen: TappedPdu, analysis: &Analysis) {
        let waiting = self
            .open
            .iter_mut()
            .flatten()
            .filter(|it| seen.request.is_some_and(|request| it.selection.contains(request)));
        waiting.for_each(|listener| listener.add_pdu(&seen, analysis));
        self.pdus.push(seen);
    }

    /// The current packet passes the filter of a listener.
    pub fn on_filter_match(&mut self, number: usize, frame: u32, analysis: &Analysis) {
        let listener = self.open[number].get_or_insert_with(|| Tap::new(number));
        self.pdus
            .iter()
            .filter(|seen| seen.frame_ref.frame == frame)
            .for_each(|seen| listener.add_pdu(seen, analysis));
        if !analysis.journal.findings_in(frame).is_empty() {
            listener.add_frame(frame);
        }
    }

    /// A listener, if a packet has passed its filter.
    pub fn get_mut(&mut self, number: usize) -> Option<&mut Tap> {
        self.open[number].as_mut()
    }

    /// Closes a listener, and returns what it has counted.
    pub(crate) fn close(&mut self, number: usize) -> Option<Tap> {
        self.open[number].take()
    }
}
