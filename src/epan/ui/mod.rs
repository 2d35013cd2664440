//! What the user opens: the menu, the toolbar, the Diagnosis window, tables, statistics, exports, and the options `-z` of tshark.

mod diagnosis;
mod filters;
mod grid;
pub(super) mod marks;
mod menu;
pub(super) mod objects;
pub(super) mod options;
mod page;
pub(super) mod records;
mod rich_text;
pub(super) mod statistics;
pub(super) mod tables;
pub(super) mod toolbar;
pub(super) mod window;

use super::wrappers::Turn;
use super::wrappers::program::is_tshark;

pub(super) fn register() {
    statistics::register();
    filters::register();
    objects::register();
    if is_tshark() {
        options::register();
        tables::register(&[]);
    } else {
        let sections = tables::sections();
        tables::register(&sections);
        menu::register(&sections);
        toolbar::register();
    }
}

pub(super) fn on_file_opened(turn: &mut Turn) {
    window::on_file_opened(turn);
    marks::on_file_opened(turn);
    objects::on_file_opened(turn);
    tables::on_file_opened(turn);
    toolbar::on_file_opened(turn);
}
