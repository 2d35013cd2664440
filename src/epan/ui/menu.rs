//! The menu *Kafka*. The option `-z` does not reach the tree "Kafka KRaft", which is therefore only in the menu *Statistics*.

use kraft_protocol::schema::generated::EVENT;
use kraft_report::{EVENTS_TAP, TableSection, TapId};

use super::{marks, records, tables, window};
use crate::epan::wrappers::Turn;
use crate::epan::wrappers::gui::{Menu, apply_filter, open_statistics};

/// The `sections` of a submenu are adjacent, and the last ones are about latency.
pub(super) fn register(sections: &[(TapId, TableSection)]) {
    let Some(menu) = Menu::register("&Kafka") else { return };
    menu.add_entry("&Diagnosis", "Diagnose the Kafka traffic in this capture", window::open);
    menu.add_entry(
        "Report in &browser",
        "Open the report with its diagrams and charts",
        window::open_report_in_browser,
    );
    menu.add_entry("&Records", "Open a window with a row for each record", records::open);
    menu.add_entry("&Timeline", "Show the events in the packet list", show_timeline);
    menu.add_separator();

    let mut parent = menu;
    for group in sections.chunk_by(|(_, first), (_, second)| first.submenu == second.submenu) {
        parent = group[0]
            .1
            .submenu
            .map_or(menu, |submenu| menu.add_submenu(submenu.name()));
        for (id, section) in group {
            let argument = tables::argument_of(section);
            let label = if id.index == EVENTS_TAP {
                "Timeline as table"
            } else {
                section.title
            };
            parent.add_entry(label, &tables::title_of(section), move |turn| {
                open_statistics(turn, &argument);
            });
        }
    }
    parent.add_entry("Service Response Time", "KRaft Service Response Time", |turn| {
        open_statistics(turn, "kraft,srt");
    });
}

/// Packets only get their events when the capture has ended. Until then, the table has them.
fn show_timeline(turn: &mut Turn) {
    if marks::is_reading(turn) {
        open_statistics(turn, "kraft,events");
    } else {
        apply_filter(turn, EVENT.name());
    }
}
