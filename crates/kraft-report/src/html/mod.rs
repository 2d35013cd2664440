//! The report as a single web page, for readers without Wireshark. The page has no scripts and loads nothing.
//!
//! Names from the wire are untrusted. The templates escape all text, and the chart library never gets a name.

mod axis;
mod charts;
mod entries;
mod lanes;
mod limits;
mod section;
mod tables;

use std::io;
use std::path::Path;

use foldhash::HashMap;
use kraft_protocol::util::limits::PAGE_BYTES;
use kraft_state::Frontend;
use maud::{DOCTYPE, Html, html};

use self::axis::TimeAxis;
use self::limits::{PageLimits, omitted_note};
use self::section::{PageSection, links};
use crate::data::event::EVENTS_TABLE;
use crate::summary::headline::Headline;
use crate::summary::overview::MAX_OVERVIEW_ROWS;
use crate::summary::ranked_events::{ShownEvent, split_by_importance};
use crate::text::lines::{pluralize, with_full_stop};
use crate::text::report::MASKED;
use crate::{Report, Verdict};

/// Keeps the browser from running or loading anything, even if a name should get past the templates. `data:` is for the
/// empty icon, without which the browser would request one.
const CONTENT_SECURITY_POLICY: &str = "default-src 'none'; style-src 'unsafe-inline'; img-src data:";

impl Report {
    /// Writes the report as a self-contained HTML file of less than 2 MB. The page says what it omits.
    ///
    /// # Errors
    /// Fails if `out` fails, or if a chart cannot be drawn.
    pub fn write_html(&self, out: &mut impl io::Write) -> io::Result<()> {
        self.write_html_with_files(&[], out)
    }

    /// Like [`write_html`](Report::write_html), but the page names the capture `files`, without their folders. A masked
    /// report does not name them.
    ///
    /// # Errors
    /// Fails if `out` fails, or if a chart cannot be drawn.
    pub fn write_html_with_files(&self, files: &[&Path], out: &mut impl io::Write) -> io::Result<()> {
        let source = if self.masked { None } else { file_names(files) };
        let mut limits = PageLimits::DEFAULT;
        loop {
            let page = page(self, source.as_deref(), limits)?.into_string();
            match limits.halved() {
                Some(smaller) if page.len() > PAGE_BYTES => limits = smaller,
                _ => return writeln!(out, "{page}"),
            }
        }
    }
}

/// Returns `a.pcap`, or `a.pcap and 2 more files`; `None` if there are no files.
fn file_names(files: &[&Path]) -> Option<String> {
    let (first, others) = files.split_first()?;
    let name = first.file_name()?.to_string_lossy();
    if others.is_empty() {
        return Some(name.into_owned());
    }
    Some(format!("{name} and {}", pluralize(others.len() as u64, "more file")))
}

/// The whole page. `source` names the capture files.
fn page(report: &Report, source: Option<&str>, limits: PageLimits) -> io::Result<Html> {
    let source = source.map(|source| limits.truncate(source));
    let diagnosis = diagnosis_sections(report, limits)?;
    let tables = tables::sections(report, limits);
    Ok(html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta http-equiv="Content-Security-Policy" content=(CONTENT_SECURITY_POLICY);
                meta name="viewport" content="width=device-width, initial-scale=1";
                link rel="icon" href="data:,";
                title { (source.as_deref().unwrap_or("Kafka")) ": " (limits.truncate(&headline(report).title)) }
                style { (Html::from_already_escaped_const(include_str!("page.css"))) }
            }
            body {
                (verdict(report, source.as_deref()))
                nav aria-label="Contents" { (links("Report", &diagnosis)) (links("Tables", &tables)) }
                @for section in diagnosis.iter().chain(&tables) { (section.render()) }
                footer {
                    "Made by wireshark-kraft " (limits.truncate(&report.version))
                    ". All times are in UTC. A frame is a packet of the capture."
                }
            }
        }
    })
}

/// The sections before the tables, in order. Empty ones are left out.
fn diagnosis_sections(report: &Report, limits: PageLimits) -> io::Result<Vec<PageSection>> {
    let [problems, warnings, resolved, notes] = report.lists();
    let mut sections = Vec::from_iter(entries::summary(report.lists(), limits));
    let mut curves = HashMap::default();
    let mut all_charts = None;
    if let Some(axis) = &TimeAxis::new(report) {
        sections.extend(lanes::section(report, axis, limits));
        curves = charts::lag_curves(&report.timeline, axis, limits).map_err(io::Error::other)?;
        all_charts = charts::section(&report.timeline, axis, limits).map_err(io::Error::other)?;
    }

    let entries = |list| entries::section(list, &curves, report.time_format(), limits);
    sections.extend(entries(problems));
    sections.extend(entries(warnings));
    sections.extend(not_read(report, limits));
    sections.extend(entries(resolved));
    sections.extend(all_charts);
    sections.extend(entries(notes));
    sections.extend(report.describe_omitted_notes().map(|text| PageSection {
        title: "Omitted",
        body: html! { p { (text) } },
    }));
    sections.extend(events(report, limits));
    Ok(sections)
}

/// The verdict in words, which count the problems and the warnings.
fn headline(report: &Report) -> Headline {
    match Headline::of(report, Frontend::CommandLine) {
        Some(headline) if report.warnings.is_empty() || headline.detail.is_some() => headline,
        _ => Headline {
            title: format!("{} found", report.count_alarms()),
            detail: None,
            footnote: None,
        },
    }
}

fn verdict(report: &Report, source: Option<&str>) -> Html {
    let class = match report.verdict {
        Verdict::Problems => "error",
        Verdict::Ok => "healthy",
        Verdict::Warnings | Verdict::Incomplete | Verdict::NoKafka => "warning",
    };
    let headline = headline(report);
    html! {
        header class=(class) {
            h1 { (PageLimits::DEFAULT.truncate(&headline.title)) }
            @if let Some(source) = source { p { b { (source) } } }
            @if let Some(detail) = &headline.detail { p { (detail) } }
            @if let Some(footnote) = headline.footnote { p { (footnote) } }
            @if let Some(line) = report.narrowing_line() { p { b { (PageLimits::DEFAULT.truncate(&line)) } } }
            @if let Some(line) = report.capture_line() { p { (line) } }
            @if let Some(line) = report.ledger_line() { p { (line) } }
            @if let Some(line) = report.newer_versions_line() { p { (line) } }
            @if report.verdict == Verdict::Ok { p { (report.seen_working()) } }
            p.faint {
                @if report.masked { (MASKED) } @else {
                    "This page names hosts, users, clients, groups and topics. kraftshark --mask replaces them."
                }
            }
        }
    }
}

fn not_read(report: &Report, limits: PageLimits) -> Option<PageSection> {
    if report.not_read.is_empty() {
        return None;
    }
    let body = html! {
        @for item in report.not_read.iter().take(limits.entries) {
            article.warning {
                p.cause { (with_full_stop(&limits.truncate(&item.text))) }
                @if !item.remedy.is_empty() { p { (with_full_stop(&limits.truncate(&item.remedy))) } }
            }
        }
        (omitted_note(report.not_read.len().saturating_sub(limits.entries) as u64, "reason"))
    };
    Some(PageSection {
        title: "Not read",
        body,
    })
}

/// The section with the events. It shows the same ones as the text does, and further ones on demand.
fn events(report: &Report, limits: PageLimits) -> Option<PageSection> {
    let events = report.events_without_repeats();
    let [included, omitted] = split_by_importance(&events, limits.rows);
    let [shown, folded] = split_by_importance(&included, MAX_OVERVIEW_ROWS);
    if shown.is_empty() {
        return None;
    }
    let list = |events: &[ShownEvent]| {
        html! {
            dl.labeled {
                @for (event, text) in events {
                    dt { (report.time_format().millis(event.time)) }
                    dd { (limits.truncate(text)) " " span.faint { "(" (event.frames()) ")" } }
                }
            }
        }
    };
    let body = html! {
        (omitted_note(omitted.len() as u64 + report.omitted_rows_of(EVENTS_TABLE), "more event"))
        @if !folded.is_empty() {
            details {
                summary { (pluralize(folded.len() as u64, "more event")) }
                (list(&folded))
            }
        }
        (list(&shown))
    };
    Some(PageSection {
        title: "Timeline",
        body,
    })
}
