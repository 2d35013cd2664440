//! Test cases for the rules about heartbeats and ApiVersions.

use kafka_protocol::messages::{ApiVersionsResponse, BrokerHeartbeatRequest, BrokerHeartbeatResponse};

use super::messages::{directory, finalized, heartbeat, registration, unfenced};
use super::pair::Pair;
use super::quorum::{log_fetch_request, log_fetch_response, reveal_leader};
use super::scenes::{exchange_heartbeat, register_broker};
use crate::support::batches::{batch, fence, record};
use crate::support::scenario::{Address, CONTROLLER, CONTROLLER_2, ConnectionHandle, HOST_1, HOST_2, Scenario};

use kraft::internals::util::time::TimeDelta;

/// The test cases of this file, grouped by subject.
pub const PAIRS: &[&[Pair]] = &[REQUEST, RESPONSE, API_VERSIONS];

const REQUEST: &[Pair] = &[
    Pair {
        rule: "heartbeat_gap",
        triggers: |scenario| heartbeat_after_gap(scenario, 9001, 7),
        does_not_trigger: |scenario| heartbeat_after_gap(scenario, 9000, 7),
        field: "",
        evidence_frame: Some(5),
        text: "Broker 1 was likely fenced, because it sent no heartbeat within the session timeout (default 9 s). See its log and that of the controller for a pause at that time",
    },
    Pair {
        // The assumed session timeout is a preference.
        rule: "heartbeat_gap",
        triggers: |scenario| {
            scenario.analysis.state.cluster.assumed_timeout = Some(TimeDelta::from_secs(6));
            heartbeat_after_gap(scenario, 8_500, 7);
        },
        does_not_trigger: |scenario| {
            scenario.analysis.state.cluster.assumed_timeout = Some(TimeDelta::from_millis(18_500));
            heartbeat_after_gap(scenario, 18_500, 7);
        },
        field: "",
        evidence_frame: Some(5),
        text: "Broker 1 was likely fenced, because it sent no heartbeat within the session timeout (6 s). See its log and that of the controller for a pause at that time",
    },
    Pair {
        // A heartbeat with another epoch belongs to another session.
        rule: "heartbeat_gap",
        triggers: |scenario| heartbeat_after_gap(scenario, 60_000, 7),
        does_not_trigger: |scenario| heartbeat_after_gap(scenario, 60_000, 8),
        field: "",
        evidence_frame: Some(5),
        text: "Broker 1 was likely fenced, because it sent no heartbeat within the session timeout (default 9 s). See its log and that of the controller for a pause at that time",
    },
    Pair {
        // The metadata log shows either that the broker was fenced, or that the timeout is longer.
        rule: "heartbeat_gap",
        triggers: |scenario| log_during_gap(scenario, batch(40, 0, &[record(0, &fence(1, 7))])),
        does_not_trigger: |scenario| log_during_gap(scenario, batch(40, 0, &[record(0, &fence(2, 7))])),
        field: "",
        evidence_frame: Some(5),
        text: "Broker 1 was fenced, because it sent no heartbeat in time. See its log and that of the controller for a pause at that time",
    },
    Pair {
        rule: "stale_epoch",
        triggers: |scenario| register_and_send(scenario, &heartbeat(1, 6)),
        does_not_trigger: |scenario| register_and_send(scenario, &heartbeat(1, 7)),
        field: "BrokerEpoch",
        evidence_frame: Some(2),
        text: "Heartbeat of broker 1 does not have the epoch of its registration: likely rejected with STALE_BROKER_EPOCH (77)",
    },
    Pair {
        rule: "log_dir_offline",
        triggers: |scenario| register_and_send(scenario, &heartbeat(1, 7).with_offline_log_dirs(vec![directory(1)])),
        does_not_trigger: |scenario| register_and_send(scenario, &heartbeat(1, 7)),
        field: "OfflineLogDirs[0]",
        evidence_frame: None,
        text: "Log directory AAAAAA0eAAAAAAAAAAAAAQ of broker 1 has failed. Check the broker's log and the disk",
    },
];

/// Registers a broker and exchanges two heartbeats, two seconds apart (six frames).
fn start_broker(scenario: &mut Scenario) -> ConnectionHandle {
    let connection = register_broker(scenario, &registration(1), 7);
    exchange_heartbeat(scenario, connection, &heartbeat(1, 7), &unfenced());
    scenario.pause(2000);
    exchange_heartbeat(scenario, connection, &heartbeat(1, 7), &unfenced());
    connection
}

/// A running broker is silent for `milliseconds`, then sends a heartbeat with `epoch`.
fn heartbeat_after_gap(scenario: &mut Scenario, milliseconds: i64, epoch: i64) {
    let connection = start_broker(scenario);
    scenario.pause(milliseconds);
    scenario.request(connection, 1, &heartbeat(1, epoch));
}

/// A running broker is silent for longer than the default timeout. Meanwhile, another broker reads `records`, which are
/// the end of the metadata log.
fn log_during_gap(scenario: &mut Scenario, records: Vec<u8>) {
    let connection = start_broker(scenario);
    let other = scenario.connect(HOST_2);
    scenario.pause(11_000);
    scenario.request(other, 12, &log_fetch_request(9, 40));
    scenario.respond(other, &log_fetch_response(0, (3000, 1), 41, records));
    scenario.request(other, 12, &log_fetch_request(9, 41));
    scenario.pause(1000);
    scenario.request(connection, 1, &heartbeat(1, 7));
}

/// Registers a broker with epoch 7, which then sends `heartbeat`.
fn register_and_send(scenario: &mut Scenario, heartbeat: &BrokerHeartbeatRequest) {
    let connection = register_broker(scenario, &registration(1), 7);
    scenario.request(connection, 1, heartbeat);
}

const RESPONSE: &[Pair] = &[
    Pair {
        rule: "stale_broker_epoch",
        triggers: |scenario| heartbeat_with_error(scenario, 6, 77),
        does_not_trigger: |scenario| heartbeat_with_error(scenario, 6, 0),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "Broker 1 uses an old epoch: either an older process sent this heartbeat, or the broker missed its new epoch",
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
    Pair {
        rule: "controller_rejected",
        triggers: |scenario| heartbeat_with_error(scenario, 7, -1),
        does_not_trigger: |scenario| heartbeat_with_error(scenario, 7, 41),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 rejected the BrokerHeartbeat request with UNKNOWN_SERVER_ERROR (-1). See its \
               log for the reason",
    },
    Pair {
        rule: "controller_rejected",
        triggers: |scenario| heartbeat_with_error(scenario, 7, 999),
        does_not_trigger: |scenario| heartbeat_with_error(scenario, 7, 77),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 rejected the BrokerHeartbeat request with an unknown error (999). See its log \
               for the reason",
    },
    Pair {
        rule: "timed_out",
        triggers: |scenario| heartbeat_with_error(scenario, 7, 7),
        does_not_trigger: |scenario| heartbeat_with_error(scenario, 7, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 did not process the BrokerHeartbeat request in time. It may still take effect. See the controller's log, and kafka-metadata-quorum.sh describe --replication",
    },
    Pair {
        rule: "not_controller",
        triggers: |scenario| heartbeat_with_error(scenario, 7, 41),
        does_not_trigger: |scenario| heartbeat_with_error(scenario, 7, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is not the active controller. The sender will try another one",
    },
    Pair {
        rule: "not_controller",
        triggers: |scenario| heartbeat_to_each(scenario, &[(CONTROLLER, 41), (CONTROLLER_2, 41), (CONTROLLER, 41)]),
        does_not_trigger: |scenario| {
            heartbeat_to_each(scenario, &[(CONTROLLER, 0), (CONTROLLER_2, 0), (CONTROLLER, 0)]);
        },
        field: "ErrorCode",
        evidence_frame: Some(4),
        text: "There is likely no active controller: all 2 controllers in the capture responded with NOT_CONTROLLER. Check the quorum",
    },
    Pair {
        rule: "not_controller",
        triggers: |scenario| heartbeat_with_known_leader(scenario, (1, 7), 41),
        does_not_trigger: |scenario| heartbeat_with_known_leader(scenario, (1, 7), 0),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "[::]:9093 is not the active controller. The last leader seen here was node 1",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| {
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(6, true)],
                &fenced(false),
                30_000,
            );
        },
        does_not_trigger: |scenario| {
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(6, true)],
                &fenced(false),
                29_999,
            );
        },
        field: "IsFenced",
        evidence_frame: Some(4),
        text: "Broker 1 stays fenced: it is still catching up with the metadata log and has not reached its registration",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| {
            heartbeat_twice(
                scenario,
                [heartbeat_at(7, true), heartbeat_at(50, true)],
                &fenced(false),
                30_000,
            );
        },
        does_not_trigger: |scenario| {
            heartbeat_twice(
                scenario,
                [heartbeat_at(7, true), heartbeat_at(50, true)],
                &unfenced().with_is_caught_up(false),
                30_000,
            );
        },
        field: "IsFenced",
        evidence_frame: Some(4),
        text: "Broker 1 stays fenced: it never catches up with the metadata log. Compare its offset with the end of the log (KAFKA-13959)",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| {
            fetch_metadata_log(scenario, 9, 40, 60);
            heartbeat_twice(
                scenario,
                [heartbeat_at(7, true), heartbeat_at(50, true)],
                &fenced(false),
                30_000,
            );
        },
        does_not_trigger: |scenario| {
            fetch_metadata_log(scenario, 9, 40, 60);
            heartbeat_twice(
                scenario,
                [heartbeat_at(7, true), heartbeat_at(50, true)],
                &unfenced().with_is_caught_up(false),
                30_000,
            );
        },
        field: "IsFenced",
        evidence_frame: Some(6),
        text: "Broker 1 stays fenced: the metadata log grows as fast as the broker reads it (KAFKA-13959)",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| {
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(5, true)],
                &fenced(false),
                31_000,
            );
        },
        // IsFenced is meaningless in a response with an error.
        does_not_trigger: |scenario| {
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(5, true)],
                &fenced(false).with_error_code(7),
                31_000,
            );
        },
        field: "IsFenced",
        evidence_frame: Some(4),
        text: "Broker 1 stays fenced: it is stuck in the metadata log. See its log",
    },
    Pair {
        // Another node shows how far the log goes.
        rule: "still_fenced",
        triggers: |scenario| {
            fetch_metadata_log(scenario, 9, 40, 60);
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(5, true)],
                &fenced(false),
                31_000,
            );
        },
        does_not_trigger: |scenario| {
            fetch_metadata_log(scenario, 9, 40, 60);
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(5, true)],
                &fenced(false).with_error_code(7),
                31_000,
            );
        },
        field: "IsFenced",
        evidence_frame: Some(6),
        text: "Broker 1 stays fenced: it is stuck in the metadata log. See its log",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| {
            fetch_metadata_log(scenario, 1, 60, 60);
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(5, true)],
                &fenced(false),
                31_000,
            );
        },
        does_not_trigger: |scenario| {
            fetch_metadata_log(scenario, 1, 60, 60);
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(5, true)],
                &unfenced(),
                31_000,
            );
        },
        field: "IsFenced",
        evidence_frame: Some(6),
        text: "Broker 1 stays fenced: it fetches the metadata log, but does not process it. See its log",
    },
    // The lowest possible fetch offset must not wrap around to the highest.
    Pair {
        rule: "still_fenced",
        triggers: |scenario| {
            fetch_metadata_log(scenario, 1, i64::MIN, 60);
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(5, true)],
                &fenced(false),
                31_000,
            );
        },
        does_not_trigger: |scenario| {
            fetch_metadata_log(scenario, 1, i64::MIN, 60);
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(5, true)],
                &unfenced(),
                31_000,
            );
        },
        field: "IsFenced",
        evidence_frame: Some(6),
        text: "Broker 1 stays fenced: it is stuck in the metadata log. See its log",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| {
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, false), heartbeat_at(9, false)],
                &fenced(true),
                31_000,
            );
        },
        // A broker that is shutting down does not wait to be unfenced.
        does_not_trigger: |scenario| {
            let leaving = heartbeat_at(9, false).with_want_shut_down(true);
            heartbeat_twice(scenario, [leaving.clone(), leaving], &fenced(true), 31_000);
        },
        field: "IsFenced",
        evidence_frame: Some(4),
        text: "Broker 1 stays fenced, although it has caught up and asks to be unfenced. Check the controller's log",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| {
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(9, true)],
                &fenced(true),
                31_000,
            );
        },
        // Another epoch is another registration, which restarts the timer.
        does_not_trigger: |scenario| {
            heartbeat_twice(
                scenario,
                [heartbeat_at(5, true), heartbeat_at(9, true).with_broker_epoch(8)],
                &fenced(true),
                31_000,
            );
        },
        field: "IsFenced",
        evidence_frame: Some(4),
        text: "Broker 1 stays fenced: it has caught up, but it is still starting. See its log",
    },
    Pair {
        rule: "shutdown_pending",
        triggers: |scenario| {
            heartbeat_twice(
                scenario,
                [shutdown_heartbeat(), shutdown_heartbeat()],
                &unfenced(),
                30_000,
            );
        },
        does_not_trigger: |scenario| {
            heartbeat_twice(
                scenario,
                [shutdown_heartbeat(), shutdown_heartbeat()],
                &unfenced(),
                29_999,
            );
        },
        field: "ShouldShutDown",
        evidence_frame: Some(3),
        text: "Broker 1 still waits to shut down: partition leaders are being moved, or another broker is behind in the \
               metadata log",
    },
    Pair {
        rule: "shutdown_pending",
        triggers: |scenario| {
            heartbeat_twice(
                scenario,
                [shutdown_heartbeat(), shutdown_heartbeat()],
                &unfenced(),
                31_000,
            );
        },
        does_not_trigger: |scenario| {
            heartbeat_twice(
                scenario,
                [shutdown_heartbeat(), shutdown_heartbeat()],
                &unfenced().with_should_shut_down(true),
                31_000,
            );
        },
        field: "ShouldShutDown",
        evidence_frame: Some(3),
        text: "Broker 1 still waits to shut down: partition leaders are being moved, or another broker is behind in the \
               metadata log",
    },
];

/// A broker that registered with epoch 7 sends a heartbeat with `epoch` and gets the error `code`.
fn heartbeat_with_error(scenario: &mut Scenario, epoch: i64, code: i16) {
    let connection = register_broker(scenario, &registration(1), 7);
    exchange_heartbeat(
        scenario,
        connection,
        &heartbeat(1, epoch),
        &unfenced().with_error_code(code),
    );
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

/// A replica fetches the metadata log from `offset`, and the leader reports the high watermark `end` (two frames).
fn fetch_metadata_log(scenario: &mut Scenario, replica: i32, offset: i64, end: i64) {
    let connection = scenario.connect(HOST_2);
    scenario.request(connection, 12, &log_fetch_request(replica, offset));
    scenario.respond(connection, &log_fetch_response(0, (3000, 1), end, Vec::new()));
}

/// A heartbeat gets the error `code` after another replica's Fetch has revealed the leader.
fn heartbeat_with_known_leader(scenario: &mut Scenario, leader: (i32, i32), code: i16) {
    reveal_leader(scenario, leader);
    heartbeat_with_error(scenario, 7, code);
}

/// A registered broker sends two heartbeats, `milliseconds` apart, and gets the same response to both.
fn heartbeat_twice(
    scenario: &mut Scenario,
    [before, after]: [BrokerHeartbeatRequest; 2],
    response: &BrokerHeartbeatResponse,
    milliseconds: i64,
) {
    let connection = register_broker(scenario, &registration(1), 7);
    exchange_heartbeat(scenario, connection, &before, response);
    scenario.pause(milliseconds);
    exchange_heartbeat(scenario, connection, &after, response);
}

/// A heartbeat with epoch 7 of a broker that has reached this metadata offset.
fn heartbeat_at(offset: i64, wants_fence: bool) -> BrokerHeartbeatRequest {
    heartbeat(1, 7)
        .with_current_metadata_offset(offset)
        .with_want_fence(wants_fence)
}

/// The heartbeat of a broker that wants to shut down.
fn shutdown_heartbeat() -> BrokerHeartbeatRequest {
    heartbeat(1, 7).with_want_shut_down(true)
}

/// The heartbeat response for a fenced broker.
fn fenced(is_caught_up: bool) -> BrokerHeartbeatResponse {
    BrokerHeartbeatResponse::default()
        .with_is_caught_up(is_caught_up)
        .with_is_fenced(true)
}

/// A registered broker sends heartbeats to these controllers in turn and gets these codes.
fn heartbeat_to_each(scenario: &mut Scenario, responses: &[(Address, i16)]) {
    register_broker(scenario, &registration(1), 7);
    for &(controller, code) in responses {
        let connection = scenario.connect_to(HOST_1, controller);
        exchange_heartbeat(
            scenario,
            connection,
            &heartbeat(1, 7),
            &unfenced().with_error_code(code),
        );
    }
}

const API_VERSIONS: &[Pair] = &[
    Pair {
        rule: "api_versions_unsupported",
        triggers: |scenario| api_versions_with_error(scenario, 35),
        does_not_trigger: |scenario| api_versions_with_error(scenario, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The server does not support this version of ApiVersions; the client has to retry with a \
               supported version (KIP-511)",
    },
    Pair {
        rule: "api_versions_failed",
        triggers: |scenario| api_versions_with_error(scenario, 42),
        does_not_trigger: |scenario| api_versions_with_error(scenario, 35),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The ApiVersions request was rejected with INVALID_REQUEST (42)",
    },
];

/// Exchanges ApiVersions with the error `code`. A server that does not support the version responds in v0.
fn api_versions_with_error(scenario: &mut Scenario, code: i16) {
    let connection = scenario.connect(HOST_1);
    scenario.request(connection, 4, &kafka_protocol::messages::ApiVersionsRequest::default());
    match code {
        35 => scenario.respond_in_version(connection, 0, &ApiVersionsResponse::default().with_error_code(code)),
        _ => scenario.respond(connection, &finalized(&[]).with_error_code(code)),
    }
}
