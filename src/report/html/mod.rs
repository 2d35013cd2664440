//! The report as one web page, for somebody who has no Wireshark. It has no script and loads nothing.
//!
//! Names from the wire are hostile. The templates escape all text, and the library for charts never gets a name.

mod axis;
mod charts;
mod entries;
mod lanes;
mod latency;
mod limits;
mod tables;

use std::io;

use maud::{DOCTYPE, Markup, PreEscaped, html};

use self::axis::TimeAxis;
use self::limits::{PageLimits, omitted_note};
use super::text::lines::pluralize;
use super::text::report::{MASKED, verdict_text, with_full_stop};
use super::{Report, Verdict};

/// The maximum size of a page in bytes. Ticket systems and mail take that.
const MOST_BYTES: usize = 1_900_000;
/// The browser runs and loads nothing, even if a name should get past the templates. Without an icon, it would ask for one.
const POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; img-src data:";

impl Report {
    /// Writes it as one HTML file of less than 2 MB. The page says what it leaves out.
    pub fn write_html(&self, out: &mut impl io::Write) -> io::Result<()> {
        let mut room = PageLimits::DEFAULT;
        loop {
            let page = page(self, room)?.into_string();
            match room.halved().filter(|_| page.len() > MOST_BYTES) {
                Some(less) => room = less,
                None => return writeln!(out, "{page}"),
            }
        }
    }
}

fn page(report: &Report, room: PageLimits) -> io::Result<Markup> {
    let [problems, resolved, notes] = report
        .lists()
        .map(|list| entries::list(list, report.time_format(), room));
    let axis = TimeAxis::new(report);
    Ok(html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content=(POLICY);
                meta name="viewport" content="width=device-width, initial-scale=1";
                link rel="icon" href="data:,";
                title { "Kafka: " (headline(report)) }
                style { (PreEscaped(include_str!("page.css"))) }
            }
            body {
                (verdict(report))
                (problems) (not_read(report, room)) (resolved)
                @if let Some(axis) = &axis {
                    (lanes::section(report, axis, room))
                    (charts::section(&report.timeline, axis, room).map_err(io::Error::other)?)
                }
                (notes)
                (latency::section(report, room))
                (events(report, room))
                (tables::sections(report, room))
                footer { "Made by wireshark-kraft " (room.truncate(&report.version)) ". All times are in UTC. A frame is a packet of the capture." }
            }
        }
    })
}

/// The answer in a few words.
fn headline(report: &Report) -> String {
    let first_sentence = |text: &str| text.split_once(". ").map_or(text, |(first, _)| first).to_owned();
    verdict_text(report.verdict).map_or_else(
        || format!("{} found", pluralize(report.problems.len() as u64, "problem")),
        first_sentence,
    )
}

fn verdict(report: &Report) -> Markup {
    let class = match report.verdict {
        Verdict::Problems => "error",
        Verdict::Ok => "healthy",
        Verdict::Incomplete | Verdict::NoKafka => "warning",
    };
    html! {
        header class=(class) {
            h1 { (headline(report)) }
            @if let Some((_, more)) = verdict_text(report.verdict).and_then(|answer| answer.split_once(". ")) { p { (with_full_stop(more)) } }
            @if let Some(scope) = report.capture_line() { p { (scope) } }
            p.faint {
                @if report.masked { (MASKED) } @else {
                    "This page names hosts, users, clients, groups and topics. kraftshark --mask replaces them."
                }
            }
        }
    }
}

fn not_read(report: &Report, room: PageLimits) -> Markup {
    html! {
        @if !report.not_read.is_empty() {
            section {
                h2 { "Not read" }
                @for it in report.not_read.iter().take(room.entries) {
                    article.warning {
                        p.cause { (with_full_stop(&room.truncate(&it.text))) }
                        @if !it.remedy.is_empty() { p { (with_full_stop(&room.truncate(&it.remedy))) } }
                    }
                }
                (omitted_note(report.not_read.len().saturating_sub(room.entries) as u64, "reason"))
            }
        }
    }
}

/// The last events.
fn events(report: &Report, room: PageLimits) -> Markup {
    let news = report.events_without_repeats();
    let (before, shown) = news.split_at(news.len().saturating_sub(room.rows));
    html! {
        @if !shown.is_empty() {
            section {
                h2 { @if before.is_empty() { "Timeline" } @else { "Timeline (latest events)" } }
                (omitted_note(before.len() as u64, "event"))
                dl.events {
                    @for (event, text) in shown {
                        dt { (report.time_format().millis(event.time)) }
                        dd { (room.truncate(text)) " " span.faint { "(" (event.frames()) ")" } }
                    }
                }
            }
        }
    }
}
