//! Checks for changes of the voters, and for controllers that cannot register.

use kraft_protocol::schema::messages::{
    ADD_RAFT_VOTER_RESPONSE, CONTROLLER_REGISTRATION_REQUEST, REMOVE_RAFT_VOTER_RESPONSE, UPDATE_RAFT_VOTER_RESPONSE,
};
use kraft_state::ControllerRegistrations;
use kraft_state::facts::{QuorumContent, VoterChange};
use kraft_state::raft::MANY_REGISTRATION_ATTEMPTS;

use super::context::QuorumContext;
use crate::checks::context::Context;
use crate::{Argument, Recorder, rules, say};

rules! {
    lint VOTER_ADDED = "voter_added", Note, Response, "Voter was added";
    lint VOTER_REMOVED = "voter_removed", Note, Response, "Voter was removed";
    lint VOTER_UPDATED = "voter_updated", Chat, Response, "Voter was updated";
    symptom CONTROLLER_UNREGISTERED = "controller_unregistered", Warn, Sequence,
        "Controller cannot register", observation, can_end;
}

/// Checks a change of the voters, or the registration of a controller.
pub(super) fn on_message(context: &Context, out: &mut Recorder) {
    match context.kind.id {
        id if id == ADD_RAFT_VOTER_RESPONSE.id => added(context, out),
        id if id == REMOVE_RAFT_VOTER_RESPONSE.id => removed(context, out),
        id if id == UPDATE_RAFT_VOTER_RESPONSE.id => updated(context, out),
        id if id == CONTROLLER_REGISTRATION_REQUEST.id => controller_unregistered(context, out),
        _ => {}
    }
}

/// The voter of a change that has succeeded.
fn changed(context: &Context, change: VoterChange) -> Option<i32> {
    let quorum_case = QuorumContext::of(context).filter(|quorum_case| quorum_case.quorum_message.error == 0)?;
    match quorum_case.asked(context) {
        Some(QuorumContent::VoterChangeRequest(asked, voter)) if asked == change => Some(voter),
        _ => None,
    }
}

fn added(context: &Context, out: &mut Recorder) {
    if let Some(voter) = changed(context, VoterChange::Add) {
        let cause = say!("Controller {voter} was added to the voters", voter);
        out.report(VOTER_ADDED.says(cause, "").citing(context.request));
    }
}

fn removed(context: &Context, out: &mut Recorder) {
    if let Some(voter) = changed(context, VoterChange::Remove) {
        let cause = say!("Controller {voter} was removed from the voters", voter);
        let remedy = "Stop it, unless it should stay as an observer";
        out.report(VOTER_REMOVED.says(cause, remedy).citing(context.request));
    }
}

fn updated(context: &Context, out: &mut Recorder) {
    if let Some(voter) = changed(context, VoterChange::Update) {
        let cause = say!("The leader updated the listeners and versions of voter {voter}", voter);
        out.report(VOTER_UPDATED.says(cause, "").citing(context.request));
    }
}

/// Reported once, after enough failed attempts.
fn controller_unregistered(context: &Context, out: &mut Recorder) {
    let Some(quorum_case) = QuorumContext::of(context) else {
        return;
    };
    let QuorumContent::RegistrationRequest { controller } = quorum_case.quorum_message.content else {
        return;
    };
    let Some(ControllerRegistrations {
        first,
        attempts: tries,
        last_error: error,
    }) = quorum_case.node(context, controller).and_then(|node| node.registering)
    else {
        return;
    };
    if tries + 1 == MANY_REGISTRATION_ATTEMPTS {
        match error.map(Argument::Error) {
            Some(error) => {
                let cause = say!("Controller {controller} cannot register", controller);
                let remedy = say!("The last response was {error}", error);
                out.report_for(context.api(), CONTROLLER_UNREGISTERED.says(cause, remedy).citing(first));
            }
            None => {
                let cause = say!(
                    "Controller {controller} cannot register, because it gets no response",
                    controller
                );
                let remedy = "Check the quorum (kafka-metadata-quorum.sh describe --status)";
                out.report_for(context.api(), CONTROLLER_UNREGISTERED.says(cause, remedy).citing(first));
            }
        }
    }
}
