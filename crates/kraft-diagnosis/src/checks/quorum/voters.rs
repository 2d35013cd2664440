//! Checks for changes of the voters, and for controllers that cannot register.

use kraft_state::ControllerRegistrations;
use kraft_state::facts::{QuorumContent, VoterChange};
use kraft_state::raft::MANY_REGISTRATION_ATTEMPTS;

use super::context::QuorumContext;
use crate::{Argument, Recorder, node_id, rules, say};

rules! {
    lint VOTER_ADDED = "voter_added", Note, Response, "Voter was added";
    lint VOTER_REMOVED = "voter_removed", Note, Response, "Voter was removed";
    lint VOTER_UPDATED = "voter_updated", Chat, Response, "Voter was updated";
    /// Fires when a controller sends several ControllerRegistration requests in a row without getting a successful
    /// response, however little time lies between them. This can happen briefly while the quorum elects a leader.
    problem CONTROLLER_UNREGISTERED = "controller_unregistered", Warn, Sequence,
        "Controller cannot register", observation, can_end;
}

/// Checks a request to register a controller, or the response to a change of the voters.
pub(super) fn on_message(context: &QuorumContext, out: &mut Recorder) {
    controller_unregistered(context, out);
    if context.raft.error == 0 {
        voter_changed(context, out);
    }
}

fn voter_changed(context: &QuorumContext, out: &mut Recorder) {
    let Some(QuorumContent::VoterChangeRequest(change, voter)) = context.asked() else {
        return;
    };
    let finding = match change {
        VoterChange::Add => VOTER_ADDED.says(
            say!("Controller {voter} was added to the voters", voter = node_id(voter)),
            "",
        ),
        VoterChange::Remove => {
            let cause = say!("Controller {voter} was removed from the voters", voter = node_id(voter));
            VOTER_REMOVED.says(cause, "Stop it, unless it should stay as an observer")
        }
        VoterChange::Update => {
            let cause = say!(
                "The leader updated the listeners and versions of voter {voter}",
                voter = node_id(voter)
            );
            VOTER_UPDATED.says(cause, "")
        }
    };
    out.report(finding.citing(context.facts.request));
}

/// Reported once, after enough failed attempts.
fn controller_unregistered(context: &QuorumContext, out: &mut Recorder) {
    let QuorumContent::RegistrationRequest { controller } = context.raft.content else {
        return;
    };
    let Some(ControllerRegistrations {
        first,
        attempts: tries,
        last_error: error,
    }) = context.node(controller).and_then(|node| node.registering)
    else {
        return;
    };
    if tries + 1 == MANY_REGISTRATION_ATTEMPTS {
        let (cause, remedy) = match error.map(Argument::Error) {
            Some(error) => (
                say!(
                    "Controller {controller} cannot register",
                    controller = node_id(controller)
                ),
                say!("The last response was {error}", error),
            ),
            None => (
                say!(
                    "Controller {controller} cannot register, because it gets no response",
                    controller = node_id(controller)
                ),
                "Check the quorum (kafka-metadata-quorum.sh describe --status)".into(),
            ),
        };
        let finding = CONTROLLER_UNREGISTERED.says(cause, remedy).citing(first);
        out.report_for(context.common.api(), finding);
    }
}
