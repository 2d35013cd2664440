//! A node works with the controllers if its requests to them succeed. An error lasts until the same API succeeds.

use crate::diagnosis::component::Component;
use crate::diagnosis::marks::{Failure, Marks, Persistence};
use crate::diagnosis::symptom::Symptom;
use crate::findings::check::RuleContext;
use crate::findings::subject::Who;
use crate::rules::control::is_late_vote;
use crate::schema::error_codes::code;
use crate::schema::messages::{BROKER_HEARTBEAT_RESPONSE, BROKER_REGISTRATION_RESPONSE, FETCH_RESPONSE};
use crate::thresholds::{BRIEF, PATIENCE};
use crate::util::time::TimeDelta;

/// The errors that nodes get whenever the leader changes or a log is cleaned up.
const PASSING_ERRORS: [i64; 9] = [
    code("NOT_CONTROLLER"),
    code("NOT_LEADER_OR_FOLLOWER"),
    code("FENCED_LEADER_EPOCH"),
    code("UNKNOWN_LEADER_EPOCH"),
    code("REQUEST_TIMED_OUT"),
    code("BROKER_NOT_AVAILABLE"),
    code("SNAPSHOT_NOT_FOUND"),
    code("OFFSET_OUT_OF_RANGE"),
    code("POSITION_OUT_OF_RANGE"),
];

/// Whether an error of a controller usually passes by itself.
pub(super) fn is_passing(error: i64) -> bool {
    PASSING_ERRORS.contains(&error)
}

/// Processes the response of a controller to `requester`.
pub(super) fn on_response(response: &RuleContext, requester: Who, marks: &mut Marks) {
    let state = response.state;
    let (Some((error, _)), true) = (response.main_error(), response.request_info.is_controller_request()) else {
        return;
    };
    let api = response.kind.key;
    let component = match (requester.client(), requester.id()) {
        (Some(client), _) => Component::Client(client, Some(api)),
        (None, Some(id)) => Component::Node(id),
        (None, None) => return,
    };
    let cluster = requester.cluster().and_then(|cluster| state.known_cluster_id(cluster));
    let voter = response
        .request_info
        .quorum_request()
        .and_then(|request| request.voter)
        .map(|(id, _)| id);

    if error == 0 {
        let is_over = |symptom| match symptom {
            Symptom::ControllerError {
                api: failed_api,
                cluster: failed_cluster,
                voter: failed_voter,
                ..
            } => {
                let is_same_cluster = failed_cluster.zip(cluster).is_none_or(|(failed, own)| failed == own);
                failed_api == api && is_same_cluster && (failed_voter.is_none() || failed_voter == voter)
            }
            _ => false,
        };
        marks.recovery(component, response.pdu_ref(), &state.clock, is_over);
        return;
    }

    let grace = grace_of(error, response);
    let symptom = Symptom::ControllerError {
        api,
        code: error as i16,
        cluster,
        // What other voters respond says nothing about a request that has reached the wrong one.
        voter: if error == const { code("INVALID_VOTER_KEY") } {
            voter
        } else {
            None
        },
        server: if grace.is_none() { Some(response.server) } else { None },
    };
    let failure = Failure::new(symptom, response.pdu_ref());
    match grace {
        None => marks.failure(component, failure.lasting(Persistence::Final), &state.clock),
        // The reader of the metadata log and the life cycle of a broker have symptoms of their own for these.
        Some(_) if [FETCH_RESPONSE.id, BROKER_REGISTRATION_RESPONSE.id].contains(&response.kind.id) => {}
        Some(grace) => marks.failure(component, failure.normal_for(grace), &state.clock),
    }
}

/// The time for which an error is normal, or `None` if it never is.
fn grace_of(error: i64, response: &RuleContext) -> Option<TimeDelta> {
    // A broker is fenced after a few heartbeats that fail.
    if response.kind.id == BROKER_HEARTBEAT_RESPONSE.id && error == const { code("REQUEST_TIMED_OUT") } {
        return Some(BRIEF);
    }
    // After a controlled shutdown, the next process has to wait until the old session has timed out.
    let has_shut_down = response
        .broker
        .is_some_and(|broker| broker.shutdown_response().is_some());
    let is_waiting = has_shut_down && error == const { code("DUPLICATE_BROKER_REGISTRATION") };
    if is_passing(error) || is_late_vote(response) || is_waiting {
        Some(PATIENCE)
    } else {
        None
    }
}
