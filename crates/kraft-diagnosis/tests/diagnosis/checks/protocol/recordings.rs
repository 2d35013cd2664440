//! Tests the protocol checks with the recordings in `captures/protocol`.

use std::fs;

use kraft_diagnosis::ComponentKind;
use kraft_report::{NotReadReason, Report, Verdict};
use kraft_testing::files::in_repository;
use kraft_testing::frames::{frames, pcap};
use kraft_testing::scenes::protocol::{
    ACCEPTED, Conversation, MISTAKES, all_entries, assert_no_violation, assert_only_problem, is_violation, not_read,
    path_of, produce_request, produce_response, report_of, rules, to_json, valid_batch, with_end, with_snap_length,
};

const TOPIC_AUTHORIZATION_FAILED: i16 = 29;

#[test]
fn each_recording_of_the_folder_is_tested() {
    let folder = fs::read_dir(in_repository("captures/protocol")).expect("the folder should exist");
    assert_eq!(folder.count(), MISTAKES.len() + ACCEPTED.len());
}

#[test]
fn each_mistake_is_the_first_entry_and_names_its_sender() {
    for mistake in MISTAKES {
        let report = recorded_report(mistake.name);
        // The Java client tolerates null records.
        let list = match mistake.rule {
            "null_records_fetched" => &report.warnings,
            _ => &report.problems,
        };
        let entry = list.first().unwrap_or_else(|| panic!("{}: {report}", mistake.name));
        assert_eq!(entry.rule, mistake.rule, "{report}");
        assert!(entry.text.contains(mistake.words), "{report}");
        assert!(list.iter().all(is_violation), "{report}");

        let from_address = entry.text.strip_prefix("Broker 1 on ").unwrap_or(&entry.text);
        let sender = from_address.split(' ').next().unwrap_or_default();
        if mistake.name.starts_with("resp-") {
            assert_eq!(entry.component.kind, ComponentKind::Endpoint, "{report}");
            assert!(entry.component.name.ends_with(&format!(" to {sender}")), "{report}");
        } else {
            assert_eq!(entry.component.kind, ComponentKind::Client, "{report}");
            assert!(entry.component.name.starts_with("mine"), "{report}");
            assert!(entry.text.starts_with("Client mine "), "{report}");
        }
    }
}

#[test]
fn no_entry_guesses_at_what_a_violation_explains() {
    const GUESSES: [&str; 6] = ["sasl", "a key", "hang", "quota", "throttl", "has failed"];

    for mistake in MISTAKES {
        let report = recorded_report(mistake.name);
        let entries = all_entries(&report).into_iter();
        for entry in entries.filter(|entry| !is_violation(entry)) {
            let cause = entry.cause.as_ref().map_or("", |cause| &*cause.text);
            let words = format!("{} {cause} {}", entry.text, entry.remedy).to_lowercase();
            assert!(!GUESSES.iter().any(|guess| words.contains(guess)), "{report}");
        }
    }
}

#[test]
fn the_reaction_of_the_peer_is_folded_under_the_violation() {
    for (name, symptom, reaction) in [
        ("two-batches", "requests_rejected", "INVALID_RECORD"),
        ("crc-ieee", "requests_rejected", "CORRUPT_MESSAGE"),
        ("version-too-new", "closed_early", "closes the connection"),
        ("null-records", "no_first_response", "never responds"),
    ] {
        let report = recorded_report(name);
        assert_eq!(rules(&report.problems[0].related), [symptom], "{report}");
        assert!(report.problems[0].remedy.contains(reaction), "{report}");
    }
}

#[test]
fn a_batch_that_kafka_stores_is_not_called_rejected() {
    let report = recorded_report("offset-deltas-zero");
    assert!(report.problems[0].remedy.contains("Kafka stores"), "{report}");
    assert_eq!(report.capture.records_produced, Some(3));
}

#[test]
fn deviations_that_peers_accept_are_no_trouble() {
    for name in ACCEPTED {
        let report = recorded_report(name);
        assert_eq!(report.verdict, Verdict::Ok, "{name}: {report}");
        assert_no_violation(&report, name);
    }
}

#[test]
fn the_values_of_a_malformed_message_are_no_evidence() {
    let report_without = |missing: usize| {
        let mut conversation = Conversation::new();
        conversation.request(&produce_request(1, -1, valid_batch(1)));
        conversation.respond(&with_end(
            &produce_response(1, TOPIC_AUTHORIZATION_FAILED),
            missing,
            &[],
        ));
        conversation.report()
    };

    let whole = report_without(0);
    assert!(whole.to_string().contains("TOPIC_AUTHORIZATION_FAILED"), "{whole}");
    assert_eq!(whole.tables["clients"][0]["errors"], 1);

    let malformed = report_without(2);
    assert_only_problem(&malformed, "malformed_response", "Throttle Time");
    assert_eq!(malformed.tables["clients"][0]["errors"], 0);
    assert!(
        !to_json(&malformed).contains("TOPIC_AUTHORIZATION_FAILED"),
        "{malformed}"
    );
}

#[test]
fn the_records_of_a_malformed_request_are_not_counted() {
    const TOPIC_COUNT_END: usize = 28;

    let mut request = produce_request(2, -1, valid_batch(2));
    request[TOPIC_COUNT_END] = 2;
    let mut conversation = Conversation::new();
    conversation.produce(1, valid_batch(1), 0);
    conversation.request(&request);

    let report = conversation.report();
    assert_only_problem(&report, "malformed_request", "Produce v7");
    assert_eq!(report.capture.records_produced, Some(1));
    assert_eq!(report.tables["producers"][0]["sent"], 1);
}

#[test]
fn no_missing_packet_and_no_late_start_leads_to_an_accusation() {
    for name in ACCEPTED {
        let all = frames(path_of(name));
        for index in 0..all.len() {
            let without_one = [&all[..index], &all[index + 1..]].concat();
            assert_no_violation(&report_of(&pcap(&without_one)), &format!("{name} without {index}"));
            assert_no_violation(&report_of(&pcap(&all[index..])), &format!("{name} from {index}"));
        }
    }
}

#[test]
fn packets_that_a_snap_length_has_cut_are_not_read() {
    for name in ACCEPTED {
        for length in [72, 96, 160] {
            let report = report_of(&with_snap_length(&frames(path_of(name)), length));
            assert_no_violation(&report, name);
            assert!(
                not_read(&report).contains(&NotReadReason::PacketsCut),
                "{name}: {report}"
            );
        }
    }
}

fn recorded_report(name: &str) -> Report {
    kraft_capture::report(path_of(name)).expect("the capture should be readable")
}
