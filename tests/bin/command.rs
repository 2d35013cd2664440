//! Tests the command `kraftshark` on a machine without tshark.

use std::fs;
use std::io::Write;
use std::process::Child;

use kraft::Report;

use crate::harness::command::{Outcome, read_line, run, send_signal, start, wait_for};

const WITH_PROBLEM: &str = "captures/faults/problem-duplicate-id.pcap";

const HEALTHY: &str = "captures/healthy/v4-kafka-4.4.pcap";

/// Writes the capture at `path` to the command's standard input.
fn feed(child: &mut Child, path: &str) {
    let capture = fs::read(path).expect("the bundled capture should be readable");
    child
        .stdin
        .as_mut()
        .expect("the stream should be piped")
        .write_all(&capture)
        .expect("the command should read its input");
}

fn report(path: &str) -> Report {
    kraft::report(path).expect("the bundled capture should be readable")
}

#[test]
fn the_command_prints_the_same_report_as_the_library() {
    let report = report(WITH_PROBLEM);
    let mut json = Vec::new();
    let mut table = Vec::new();
    assert_eq!(
        run(&[WITH_PROBLEM]),
        Outcome {
            stdout: report.to_string(),
            ..Outcome::silent(0)
        }
    );
    report.write_json(&mut json).expect("writing to a Vec should not fail");
    assert_eq!(run(&["--json", WITH_PROBLEM]).stdout.as_bytes(), json);
    let mut page = Vec::new();
    let masked = kraft::Reader::new()
        .file(WITH_PROBLEM)
        .mask()
        .report()
        .expect("the bundled capture should be readable");
    masked.write_html(&mut page).expect("writing to a Vec should not fail");
    assert_eq!(run(&["--html", "--mask", WITH_PROBLEM]).stdout.as_bytes(), page);
    report
        .write_tables(&["brokers"], kraft::Style::PLAIN, &mut table)
        .expect("the table should exist");
    assert_eq!(run(&["--table", "brokers", WITH_PROBLEM]).stdout.as_bytes(), table);
}

#[test]
fn quiet_leaves_out_the_overview() {
    let whole = run(&["-v", WITH_PROBLEM]).stdout;
    let (verdict, _) = whole.split_once("\nOverview. ").expect("a report has an overview");
    assert_eq!(run(&["--quiet", WITH_PROBLEM]).stdout, verdict);
}

#[test]
fn several_tables_are_printed_in_the_given_order_and_all_omits_empty_ones() {
    let titles = |arguments: &[&str]| -> Vec<String> {
        let text = run(&[arguments, &[WITH_PROBLEM]].concat()).stdout;
        text.split("\n\n")
            .filter_map(|section| Some(section.lines().next()?.to_owned()))
            .collect()
    };
    assert_eq!(
        titles(&["--table", "topics", "--table", "brokers,topics"]),
        ["Topics: none in this capture", "Brokers"]
    );
    assert_eq!(
        titles(&["--table", "all"])[..4],
        ["Clients", "Errors", "Brokers", "Quorum nodes"]
    );
}

#[test]
fn report_is_the_default_command() {
    assert_eq!(run(&["report", WITH_PROBLEM]), run(&[WITH_PROBLEM]));
    assert_eq!(
        run(&["report", "--check", "--json", WITH_PROBLEM]),
        run(&["--check", "--json", WITH_PROBLEM])
    );
}

#[test]
fn the_exit_status_reflects_the_verdict_only_with_check() {
    let files = [
        HEALTHY,
        WITH_PROBLEM,
        "README.md",
        "captures/transport/tls-without-secrets.pcap",
        "captures/transport/http-on-9093.pcap",
    ];
    assert_eq!(files.map(|file| run(&["--check", file]).status), [0, 1, 2, 3, 3]);
    assert_eq!(files.map(|file| run(&[file]).status), [0, 0, 2, 0, 0]);
}

#[test]
fn wrong_usage_says_what_is_wrong_and_prints_no_report() {
    for (arguments, expected_text) in [
        (&[][..], "Usage: kraftshark"),
        (&["--table", "broker", HEALTHY], "brokers"),
        (&["--table", "brokers", "--html", HEALTHY], "cannot be used with"),
        (
            &["recods", "--direction", "fetch", HEALTHY],
            "Did you mean kraftshark records?",
        ),
        (&["topics", HEALTHY], "Did you mean kraftshark --table topics?"),
        (&["-r", HEALTHY], "kraftshark FILE"),
        (&["--check", "strict", HEALTHY], "--check=strict"),
        (
            &["records", "-t", "oders", "captures/records/shop.pcap"],
            "Similar: orders",
        ),
        (
            &["messages", "-t", "oders", "captures/records/shop.pcap"],
            "Similar: orders",
        ),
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
        let Outcome { status, stdout, stderr } = run(arguments);
        assert!(
            status == 2 && stdout.is_empty() && stderr.contains(expected_text),
            "{arguments:?}: {status}\n{stderr}"
        );
    }
}

#[test]
fn a_pipe_is_read_like_a_file() {
    let mut child = start(&["-"]);
    feed(&mut child, WITH_PROBLEM);
    assert_eq!(wait_for(child), run(&[WITH_PROBLEM]));
}

#[test]
fn a_closed_stdout_is_not_an_error() {
    for arguments in [
        &["--check", "-"][..],
        &["--check", "--json", "-"],
        &["--check", "--follow", "-"],
    ] {
        let mut child = start(arguments);
        drop(child.stdout.take());
        feed(&mut child, WITH_PROBLEM);
        assert_eq!(wait_for(child), Outcome::silent(1), "{arguments:?}");
    }
}

#[test]
fn follow_prints_a_problem_during_the_capture_and_ctrl_c_prints_the_report() {
    let mut child = start(&["--follow", "--check", "-"]);
    let report = report(WITH_PROBLEM);
    feed(&mut child, WITH_PROBLEM);
    // The capture has written half a packet, and stays open.
    let mut capture = child.stdin.take().expect("the stream should be piped");
    capture.write_all(&[0; 7]).expect("the command should read its input");
    // The number of attempts, at the end of the line, depends on when the command polls for updates.
    let line = read_line(&mut child);
    assert!(
        line.starts_with("Incident 1 opened, ongoing: Broker 1 got DUPLICATE_BROKER_REGISTRATION (101)"),
        "{line}"
    );
    assert!(send_signal(child.id(), "INT"));
    let Outcome { status, stdout, .. } = wait_for(child);
    assert!(stdout.ends_with(&report.to_string()), "{stdout}");
    assert_eq!(status, 1);
}

#[test]
#[cfg(target_os = "linux")]
fn reading_a_pipe_survives_a_hangup_under_nohup() {
    use std::process::{Command, Stdio};

    let mut command = Command::new("nohup");
    command.args([env!("CARGO_BIN_EXE_kraftshark"), "--follow", "-"]);
    command
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut child = command.spawn().expect("nohup should be installed");
    feed(&mut child, WITH_PROBLEM);
    read_line(&mut child);

    // If the hangup counted as an interrupt, the second signal would end the command without a report.
    let _capture = child.stdin.take();
    assert!(send_signal(child.id(), "HUP") && send_signal(child.id(), "INT"));
    let outcome = wait_for(child);
    assert!(
        outcome.stdout.ends_with(&report(WITH_PROBLEM).to_string()),
        "{outcome:?}"
    );
}

#[test]
fn the_verdict_covers_the_whole_capture_even_if_nobody_reads_the_updates() {
    const RECOVERS: &str = "captures/faults/problem-controller-down.pcap";
    let mut child = start(&["--follow", "--check", "--json", "-"]);
    drop(child.stderr.take());
    feed(&mut child, RECOVERS);
    let Outcome { status, stdout, .. } = wait_for(child);
    assert_eq!((status, stdout), (0, run(&["--json", RECOVERS]).stdout));

    let mut child = start(&["--follow", "--check", "-"]);
    drop(child.stdout.take());
    feed(&mut child, RECOVERS);
    assert_eq!(wait_for(child).status, 0);
}

#[test]
fn follow_exits_early_if_stdout_is_closed_and_check_is_off() {
    let mut child = start(&["--follow", "-"]);
    drop(child.stdout.take());
    let mut capture = child.stdin.take().expect("the stream should be piped");
    // The command may exit before it has read everything.
    let _ = capture.write_all(&fs::read(WITH_PROBLEM).expect("the bundled capture should be readable"));
    assert_eq!(wait_for(child), Outcome::silent(0));
}

#[test]
fn follow_does_not_change_the_json_output() {
    let Outcome { stdout, stderr, .. } = run(&["--follow", "--json", WITH_PROBLEM]);
    assert_eq!(stdout, run(&["--json", WITH_PROBLEM]).stdout);
    assert!(
        stderr.contains("have node.id 1: 127.0.0.1:19092 and 127.0.0.1:19094.\n"),
        "{stderr}"
    );
    assert_eq!(stderr.matches("Incident ").count(), 1, "{stderr}");
}

#[test]
fn a_warning_does_not_pass_the_check_without_kafka_messages() {
    let outcome = wait_for(start(&["--check", "captures/faults/tls-rejected-on-9090.pcap"]));
    assert!(outcome.stdout.contains("\nWarning 1, ongoing: "), "{}", outcome.stdout);
    assert_eq!(outcome.status, 3);
}
