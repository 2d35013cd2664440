//! The lists of problems and notes. Each entry shows its evidence as a sequence diagram.

use foldhash::HashMap;
use kraft_diagnosis::Certainty;
use maud::{Html, html};

use super::limits::{PageLimits, omitted_note};
use super::section::PageSection;
use crate::data::entry::EvidenceItem;
use crate::data::file_frames::describe_frame;
use crate::text::entry::Label;
use crate::text::lines::TimeFormat;
use crate::text::report::EntryList;

/// The number of entries that are expanded at first. More would push the charts far down.
const EXPANDED_ENTRIES: usize = 5;
/// The number of entries whose sequence diagram is expanded at first.
const EXPANDED_DIAGRAMS: usize = 3;

/// The number of entries of each list that the summary names.
const SUMMARIZED_ENTRIES: usize = 5;

/// The section with a line for each of the first entries of all lists; `None` if there are none.
pub(super) fn summary(lists: [EntryList; 4], limits: PageLimits) -> Option<PageSection> {
    if lists.iter().all(|list| list.entries.is_empty()) {
        return None;
    }
    let shown = SUMMARIZED_ENTRIES.min(limits.entries);
    let body = html! {
        dl.labeled {
            @for list in lists {
                @for (index, entry) in list.entries.iter().enumerate().take(shown) {
                    dt.marked.(list.class) { a href={ "#" (anchor(list, index)) } { (list.name_of(index)) } ", " (entry.state) }
                    dd { (limits.truncate(&entry.title())) }
                }
                @if list.entries.len() > shown {
                    dt.marked.(list.class) {}
                    dd.faint { "and " (list.entries.len() - shown) " more" }
                }
            }
        }
    };
    Some(PageSection { title: "Summary", body })
}

/// The section for a list of entries; `None` if the list is empty. `curves` has charts by the name of their entry.
pub(super) fn section(
    list: EntryList,
    curves: &HashMap<&str, Html>,
    time_format: TimeFormat,
    limits: PageLimits,
) -> Option<PageSection> {
    if list.entries.is_empty() {
        return None;
    }
    let shown = list.entries.len().min(limits.entries);
    let body = html! {
        @for index in 0..shown.min(EXPANDED_ENTRIES) { (entry(list, index, curves, time_format, limits)) }
        @if shown > EXPANDED_ENTRIES {
            details {
                summary.cause { (shown - EXPANDED_ENTRIES) " more" }
                @for index in EXPANDED_ENTRIES..shown { (entry(list, index, curves, time_format, limits)) }
            }
        }
        (omitted_note((list.entries.len() - shown) as u64, list.singular))
    };
    Some(PageSection {
        title: list.title,
        body,
    })
}

/// The id of an entry, for links to it: `problem-2`.
pub(super) fn anchor(list: EntryList, index: usize) -> String {
    list.name_of(index).to_lowercase().replace(' ', "-")
}

fn entry(
    list: EntryList,
    index: usize,
    curves: &HashMap<&str, Html>,
    time_format: TimeFormat,
    limits: PageLimits,
) -> Html {
    let entry = &list.entries[index];
    let certainty = match entry.certainty {
        Certainty::Proven => "proven",
        Certainty::Likely => "likely",
        Certainty::Symptom => "cause unknown",
    };
    let lines = entry.lines(time_format, limits.entries, " See the JSON report.", false);
    html! {
        article id=(anchor(list, index)) class=(list.class) {
            h3 {
                (list.name_of(index)) " "
                span.tag.status { (entry.state) } " "
                span.tag { (certainty) }
            }
            p.cause { (limits.truncate(&entry.title())) }
            dl.labeled {
                @for (position, (label, text)) in lines.iter().enumerate() {
                    dt { (label.text()) }
                    @if *label == Label::Packets {
                        dd.faint {
                            code { (limits.truncate(text)) }
                            @if position + 1 == lines.len() { " (rule " (limits.truncate(&entry.rule)) ")" }
                        }
                    } @else {
                        dd { (limits.truncate(text)) }
                    }
                }
            }
            @if let Some(curve) = curves.get(&*list.name_of(index)) { (curve) }
            @if !entry.proof.is_empty() {
                details open[index < EXPANDED_DIAGRAMS && list.is_alarm] {
                    summary { "Evidence" }
                    (sequence_diagram(&entry.proof, time_format, limits))
                }
            }
        }
    }
}

/// A diagram with a column for each client and server, and an arrow for each message.
fn sequence_diagram(proof: &[EvidenceItem], time_format: TimeFormat, limits: PageLimits) -> Html {
    let mut parties: Vec<&str> = Vec::new();
    for party in proof.iter().filter_map(parties_of).flatten() {
        if !parties.contains(&party) {
            parties.push(party);
        }
    }
    let column = |party: &str| parties.iter().take_while(|other| **other != party).count();
    html! {
        .sequence style={ "--parties:" (parties.len().max(2)) } {
            .parties { @for party in &parties { b { (limits.truncate(party)) } } }
            @for item in proof {
                .step {
                    @let frame = describe_frame(item.frame, item.frame_in_file.as_deref());
                    span.faint { (time_format.millis(item.time)) ", frame " (limits.truncate(&frame)) }
                    @if let Some([client, server]) = parties_of(item) {
                        (arrow(item, column(client), column(server), limits))
                    } @else {
                        .caption.failed[item.is_error] { (label(item, limits)) }
                    }
                }
            }
        }
    }
}

/// The arrow for a message between two columns.
fn arrow(item: &EvidenceItem, client: usize, server: usize, limits: PageLimits) -> Html {
    let is_rightward = item
        .is_from_client
        .map(|is_from_client| is_from_client == (client < server));
    html! {
        .lines.failed[item.is_error] style={ "--from:" (client.min(server)) ";--over:" (client.abs_diff(server)) } {
            (label(item, limits))
            .arrow.right[is_rightward == Some(true)].left[is_rightward == Some(false)] {}
        }
    }
}

/// The client and the server of a packet, if both are known.
fn parties_of(item: &EvidenceItem) -> Option<[&str; 2]> {
    Some([item.client.as_deref()?, item.server.as_deref()?])
}

/// What a packet is, and what it proves.
fn label(item: &EvidenceItem, limits: PageLimits) -> Html {
    html! {
        p { span { (limits.truncate(&item.text)) } }
        @if item.reason.text != item.text.text { p.reason { span { (limits.truncate(&item.reason)) } } }
    }
}
