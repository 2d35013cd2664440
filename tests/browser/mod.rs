//! Tests the HTML pages in Chromium. `.ci/run gui` runs them.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::process::Command;
use std::sync::mpsc;
use std::{env, fs, thread};

use kraft_testing::pages::{between, page, page_with};
use kraft_testing::recordings::report_of_case;

use crate::harness::command::run;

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
            if !is_page && let Some(request_line) = head.first() {
                let _ = sender.send(request_line.clone());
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
#[ignore = "needs Chromium"]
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
#[ignore = "needs Chromium"]
fn in_a_browser_no_page_is_wider_than_a_phone() {
    let pages = [
        page(&report_of_case("report-poison-pill")),
        // The last mark of its time axis is near the right edge.
        page(&report_of_case("slow-broker")),
        page(&report_of_case("problem-no-commit-3.3")),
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

#[test]
#[ignore = "needs Chromium"]
fn in_a_browser_the_lanes_are_on_the_first_screen_the_reasons_are_in_print_and_the_tables_fit() {
    let report = report_of_case("report-poison-pill");
    let source = page(&report).replace('&', "&amp;").replace('"', "&quot;");
    let script = "onload = () => { const page = document.querySelector('iframe').contentDocument; document.title = [
        page.querySelector('#state-over-time').getBoundingClientRect().bottom < 1000,
        page.querySelector('#problem-1 figure svg').getBoundingClientRect().height > 100,
        [...page.querySelectorAll('.table')].every(table => table.scrollWidth <= table.clientWidth),
        page.querySelector('#problem-1 .sequence').innerText] }";
    let frame = format!("<iframe width=1600 height=1000 srcdoc=\"{source}\"></iframe>");
    let load = load_in_browser(|_| format!("<!DOCTYPE html><title></title><script>{script}</script>{frame}"));
    let result = between(&load.dom, "<title>", "</title>");
    assert!(result.starts_with("true,true,true,"), "{result}");
    for item in &report.problems[0].proof {
        assert!(result.contains(&*item.reason), "{result}");
    }
}

#[test]
#[ignore = "needs Chromium"]
fn in_a_browser_a_field_highlights_its_bytes_and_each_part_has_a_color() {
    let page = run(&["explain", "Produce", "--api-version", "9", "--html"]).stdout;
    let source = page.replace('&', "&amp;").replace('"', "&quot;");
    // A script cannot move the pointer, but the same rule applies to the focus.
    let script = "onload = () => { const page = document.querySelector('iframe').contentDocument;
        const colors = () => [...page.querySelectorAll('#request .bytes td')].map(byte => getComputedStyle(byte).backgroundColor);
        const before = colors();
        const marked = name => {
            [...page.querySelectorAll('#request .tree tr')].find(row => row.cells[0].innerText.trim() == name).focus();
            return colors().flatMap((color, at) => color == before[at] ? [] : [at]).join(' ') };
        document.title = [new Set(before).size, marked('correlation_id'), marked('Acks'), marked('Frame')] }";
    let frame = format!("<iframe width=1600 height=1000 srcdoc=\"{source}\"></iframe>");
    let load = load_in_browser(|_| {
        format!("<!DOCTYPE html><link rel=icon href=data:,><title></title><script>{script}</script>{frame}")
    });
    assert_eq!(between(&load.dom, "<title>", "</title>"), "5,8 9 10 11,16 17,0 1 2 3");
    assert_eq!(load.other_requests, [""; 0]);
}
