//! Tests the report as a web page. `.ci/run all` also shows it to a real browser.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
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
    report.write_html(&mut page).expect("a vector takes all");
    String::from_utf8(page).expect("it is text")
}

/// The page of a capture in which every text is this name.
fn page_with(name: &str) -> String {
    const DENIED: i16 = 29;
    page(&report_from(&uniform_names::capture(name, DENIED)[..]).expect("it is a capture"))
}

#[test]
fn the_page_has_the_verdict_the_pictures_and_the_tables() {
    let page = page(&kraft::report("captures/cases/report-poison-pill.pcap").expect("it is bundled"));
    let parts = [
        "<h1>1 problem found",
        "Group pill is stuck at offset 3",
        "Fetch v18 response: 67 records of pill",
        "<h2>State over time",
        "<title>rebalancing",
        "Records/s",
        "Errors/s",
        "Request latency",
        "Consumer lag",
        "<polyline",
        "<h2>Latency breakdown",
        "<h2>Groups",
        "pill-0: 64",
    ];
    parts.iter().fold(0, |start, part| {
        start + page[start..].find(part).unwrap_or_else(|| panic!("no {part}"))
    });
}

#[test]
fn a_report_that_was_read_back_gives_the_same_page_and_that_links_to_nothing_else() {
    in_parallel(&sample(all_captures(), 0), |path| {
        let report = kraft::report(path).expect("it is bundled");
        let mut json = Vec::new();
        report.write_json(&mut json).expect("a vector takes all");
        let text = page(&report);
        assert!(
            text == page(&Report::from_json(&json).expect("it is a report")),
            "{}",
            path.display()
        );
        for link in text
            .split("href=\"")
            .skip(1)
            .filter_map(|rest| rest.split('"').next())
            .filter(|it| *it != "data:,")
        {
            assert!(
                link.strip_prefix('#')
                    .is_some_and(|id| text.contains(&format!("id=\"{id}\""))),
                "{link}"
            );
        }
        assert!(
            !["<script", " src=", "url(", "@import", "NaN"]
                .iter()
                .any(|it| text.contains(it)),
            "{}",
            path.display()
        );
    });
}

#[test]
fn a_name_is_only_text() {
    let text = page_with("\"><x-evil a='\u{202e}'>&lt;</style>");
    assert!(text.matches("&quot;&gt;&lt;x-evil a='\u{fffd}'&gt;&amp;lt;").count() > 50);
    assert!(!text.contains("<x-evil") && !text.contains('\u{202e}'));
}

/// Each client writes to a topic of its own, and every other one is refused.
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
    report_from(&writer.finish()[..]).expect("it is a capture")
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
    let trouble = kraft::Entry {
        text: long(),
        remedy: long(),
        ..report.problems[0].clone()
    };
    [report.problems, report.resolved, report.notes] = [(); 3].map(|()| vec![trouble.clone(); 60]);
    let text = page(&report);
    assert!(
        text.len() < 2_000_000 && text.contains("(truncated; see the JSON)") && text.contains("Not shown: "),
        "{} bytes",
        text.len()
    );
}

/// Shows a page to Chromium. Returns what the page has become, and all else that was asked of its server. `make` gets the address of that.
fn in_browser(make: impl FnOnce(&str) -> String) -> (String, Vec<String>) {
    let server = TcpListener::bind("127.0.0.1:0").expect("there is a port");
    let address = server.local_addr().expect("it is bound").to_string();
    let page = make(&address);
    let (asked, heard) = mpsc::channel();
    thread::spawn(move || {
        for mut stream in server.incoming().flatten() {
            let head: Vec<String> = BufReader::new(&stream)
                .lines()
                .map_while(Result::ok)
                .take_while(|line| !line.is_empty())
                .collect();
            let is_page = head.first().is_some_and(|line| line.starts_with("GET /page "));
            head.into_iter()
                .take(1)
                .filter(|_| !is_page)
                .for_each(|line| _ = asked.send(line));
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
        .is_ok_and(|it| it.stdout == b"0\n");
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
        .args(is_root.then_some("--no-sandbox"))
        .arg(format!("http://{address}/page"))
        .output()
        .expect("this test needs chromium: apt install chromium");
    let _ = fs::remove_dir_all(profile);
    (
        String::from_utf8_lossy(&output.stdout).into_owned(),
        heard.try_iter().collect(),
    )
}

#[test]
#[ignore = "needs Chromium; .ci/run all runs it"]
fn in_a_browser_no_request_leaves_and_no_script_from_a_name_runs() {
    let hostile = |server: &str| page_with(&format!("<img src=//{server}/x onerror=document.title=6*7>"));
    let no_policy = |page: String| page.replace("Content-Security-Policy", "None");
    let no_escapes = |page: String| page.replace("&lt;", "<").replace("&gt;", ">");
    let harm = |(page, asked): (String, Vec<String>)| {
        assert!(page.contains("<h2>Trouble"), "{page}");
        (page.contains("<title>42"), !asked.is_empty())
    };
    assert_eq!(
        harm(in_browser(|server| no_policy(no_escapes(hostile(server))))),
        (true, true),
        "the test can fail"
    );
    // The escapes and the policy each protect alone.
    assert_eq!(harm(in_browser(|server| no_policy(hostile(server)))), (false, false));
    assert_eq!(harm(in_browser(|server| no_escapes(hostile(server)))), (false, false));
    assert_eq!(harm(in_browser(hostile)), (false, false));
}
