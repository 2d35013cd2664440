//! The report as a single web page, for readers without Wireshark. The page has no scripts and loads nothing.
//!
//! Names from the wire are untrusted. The templates escape all text, and the chart library never gets a name.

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

/// The maximum size of a page in bytes. Ticket systems and mail servers accept that much.
const MAX_PAGE_BYTES: usize = 1_900_000;
/// Keeps the browser from running or loading anything, even if a name should get past the templates. `data:` is for the
/// empty icon, without which the browser would request one.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; img-src data:";

impl Report {
    /// Writes the report as a self-contained HTML file of less than 2 MB. The page says what it omits.
    ///
    /// # Errors
    /// Fails if `out` fails, or if a chart cannot be drawn.
    pub fn write_html(&self, out: &mut impl io::Write) -> io::Result<()> {
        let mut limits = PageLimits::DEFAULT;
        loop {
            let page = page(self, limits)?.into_string();
            match limits.halved() {
                Some(smaller) if page.len() > MAX_PAGE_BYTES => limits = smaller,
                _ => return writeln!(out, "{page}"),
            }
        }
    }
}

fn page(report: &Report, limits: PageLimits) -> io::Result<Markup> {
    let [problems, warnings, resolved, notes] = report
        .lists()
        .map(|list| entries::section(list, report.time_format(), limits));
    let axis = TimeAxis::new(report);
    Ok(html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content=(CONTENT_SECURITY_POLICY);
                meta name="viewport" content="width=device-width, initial-scale=1";
                link rel="icon" href="data:,";
                title { "Kafka: " (headline(report)) }
                style { (PreEscaped(include_str!("page.css"))) }
            }
            body {
                (verdict(report))
                (problems) (warnings) (not_read(report, limits)) (resolved)
                @if let Some(axis) = &axis {
                    (lanes::section(report, axis, limits))
                    (charts::section(&report.timeline, axis, limits).map_err(io::Error::other)?)
                }
                (notes)
                (latency::section(report, limits))
                (events(report, limits))
                @for part in tables::sections(report, limits) { (part.markup) }
                footer {
                    "Made by wireshark-kraft " (limits.truncate(&report.version))
                    ". All times are in UTC. A frame is a packet of the capture."
                }
            }
        }
    })
}

/// The verdict in a few words.
fn headline(report: &Report) -> String {
    let Some(text) = verdict_text(report.verdict) else {
        return format!("{} found", pluralize(report.problems.len() as u64, "problem"));
    };
    let (first_sentence, _) = text.split_once(". ").unwrap_or((text, ""));
    first_sentence.to_owned()
}

fn verdict(report: &Report) -> Markup {
    let class = match report.verdict {
        Verdict::Problems => "error",
        Verdict::Ok => "healthy",
        Verdict::Warnings | Verdict::Incomplete | Verdict::NoKafka => "warning",
    };
    let text = verdict_text(report.verdict);
    html! {
        header class=(class) {
            h1 { (headline(report)) }
            @if let Some((_, advice)) = text.and_then(|text| text.split_once(". ")) {
                p { (with_full_stop(advice)) }
            }
            @if let Some(line) = report.capture_line() { p { (line) } }
            p.faint {
                @if report.masked { (MASKED) } @else {
                    "This page names hosts, users, clients, groups and topics. kraftshark --mask replaces them."
                }
            }
        }
    }
}

fn not_read(report: &Report, limits: PageLimits) -> Markup {
    html! {
        @if !report.not_read.is_empty() {
            section {
                h2 { "Not read" }
                @for item in report.not_read.iter().take(limits.entries) {
                    article.warning {
                        p.cause { (with_full_stop(&limits.truncate(&item.text))) }
                        @if !item.remedy.is_empty() { p { (with_full_stop(&limits.truncate(&item.remedy))) } }
                    }
                }
                (omitted_note(report.not_read.len().saturating_sub(limits.entries) as u64, "reason"))
            }
        }
    }
}

/// The section with the latest events.
fn events(report: &Report, limits: PageLimits) -> Markup {
    let events = report.events_without_repeats();
    let (omitted, shown) = events.split_at(events.len().saturating_sub(limits.rows));
    html! {
        @if !shown.is_empty() {
            section {
                h2 { @if omitted.is_empty() { "Timeline" } @else { "Timeline (latest events)" } }
                (omitted_note(omitted.len() as u64, "event"))
                dl.events {
                    @for (event, text) in shown {
                        dt { (report.time_format().millis(event.time)) }
                        dd { (limits.truncate(text)) " " span.faint { "(" (event.frames()) ")" } }
                    }
                }
            }
        }
    }
}
