//! Tests the HTML report. `tests/browser` in the root package loads it in Chromium.

use std::path::Path;
use std::time::Duration;

use kraft_capture::report_from;
use kraft_report::Report;
use kraft_testing::capture_writer::{CaptureWriter, Connection, End};
use kraft_testing::corpus::{all_captures, in_parallel, sample};
use kraft_testing::files::in_repository;
use kraft_testing::pages::{between, page, page_with};
use kraft_testing::wire::with_size_prefix;

#[test]
fn the_page_has_the_verdict_the_charts_and_the_tables_in_order() {
    let page = page(
        &kraft_capture::report(in_repository("captures/faults/report-poison-pill.pcap"))
            .expect("the bundled capture should be readable"),
    );
    let parts = [
        "<h1>1 problem found",
        "<h2>Summary",
        "Group pill is stuck at offset 3 of pill-0, with at least 64 records waiting",
        "<h2>State over time",
        "<title>rebalancing",
        "<h2>Problems",
        "Consumer lag",
        "<polyline",
        "Fetch v18 response: 67 records of pill",
        "<h2>Charts",
        "Records/s",
        "Errors/s",
        "Request latency",
        "Consumer lag",
        "<polyline",
        "<h2>Groups",
        "<h2>Group offsets",
        ">pill-0<",
    ];
    let mut position = 0;
    for part in parts {
        position += page[position..].find(part).unwrap_or_else(|| panic!("no {part}"));
    }
}

#[test]
fn the_page_is_self_contained_and_survives_a_json_round_trip() {
    in_parallel(&sample(all_captures(), 0), |path| {
        let report = kraft_capture::report(path).expect("the bundled capture should be readable");
        let mut json = Vec::new();
        report.write_json(&mut json).expect("writing to a Vec should not fail");
        let text = page(&report);
        assert!(
            text == page(&Report::from_json(&json).expect("the JSON should be a valid report")),
            "{}",
            path.display()
        );

        let links = text.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next());
        for link in links.filter(|link| *link != "data:,") {
            assert!(
                link.strip_prefix('#')
                    .is_some_and(|id| text.contains(&format!("id=\"{id}\""))),
                "{link}"
            );
        }
        assert!(
            !["<script", " src=", "url(", "@import", "NaN"]
                .iter()
                .any(|forbidden| text.contains(forbidden)),
            "{}",
            path.display()
        );
    });
}

fn report_of(name: &str) -> Report {
    kraft_capture::report(in_repository(format!("captures/{name}.pcap")))
        .expect("the bundled capture should be readable")
}

/// The text in the first row of a table. Returns `None` if the table lacks the column.
fn first_cell<'a>(page: &'a str, title: &str, column: &str) -> Option<&'a str> {
    let table = between(page, &format!("<h2>{title}</h2>"), "</table>");
    let index = table
        .split("<th ")
        .skip(1)
        .position(|heading| between(heading, ">", "</th>") == column)?;
    let cell = table.split("<td ").nth(index + 1)?;
    Some(between(cell, ">", "</td>"))
}

#[test]
fn the_tables_show_the_lag_of_a_partition_unless_its_log_end_is_out_of_date() {
    const COLUMNS: [&str; 3] = ["Committed", "Log end", "Lag"];
    let fetching = page(&report_of("faults/report-open-transaction"));
    assert_eq!(first_cell(&fetching, "Groups", "Lag"), Some("66"));
    assert_eq!(
        COLUMNS.map(|column| first_cell(&fetching, "Group offsets", column)),
        [Some("20"), Some("86"), Some("66")]
    );

    // The last Fetch request is almost a minute old.
    let stuck = page(&report_of("faults/report-poison-pill"));
    assert_eq!(first_cell(&stuck, "Groups", "Lag"), Some("-"));
    assert_eq!(first_cell(&stuck, "Groups", "Status"), Some("Problem 1"));
    assert_eq!(
        COLUMNS.map(|column| first_cell(&stuck, "Group offsets", column)),
        [Some("3"), None, Some("-")]
    );
}

#[test]
fn the_table_of_contents_links_to_each_section() {
    let text = page(&report_of("faults/report-poison-pill"));
    let contents = between(&text, "<nav", "</nav>");
    let sections: Vec<&str> = text.split("<section").skip(1).collect();
    assert_eq!(contents.matches("<a ").count(), sections.len());
    for section in sections {
        let id = between(section, "id=\"", "\"");
        let title = between(section, "<h2>", "</h2>");
        assert!(contents.contains(&format!("<a href=\"#{id}\">{title}</a>")), "{title}");
        assert_eq!(text.matches(&format!(" id=\"{id}\"")).count(), 1, "{id}");
    }
}

#[test]
fn the_page_names_its_file_without_the_folder_unless_it_is_masked() {
    let named_page = |report: &Report| {
        let files = [Path::new("customers/acme<1>.pcap"), Path::new("b.pcap")];
        let mut page = Vec::new();
        report
            .write_html_with_files(&files, &mut page)
            .expect("writing to a Vec should not fail");
        String::from_utf8(page).expect("the text should be UTF-8")
    };
    let mut report = report_of("faults/clients-old-version");
    let text = named_page(&report);
    assert!(between(&text, "<header", "</header>").contains("acme&lt;1&gt;.pcap and 1 more file"));
    assert!(!text.contains("customers"));

    report.masked = true;
    assert!(!named_page(&report).contains("acme"));
}

#[test]
fn a_resolved_problem_looks_different_from_an_open_one() {
    let mut report = report_of("faults/report-poison-pill");
    let mut ended = report.problems[0].clone();
    ended.ongoing = false;
    ended.state = kraft_diagnosis::EntryState::Ended;
    report.resolved = vec![ended.clone()];
    report.warnings = vec![ended];
    let text = page(&report);

    let heading = |id: &str| between(&text, &format!("<article id=\"{id}\""), "</h3>");
    assert!(heading("problem-1").contains(">ongoing<"));
    assert!(heading("warning-1").contains(">ended<"));
    assert!(heading("resolved-problem-1").starts_with(" class=\"resolved\""));
    assert!(text.contains("class=\"stripe error\"") && text.contains("class=\"stripe resolved\""));
}

#[test]
fn names_are_escaped() {
    let text = page_with("\"><x-evil a='\u{202e}'>&lt;</style>");
    assert!(text.matches("&quot;&gt;&lt;x-evil a='\u{fffd}'&gt;&amp;lt;").count() > 50);
    assert!(!text.contains("<x-evil") && !text.contains('\u{202e}'));
}

/// A report in which each client produces to its own topic, and every second one is not authorized.
fn many_clients(count: u16, name: &str) -> Report {
    let mut writer = CaptureWriter::new();
    for client in 0..count {
        let name = format!("{client}{name}");
        let name = [&(name.len() as u16).to_be_bytes()[..], name.as_bytes()].concat();
        let request = [
            b"\0\0\0\x03\0\0\0\x01",
            &name[..],
            b"\xff\xff\xff\xff\0\0\x0b\xb8\0\0\0\x01",
            &name,
            b"\0\0\0\x01",
            &[0; 8],
        ];
        let response = [
            b"\0\0\0\x01\0\0\0\x01",
            &name[..],
            b"\0\0\0\x01\0\0\0\0\0",
            &[client as u8 % 2 * 29],
            &[0; 20],
        ];
        let mut connection = Connection::midstream(10_000 + client, 9092);
        writer.send(&mut connection, End::Client, &with_size_prefix(request.concat()));
        writer.pause(Duration::from_millis(u64::from(client % 7)));
        writer.send(&mut connection, End::Server, &with_size_prefix(response.concat()));
    }
    report_from(&writer.finish()[..]).expect("the capture should be valid")
}

#[test]
fn ten_thousand_clients_fit_and_the_page_says_what_it_leaves_out() {
    let text = page(&many_clients(10_000, "-shop"));
    assert!(
        text.len() < 300_000 && text.contains("Not shown: 9900 rows"),
        "{} bytes",
        text.len()
    );
}

#[test]
fn the_longest_texts_everywhere_give_less_than_2_mb() {
    let mut report = many_clients(400, &"\"".repeat(250));
    let long = || kraft_protocol::util::RedactableText::from("\"".repeat(40_000));
    let mut problem = report.problems[0].clone();
    problem.text = long();
    problem.remedy = long();
    report.problems = vec![problem.clone(); 60];
    report.resolved = vec![problem.clone(); 60];
    report.notes = vec![problem; 60];
    let text = page(&report);
    assert!(
        text.len() < 2_000_000 && text.contains("(truncated; see the JSON)") && text.contains("Not shown: "),
        "{} bytes",
        text.len()
    );
}

#[test]
fn the_headline_counts_warnings_and_a_packet_of_unknown_parties_has_no_lane() {
    let mut report = report_of("faults/report-poison-pill");
    let lanes = between(&page(&report), "class=\"parties\"", "</div>").to_owned();
    report.warnings = report.problems.clone();
    let evicted = &mut report.problems[0].proof[1];
    evicted.client = None;
    evicted.server = None;
    let reason = evicted.reason.to_string();

    let text = page(&report);
    assert_eq!(between(&text, "<h1>", "</h1>"), "1 problem and 1 warning found");
    assert_eq!(between(&text, "class=\"parties\"", "</div>"), lanes);
    assert!(between(&text, "class=\"caption", "</div>").contains(&reason));
}

/// The group may have members on other hosts.
#[test]
fn the_lane_of_a_group_whose_members_have_left_does_not_call_it_empty() {
    let text = page(&report_of("faults/clients-deleted-offset"));
    assert!(text.contains("<title>no members seen"));
    assert!(!text.contains("<title>empty"));
}
