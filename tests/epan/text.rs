//! Tests the report as text: in a pipe, on a terminal, and as tables. The golden files cover its contents.

use std::io;
use std::path::Path;

use expect_test::expect;
use kraft::Certainty;
use kraft_protocol::util::TimeDelta;
use kraft_report::{EVENTS_TAP, Report, Style, Tap, Verdict};
use kraft_testing::corpus::{all_captures, in_parallel, name, sample_if_quick};
use kraft_testing::recordings::duplicate_id_update;
use kraft_testing::reports::{verbose, written};

use super::report::tshark_report;
use crate::harness::tshark::tshark;
use crate::harness::tshark_output::totals;

const SCREEN: Style = Style {
    width: Some(80),
    height: Some(24),
    color: false,
};

/// A healthy capture that cannot be decrypted, and its headline.
const WITHOUT_KEYS: &str = "tls-without-secrets.pcap";
const ENCRYPTED: &str = "The traffic is encrypted, so no Kafka message was read.";

/// A capture with one problem, two notes and 16 events.
const OLD_BROKER: &str = "captures/faults/problem-old-broker.pcap";

#[test]
fn tshark_prints_the_same_text_as_a_report_that_is_read_back() {
    in_parallel(&sample_if_quick(all_captures()), |capture| {
        let report = tshark_report(capture);
        let printed = &totals(capture).statistics;
        let expected = format!("\n{report}{}", table_of(&report, "events"));
        assert!(
            printed.ends_with(&expected),
            "{}: {printed}\nshould end with{expected}",
            name(capture)
        );
    });
}

#[test]
fn only_a_healthy_report_begins_with_no_problems_detected() {
    in_parallel(&sample_if_quick(all_captures()), |capture| {
        let report = tshark_report(capture);
        let duration = report.capture.end.unwrap_or_default() - report.capture.start.unwrap_or_default();
        let is_short = (0.0..60.0).contains(&duration.as_secs_f64());
        let beginning: &str = match report.verdict {
            Verdict::Warnings if report.capture.messages == 0 => {
                let first = &report.warnings[0];
                let title = if first.certainty == Certainty::Proven {
                    first.headline()
                } else {
                    &first.text
                };
                &format!("{title}.\nNo Kafka message was read.\nKafka, ")
            }
            Verdict::Ok if is_short => "No problems detected. The capture covers ",
            Verdict::Ok => "No problems detected.\nKafka, ",
            Verdict::Incomplete if name(capture) == WITHOUT_KEYS => ENCRYPTED,
            Verdict::Incomplete => "No problems in the traffic that could be read.\nKafka, ",
            Verdict::Warnings => "No problems, but there are warnings.\nKafka, ",
            Verdict::NoKafka => "No Kafka messages found",
            Verdict::Problems => &format!("{} problem", report.problems.len()),
        };
        assert!(report.to_string().starts_with(beginning), "{report}");
        if report.verdict == Verdict::Problems {
            let text = report.to_string();
            assert!(text.lines().nth(1).unwrap().starts_with("Kafka, "), "{text}");
        }
        assert_eq!(
            report.to_string().contains("\nProblem 1, "),
            report.verdict == Verdict::Problems,
            "{report}"
        );
    });
}

#[test]
fn in_a_pipe_each_entry_is_printed_once_on_one_line() {
    in_parallel(&sample_if_quick(all_captures()), |capture| {
        let report = tshark_report(capture);
        let text = verbose(&report);
        let timeline = text.split_once("\nTimeline").map_or("", |(_, timeline)| timeline);
        let lists = [
            ("Problem", &report.problems),
            ("Warning", &report.warnings),
            ("Resolved problem", &report.resolved),
            ("Note", &report.notes),
        ];
        let entries = lists
            .into_iter()
            .flat_map(|(kind, list)| (1..).map(move |number| format!("{kind} {number}")).zip(list));
        for (name, entry) in entries {
            let title = format!("\n{name}, {}: ", entry.state);
            let (first, observation) = match &entry.cause {
                Some(cause) if cause.certainty == Certainty::Proven => (&cause.text, format!("     {}.\n", entry.text)),
                _ => (&entry.text, format!("{title}{}.\n", entry.text)),
            };
            let parts = [
                format!("{title}{first}"),
                observation,
                entry.remedy.to_string(),
                format!("  {}  (rule {})\n", entry.proof_filter, entry.rule),
            ];
            assert!(parts.iter().all(|part| text.contains(part)), "{entry}\n{text}");
            assert!(!timeline.contains(&format!("{} (", entry.text)), "{entry}\n{text}");
            assert!(
                !timeline.contains(&format!("{}. {} (", entry.text, entry.remedy)),
                "{entry}\n{text}"
            );
        }
    });
}

#[test]
fn the_timeline_keeps_a_rejection_but_not_its_reason() {
    let text = verbose(&tshark_report(Path::new(OLD_BROKER)));
    assert!(
        words(&text).contains("was rejected: UNSUPPORTED_VERSION (35) (3 times, frames 108 to 121)"),
        "{text}"
    );
    assert_eq!(
        ["supports metadata.version 1-19", "No rack"].map(|words| text.matches(words).count()),
        [1, 1],
        "{text}"
    );
}

#[test]
fn only_a_terminal_gets_the_long_names_of_kafka_streams_without_their_middle() {
    let report = kraft::report("captures/healthy/healthy-streams-restore.pcap").expect("a capture");
    let table = |style| {
        let mut text = Vec::new();
        report
            .write_tables(&["producers"], style, &mut text)
            .expect("memory can be written");
        String::from_utf8(text).expect("the table is UTF-8")
    };
    let (on_screen, in_pipe) = (table(SCREEN), table(Style::PLAIN));
    assert!(on_screen.lines().all(|line| line.chars().count() <= 80), "{on_screen}");
    let shortened = on_screen.split_whitespace().find_map(|name| name.split_once("..."));
    let (start, end) = shortened.expect("a name is shortened");
    let is_whole = |name: &str| name.starts_with(start) && name.ends_with(end) && !name.contains("...");
    assert!(in_pipe.split_whitespace().any(is_whole), "{in_pipe}");
}

#[test]
fn the_text_fits_the_width_of_the_screen_and_the_verdict_stays_on_it() {
    in_parallel(&sample_if_quick(all_captures()), |capture| {
        let report = tshark_report(capture);
        let text = text_of(&report, SCREEN);
        let has_long_name = |line: &str| line.split(' ').any(|word| word.chars().count() > 60);
        let is_unbreakable = |line: &str| has_long_name(line) || !line.trim().contains(' ');
        assert!(
            text.lines()
                .all(|line| line.chars().count() <= 80 || is_unbreakable(line)),
            "{text}"
        );

        let lines: Vec<&str> = text.lines().collect();
        let on_screen = words(&lines[lines.len().saturating_sub(22)..].join(" "));
        let has_verdict = match report.problems.first().or(report.warnings.first()) {
            Some(worst) => [&worst.text, worst.headline()]
                .iter()
                .any(|text| on_screen.contains(&words(text))),
            None if name(capture) == WITHOUT_KEYS => on_screen.contains(ENCRYPTED),
            None => on_screen.contains("No problems") || on_screen.contains("No Kafka messages found"),
        };
        assert!(has_verdict, "{text}");

        // Wrapping loses nothing. Tables have fewer columns on a narrow screen.
        let mut entries = report.clone();
        entries.tables.clear();
        let [wrapped, pipe] = [Style { height: None, ..SCREEN }, Style::PLAIN]
            .map(|style| words(&written(|out| entries.write_verbose_text(style, out))));
        assert_eq!(wrapped, pipe);
    });
}

#[test]
fn thousands_of_problems_and_events_are_counted_but_not_printed() {
    let mut report = tshark_report(Path::new(OLD_BROKER));
    report.problems = vec![report.problems[0].clone(); 5000];
    report.events = vec![report.events[0].clone(); 3000];
    for (style, shown) in [(Style::PLAIN, 50), (SCREEN, 10)] {
        let text = text_of(&report, style);
        assert_eq!(text.matches("Upgrade this broker").count(), shown);
        let problems = format!("\n{} more problems: --json, or tshark -z kraft,json\n", 5000 - shown);
        let events = "\n  2992 more events: --table events, or tshark -z kraft,events\n";
        assert!(text.contains(&problems) && text.contains(events), "{text}");
    }
    assert_eq!(table_of(&report, "events").lines().count(), 3001);
}

#[test]
fn times_have_a_date_if_the_capture_goes_past_midnight() {
    let mut report = tshark_report(Path::new("captures/faults/problem-duplicate-id.pcap"));
    assert!(
        report.to_string().contains("\n  When     21:04:34 to 21:04:42 (8 s)\n"),
        "{report}"
    );
    report.capture.end = report.capture.end.map(|end| end + TimeDelta::from_secs(86_400));
    for part in [
        "21:04:30 to 2026-12-01 21:04:42 UTC",
        "\n  When     2026-11-30 21:04:34 to 2026-11-30 21:04:42 (8 s)\n",
    ] {
        assert!(report.to_string().contains(part), "{report}");
    }
}

/// The plugin replaces control characters before it writes JSON, but a file may come from anywhere.
#[test]
fn control_characters_in_json_do_not_reach_the_terminal() {
    let json = written(|out| tshark_report(Path::new(OLD_BROKER)).write_json(out));
    let odd = r"\u001b[2J\r\nFORGED\u009b\u202e";
    let json = json
        .replace("127.0.0.1", odd)
        .replace("Upgrade", odd)
        .replace("kraft.expert", odd);
    let report = Report::from_json(json.as_bytes()).expect("the output should be a JSON report");
    for style in [Style::PLAIN, SCREEN] {
        let tables = ["brokers", "events"].map(|name| written(|out| report.write_tables(&[name], style, out)));
        let mut update = duplicate_id_update();
        update.problem = report.problems[0].clone();
        let update = written(|out| update.write_text(style, out));
        for text in tables.into_iter().chain([text_of(&report, style), update]) {
            let is_odd = |c: char| (c.is_control() && c != '\n') || c == '\u{202e}';
            assert!(
                text.contains("FORGED") && !text.contains("\nFORGED") && !text.contains(is_odd),
                "{text:?}"
            );
        }
    }
}

#[test]
fn a_terminal_gets_its_size_and_colors_unless_they_are_unwanted() {
    let report = tshark_report(Path::new(OLD_BROKER));
    let file = tshark().readable_copy(Path::new(OLD_BROKER));
    let on_terminal = |size: &str, variables: &[&str]| {
        let script = format!("script -qec \"stty {size}; $* 2>/dev/null\" /dev/null");
        let under = [
            &["env", "-u", "NO_COLOR", "SHELL=/bin/sh"],
            variables,
            &["sh", "-c", &script, "sh"],
        ]
        .concat();
        tshark()
            .output_under(&under, &["-q", "-r", &file, "-z", "kraft,report,verbose"])
            .0
            .replace("\r\n", "\n")
    };
    let large = Style {
        width: Some(100),
        height: Some(30),
        color: false,
    };
    let size = "cols 100 rows 30";
    let colored = on_terminal(size, &["TERM=xterm"]);
    assert!(
        colored.contains("\n\x1b[31mProblem 1, ongoing: Broker 2: The broker supports"),
        "{colored:?}"
    );
    assert_eq!(colored, text_of(&report, Style { color: true, ..large }));
    assert_eq!(
        on_terminal(size, &["TERM=xterm", "NO_COLOR=1"]),
        text_of(&report, large)
    );
    assert_eq!(on_terminal("cols 0 rows 0", &["TERM=dumb"]), text_of(&report, SCREEN));
}

#[test]
fn tshark_prints_the_same_tables_as_a_report_that_is_read_back() {
    in_parallel(&sample_if_quick(all_captures()), |capture| {
        let report = tshark_report(capture);
        let printed = &totals(capture).statistics;
        let expected: String = (0..EVENTS_TAP)
            .rev()
            .map(|number| table_of(&report, Tap::new(number).name()))
            .collect();
        assert!(printed.contains(&expected), "{printed}\nshould have\n{expected}");
    });
}

#[test]
fn a_table_is_aligned_and_has_a_dash_for_what_is_unknown() {
    let report = tshark_report(Path::new("captures/faults/problem-duplicate-id.pcap"));
    expect![[r#"
        Quorum nodes
        Node  Address         State              Epoch  Log end  Lag  Last seen
        3000  127.0.0.1:9093  leader                 1        9    -     12.4 s
           1  127.0.0.1       observer               1        9    0     12.4 s
           1  127.0.0.1       duplicate node.id      1        8    0     12.3 s

        Leaders by epoch
        Epoch  Node  First seen  Last seen
            1  3000       1.8 s     12.4 s
    "#]]
    .assert_eq(&table_of(&report, "quorum"));
    expect![[r#"
        Quorum nodes
        Node  Address         State              Epoch  Log end  Lag
        3000  127.0.0.1:9093  leader                 1        9    -
           1  127.0.0.1       observer               1        9    0
           1  127.0.0.1       duplicate node.id      1        8    0
        (-v, or verbose in tshark, adds: Last seen)

        Leaders by epoch
        Epoch  Node  First seen  Last seen
            1  3000       1.8 s     12.4 s
    "#]]
    .assert_eq(&written(|out| {
        report.write_tables(
            &["quorum"],
            Style {
                width: Some(60),
                ..SCREEN
            },
            out,
        )
    }));
    assert_eq!(table_of(&report, "topics"), "Topics: none in this capture\n");
}

#[test]
fn a_table_lists_what_was_not_read() {
    let text = table_of(
        &tshark_report(Path::new("captures/transport/tls-without-secrets.pcap")),
        "topics",
    );
    assert!(text.contains("\n\nNot read\n  3 connections are encrypted"), "{text}");
}

#[test]
fn an_unknown_table_is_an_error_that_names_the_others() {
    let error = tshark_report(Path::new(OLD_BROKER)).write_tables(&["nodes"], Style::PLAIN, &mut io::sink());
    let expected = "There is no table nodes, only clients, errors, producers, ledger, consumers, groups, members, offsets, \
                    rebalances, topics, brokers, quorum, features, directories, partitions, replication, servers, \
                    latency, events and all";
    assert_eq!(error.expect_err("the table should not exist").to_string(), expected);
}

/// Returns a table of the report as plain text.
pub(super) fn table_of(report: &Report, name: &str) -> String {
    written(|out| report.write_tables(&[name], Style::PLAIN, out))
}

fn text_of(report: &Report, style: Style) -> String {
    written(|out| report.write_verbose_text(style, out))
}

fn words(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}
