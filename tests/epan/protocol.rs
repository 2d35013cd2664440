//! Tests the checks of the protocol in tshark: their expert items, their report, and the preference `kraft.verify`.

use std::path::PathBuf;

use kraft_testing::corpus::in_parallel;
use kraft_testing::frames::frames_in;
use kraft_testing::scenes::protocol::{
    ACCEPTED, MISTAKES, PASSWORD, USERS, after_many_records, bare_token_capture, batch_with_wrong_records, path_of,
    with_snap_length, wrong_key_capture,
};
use serde_json::Value;

use crate::harness::command::run_with_input;
use crate::harness::tshark::tshark;

/// The report of tshark, which builds no protocol tree for it.
fn report(file: &str, options: &[&str]) -> Value {
    let json = tshark().run(&[&["-q", "-r", file, "-z", "kraft,json"], options].concat());
    serde_json::from_str(&json).expect("tshark should print JSON")
}

fn has_frame(file: &str, filter: &str) -> bool {
    !tshark().run(&["-r", file, "-Y", filter]).trim().is_empty()
}

fn mistake_paths() -> Vec<PathBuf> {
    MISTAKES.iter().map(|mistake| path_of(mistake.name)).collect()
}

#[test]
#[ignore = "slow"]
fn each_mistake_has_an_expert_item() {
    in_parallel(&mistake_paths(), |path| {
        let mistake = MISTAKES.iter().find(|mistake| path_of(mistake.name) == path);
        let filter = format!("kraft.expert.{}", mistake.expect("it is listed").expert_item);
        assert!(has_frame(&tshark().readable_copy(path), &filter), "{filter}");
    });
}

#[test]
#[ignore = "slow"]
fn accepted_deviations_have_no_expert_item_that_is_an_error() {
    in_parallel(&ACCEPTED.map(path_of), |path| {
        assert!(!has_frame(
            &tshark().readable_copy(path),
            "_ws.expert.severity == error"
        ));
    });
}

#[test]
#[ignore = "slow"]
fn tshark_reports_the_same_violations_as_the_library() {
    in_parallel(&[mistake_paths(), ACCEPTED.map(path_of).to_vec()].concat(), |path| {
        let offline = kraft::report(path).expect("the capture should be readable");
        let offline = serde_json::to_value(offline).expect("a report should be serializable");
        let in_tshark = report(&tshark().readable_copy(path), &[]);
        for key in ["verdict", "problems", "warnings", "resolved", "notes", "not_read"] {
            assert_eq!(in_tshark[key], offline[key], "{key}");
        }
        assert_eq!(
            in_tshark["capture"]["records_produced"],
            offline["capture"]["records_produced"]
        );
    });
}

#[test]
#[ignore = "slow"]
fn the_report_checks_all_records_unless_the_preference_is_off() {
    let capture = after_many_records(batch_with_wrong_records()).finish();
    let file = tshark().write("late-invalid-batch.pcap", &capture);
    assert_eq!(report(&file, &[])["problems"][0]["rule"], "invalid_batch_produced");
    let unverified = report(&file, &["-o", "kraft.verify:FALSE"]);
    assert_eq!(unverified["problems"], Value::Array(Vec::new()));
    assert!(has_frame(&file, "kraft.expert.invalid_batch"));
}

#[test]
#[ignore = "slow"]
fn the_tree_does_not_show_a_bare_token() {
    let password_in_hex = data_encoding::HEXLOWER.encode(PASSWORD.as_bytes());
    for (index, user) in USERS.into_iter().enumerate() {
        let file = tshark().write(&format!("bare-token-{index}.pcap"), &bare_token_capture(user));
        let tree = tshark().run(&["-r", &file, "-O", "kraft"]);
        assert!(tree.contains("bare SASL token"), "{tree}");
        assert!(!tree.contains(PASSWORD) && !tree.contains(&password_in_hex), "{tree}");
    }
}

#[test]
#[ignore = "slow"]
fn a_token_in_a_request_with_the_wrong_api_key_is_not_shown() {
    for key in 0..95 {
        let lines = run_with_input(&["messages", "-"], &wrong_key_capture(key)).stdout;
        assert!(lines.contains(&format!(r#""api_key":{key},"#)), "{lines}");
        assert!(!lines.contains(PASSWORD), "{lines}");
    }
    let file = tshark().write("wrong-key.pcap", &wrong_key_capture(37));
    for passes in ["-n", "-2n"] {
        let tree = tshark().run(&[passes, "-r", &file, "-O", "kraft"]);
        assert!(tree.contains("CreatePartitions v1 Request"), "{tree}");
        let password_in_hex = data_encoding::HEXLOWER.encode(PASSWORD.as_bytes());
        assert!(!tree.contains(PASSWORD) && !tree.contains(&password_in_hex), "{tree}");
    }
}

/// Read as a header, the token would show its bytes as the API key, the version and the correlation id.
#[test]
#[ignore = "slow"]
fn a_bare_token_that_a_snap_length_has_cut_is_not_read_as_a_header() {
    let capture = with_snap_length(&frames_in(&bare_token_capture("alice")), 78);
    let file = tshark().write("cut-bare-token.pcap", &capture);
    assert!(has_frame(&file, "frame.number == 4 && kraft.api_key"));
    assert!(has_frame(&file, "frame.number == 6 && kraft && !kraft.api_key"));
}
