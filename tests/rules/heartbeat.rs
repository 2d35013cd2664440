//! Test cases for the rules about heartbeats and ApiVersions.

use kafka_protocol::messages::{ApiVersionsResponse, BrokerHeartbeatRequest, BrokerHeartbeatResponse};

use super::messages::{alive, directory, finalized, heartbeat, registration};
use super::pair::Pair;
use super::quorum::{fetch, fetched, knows_leader};
use super::scenes::{beats, joins};
use crate::support::batches::{batch, fence, record};
use crate::support::scenario::{Address, CONTROLLER, CONTROLLER_2, ConnectionHandle, HOST_1, HOST_2, Scenario};

use kraft::internals::bytes::time::TimeDelta;

/// All pairs.
pub const PAIRS: &[&[Pair]] = &[REQUEST, RESPONSE, API_VERSIONS];

const REQUEST: &[Pair] = &[
    Pair {
        rule: "heartbeat_gap",
        triggers: |scenario| silent_for(scenario, 9001, 7),
        does_not_trigger: |scenario| silent_for(scenario, 9000, 7),
        field: "",
        evidence_frame: Some(5),
        text: "Broker 1 was likely fenced, because it sent no heartbeat within the session timeout (default 9 s). Was it paused, or the \
               controller overloaded?",
    },
    Pair {
        // The other timeout is a preference.
        rule: "heartbeat_gap",
        triggers: |scenario| {
            scenario.analysis.state.assumed_timeout = Some(TimeDelta::from_secs(6));
            silent_for(scenario, 8_500, 7);
        },
        does_not_trigger: |scenario| {
            scenario.analysis.state.assumed_timeout = Some(TimeDelta::from_millis(18_500));
            silent_for(scenario, 18_500, 7);
        },
        field: "",
        evidence_frame: Some(5),
        text: "Broker 1 was likely fenced, because it sent no heartbeat within the session timeout (6 s). Was it paused, or the controller \
               overloaded?",
    },
    Pair {
        // A heartbeat with another epoch is of another session.
        rule: "heartbeat_gap",
        triggers: |scenario| silent_for(scenario, 60_000, 7),
        does_not_trigger: |scenario| silent_for(scenario, 60_000, 8),
        field: "",
        evidence_frame: Some(5),
        text: "Broker 1 was likely fenced, because it sent no heartbeat within the session timeout (default 9 s). Was it paused, or the \
               controller overloaded?",
    },
    Pair {
        // The metadata log proves it, or that the timeout is longer.
        rule: "heartbeat_gap",
        triggers: |scenario| logged_while_silent(scenario, batch(40, 0, &[record(0, &fence(1, 7))])),
        does_not_trigger: |scenario| logged_while_silent(scenario, batch(40, 0, &[record(0, &fence(2, 7))])),
        field: "",
        evidence_frame: Some(5),
        text: "Broker 1 was fenced, because it sent no heartbeat in time. Was it paused, or the controller overloaded?",
    },
    Pair {
        rule: "stale_epoch",
        triggers: |scenario| is_sent(scenario, &heartbeat(1, 6)),
        does_not_trigger: |scenario| is_sent(scenario, &heartbeat(1, 7)),
        field: "BrokerEpoch",
        evidence_frame: Some(2),
        text: "Heartbeat of broker 1 does not have the epoch of its registration: likely rejected with STALE_BROKER_EPOCH (77)",
    },
    Pair {
        rule: "log_dir_offline",
        triggers: |scenario| is_sent(scenario, &heartbeat(1, 7).with_offline_log_dirs(vec![directory(1)])),
        does_not_trigger: |scenario| is_sent(scenario, &heartbeat(1, 7)),
        field: "OfflineLogDirs[0]",
        evidence_frame: None,
        text: "Log directory AAAAAA0eAAAAAAAAAAAAAQ of broker 1 has failed. Check the broker's log and the disk",
    },
];

/// A registered broker sends a heartbeat every two seconds: six frames.
fn is_at_work(scenario: &mut Scenario) -> ConnectionHandle {
    let line = joins(scenario, &registration(1), 7);
    beats(scenario, line, &heartbeat(1, 7), &alive());
    scenario.pause(2000);
    beats(scenario, line, &heartbeat(1, 7), &alive());
    line
}

/// It is silent between two heartbeats, of which the second has this epoch.
fn silent_for(scenario: &mut Scenario, milliseconds: i64, epoch: i64) {
    let line = is_at_work(scenario);
    scenario.pause(milliseconds);
    scenario.request(line, 1, &heartbeat(1, epoch));
}

/// It is silent for longer than the default timeout, and meanwhile another broker reads this in the metadata log, and no more.
fn logged_while_silent(scenario: &mut Scenario, records: Vec<u8>) {
    let line = is_at_work(scenario);
    let other = scenario.connect(HOST_2);
    scenario.pause(11_000);
    scenario.request(other, 12, &fetch(9, 40));
    scenario.respond(other, &fetched(0, (3000, 1), 41, records));
    scenario.request(other, 12, &fetch(9, 41));
    scenario.pause(1000);
    scenario.request(line, 1, &heartbeat(1, 7));
}

/// A broker that was given epoch 7 sends this.
fn is_sent(scenario: &mut Scenario, heartbeat: &BrokerHeartbeatRequest) {
    let line = joins(scenario, &registration(1), 7);
    scenario.request(line, 1, heartbeat);
}

const RESPONSE: &[Pair] = &[
    Pair {
        rule: "stale_broker_epoch",
        triggers: |scenario| epoch_gets(scenario, 6, 77),
        does_not_trigger: |scenario| epoch_gets(scenario, 6, 0),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "Broker 1 uses an old epoch: either an older process sent this heartbeat, or the broker missed its new epoch",
    },
    Pair {
        rule: "stale_broker_epoch",
        triggers: |scenario| epoch_gets(scenario, 7, 77),
        does_not_trigger: |scenario| epoch_gets(scenario, 7, 0),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "The registration of broker 1 was replaced or removed: the controller no longer knows its epoch",
    },
    Pair {
        rule: "stale_broker_epoch",
        triggers: |scenario| unregistered_gets(scenario, 77),
        does_not_trigger: |scenario| unregistered_gets(scenario, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The controller does not know broker 1 or its epoch. The registration was not captured",
    },
    Pair {
        rule: "heartbeat_rejected",
        triggers: |scenario| epoch_gets(scenario, 7, -1),
        does_not_trigger: |scenario| epoch_gets(scenario, 7, 41),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The heartbeat was rejected with UNKNOWN_SERVER_ERROR (-1). See the log of controller [::]:9093",
    },
    Pair {
        rule: "heartbeat_rejected",
        triggers: |scenario| epoch_gets(scenario, 7, 999),
        does_not_trigger: |scenario| epoch_gets(scenario, 7, 77),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The heartbeat was rejected with an unknown error (999). See the log of controller [::]:9093",
    },
    Pair {
        rule: "heartbeat_timed_out",
        triggers: |scenario| epoch_gets(scenario, 7, 7),
        does_not_trigger: |scenario| epoch_gets(scenario, 7, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "Controller [::]:9093 did not process the heartbeat in time: is it overloaded? If heartbeats keep failing, \
               the broker is fenced",
    },
    Pair {
        rule: "heartbeat_not_controller",
        triggers: |scenario| epoch_gets(scenario, 7, 41),
        does_not_trigger: |scenario| epoch_gets(scenario, 7, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "[::]:9093 is not the active controller. The broker will try another one",
    },
    Pair {
        rule: "heartbeat_not_controller",
        triggers: |scenario| asks_around(scenario, &[(CONTROLLER, 41), (CONTROLLER_2, 41), (CONTROLLER, 41)]),
        does_not_trigger: |scenario| asks_around(scenario, &[(CONTROLLER, 0), (CONTROLLER_2, 0), (CONTROLLER, 0)]),
        field: "ErrorCode",
        evidence_frame: Some(4),
        text: "There is likely no active controller: all 2 controllers in the capture responded with NOT_CONTROLLER. Check the quorum",
    },
    Pair {
        rule: "heartbeat_not_controller",
        triggers: |scenario| knows_leader_and_gets(scenario, (1, 7), 41),
        does_not_trigger: |scenario| knows_leader_and_gets(scenario, (1, 7), 0),
        field: "ErrorCode",
        evidence_frame: Some(2),
        text: "[::]:9093 is not the active controller. The last leader seen here was node 1",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| stays(scenario, [beat(5, true), beat(6, true)], &fenced(false), 30_000),
        does_not_trigger: |scenario| stays(scenario, [beat(5, true), beat(6, true)], &fenced(false), 29_999),
        field: "IsFenced",
        evidence_frame: Some(4),
        text: "Broker 1 stays fenced: it is still catching up with the metadata log and has not reached its registration",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| stays(scenario, [beat(7, true), beat(50, true)], &fenced(false), 30_000),
        does_not_trigger: |scenario| {
            stays(
                scenario,
                [beat(7, true), beat(50, true)],
                &alive().with_is_caught_up(false),
                30_000,
            )
        },
        field: "IsFenced",
        evidence_frame: Some(4),
        text: "Broker 1 stays fenced: it never catches up with the metadata log. Does the log grow faster (KAFKA-13959)?",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| {
            reads(scenario, 9, 40, 60);
            stays(scenario, [beat(7, true), beat(50, true)], &fenced(false), 30_000);
        },
        does_not_trigger: |scenario| {
            reads(scenario, 9, 40, 60);
            stays(
                scenario,
                [beat(7, true), beat(50, true)],
                &alive().with_is_caught_up(false),
                30_000,
            );
        },
        field: "IsFenced",
        evidence_frame: Some(6),
        text: "Broker 1 stays fenced: the metadata log grows as fast as the broker reads it (KAFKA-13959)",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| stays(scenario, [beat(5, true), beat(5, true)], &fenced(false), 31_000),
        // What an error says of fencing means nothing.
        does_not_trigger: |scenario| {
            stays(
                scenario,
                [beat(5, true), beat(5, true)],
                &fenced(false).with_error_code(7),
                31_000,
            )
        },
        field: "IsFenced",
        evidence_frame: Some(4),
        text: "Broker 1 stays fenced: it is stuck in the metadata log. Can it reach the controllers?",
    },
    Pair {
        // Another node shows how far the log goes.
        rule: "still_fenced",
        triggers: |scenario| {
            reads(scenario, 9, 40, 60);
            stays(scenario, [beat(5, true), beat(5, true)], &fenced(false), 31_000);
        },
        does_not_trigger: |scenario| {
            reads(scenario, 9, 40, 60);
            stays(
                scenario,
                [beat(5, true), beat(5, true)],
                &fenced(false).with_error_code(7),
                31_000,
            );
        },
        field: "IsFenced",
        evidence_frame: Some(6),
        text: "Broker 1 stays fenced: it is stuck in the metadata log. Can it reach the controllers? Is its node.id a \
               controller's?",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| {
            reads(scenario, 1, 60, 60);
            stays(scenario, [beat(5, true), beat(5, true)], &fenced(false), 31_000);
        },
        does_not_trigger: |scenario| {
            reads(scenario, 1, 60, 60);
            stays(scenario, [beat(5, true), beat(5, true)], &alive(), 31_000);
        },
        field: "IsFenced",
        evidence_frame: Some(6),
        text: "Broker 1 stays fenced: it fetches the metadata log, but does not process it. See its log",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| stays(scenario, [beat(5, false), beat(9, false)], &fenced(true), 31_000),
        // Who shuts down waits for nothing else.
        does_not_trigger: |scenario| {
            let leaving = beat(9, false).with_want_shut_down(true);
            stays(scenario, [leaving.clone(), leaving], &fenced(true), 31_000);
        },
        field: "IsFenced",
        evidence_frame: Some(4),
        text: "Broker 1 stays fenced, although it has caught up and asks to be unfenced. Check the controller's log",
    },
    Pair {
        rule: "still_fenced",
        triggers: |scenario| stays(scenario, [beat(5, true), beat(9, true)], &fenced(true), 31_000),
        // Another epoch is another registration: its clock starts anew.
        does_not_trigger: |scenario| {
            stays(
                scenario,
                [beat(5, true), beat(9, true).with_broker_epoch(8)],
                &fenced(true),
                31_000,
            )
        },
        field: "IsFenced",
        evidence_frame: Some(4),
        text: "Broker 1 stays fenced: it has caught up, but it is still starting. See its log",
    },
    Pair {
        rule: "shutdown_pending",
        triggers: |scenario| stays(scenario, [leaving(), leaving()], &alive(), 30_000),
        does_not_trigger: |scenario| stays(scenario, [leaving(), leaving()], &alive(), 29_999),
        field: "ShouldShutDown",
        evidence_frame: Some(3),
        text: "Broker 1 still waits to shut down: partition leaders are being moved, or another broker is behind in the \
               metadata log",
    },
    Pair {
        rule: "shutdown_pending",
        triggers: |scenario| stays(scenario, [leaving(), leaving()], &alive(), 31_000),
        does_not_trigger: |scenario| {
            stays(
                scenario,
                [leaving(), leaving()],
                &alive().with_should_shut_down(true),
                31_000,
            );
        },
        field: "ShouldShutDown",
        evidence_frame: Some(3),
        text: "Broker 1 still waits to shut down: partition leaders are being moved, or another broker is behind in the \
               metadata log",
    },
];

/// A broker that was given epoch 7 sends a heartbeat with some epoch and gets this code.
fn epoch_gets(scenario: &mut Scenario, epoch: i64, code: i16) {
    let line = joins(scenario, &registration(1), 7);
    beats(scenario, line, &heartbeat(1, epoch), &alive().with_error_code(code));
}

/// The capture begins after the registration.
fn unregistered_gets(scenario: &mut Scenario, code: i16) {
    let line = scenario.connect(HOST_1);
    beats(scenario, line, &heartbeat(1, 7), &alive().with_error_code(code));
}

/// A replica reads the metadata log from an offset on, and the leader tells how far it goes: two frames.
fn reads(scenario: &mut Scenario, replica: i32, offset: i64, end: i64) {
    let line = scenario.connect(HOST_2);
    scenario.request(line, 12, &fetch(replica, offset));
    scenario.respond(line, &fetched(0, (3000, 1), end, Vec::new()));
}

/// Another replica has shown who leads.
fn knows_leader_and_gets(scenario: &mut Scenario, leader: (i32, i32), code: i16) {
    knows_leader(scenario, leader);
    epoch_gets(scenario, 7, code);
}

/// A registered broker gets the same before and after a time.
fn stays(
    scenario: &mut Scenario,
    [before, after]: [BrokerHeartbeatRequest; 2],
    answer: &BrokerHeartbeatResponse,
    milliseconds: i64,
) {
    let line = joins(scenario, &registration(1), 7);
    beats(scenario, line, &before, answer);
    scenario.pause(milliseconds);
    beats(scenario, line, &after, answer);
}

/// A heartbeat with epoch 7 of a broker that has reached this metadata offset.
fn beat(offset: i64, wants_fence: bool) -> BrokerHeartbeatRequest {
    heartbeat(1, 7)
        .with_current_metadata_offset(offset)
        .with_want_fence(wants_fence)
}

/// What a broker sends that wants to shut down.
fn leaving() -> BrokerHeartbeatRequest {
    heartbeat(1, 7).with_want_shut_down(true)
}

/// What a broker gets that is fenced.
fn fenced(is_caught_up: bool) -> BrokerHeartbeatResponse {
    BrokerHeartbeatResponse::default()
        .with_is_caught_up(is_caught_up)
        .with_is_fenced(true)
}

/// A registered broker sends heartbeats to these controllers in turn and gets these codes.
fn asks_around(scenario: &mut Scenario, answers: &[(Address, i16)]) {
    joins(scenario, &registration(1), 7);
    for &(controller, code) in answers {
        let line = scenario.connect_to(HOST_1, controller);
        beats(scenario, line, &heartbeat(1, 7), &alive().with_error_code(code));
    }
}

const API_VERSIONS: &[Pair] = &[
    Pair {
        rule: "api_versions_unsupported",
        triggers: |scenario| asks_what_is_offered(scenario, 35),
        does_not_trigger: |scenario| asks_what_is_offered(scenario, 0),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The server does not support this version of ApiVersions and responds in v0; the client has to retry with a \
               supported version (KIP-511)",
    },
    Pair {
        rule: "api_versions_failed",
        triggers: |scenario| asks_what_is_offered(scenario, 42),
        does_not_trigger: |scenario| asks_what_is_offered(scenario, 35),
        field: "ErrorCode",
        evidence_frame: None,
        text: "The ApiVersions request was rejected with INVALID_REQUEST (42)",
    },
];

/// A server that does not know the version answers in v0.
fn asks_what_is_offered(scenario: &mut Scenario, code: i16) {
    let line = scenario.connect(HOST_1);
    scenario.request(line, 4, &kafka_protocol::messages::ApiVersionsRequest::default());
    match code {
        35 => scenario.respond_in_version(line, 0, &ApiVersionsResponse::default().with_error_code(code)),
        _ => scenario.respond(line, &finalized(&[]).with_error_code(code)),
    }
}
