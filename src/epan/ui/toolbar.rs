//! The toolbar *Kafka*, which applies the filter for a client, a group, a topic or a broker.

use kraft_report::Choice;

use crate::epan::state::session::with_plugin;
use crate::epan::wrappers::gui::{self, CaptureFile};
use crate::epan::wrappers::{Registered, Selector, Toolbar, Turn};

/// In the order of [`MessageCounts::busiest`](kraft_report::MessageCounts::busiest).
const LABELS: [&str; 4] = ["Client", "Group", "Topic", "Broker"];
/// The text of the first choice, which clears the filter. A selector stays as wide as this.
const ALL: &str = "All                                          ";
/// The length of a name in bytes, beyond which a list shows only its start.
const MAX_LABEL_LEN: usize = 80;

static SELECTORS: Registered<Vec<Selector>> = Registered::new();

pub(super) fn register() {
    let Some(toolbar) = Toolbar::register("Kafka") else {
        return;
    };
    let selectors = LABELS.into_iter().enumerate().filter_map(|(index, label)| {
        let tooltip = format!("Show the packets of a {}. The busiest come first", label.to_lowercase());
        toolbar.add_selector(&format!(" {label} "), &tooltip, ALL, move |turn, filter| {
            select(turn, index, filter);
        })
    });
    SELECTORS.set(selectors.collect());
    toolbar.add_button("Update lists", "Add what a live capture has shown so far", update);
}

fn selectors() -> &'static [Selector] {
    SELECTORS.get_or_init(Vec::new)
}

/// The filter replaces that of any other selector.
fn select(turn: &mut Turn, index: usize, filter: &str) {
    for (other, selector) in selectors().iter().enumerate() {
        if other != index {
            selector.select_first(turn);
        }
    }
    gui::apply_filter(turn, filter);
}

/// Lists the busiest of each kind in the frames so far.
pub(crate) fn update(turn: &mut Turn) {
    if CaptureFile::get(turn).is_none() {
        return;
    }
    let lists = with_plugin(turn, |plugin| plugin.counts.busiest(plugin.analysis.state()));
    for (selector, choices) in selectors().iter().zip(lists.unwrap_or_default()) {
        selector.set_choices(turn, choices.into_iter().map(label_and_filter));
    }
}

fn label_and_filter(Choice { mut label, filter }: Choice) -> [String; 2] {
    let kept = label.floor_char_boundary(MAX_LABEL_LEN);
    if kept < label.len() {
        label.replace_range(kept.., "...");
    }
    [label, filter]
}

/// Empties the lists of the last file. When a file is closed, the window may be gone already.
pub(super) fn on_file_opened(turn: &mut Turn) {
    // epan does not announce the end of a redissection, and that finds the same names.
    if CaptureFile::get(turn).is_some_and(|file| !file.is_redissecting()) {
        update(turn);
    }
}
