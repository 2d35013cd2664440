//! Tests the HTML report. `.ci/run all` also loads it in a real browser.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::process::Command;
use std::sync::mpsc;
use std::time::Duration;
use std::{env, fs, thread};

use kraft::{Report, report_from};

use crate::support::capture_writer::{CaptureWriter, Connection, End};
use crate::support::corpus::{all_captures, in_parallel, sample};
use crate::support::floods::with_size_prefix;
use crate::support::uniform_names;

fn page(report: &Report) -> String {
    let mut page = Vec::new();
    report.write_html(&mut page).expect("writing to a Vec should not fail");
    String::from_utf8(page).expect("the text should be UTF-8")
}

/// The page for a capture in which every string is `name`.
fn page_with(name: &str) -> String {
    const DENIED: i16 = 29;
    page(&report_from(&uniform_names::capture(name, DENIED)[..]).expect("the capture should be valid"))
}

#[test]
fn the_page_has_the_verdict_the_charts_and_the_tables_in_order() {
    let page = page(
        &kraft::report("captures/faults/report-poison-pill.pcap").expect("the bundled capture should be readable"),
    );
    let parts = [
        "<h1>1 problem found",
        "Group pill is stuck at offset 3 of pill-0, with at least 64 records waiting",
        "Fetch v18 response: 67 records of pill",
        "<h2>State over time",
        "<title>rebalancing",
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
        let report = kraft::report(path).expect("the bundled capture should be readable");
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
    kraft::report(format!("captures/{name}.pcap")).expect("the bundled capture should be readable")
}

/// The part of a text after the first `start`, up to the next `end`.
fn between<'a>(text: &'a str, start: &str, end: &str) -> &'a str {
    let (_, rest) = text.split_once(start).unwrap_or_else(|| panic!("no {start}"));
    let (part, _) = rest.split_once(end).unwrap_or_else(|| panic!("no {end}"));
    part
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
    assert_eq!(
        first_cell(&fetching, "Groups", "Lag by partition"),
        Some("payments-0: 66")
    );
    assert_eq!(
        COLUMNS.map(|column| first_cell(&fetching, "Group offsets", column)),
        [Some("20"), Some("86"), Some("66")]
    );

    // The last Fetch request is almost a minute old.
    let stuck = page(&report_of("faults/report-poison-pill"));
    assert_eq!(first_cell(&stuck, "Groups", "Lag by partition"), None);
    assert_eq!(
        COLUMNS.map(|column| first_cell(&stuck, "Group offsets", column)),
        [Some("3"), None, None]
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
    ended.state = kraft::EntryState::Ended;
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
    let long = || kraft::RedactableText::from("\"".repeat(40_000));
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

/// The result of loading a page in a browser.
struct PageLoad {
    /// The DOM after scripts have run.
    dom: String,
    /// The request lines of all other requests to the page's server.
    other_requests: Vec<String>,
}

/// Serves a page and loads it in Chromium. `make_page` gets the address of the server.
fn load_in_browser(make_page: impl FnOnce(&str) -> String) -> PageLoad {
    let server = TcpListener::bind("127.0.0.1:0").expect("a port should be free");
    let address = server.local_addr().expect("the server should be bound").to_string();
    let page = make_page(&address);
    let (sender, receiver) = mpsc::channel();
    thread::spawn(move || {
        for mut stream in server.incoming().flatten() {
            let head: Vec<String> = BufReader::new(&stream)
                .lines()
                .map_while(Result::ok)
                .take_while(|line| !line.is_empty())
                .collect();
            let is_page = head.first().is_some_and(|line| line.starts_with("GET /page "));
            if !is_page {
                if let Some(request_line) = head.first() {
                    let _ = sender.send(request_line.clone());
                }
            }
            let body = if is_page { &page[..] } else { "" };
            let _ = write!(
                stream,
                "HTTP/1.1 200 OK\r\nContent-Type: text/html\r\nConnection: close\r\n\r\n{body}"
            );
        }
    });

    let profile = env::temp_dir().join(format!("kraft-browser-{}", address.replace(':', "-")));
    let is_root = Command::new("id")
        .arg("-u")
        .output()
        .is_ok_and(|output| output.stdout == b"0\n");
    let root_flags: &[&str] = if is_root { &["--no-sandbox"] } else { &[] };
    let output = Command::new("chromium")
        .args([
            "--headless",
            "--disable-gpu",
            "--no-first-run",
            "--disable-background-networking",
            "--disable-component-update",
        ])
        .args([
            "--virtual-time-budget=5000",
            "--dump-dom",
            &format!("--user-data-dir={}", profile.display()),
        ])
        .args(root_flags)
        .arg(format!("http://{address}/page"))
        .output()
        .expect("this test needs chromium: apt install chromium");
    let _ = fs::remove_dir_all(profile);
    PageLoad {
        dom: String::from_utf8_lossy(&output.stdout).into_owned(),
        other_requests: receiver.try_iter().collect(),
    }
}

#[test]
#[ignore = "needs Chromium; .ci/run all runs it"]
fn in_a_browser_no_request_leaves_and_no_script_from_a_name_runs() {
    let hostile = |server: &str| page_with(&format!("<img src=//{server}/x onerror=document.title=6*7>"));
    let no_policy = |page: String| page.replace("Content-Security-Policy", "None");
    let no_escapes = |page: String| page.replace("&lt;", "<").replace("&gt;", ">");
    // Whether a script ran, and whether the page made a request.
    let harm = |load: PageLoad| {
        let page = load.dom;
        assert!(page.contains("<h2>Problems"), "{page}");
        (page.contains("<title>42"), !load.other_requests.is_empty())
    };
    assert_eq!(
        harm(load_in_browser(|server| no_policy(no_escapes(hostile(server))))),
        (true, true),
        "the test can fail"
    );
    // Escaping and the content security policy are each sufficient alone.
    assert_eq!(
        harm(load_in_browser(|server| no_policy(hostile(server)))),
        (false, false)
    );
    assert_eq!(
        harm(load_in_browser(|server| no_escapes(hostile(server)))),
        (false, false)
    );
    assert_eq!(harm(load_in_browser(hostile)), (false, false));
}

#[test]
#[ignore = "needs Chromium; .ci/run all runs it"]
fn in_a_browser_no_page_is_wider_than_a_phone() {
    let pages = [
        page(&report_of("faults/report-poison-pill")),
        // The last mark of its time axis is near the right edge.
        page(&report_of("faults/slow-broker")),
        page(&report_of("faults/problem-no-commit-3.3")),
        page_with(&"x".repeat(200)),
    ];
    // Chromium's window cannot be that narrow, so each page is in a frame.
    let mut frames = String::new();
    for page in pages {
        let unfolded = page.replace("<details>", "<details open>");
        let source = unfolded.replace('&', "&amp;").replace('"', "&quot;");
        frames += &format!("<iframe width=400 srcdoc=\"{source}\"></iframe>");
    }
    let script = "onload = () => document.title = [...document.querySelectorAll('iframe')]\
        .map(frame => frame.contentDocument.documentElement).map(root => root.scrollWidth - root.clientWidth)";
    let load = load_in_browser(|_| format!("<!DOCTYPE html><title></title><script>{script}</script>{frames}"));
    assert_eq!(between(&load.dom, "<title>", "</title>"), "0,0,0,0");
}
