//! The menu *Kafka*. The option `-z` does not reach the tree "Kafka KRaft", which is therefore only in the menu *Statistics*.

use kraft_report::{TableSection, TapId};

use super::{tables, window};
use crate::epan::wrappers::gui::{Menu, open_statistics};

/// The `sections` of a submenu are adjacent, and the last ones are about latency.
pub(super) fn register(sections: &[(TapId, TableSection)]) {
    let Some(menu) = Menu::register("&Kafka") else { return };
    menu.add_entry("&Diagnosis", "Diagnose the Kafka traffic in this capture", window::open);
    menu.add_entry(
        "Report in &browser",
        "Open the report with its diagrams and charts",
        window::open_report_in_browser,
    );
    menu.add_separator();

    let mut parent = menu;
    for group in sections.chunk_by(|(_, first), (_, second)| first.submenu == second.submenu) {
        parent = group[0]
            .1
            .submenu
            .map_or(menu, |submenu| menu.add_submenu(submenu.name()));
        for (_, section) in group {
            let argument = tables::argument_of(section);
            parent.add_entry(section.title, &tables::title_of(section), move |turn| {
                open_statistics(turn, &argument);
            });
        }
    }
    parent.add_entry("Service Response Time", "KRaft Service Response Time", |turn| {
        open_statistics(turn, "kraft,srt");
    });
}
