//! The windows with tables, and the tap that feeds them, the reports and the exports.
//!
//! While a packet is dissected, each PDU is stored if the tap has a listener. After the packet, epan calls those whose filter
//! matches. A window does not announce when it draws. It reads all packets once more, takes the rows after the last one, and
//! removes its listener. So the rows are shown after the last packet that tables count.

use std::time::{Duration, Instant};

use kraft_analysis::Analysis;
use kraft_protocol::bytes::Tape;
use kraft_report::not_read::describe_analysis_off;
use kraft_report::{EVENTS_TAP, TableSection, TapId};

use super::grid;
use crate::epan::fields::INTERNAL_ERROR;
use crate::epan::state::session::{frame_of, with_plugin};
use crate::epan::wrappers::taps::Tap;
use crate::epan::wrappers::{
    Global, PacketInfo, Registered, TableColumn, TableDescription, TableListener, TableWindow, Turn,
};

pub(crate) static TAP: Registered<Tap<()>> = Registered::new();
/// The section that each window shows.
static SECTION_IDS: Registered<Vec<TapId>> = Registered::new();
static REFRESH: Global<Refresh> = Global::new();

/// Decides when the rows of windows are shown.
#[derive(Default)]
struct Refresh {
    /// The last frame that tables count.
    last_counted_frame: u32,
    /// Whether a window has ever counted packets.
    is_counting: bool,
    /// When the rows were last shown or cleared.
    shown_at: Option<Instant>,
}

impl Refresh {
    /// That is after the last frame, and each second before, because windows show their progress.
    #[inline]
    fn is_due(&self, frame: u32, now: impl FnOnce() -> Instant) -> bool {
        if !self.is_counting || frame > self.last_counted_frame {
            return false;
        }
        frame == self.last_counted_frame || self.shown_at.is_none_or(|time| now() - time >= Duration::from_secs(1))
    }
}

/// The empty sections that get a window, in the order of the menu. One that several tables share gets only one.
pub(super) fn sections() -> Vec<(TapId, TableSection)> {
    let mut sections: Vec<(TapId, TableSection)> = Vec::new();
    for index in [EVENTS_TAP].into_iter().chain(0..EVENTS_TAP) {
        for (position, section) in empty_sections(index).into_iter().enumerate() {
            if sections.iter().all(|(_, other)| other.name != section.name) {
                let id = TapId {
                    index,
                    section: Some(position),
                };
                sections.push((id, section));
            }
        }
    }
    sections
}

/// The title of the window of a section.
pub(super) fn title_of(section: &TableSection) -> String {
    format!("Kafka KRaft {}", section.title)
}

/// The argument of `-z` that opens that window.
pub(super) fn argument_of(section: &TableSection) -> String {
    format!("kraft,{}", section.name)
}

/// Registers the tap, and a window for each of the `sections`.
pub(super) fn register(sections: &[(TapId, TableSection)]) {
    let describe = |(_, section): &(TapId, TableSection)| TableDescription {
        title: title_of(section),
        argument: argument_of(section),
        section: section.title,
        columns: Vec::from_iter(section.columns.iter().map(|column| TableColumn {
            heading: grid::heading(column.heading, column.column_type),
            is_right_aligned: !column.column_type.is_text(),
        })),
    };
    TAP.set(Tap::register(c"kraft_tables"));
    SECTION_IDS.set(sections.iter().map(|(id, _)| *id).collect());
    TableWindow::register::<Windows>(TAP.get(), &Vec::from_iter(sections.iter().map(describe)));
}

#[inline]
pub(crate) fn has_listeners() -> bool {
    TAP.get().id.has_listeners()
}

/// Call this for each frame with PDUs, or with findings about its connection. The first pass sees all frames in order.
#[inline]
pub(crate) fn tap_frame(turn: &Turn, packet: PacketInfo) {
    if !packet.is_visited() {
        count_frame(turn, packet.number());
    }
    if has_listeners() {
        TAP.get().queue(packet, ());
    }
}

/// For such a frame in the first pass, if no listener needs it.
#[inline]
pub(crate) fn count_frame(turn: &Turn, number: u32) {
    REFRESH.get(turn).last_counted_frame = number;
}

/// The last frame that the tap gets in a pass over the frames so far.
pub(super) fn last_counted_frame(turn: &Turn) -> u32 {
    REFRESH.get(turn).last_counted_frame
}

pub(super) fn on_file_opened(turn: &Turn) {
    count_frame(turn, 0);
}

/// Shows the rows of all windows, if that is due after this packet.
#[inline]
pub(crate) fn refresh_windows(turn: &Turn, packet: PacketInfo) {
    if !REFRESH.get(turn).is_due(packet.number(), Instant::now) {
        return;
    }
    if has_listeners() {
        for window in TableWindow::all_open() {
            show_rows(turn, window);
        }
    }
    REFRESH.get(turn).shown_at = Some(Instant::now());
}

struct Windows;

impl TableListener for Windows {
    /// The rows are cleared at once, in case no packet matches the filter.
    fn on_reset(turn: &mut Turn, window: &TableWindow, is_new: bool) {
        if is_new {
            REFRESH.get(turn).shown_at = Some(Instant::now());
        }
        with_plugin(turn, |plugin| plugin.taps.close(SECTION_IDS.get()[window.index]));
        window.show(&[]);
    }

    fn on_packet(turn: &mut Turn, window: &TableWindow, packet: PacketInfo) {
        let (id, frame) = (SECTION_IDS.get()[window.index], frame_of(turn, packet));
        with_plugin(turn, |plugin| plugin.taps.on_filter_match(id, frame, &plugin.analysis));
        REFRESH.get(turn).is_counting = true;
        refresh_windows(turn, packet);
    }
}

/// Shows the rows of a table, if a packet has matched its filter.
fn show_rows(turn: &Turn, window: &TableWindow) {
    let id = SECTION_IDS.get()[window.index];
    let own = |mut sections: Vec<TableSection>| sections.swap_remove(id.section.unwrap_or(0));
    let message = |text: String| {
        let mut section = own(empty_sections(id.index));
        grid::add_message(&mut section, text);
        section
    };
    let section = with_plugin(turn, |plugin| {
        // Free the tape of the last message, so that the diagnosis can reuse its memory.
        plugin.tape = Tape::new();
        if !plugin.analysis.engine().depth.diagnoses() {
            return Some(message(describe_analysis_off("nothing was counted").to_string()));
        }
        Some(own(excerpts(plugin.taps.get_mut(id)?, &plugin.analysis)))
    });
    // After a panic, the table says so, instead of showing outdated rows.
    if let Some(section) = section.unwrap_or_else(|| Some(message(INTERNAL_ERROR.summary.into()))) {
        window.show(&grid::texts(section));
    }
}

/// The content of the tap with this index for an empty capture.
fn empty_sections(index: usize) -> Vec<TableSection> {
    excerpts(&mut kraft_report::Tap::new(index), &Analysis::default())
}

fn excerpts(tap: &mut kraft_report::Tap, analysis: &Analysis) -> Vec<TableSection> {
    tap.sections(analysis)
        .into_iter()
        .map(TableSection::into_excerpt)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_are_shown_after_the_last_counted_frame_and_each_second_before() {
        let start = Instant::now();
        let mut refresh = Refresh {
            last_counted_frame: 10,
            is_counting: true,
            shown_at: Some(start),
        };
        let is_due = |refresh: &Refresh, frame, millis| refresh.is_due(frame, || start + Duration::from_millis(millis));
        assert!(is_due(&refresh, 10, 0) && is_due(&refresh, 9, 1000));
        assert!(!is_due(&refresh, 9, 999) && !is_due(&refresh, 11, 5000));
        refresh.is_counting = false;
        assert!(!is_due(&refresh, 10, 0));
    }

    #[test]
    fn the_windows_of_a_submenu_follow_each_other() {
        let mut submenus = Vec::from_iter(sections().into_iter().filter_map(|(_, section)| section.submenu));
        submenus.dedup();
        assert!(submenus.len() > 1);
        for (index, submenu) in submenus.iter().enumerate() {
            assert!(!submenus[..index].contains(submenu), "{}", submenu.name());
        }
    }
}
