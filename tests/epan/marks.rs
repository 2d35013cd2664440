//! The problems and warnings of the report on their packets: `kraft.problem`, `kraft.warning`, expert items and Info.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::Duration;

use kraft_testing::capture_writer::{CaptureWriter, End};
use kraft_testing::corpus::{all_captures, in_parallel, name, sample, sample_if_quick};
use kraft_testing::produce;
use kraft_testing::recordings::filtered_frames;
use serde_json::json;

use crate::harness::tshark::tshark;

const DUPLICATE_ID: &str = "captures/faults/problem-duplicate-id.pcap";
/// A consumer is stuck. No single message shows that, so the first pass has no expert item for it.
const POISON_PILL: &str = "captures/faults/report-poison-pill.pcap";

fn readable(path: &str) -> String {
    tshark().readable_copy(Path::new(path))
}

/// The values of a field in the second pass, by frame.
fn values(file: &str, filter: &str, field: &str) -> BTreeMap<u32, String> {
    let printed = tshark().run(&["-2nr", file, "-Y", filter, "-Tfields", "-eframe.number", "-e", field]);
    let rows = printed.lines().filter_map(|line| line.split_once('\t'));
    rows.map(|(frame, value)| (frame.parse().expect("a frame number"), value.to_owned()))
        .collect()
}

fn frames(file: &str, filter: &str) -> Vec<u32> {
    values(file, filter, "frame.len").into_keys().collect()
}

#[test]
fn each_event_is_in_its_frame_and_replaces_info_while_the_filter_selects_events() {
    for capture in [DUPLICATE_ID, "captures/faults/clients-wrong-address.pcap"] {
        let file = readable(capture);
        let events = super::report::read(&["-r", &file, "-z", "kraft,json"]).events;
        let timeline = values(&file, "kraft.event", "_ws.col.Info");
        let expected = BTreeSet::from_iter(events.iter().map(|event| event.frame));
        assert!(!expected.is_empty() && timeline.keys().eq(&expected), "{timeline:?}");

        let usual = values(&file, "frame", "_ws.col.Info");
        for event in &events {
            let start = &event.text[..event.summary_length.unwrap_or(usize::MAX).min(30)];
            assert!(timeline[&event.frame].contains(start), "{timeline:?} lacks {start}");
            assert_ne!(timeline[&event.frame], usual[&event.frame]);
        }
    }
}

#[test]
fn the_proof_of_each_entry_has_its_number_and_severity_and_no_other_number_occurs() {
    in_parallel(&sample_if_quick(sample(all_captures(), 0)), |capture| {
        let file = tshark().readable_copy(capture);
        let report = super::report::read(&["-r", &file, "-z", "kraft,json"]);
        for (field, severity, entries) in [
            ("kraft.problem", "Error", report.problems),
            ("kraft.warning", "Warning", report.warnings),
        ] {
            let mut marked: BTreeMap<usize, BTreeSet<u32>> = BTreeMap::new();
            for (frame, numbers) in values(
                &file,
                &format!("{field} and _ws.expert.severity >= \"{severity}\""),
                field,
            ) {
                for number in numbers.split(',') {
                    marked
                        .entry(number.parse().expect("a number"))
                        .or_default()
                        .insert(frame);
                }
            }
            assert!(marked.keys().copied().eq(1..=entries.len()), "{}", name(capture));
            for (entry, frames) in entries.iter().zip(marked.values()) {
                assert!(entry.proof.iter().all(|item| frames.contains(&item.frame)), "{entry}");
                let numbers = entry.proof_filter.split(|c: char| !c.is_ascii_digit());
                let printed: BTreeSet<u32> = numbers.filter_map(|number| number.parse().ok()).collect();
                assert!((1..=5).contains(&printed.len()) && printed.is_subset(frames), "{entry}");
                // The check of a state chooses its own evidence.
                assert!(
                    entry.count.is_none() || filtered_frames(entry).iter().all(|frame| frames.contains(frame)),
                    "{entry}"
                );
            }
        }
    });
}

#[test]
fn both_halves_of_each_rejected_registration_are_marked_and_no_expert_item_is_repeated() {
    let file = readable(DUPLICATE_ID);
    let marked = frames(&file, "kraft.problem == 1");
    let rejections = values(&file, "kraft.error == 101", "kraft.response_to");
    assert_eq!(rejections.len(), 5);
    for (response, request) in rejections {
        assert!(marked.contains(&response));
        assert!(marked.contains(&request.parse().expect("a frame number")));
    }

    let explained = frames(&file, "kraft.expert.duplicate_registration");
    assert!(!explained.is_empty());
    let others: Vec<u32> = marked.into_iter().filter(|frame| !explained.contains(frame)).collect();
    assert_eq!(frames(&file, "kraft.expert.problem"), others);
}

#[test]
fn a_state_that_only_the_report_finds_is_an_expert_error_with_its_first_sentence() {
    let file = readable(POISON_PILL);
    let report = kraft::report(POISON_PILL).expect("a capture");
    let text = report.problems[0].to_string();
    let (sentence, _) = text.split_once(". ").expect("the entry has a remedy");
    let errors = tshark().run(&["-2qr", &file, "-z", "expert,error"]);
    assert!(errors.contains(&format!("KRaft  Problem 1: {sentence}.\n")), "{errors}");

    // sharkd reads a file as the GUI does.
    let [_, rows] = tshark().sharkd([
        ("load", json!({"file": file})),
        ("frames", json!({"filter": "kraft.problem"})),
    ]);
    assert_eq!(
        rows.to_string().matches("\"[Problem 1").count(),
        frames(&file, "kraft.problem").len()
    );
    assert!(
        rows.to_string()
            .contains("\"[Problem 1: The group still commits offset 3 of pill-0] OffsetCommit")
    );
}

#[test]
fn frames_without_a_kafka_message_are_marked_unless_the_protocol_is_disabled() {
    let mut writer = CaptureWriter::new();
    for client in 40_000..40_020 {
        writer.refuse(client, 9092);
        writer.pause(Duration::from_secs(2));
    }
    let file = tshark().write("marks-refused.pcap", &writer.finish());
    let resets = tshark().run(&["-2nr", &file, "-Y", "tcp.flags.reset == 1", "-Ttabs"]);
    assert_eq!(resets.matches("\t[Problem 1] 9092 ").count(), 20, "{resets}");
    assert!(
        !tshark()
            .run(&["-2Vr", &file, "--disable-protocol", "kraft"])
            .contains("Problem")
    );
}

#[test]
fn a_dns_response_that_proves_the_cause_is_marked() {
    let file = readable("captures/faults/tls-advertised-name.pcap");
    let marked = tshark().run(&["-2nr", &file, "-Y", "dns and kraft.problem == 1", "-Ttabs"]);
    let is_nxdomain = |line: &str| line.contains("\t[Problem 1] ") && line.contains("No such name");
    assert!(!marked.is_empty() && marked.lines().all(is_nxdomain), "{marked}");
}

#[test]
fn occurrences_are_marked_even_if_the_report_has_too_many_to_count() {
    const TOPIC_AUTHORIZATION_FAILED: i16 = 29;
    let mut writer = CaptureWriter::new();
    let mut connection = writer.open(40_000, 9092);
    for id in 0..1200 {
        writer.send(&mut connection, End::Client, &produce::request(9, id, "shop", 10));
        writer.send(
            &mut connection,
            End::Server,
            &produce::result(9, id, TOPIC_AUTHORIZATION_FAILED, -1),
        );
        writer.pause(Duration::from_millis(50));
    }
    let file = tshark().write("marks-many.pcap", &writer.finish());
    assert_eq!(kraft::report(&file).expect("a capture").problems[0].count, None);
    assert_eq!(frames(&file, "kraft.problem == 1").len(), 2400);
}

#[test]
fn tshark_warns_once_if_its_first_pass_is_asked_for_marks() {
    let file = readable(DUPLICATE_ID);
    let warnings = |options: &[&str]| tshark().output(&[&["-r", &file], options].concat()).1;
    let expected = |name: &str, remedy: &str| {
        format!("tshark: {name} is empty until the whole capture has been read. {remedy}.\n")
    };
    assert_eq!(
        warnings(&["-Y", "kraft.problem == 1"]),
        expected("kraft.problem", "Add the option -2")
    );
    assert_eq!(
        warnings(&["-Tfields", "-ekraft.warning"]),
        expected("kraft.warning", "Add the option -2")
    );
    assert_eq!(
        warnings(&["-2R", "kraft.problem"]),
        expected("kraft.problem", "Use -Y instead of -R")
    );
    assert_eq!(warnings(&["-2Y", "kraft.problem"]), "");
    assert_eq!(warnings(&["-V"]), "");
}

#[test]
fn packet_loss_marks_the_retransmissions_and_the_tree_says_so() {
    let file = readable("captures/faults/slow-packet-loss.pcap");
    let marked = frames(&file, "kraft.problem == 1");
    assert_eq!(marked.len(), 88);
    let repeated = "kraft.problem == 1 and (tcp.analysis.retransmission or tcp.analysis.out_of_order)";
    assert_eq!(frames(&file, repeated), marked);
    let tree = tshark().run(&["-2Vr", &file, "-Y", "kraft.problem"]);
    assert_eq!(tree.matches("[Problem 1: TCP retransmits a segment]").count(), 88);
}

#[test]
fn the_severity_that_the_user_chooses_holds_for_the_row_of_each_problem() {
    let file = readable(POISON_PILL);
    let preference = r#"uat:expert_severity:"kraft.expert.problem","Note""#;
    let lists_problem = |level| {
        tshark()
            .run(&["-o", preference, "-2qr", &file, "-z", level])
            .contains("Problem 1")
    };
    assert_eq!(["expert,note", "expert,warn"].map(lists_problem), [true, false]);
}

#[test]
fn verbose_adds_the_overview_and_may_precede_a_filter() {
    let file = readable(POISON_PILL);
    let has_overview = |option| tshark().run(&["-qr", &file, "-z", option]).contains("\nOverview");
    let options = ["kraft,report", "kraft,report,verbose", "kraft,report,verbose,tcp"];
    assert_eq!(options.map(has_overview), [false, true, true]);
}
