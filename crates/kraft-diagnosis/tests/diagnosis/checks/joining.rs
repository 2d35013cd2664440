//! Nodes that cannot join their cluster, in the recordings of `captures/joining`.

use std::time::Duration;

use kraft_capture::{Reader, report_from};
use kraft_report::Report;
use kraft_testing::capture_writer::{CaptureWriter, with_ports_mapped};
use kraft_testing::frames::{ETHERNET_HEADER_LEN, Frame, frames_in, pcap};
use kraft_testing::recordings::{alarms, only_alarm, read_capture, report_of_frames, report_of_sorted};

fn frames(scene: &str) -> Vec<Frame> {
    frames_in(&read_capture(format!("captures/joining/{scene}.pcap.zst")))
}

fn report(scene: &str) -> Report {
    report_of_frames(&frames(scene))
}

#[test]
fn one_mistake_is_one_entry_with_the_node_its_step_and_its_own_setting() {
    #[rustfmt::skip]
    let scenes = [
        ("bound-to-localhost", "10.82.0.12, stuck at connecting", "a listener on localhost cannot be reached"),
        ("plaintext-to-sasl", "node 2 (10.82.0.12), stuck at SASL authentication", "in listener.security.protocol.map"),
        ("scram-password", "10.82.0.12, stuck at SASL authentication", "<mechanism>.sasl.jaas.config"),
        ("no-majority", "the quorum, stuck at finding the leader", "Start those that are down"),
        ("voter-id", "node 2, stuck at finding the leader", "controller.quorum.voters"),
        ("broker-advertises-localhost", "", "advertised.listeners"),
    ];
    for (scene, affected, fix) in scenes {
        let report = report(scene);
        let entry = only_alarm(&report);
        assert_eq!(entry.affected, affected, "{report}");
        assert!(entry.remedy.contains(fix), "{report}");
        assert_eq!(report.capture.clients, 0, "{report}");
    }
}

#[test]
fn dead_voters_are_named_at_any_retry_interval_and_on_any_port() {
    for (slowdown, port) in [(1, 9093), (4, 9093), (4, 29093), (1, 9090), (1, 7000)] {
        let mut frames = frames("no-majority");
        let start = frames[0].0;
        for (time, _) in &mut frames {
            *time = start + time.saturating_sub(start) * slowdown;
        }
        // The DNS messages stay as they are.
        let capture = with_ports_mapped(&pcap(&frames), |old| if old == 9093 { port } else { old });
        let report = report_from(&capture[..]).unwrap();
        for voter in [2, 3] {
            let address = format!("kafka-{voter}.shop.example/10.82.0.1{voter}:{port}");
            assert!(only_alarm(&report).text.contains(&address), "{report}");
        }
    }
}

#[test]
fn voters_whose_names_do_not_resolve_are_named() {
    assert_eq!(
        only_alarm(&report("voter-names")).text,
        "kafka-2.internal.example (does not resolve) and kafka-3.internal.example (does not resolve) cannot be reached, \
         and the quorum had no leader for the last 44 s"
    );
}

#[test]
fn a_node_that_resolves_no_controller_gets_its_step_in_a_note() {
    let report = report("unknown-name");
    assert_eq!(report.notes[0].affected, "10.82.0.12, stuck at resolving the host name");
    assert!(report.notes[0].remedy.contains("controller.quorum.voters"), "{report}");
}

#[test]
fn another_program_on_the_host_of_a_working_node_raises_no_alarm() {
    const BROKER: [u8; 4] = [10, 82, 0, 12];

    let mut writer = CaptureWriter::new();
    for attempt in 0..12 {
        writer.refuse(40_000 + attempt, 49_093);
        writer.pause(Duration::from_secs(5));
    }
    let refusals = frames_in(&writer.finish());
    let mut all = frames("healthy-restart");
    let start = all[all.len() - 1].0.saturating_sub(Duration::from_secs(56));
    for (index, (time, bytes)) in refusals.iter().enumerate() {
        // The broker's host is the source of each SYN, and the destination of each reset.
        let mut bytes = bytes.clone();
        bytes[ETHERNET_HEADER_LEN + 12 + index % 2 * 4..][..4].copy_from_slice(&BROKER);
        all.push((start + time.saturating_sub(refusals[0].0), bytes));
    }
    let report = report_of_sorted(all);
    assert_eq!(alarms(&report).count(), 0, "{report}");
}

#[test]
fn voters_with_three_cluster_ids_are_one_problem() {
    let report = report("three-cluster-ids");
    assert_eq!(
        *only_alarm(&report).headline(),
        "The voters have different cluster ids: node 1 has q1Sh-9_ISia_zwGINzRvyQ, node 2 has 5L6g3nShT-eMCtK--X86sw and \
         node 3 has Nk018hRAQFytWskYqtQduw"
    );
}

#[test]
fn one_voter_with_another_cluster_id_leaves_the_quorum_its_leader() {
    let report = report("one-other-cluster-id");
    let rules: Vec<_> = only_alarm(&report)
        .with_related()
        .map(|entry| entry.rule.as_str())
        .collect();
    assert_eq!(rules, ["wrong_cluster", "node_stuck"], "{report}");
}

#[test]
fn localhost_is_no_load_balancer() {
    assert_eq!(
        only_alarm(&report("voters-localhost")).remedy,
        "Give each its own address: in its advertised.listeners, and in controller.quorum.voters on all nodes. Keep the \
         ids in that list as they are"
    );
}

#[test]
fn scram_is_only_blamed_if_controllers_reject_each_other() {
    assert_eq!(
        *only_alarm(&report("scram-password")).headline(),
        "SASL user admin failed to authenticate"
    );
    assert_eq!(
        *only_alarm(&report("scram")).headline(),
        "The controllers reject each other's SCRAM authentication, likely because they cannot load the passwords before there \
         is a leader"
    );
}

#[test]
fn a_crash_lasts_from_the_end_of_the_process_to_the_unfencing_of_the_next() {
    let crashes = [
        (
            "healthy-crash-restart",
            "Broker 2 was down from 15:27:14 to 15:28:12 UTC",
        ),
        (
            "combined-node-killed",
            "Broker 1 was down from 15:36:43 to 15:39:53 UTC",
        ),
    ];
    for (scene, outage) in crashes {
        let expected = format!("{outage}, without a controlled shutdown");
        assert_eq!(only_alarm(&report(scene)).text, expected.as_str());
    }
    let planned = report("healthy-restart");
    assert_eq!(
        alarms(&planned)
            .chain(&planned.resolved)
            .filter(|entry| entry.rule == "broker_was_fenced")
            .count(),
        0
    );
}

#[test]
fn a_leader_that_cuts_back_its_own_epoch_has_lost_records() {
    let report = report("controller-wiped");
    assert_eq!(report.problems[0].rule, "controllers_lost_log");
    assert_eq!(
        only_alarm(&report).text,
        "The leader of epoch 1 truncated the metadata log of node 2 in that epoch, from offset 1631 to 162"
    );
}

#[test]
fn a_masked_report_has_no_host_name() {
    let capture = pcap(&frames("no-majority"));
    let report = Reader::new().stream("capture", &capture[..]).mask().report().unwrap();
    assert!(
        only_alarm(&report).text.starts_with("host-1/host-2:9093 and "),
        "{report}"
    );
    assert!(!serde_json::to_string(&report).unwrap().contains("shop.example"));
}

#[test]
fn nodes_that_have_data_are_told_what_to_restore_instead_of_being_formatted() {
    let scenes = [
        ("controller-without-volume", "restart it with the original volume", 50),
        (
            "voters-setting-lost",
            "controller.quorum.voters before, restore that setting",
            40,
        ),
    ];
    for (scene, restore, offset) in scenes {
        let report = report(scene);
        let remedy = &only_alarm(&report).remedy;
        assert!(remedy.contains(restore), "{report}");
        assert!(
            remedy.contains(&format!("reaches offset {offset}. Do not format")),
            "{report}"
        );
        assert!(!remedy.contains("kafka-storage.sh"), "{report}");
    }
}

#[test]
fn formatting_is_the_last_step_for_nodes_with_empty_logs() {
    let report = report("three-cluster-ids");
    let (before, _) = only_alarm(&report)
        .remedy
        .split_once("kafka-storage.sh format")
        .unwrap();
    assert!(
        before.contains("original volume. Formatting a node deletes its records"),
        "{report}"
    );
}
