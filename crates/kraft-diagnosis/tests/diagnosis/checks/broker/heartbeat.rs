//! Tests `kraft_diagnosis::checks::broker::heartbeat`.

use kafka_protocol::messages::BrokerHeartbeatRequest;
use kraft_report::Entry;
use kraft_testing::findings::{finding_texts, last_finding_text};
use kraft_testing::recordings::report_of_file;
use kraft_testing::reports::report;
use kraft_testing::scenario::{HOST_1, Scenario};
use kraft_testing::scenes::broker::{exchange_heartbeat, heartbeat_with_error, register_broker};
use kraft_testing::scenes::messages::{OTHER_CLUSTER, directory, heartbeat, incarnation, registration, unfenced};

use crate::checks::pair::Pair;

pub(super) const PAIRS: &[Pair] = &[
    Pair {
        rule: "stale_epoch",
        triggers: |scenario| register_and_send(scenario, &heartbeat(1, 6)),
        does_not_trigger: |scenario| register_and_send(scenario, &heartbeat(1, 7)),
        field: "BrokerEpoch",
        evidence_frame: Some(2),
        text: "Heartbeat from broker 1 does not match its registered epoch: likely rejected with STALE_BROKER_EPOCH (77)",
    },
    Pair {
        rule: "log_dir_offline",
        triggers: |scenario| register_and_send(scenario, &heartbeat(1, 7).with_offline_log_dirs(vec![directory(1)])),
        does_not_trigger: |scenario| register_and_send(scenario, &heartbeat(1, 7)),
        field: "OfflineLogDirs[0]",
        evidence_frame: None,
        text: "Log directory AAAAAA0eAAAAAAAAAAAAAQ of broker 1 has failed. Check the broker's log and the disk. To see what was on it: --table directories",
    },
    Pair {
        rule: "stale_broker_epoch",
        triggers: |scenario| heartbeat_with_error(scenario, 6, 77),
        does_not_trigger: |scenario| heartbeat_with_error(scenario, 6, 0),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "Broker 1 uses an epoch that the controller rejects, and that is not the one of its last captured \
            registration",
    },
    Pair {
        rule: "stale_broker_epoch",
        triggers: |scenario| heartbeat_with_error(scenario, 7, 77),
        does_not_trigger: |scenario| heartbeat_with_error(scenario, 7, 0),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "The registration of broker 1 was replaced or removed: the controller no longer knows its epoch",
    },
    Pair {
        rule: "stale_broker_epoch",
        triggers: |scenario| heartbeat_without_registration(scenario, 77),
        does_not_trigger: |scenario| heartbeat_without_registration(scenario, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The controller does not know broker 1 or its epoch. The registration was not captured",
    },
];

#[test]
fn a_failed_log_directory_is_reported_once_for_each_start_of_its_broker() {
    let mut scenario = Scenario::new();
    for (epoch, heartbeats) in [(7, &[&[1][..], &[1], &[1, 2], &[1, 2]][..]), (8, &[&[1], &[1]])] {
        let connection = register_broker(&mut scenario, &registration(1), epoch);
        for failed in heartbeats {
            let failed = failed.iter().copied().map(directory).collect();
            scenario.request(connection, 1, &heartbeat(1, epoch).with_offline_log_dirs(failed));
        }
    }
    assert_eq!(finding_texts(&scenario, "log_dir_offline").len(), 3);
}

#[test]
fn a_failed_log_directory_is_ongoing_while_heartbeats_list_it() {
    let mut scenario = Scenario::new();
    let connection = register_broker(&mut scenario, &registration(1), 7);
    for _ in 0..30 {
        scenario.pause(2000);
        let request = heartbeat(1, 7).with_offline_log_dirs(vec![directory(1)]);
        exchange_heartbeat(&mut scenario, connection, &request, &unfenced());
    }
    let report = report(&scenario);
    let [problem] = &report.problems[..] else {
        panic!("{report}")
    };
    assert!(problem.rule == "log_dir_offline" && problem.ongoing, "{report}");
}

#[test]
fn a_tool_that_asks_about_a_failed_log_directory_adds_no_problem() {
    let report = report_of_file("disk-fails.pcap.zst");
    let about_disk = |entry: &&Entry| entry.rule == "log_dir_offline" || entry.text.contains("KAFKA_STORAGE_ERROR");
    let [problem] = report.problems.iter().filter(about_disk).collect::<Vec<_>>()[..] else {
        panic!("{report}")
    };
    assert_eq!(
        problem.text.to_string(),
        "Log directory CBx2Ei4NViVQbDWrBO5bpg of broker 2 has failed"
    );
    assert!(problem.ongoing, "{report}");
}

#[test]
fn heartbeats_of_two_clusters_do_not_mix() {
    // The connection of the first cluster began before the capture.
    let mut scenario = Scenario::new();
    let before = scenario.connect(HOST_1);
    register_broker(&mut scenario, &registration(1).with_cluster_id(OTHER_CLUSTER.into()), 7);
    register_broker(&mut scenario, &registration(2), 8);
    exchange_heartbeat(&mut scenario, before, &heartbeat(2, 6), &unfenced());
    assert_eq!(finding_texts(&scenario, "stale_epoch"), [""; 0]);
}

#[test]
fn a_stale_heartbeat_is_recognized_by_its_epoch() {
    // The new process sends its heartbeat before the old one gets its response.
    let mut scenario = Scenario::new();
    let old = register_broker(&mut scenario, &registration(1), 6);
    let new = register_broker(&mut scenario, &registration(1).with_incarnation_id(incarnation(2)), 7);
    scenario.request(old, 1, &heartbeat(1, 6));
    scenario.request(new, 1, &heartbeat(1, 7));
    scenario.respond(old, &unfenced().with_error_code(77));
    let text = last_finding_text(&scenario, "stale_broker_epoch");
    assert_eq!(
        text,
        "Broker 1 uses an epoch that the controller rejects, and that is not the one of its last \
        captured registration"
    );
}

/// Registers a broker with epoch 7, which then sends `heartbeat`.
fn register_and_send(scenario: &mut Scenario, heartbeat: &BrokerHeartbeatRequest) {
    let connection = register_broker(scenario, &registration(1), 7);
    scenario.request(connection, 1, heartbeat);
}

/// A heartbeat gets the error `code` in a capture that begins after the registration.
fn heartbeat_without_registration(scenario: &mut Scenario, code: i16) {
    let connection = scenario.connect(HOST_1);
    exchange_heartbeat(
        scenario,
        connection,
        &heartbeat(1, 7),
        &unfenced().with_error_code(code),
    );
}
