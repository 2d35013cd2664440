//! Tests the command `kraftshark` on a machine without tshark.

use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::process::{Child, Command, Stdio};

use kraft::{NotReadReason, Report, Verdict};

const TROUBLE: &str = "captures/ok/problem-duplicate-id.pcap";
const HEALTHY: &str = "captures/ok/v4-kafka-4.4.pcap";
const WITH_SECRETS: &str = "captures/ok/tls13-kafka-4.4.pcapng";

fn start(arguments: &[&str]) -> Child {
    let mut command = Command::new(env!("CARGO_BIN_EXE_kraftshark"));
    command.args(arguments).env("PATH", "/nowhere");
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("cargo has built it")
}

/// The exit status, and what is written to standard output and standard error.
pub(super) fn end(child: Child) -> (i32, String, String) {
    let output = child.wait_with_output().expect("it was started");
    let [out, error] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).expect("it is text"));
    (output.status.code().expect("no signal ends it"), out, error)
}

fn run(arguments: &[&str]) -> (i32, String, String) {
    end(start(arguments))
}

fn feed(child: &mut Child, path: &str) {
    let capture = fs::read(path).expect("it is bundled");
    child
        .stdin
        .as_mut()
        .expect("it is piped")
        .write_all(&capture)
        .expect("the command reads it");
}

fn report(path: &str) -> Report {
    kraft::report(path).expect("it is bundled")
}

#[test]
fn it_prints_the_report_of_the_library() {
    let report = report(TROUBLE);
    let mut json = Vec::new();
    let mut table = Vec::new();
    assert_eq!(run(&[TROUBLE]), (0, report.to_string(), String::new()));
    report.write_json(&mut json).expect("a vector takes all");
    assert_eq!(run(&["--json", TROUBLE]).1.as_bytes(), json);
    let mut page = Vec::new();
    let masked = kraft::Reader::new()
        .file(TROUBLE)
        .mask()
        .report()
        .expect("it is bundled");
    masked.write_html(&mut page).expect("a vector takes all");
    assert_eq!(run(&["--html", "--mask", TROUBLE]).1.as_bytes(), page);
    report
        .write_table("brokers", kraft::Style::PLAIN, &mut table)
        .expect("there is such a table");
    assert_eq!(run(&["--table", "brokers", TROUBLE]).1.as_bytes(), table);
}

#[test]
fn report_is_the_default_command() {
    assert_eq!(run(&["report", TROUBLE]), run(&[TROUBLE]));
    assert_eq!(
        run(&["report", "--check", "--json", TROUBLE]),
        run(&["--check", "--json", TROUBLE])
    );
}

#[test]
fn only_with_check_the_exit_status_tells_the_verdict() {
    let files = [
        HEALTHY,
        TROUBLE,
        "README.md",
        "captures/ok/tls-without-secrets.pcap",
        "captures/cases/http-on-9093.pcap",
    ];
    assert_eq!(files.map(|file| run(&["--check", file]).0), [0, 1, 2, 3, 3]);
    assert_eq!(files.map(|file| run(&[file]).0), [0, 0, 2, 0, 0]);
}

#[test]
fn wrong_usage_says_what_is_wrong_and_prints_no_report() {
    for (arguments, words) in [
        (&[][..], "Usage: kraftshark"),
        (&["--table", "broker", HEALTHY], "brokers"),
        (&["--table", "brokers", "--json", HEALTHY], "cannot be used with"),
        (&["--port", "70000", HEALTHY], "70000"),
        (&["--keys", "nowhere.keys", HEALTHY], "nowhere.keys cannot be read"),
        (&["capture", "new.pcapng"], "<PROGRAM>"),
        (&["capture", "-", "--", "true"], "not a pipe"),
        (&["capture", "new.pcapng", HEALTHY, "--", "true"], "unexpected argument"),
        (&["--java-agent", "agent.jar", HEALTHY], "unexpected argument"),
        (&["--record", "new.pcapng", "--", "true"], "unexpected argument"),
        (
            &["--json", "capture", "new.pcapng", "--", "true"],
            "Put options after the command",
        ),
        (&["report"], "<FILE>"),
        (&["-", "-"], "only once"),
        (&["a\x1b[2J"], "a\u{fffd}[2J cannot be read"),
        (&["-"], "The standard input cannot be read: it is empty"),
    ] {
        let (status, out, error) = run(arguments);
        assert!(
            status == 2 && out.is_empty() && error.contains(words),
            "{arguments:?}: {status}\n{error}"
        );
    }
}

#[test]
fn a_pipe_is_read_like_a_file() {
    let mut child = start(&["-"]);
    feed(&mut child, TROUBLE);
    assert_eq!(end(child), run(&[TROUBLE]));
}

#[test]
fn a_reader_that_has_left_is_no_error() {
    for arguments in [
        &["--check", "-"][..],
        &["--check", "--json", "-"],
        &["--check", "--follow", "-"],
    ] {
        let mut child = start(arguments);
        drop(child.stdout.take());
        feed(&mut child, TROUBLE);
        assert_eq!(end(child), (1, String::new(), String::new()), "{arguments:?}");
    }
}

#[test]
fn follow_tells_a_trouble_while_the_capture_runs_and_ctrl_c_prints_the_report() {
    let mut child = start(&["--follow", "--check", "-"]);
    let report = report(TROUBLE);
    feed(&mut child, TROUBLE);
    // The capture has written half a packet, and stays open.
    let mut capture = child.stdin.take().expect("it is piped");
    capture.write_all(&[0; 7]).expect("the command reads it");
    let mut out = BufReader::new(child.stdout.take().expect("it is piped"));
    let is_told = out
        .by_ref()
        .lines()
        .map_while(Result::ok)
        .any(|line| line.contains(&*report.problems[0].text));
    assert!(is_told);
    let interrupted = Command::new("sh")
        .args(["-c", &format!("kill -INT {}", child.id())])
        .status();
    assert!(interrupted.is_ok_and(|status| status.success()));
    let rest = std::io::read_to_string(out).expect("it is text");
    assert!(rest.ends_with(&report.to_string()), "{rest}");
    assert_eq!(end(child).0, 1);
}

#[test]
fn the_verdict_is_about_the_whole_capture_even_if_nobody_reads_the_news() {
    const RECOVERS: &str = "captures/ok/log-kafka-4.4.pcap";
    let mut child = start(&["--follow", "--check", "--json", "-"]);
    drop(child.stderr.take());
    feed(&mut child, RECOVERS);
    let (status, out, _) = end(child);
    assert_eq!((status, out), (0, run(&["--json", RECOVERS]).1));

    let mut child = start(&["--follow", "--check", "-"]);
    drop(child.stdout.take());
    feed(&mut child, RECOVERS);
    assert_eq!(end(child).0, 0);
}

#[test]
fn follow_leaves_a_running_capture_if_nobody_gets_a_verdict() {
    let mut child = start(&["--follow", "-"]);
    drop(child.stdout.take());
    let mut capture = child.stdin.take().expect("it is piped");
    // The command may leave before it has read all.
    let _ = capture.write_all(&fs::read(TROUBLE).expect("it is bundled"));
    assert_eq!(end(child), (0, String::new(), String::new()));
}

#[test]
fn follow_leaves_json_alone() {
    let (_, out, error) = run(&["--follow", "--json", TROUBLE]);
    assert_eq!(out, run(&["--json", TROUBLE]).1);
    assert!(error.contains("Two brokers have node.id 1"), "{error}");
}

#[test]
fn secrets_that_cannot_be_used_get_the_remedy() {
    for (files, words) in [
        (&[WITH_SECRETS][..], "Install it with the plugin"),
        (&[WITH_SECRETS; 2], "mergecap"),
    ] {
        let report = Report::from_json(run(&[&["--json"], files].concat()).1.as_bytes()).expect("it is JSON");
        assert_eq!(
            (report.verdict, report.not_read[0].reason),
            (Verdict::Incomplete, NotReadReason::Encrypted)
        );
        assert!(report.not_read[0].remedy.contains(words), "{report}");
    }
}
