//! Who listens to the packets: the tables, the story, and the report as a whole. Each has a display filter of its own.

use super::events::History;
use super::rows::Section;
use super::selection::{CountedPdu, Selection};
use super::tables::ALL;
use super::tables::table::Table;
use super::{Pictures, Report, story};
use crate::analysis::Analysis;

/// The number of the story. The tables come before it.
pub const STORY: usize = ALL.len();
/// The number of the whole history, which is no table.
pub(crate) const EVENTS: usize = STORY + 1;
/// The number of the whole report. All behind it have the whole report, too.
pub(crate) const WHOLE: usize = EVENTS + 1;
/// The number of the page.
pub(crate) const PAGE: usize = WHOLE + 1;
/// The number of the window *What is wrong?*
pub(crate) const WINDOW: usize = PAGE + 1;

/// What a listener has counted.
pub struct Listener {
    selection: Selection,
    /// `None` for a table, which has no events.
    history: Option<History>,
    tables: Vec<Box<dyn Table>>,
    /// Only the whole report has them.
    pictures: Option<Pictures>,
}

impl Listener {
    /// The listener with this number, before it has counted anything.
    pub fn new(number: usize) -> Listener {
        let tables = ALL.iter().enumerate().filter(|(of, _)| *of == number || number >= WHOLE);
        let history = (number >= STORY).then(History::default);
        let (tables, pictures) = (tables.map(|(_, new)| new()).collect(), (number >= WHOLE).then(Pictures::default));
        Listener { selection: Selection::default(), history, tables, pictures }
    }

    /// The whole report, for a host that has no filter and passes each PDU once.
    pub fn of_all() -> Listener {
        Listener { selection: Selection::all(), ..Listener::new(WHOLE) }
    }

    /// Its name in `-z kraft,NAME` and its title, if it is a table or the story.
    pub fn names(&self) -> (&'static str, &'static str) {
        self.tables.first().map_or(("story", "Kafka KRaft Story"), |table| table.names())
    }

    /// Counts a PDU, unless it has.
    pub(crate) fn count(&mut self, seen: &CountedPdu, analysis: &Analysis) {
        if self.selection.add(seen) {
            self.history.iter_mut().for_each(|history| history.count(seen, analysis));
            self.tables.iter_mut().filter(|_| !seen.is_stray).for_each(|table| table.count(seen, analysis));
            if let Some(Pictures { outlines, chronicle }) = self.pictures.as_mut().filter(|_| !seen.is_stray) {
                outlines.count(seen, analysis);
                chronicle.count(seen, &self.selection, &analysis.state);
            }
        }
    }

    /// Counts the findings about the connection in a frame.
    pub(crate) fn count_frame(&mut self, frame: u32) {
        self.selection.add_frame(frame);
    }

    /// The report of what it has counted, with its tables.
    pub fn report(&mut self, analysis: &Analysis) -> Report {
        let events = self.history.get_or_insert_default().events(analysis, &self.selection);
        Report::new(analysis, &self.selection, events, &mut self.tables, self.pictures.as_ref())
    }

    /// The same for the last time. The report can then use the memory of the history.
    #[cfg(feature = "plugin")]
    pub(crate) fn into_report(mut self, analysis: &Analysis) -> Report {
        let events = self.history.unwrap_or_default().events(analysis, &self.selection);
        Report::new(analysis, &self.selection, events, &mut self.tables, self.pictures.as_ref())
    }

    /// What it shows, if it is a table or the story.
    pub fn sections(&mut self, analysis: &Analysis) -> Vec<Section> {
        match self.tables.first_mut() {
            Some(table) => table.sections(analysis, &self.selection),
            None => story::sections(self.report(analysis)),
        }
    }
}

/// The open listeners, and the packet that is being dissected.
#[derive(Default)]
pub struct Listeners {
    open: [Option<Listener>; WINDOW + 1],
    pdus: Vec<CountedPdu>,
}

impl Listeners {
    /// A new packet is being dissected.
    pub fn begin_packet(&mut self) {
        self.pdus.clear();
    }

    /// Adds a PDU of the current packet. A response counts if its request has, whatever a filter says of it.
    pub fn add(&mut self, seen: CountedPdu, analysis: &Analysis) {
        let waiting =
            self.open.iter_mut().flatten().filter(|it| seen.request.is_some_and(|request| it.selection.has(request)));
        waiting.for_each(|listener| listener.count(&seen, analysis));
        self.pdus.push(seen);
    }

    /// The current packet passes the filter of a listener.
    pub fn count(&mut self, number: usize, frame: u32, analysis: &Analysis) {
        let listener = self.open[number].get_or_insert_with(|| Listener::new(number));
        self.pdus.iter().filter(|seen| seen.at.frame == frame).for_each(|seen| listener.count(seen, analysis));
        if !analysis.journal.findings_in(frame).is_empty() {
            listener.count_frame(frame);
        }
    }

    /// A listener, if a packet has passed its filter.
    pub fn get_mut(&mut self, number: usize) -> Option<&mut Listener> {
        self.open[number].as_mut()
    }

    /// Closes a listener, and returns what it has counted.
    pub(crate) fn close(&mut self, number: usize) -> Option<Listener> {
        self.open[number].take()
    }
}
