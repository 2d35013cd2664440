//! Writes reports as HTML pages.

use kraft_capture::report_from;
use kraft_report::Report;

use super::uniform_names;

/// The HTML page of a report.
pub fn page(report: &Report) -> String {
    let mut page = Vec::new();
    report.write_html(&mut page).expect("writing to a Vec should not fail");
    String::from_utf8(page).expect("the text should be UTF-8")
}

/// The page for a capture in which every string is `name`.
pub fn page_with(name: &str) -> String {
    const DENIED: i16 = 29;
    page(&report_from(&uniform_names::capture(name, DENIED)[..]).expect("the capture should be valid"))
}

/// The part of a text after the first `start`, up to the next `end`.
pub fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    let (_, rest) = text.split_once(start).unwrap_or_else(|| panic!("no {start}"));
    let (part, _) = rest.split_once(end).unwrap_or_else(|| panic!("no {end}"));
    part
}
