//! Troubles and notes, each with the messages that show it as a sequence.

use maud::{Markup, html};

use super::limits::{PageLimits, omitted_note};
use crate::bytes::expert::Severity;
use crate::findings::sentence::Certainty;
use crate::report::entry::{Entry, EvidenceItem};
use crate::report::text::lines::TimeFormat;
use crate::report::text::report::{EntryList, with_full_stop};

/// The number of entries that are open at first, and of their sequences. More would push the pictures far down.
const OPEN: usize = 5;
const OPEN_SEQUENCES: usize = 3;

/// The section for a list, unless that is empty.
pub(super) fn list(list: EntryList, clock: TimeFormat, room: PageLimits) -> Markup {
    let shown = list.entries.len().min(room.entries);
    html! {
        @if !list.entries.is_empty() {
            section {
                h2 { (list.title) }
                @for place in 0..shown.min(OPEN) { (entry(list, place, clock, room)) }
                @if shown > OPEN {
                    details {
                        summary.cause { (shown - OPEN) " more" }
                        @for place in OPEN..shown { (entry(list, place, clock, room)) }
                    }
                }
                (omitted_note((list.entries.len() - shown) as u64, list.singular))
            }
        }
    }
}

/// The target of links to an entry: `earlier-problem-2`.
pub(super) fn anchor(list: EntryList, place: usize) -> String {
    list.name_of(place).to_lowercase().replace(' ', "-")
}

fn entry(list: EntryList, place: usize, clock: TimeFormat, room: PageLimits) -> Markup {
    let entry @ Entry {
        text,
        remedy,
        proof,
        filter,
        severity,
        ..
    } = &list.entries[place];
    let class = match severity {
        Severity::Error => "error",
        Severity::Warn => "warning",
        Severity::Note | Severity::Chat => "note",
    };
    let certainty = match entry.certainty {
        Certainty::Proven => "proven",
        Certainty::Likely => "likely",
        Certainty::Symptom => "cause unknown",
    };
    html! {
        article id=(anchor(list, place)) class=(class) {
            h3 { (list.name_of(place)) " " span.tag { (certainty) } }
            p.cause { (with_full_stop(&room.truncate(text))) }
            @if !remedy.is_empty() { p { (with_full_stop(&room.truncate(remedy))) } }
            p.faint { (entry.when(clock)) " Filter: " code { (room.truncate(filter)) } }
            @if !proof.is_empty() {
                details open[place < OPEN_SEQUENCES && class != "note"] {
                    summary { "The messages that show it" }
                    (sequence(proof, clock, room))
                }
            }
        }
    }
}

/// A column for each client and server, and an arrow for each message.
fn sequence(proof: &[EvidenceItem], clock: TimeFormat, room: PageLimits) -> Markup {
    let mut parties: Vec<&str> = Vec::new();
    for party in proof.iter().flat_map(|it| [&*it.client, &*it.server]) {
        parties.extend((!parties.contains(&party)).then_some(party));
    }
    let column = |party: &str| parties.iter().take_while(|it| **it != party).count();
    html! {
        .sequence style={ "--parties:" (parties.len()) } {
            .parties { @for party in &parties { b { (room.truncate(party)) } } }
            @for it in proof {
                .step {
                    span.faint { (clock.millis(it.time)) ", frame " (it.frame) }
                    (arrow(it, [column(&it.client), column(&it.server)], room))
                }
            }
        }
    }
}

fn arrow(exhibit: &EvidenceItem, [client, server]: [usize; 2], room: PageLimits) -> Markup {
    let is_rightward = exhibit
        .is_of_client
        .map(|is_of_client| is_of_client == (client < server));
    html! {
        .lines.failed[exhibit.is_error] style={ "--from:" (client.min(server)) ";--over:" (client.abs_diff(server)) } {
            p { span { (room.truncate(&exhibit.text)) } }
            .arrow.right[is_rightward == Some(true)].left[is_rightward == Some(false)] {}
        }
    }
}
