//! Test cases for the rules about heartbeats and ApiVersions.

use kafka_protocol::messages::{ApiVersionsResponse, BrokerHeartbeatRequest, BrokerHeartbeatResponse};

use super::messages::{alive, directory, finalized, heartbeat, registration};
use super::pair::Pair;
use super::quorum::{fetch, fetched, knows_leader};
use super::scenes::{beats, joins};
use crate::support::batches::{batch, fence, record};
use crate::support::talk::{Address, CONTROLLER, CONTROLLER_2, HOST_1, HOST_2, Line, Talk};

use kraft::internals::bytes::time::TimeDelta;

/// All pairs.
pub const PAIRS: &[&[Pair]] = &[REQUEST, RESPONSE, API_VERSIONS];

const REQUEST: &[Pair] = &[
    Pair {
        rule: "heartbeat_gap",
        said: |talk| silent_for(talk, 9001, 7),
        unsaid: |talk| silent_for(talk, 9000, 7),
        at: "",
        by: Some(5),
        says: "Broker 1 was likely fenced, because it sent no heartbeat within the session timeout (default 9 s). Was it paused, or the \
               controller overloaded?",
    },
    Pair {
        // The other timeout is a preference.
        rule: "heartbeat_gap",
        said: |talk| {
            talk.analysis.state.assumed_timeout = Some(TimeDelta::from_secs(6));
            silent_for(talk, 8_500, 7);
        },
        unsaid: |talk| {
            talk.analysis.state.assumed_timeout = Some(TimeDelta::from_millis(18_500));
            silent_for(talk, 18_500, 7);
        },
        at: "",
        by: Some(5),
        says: "Broker 1 was likely fenced, because it sent no heartbeat within the session timeout (6 s). Was it paused, or the controller \
               overloaded?",
    },
    Pair {
        // A heartbeat with another epoch is of another session.
        rule: "heartbeat_gap",
        said: |talk| silent_for(talk, 60_000, 7),
        unsaid: |talk| silent_for(talk, 60_000, 8),
        at: "",
        by: Some(5),
        says: "Broker 1 was likely fenced, because it sent no heartbeat within the session timeout (default 9 s). Was it paused, or the \
               controller overloaded?",
    },
    Pair {
        // The metadata log proves it, or that the timeout is longer.
        rule: "heartbeat_gap",
        said: |talk| logged_while_silent(talk, batch(40, 0, &[record(0, &fence(1, 7))])),
        unsaid: |talk| logged_while_silent(talk, batch(40, 0, &[record(0, &fence(2, 7))])),
        at: "",
        by: Some(5),
        says: "Broker 1 was fenced, because it sent no heartbeat in time. Was it paused, or the controller overloaded?",
    },
    Pair {
        rule: "stale_epoch",
        said: |talk| is_sent(talk, &heartbeat(1, 6)),
        unsaid: |talk| is_sent(talk, &heartbeat(1, 7)),
        at: "BrokerEpoch",
        by: Some(2),
        says: "Heartbeat of broker 1 does not have the epoch of its registration: likely rejected with STALE_BROKER_EPOCH (77)",
    },
    Pair {
        rule: "log_dir_offline",
        said: |talk| is_sent(talk, &heartbeat(1, 7).with_offline_log_dirs(vec![directory(1)])),
        unsaid: |talk| is_sent(talk, &heartbeat(1, 7)),
        at: "OfflineLogDirs[0]",
        by: None,
        says: "Log directory AAAAAA0eAAAAAAAAAAAAAQ of broker 1 has failed. Check the broker's log and the disk",
    },
];

/// A registered broker sends a heartbeat every two seconds: six frames.
fn is_at_work(talk: &mut Talk) -> Line {
    let line = joins(talk, &registration(1), 7);
    beats(talk, line, &heartbeat(1, 7), &alive());
    talk.pause(2000);
    beats(talk, line, &heartbeat(1, 7), &alive());
    line
}

/// It is silent between two heartbeats, of which the second has this epoch.
fn silent_for(talk: &mut Talk, milliseconds: i64, epoch: i64) {
    let line = is_at_work(talk);
    talk.pause(milliseconds);
    talk.ask(line, 1, &heartbeat(1, epoch));
}

/// It is silent for longer than the default timeout, and meanwhile another broker reads this in the metadata log, and no more.
fn logged_while_silent(talk: &mut Talk, records: Vec<u8>) {
    let line = is_at_work(talk);
    let other = talk.connect(HOST_2);
    talk.pause(11_000);
    talk.ask(other, 12, &fetch(9, 40));
    talk.answer(other, &fetched(0, (3000, 1), 41, records));
    talk.ask(other, 12, &fetch(9, 41));
    talk.pause(1000);
    talk.ask(line, 1, &heartbeat(1, 7));
}

/// A broker that was given epoch 7 sends this.
fn is_sent(talk: &mut Talk, heartbeat: &BrokerHeartbeatRequest) {
    let line = joins(talk, &registration(1), 7);
    talk.ask(line, 1, heartbeat);
}

const RESPONSE: &[Pair] = &[
    Pair {
        rule: "stale_broker_epoch",
        said: |talk| epoch_gets(talk, 6, 77),
        unsaid: |talk| epoch_gets(talk, 6, 0),
        at: "ErrorCode",
        by: Some(2),
        says: "Broker 1 uses an old epoch: either an older process sent this heartbeat, or the broker missed its new epoch",
    },
    Pair {
        rule: "stale_broker_epoch",
        said: |talk| epoch_gets(talk, 7, 77),
        unsaid: |talk| epoch_gets(talk, 7, 0),
        at: "ErrorCode",
        by: Some(2),
        says: "The registration of broker 1 was replaced or removed: the controller no longer knows its epoch",
    },
    Pair {
        rule: "stale_broker_epoch",
        said: |talk| unregistered_gets(talk, 77),
        unsaid: |talk| unregistered_gets(talk, 0),
        at: "ErrorCode",
        by: None,
        says: "The controller does not know broker 1 or its epoch. The registration was not captured",
    },
    Pair {
        rule: "heartbeat_rejected",
        said: |talk| epoch_gets(talk, 7, -1),
        unsaid: |talk| epoch_gets(talk, 7, 41),
        at: "ErrorCode",
        by: None,
        says: "The heartbeat was rejected with UNKNOWN_SERVER_ERROR (-1). See the log of controller [::]:9093",
    },
    Pair {
        rule: "heartbeat_rejected",
        said: |talk| epoch_gets(talk, 7, 999),
        unsaid: |talk| epoch_gets(talk, 7, 77),
        at: "ErrorCode",
        by: None,
        says: "The heartbeat was rejected with an unknown error (999). See the log of controller [::]:9093",
    },
    Pair {
        rule: "heartbeat_timed_out",
        said: |talk| epoch_gets(talk, 7, 7),
        unsaid: |talk| epoch_gets(talk, 7, 0),
        at: "ErrorCode",
        by: None,
        says: "Controller [::]:9093 did not process the heartbeat in time: is it overloaded? If heartbeats keep failing, \
               the broker is fenced",
    },
    Pair {
        rule: "heartbeat_not_controller",
        said: |talk| epoch_gets(talk, 7, 41),
        unsaid: |talk| epoch_gets(talk, 7, 0),
        at: "ErrorCode",
        by: None,
        says: "[::]:9093 is not the active controller. The broker will try another one",
    },
    Pair {
        rule: "heartbeat_not_controller",
        said: |talk| asks_around(talk, &[(CONTROLLER, 41), (CONTROLLER_2, 41), (CONTROLLER, 41)]),
        unsaid: |talk| asks_around(talk, &[(CONTROLLER, 0), (CONTROLLER_2, 0), (CONTROLLER, 0)]),
        at: "ErrorCode",
        by: Some(4),
        says: "There is likely no active controller: all 2 controllers in the capture responded with NOT_CONTROLLER. Check the quorum",
    },
    Pair {
        rule: "heartbeat_not_controller",
        said: |talk| knows_leader_and_gets(talk, (1, 7), 41),
        unsaid: |talk| knows_leader_and_gets(talk, (1, 7), 0),
        at: "ErrorCode",
        by: Some(2),
        says: "[::]:9093 is not the active controller. The last leader seen here was node 1",
    },
    Pair {
        rule: "still_fenced",
        said: |talk| stays(talk, [beat(5, true), beat(6, true)], &fenced(false), 30_000),
        unsaid: |talk| stays(talk, [beat(5, true), beat(6, true)], &fenced(false), 29_999),
        at: "IsFenced",
        by: Some(4),
        says: "Broker 1 stays fenced: it is still catching up with the metadata log and has not reached its registration",
    },
    Pair {
        rule: "still_fenced",
        said: |talk| stays(talk, [beat(7, true), beat(50, true)], &fenced(false), 30_000),
        unsaid: |talk| {
            stays(
                talk,
                [beat(7, true), beat(50, true)],
                &alive().with_is_caught_up(false),
                30_000,
            )
        },
        at: "IsFenced",
        by: Some(4),
        says: "Broker 1 stays fenced: it never catches up with the metadata log. Does the log grow faster (KAFKA-13959)?",
    },
    Pair {
        rule: "still_fenced",
        said: |talk| {
            reads(talk, 9, 40, 60);
            stays(talk, [beat(7, true), beat(50, true)], &fenced(false), 30_000);
        },
        unsaid: |talk| {
            reads(talk, 9, 40, 60);
            stays(
                talk,
                [beat(7, true), beat(50, true)],
                &alive().with_is_caught_up(false),
                30_000,
            );
        },
        at: "IsFenced",
        by: Some(6),
        says: "Broker 1 stays fenced: the metadata log grows as fast as the broker reads it (KAFKA-13959)",
    },
    Pair {
        rule: "still_fenced",
        said: |talk| stays(talk, [beat(5, true), beat(5, true)], &fenced(false), 31_000),
        // What an error says of fencing means nothing.
        unsaid: |talk| {
            stays(
                talk,
                [beat(5, true), beat(5, true)],
                &fenced(false).with_error_code(7),
                31_000,
            )
        },
        at: "IsFenced",
        by: Some(4),
        says: "Broker 1 stays fenced: it is stuck in the metadata log. Can it reach the controllers?",
    },
    Pair {
        // Another node shows how far the log goes.
        rule: "still_fenced",
        said: |talk| {
            reads(talk, 9, 40, 60);
            stays(talk, [beat(5, true), beat(5, true)], &fenced(false), 31_000);
        },
        unsaid: |talk| {
            reads(talk, 9, 40, 60);
            stays(
                talk,
                [beat(5, true), beat(5, true)],
                &fenced(false).with_error_code(7),
                31_000,
            );
        },
        at: "IsFenced",
        by: Some(6),
        says: "Broker 1 stays fenced: it is stuck in the metadata log. Can it reach the controllers? Is its node.id a \
               controller's?",
    },
    Pair {
        rule: "still_fenced",
        said: |talk| {
            reads(talk, 1, 60, 60);
            stays(talk, [beat(5, true), beat(5, true)], &fenced(false), 31_000);
        },
        unsaid: |talk| {
            reads(talk, 1, 60, 60);
            stays(talk, [beat(5, true), beat(5, true)], &alive(), 31_000);
        },
        at: "IsFenced",
        by: Some(6),
        says: "Broker 1 stays fenced: it fetches the metadata log, but does not process it. See its log",
    },
    Pair {
        rule: "still_fenced",
        said: |talk| stays(talk, [beat(5, false), beat(9, false)], &fenced(true), 31_000),
        // Who shuts down waits for nothing else.
        unsaid: |talk| {
            let leaving = beat(9, false).with_want_shut_down(true);
            stays(talk, [leaving.clone(), leaving], &fenced(true), 31_000);
        },
        at: "IsFenced",
        by: Some(4),
        says: "Broker 1 stays fenced, although it has caught up and asks to be unfenced. Check the controller's log",
    },
    Pair {
        rule: "still_fenced",
        said: |talk| stays(talk, [beat(5, true), beat(9, true)], &fenced(true), 31_000),
        // Another epoch is another registration: its clock starts anew.
        unsaid: |talk| {
            stays(
                talk,
                [beat(5, true), beat(9, true).with_broker_epoch(8)],
                &fenced(true),
                31_000,
            )
        },
        at: "IsFenced",
        by: Some(4),
        says: "Broker 1 stays fenced: it has caught up, but it is still starting. See its log",
    },
    Pair {
        rule: "shutdown_pending",
        said: |talk| stays(talk, [leaving(), leaving()], &alive(), 30_000),
        unsaid: |talk| stays(talk, [leaving(), leaving()], &alive(), 29_999),
        at: "ShouldShutDown",
        by: Some(3),
        says: "Broker 1 still waits to shut down: partition leaders are being moved, or another broker is behind in the \
               metadata log",
    },
    Pair {
        rule: "shutdown_pending",
        said: |talk| stays(talk, [leaving(), leaving()], &alive(), 31_000),
        unsaid: |talk| {
            stays(
                talk,
                [leaving(), leaving()],
                &alive().with_should_shut_down(true),
                31_000,
            );
        },
        at: "ShouldShutDown",
        by: Some(3),
        says: "Broker 1 still waits to shut down: partition leaders are being moved, or another broker is behind in the \
               metadata log",
    },
];

/// A broker that was given epoch 7 sends a heartbeat with some epoch and gets this code.
fn epoch_gets(talk: &mut Talk, epoch: i64, code: i16) {
    let line = joins(talk, &registration(1), 7);
    beats(talk, line, &heartbeat(1, epoch), &alive().with_error_code(code));
}

/// The capture begins after the registration.
fn unregistered_gets(talk: &mut Talk, code: i16) {
    let line = talk.connect(HOST_1);
    beats(talk, line, &heartbeat(1, 7), &alive().with_error_code(code));
}

/// A replica reads the metadata log from an offset on, and the leader tells how far it goes: two frames.
fn reads(talk: &mut Talk, replica: i32, offset: i64, end: i64) {
    let line = talk.connect(HOST_2);
    talk.ask(line, 12, &fetch(replica, offset));
    talk.answer(line, &fetched(0, (3000, 1), end, Vec::new()));
}

/// Another replica has shown who leads.
fn knows_leader_and_gets(talk: &mut Talk, leader: (i32, i32), code: i16) {
    knows_leader(talk, leader);
    epoch_gets(talk, 7, code);
}

/// A registered broker gets the same before and after a time.
fn stays(
    talk: &mut Talk,
    [before, after]: [BrokerHeartbeatRequest; 2],
    answer: &BrokerHeartbeatResponse,
    milliseconds: i64,
) {
    let line = joins(talk, &registration(1), 7);
    beats(talk, line, &before, answer);
    talk.pause(milliseconds);
    beats(talk, line, &after, answer);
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
fn asks_around(talk: &mut Talk, answers: &[(Address, i16)]) {
    joins(talk, &registration(1), 7);
    for &(controller, code) in answers {
        let line = talk.connect_to(HOST_1, controller);
        beats(talk, line, &heartbeat(1, 7), &alive().with_error_code(code));
    }
}

const API_VERSIONS: &[Pair] = &[
    Pair {
        rule: "api_versions_unsupported",
        said: |talk| asks_what_is_offered(talk, 35),
        unsaid: |talk| asks_what_is_offered(talk, 0),
        at: "ErrorCode",
        by: None,
        says: "The server does not support this version of ApiVersions and responds in v0; the client has to retry with a \
               supported version (KIP-511)",
    },
    Pair {
        rule: "api_versions_failed",
        said: |talk| asks_what_is_offered(talk, 42),
        unsaid: |talk| asks_what_is_offered(talk, 35),
        at: "ErrorCode",
        by: None,
        says: "The ApiVersions request was rejected with INVALID_REQUEST (42)",
    },
];

/// A server that does not know the version answers in v0.
fn asks_what_is_offered(talk: &mut Talk, code: i16) {
    let line = talk.connect(HOST_1);
    talk.ask(line, 4, &kafka_protocol::messages::ApiVersionsRequest::default());
    match code {
        35 => talk.answer_in(line, 0, &ApiVersionsResponse::default().with_error_code(code)),
        _ => talk.answer(line, &finalized(&[]).with_error_code(code)),
    }
}
