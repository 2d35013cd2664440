//! Rules for changes of the voters, and for controllers that cannot register.

use super::context::QuorumContext;
use crate::bytes::expert::ExpertGroup::{Response, Sequence};
use crate::bytes::expert::Severity::{Chat, Note, Warn};
use crate::bytes::tape::ByteRange;
use crate::facts::quorum::{QuorumContent, VoterChange};
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Until};
use crate::findings::sentence::{Argument, say};
use crate::schema::messages::{
    ADD_RAFT_VOTER_RESPONSE, CONTROLLER_REGISTRATION_REQUEST, REMOVE_RAFT_VOTER_RESPONSE, UPDATE_RAFT_VOTER_RESPONSE,
};
use crate::state::quorum::ControllerRegistrations;
use crate::state::raft::MANY_REGISTRATION_ATTEMPTS;

/// Rules for added voters.
pub(crate) static ADDED: Rules = Rules::of(&ADD_RAFT_VOTER_RESPONSE).checks(ADD_CHECKS);

/// Rules for removed voters.
pub(crate) static REMOVED: Rules = Rules::of(&REMOVE_RAFT_VOTER_RESPONSE).checks(REMOVE_CHECKS);

/// Rules for updated voters.
pub(crate) static UPDATED: Rules = Rules::of(&UPDATE_RAFT_VOTER_RESPONSE).checks(UPDATE_CHECKS);

/// Rules for registrations of controllers.
pub(crate) static REGISTERS: Rules = Rules::of(&CONTROLLER_REGISTRATION_REQUEST).checks(REGISTRATION_CHECKS);

const ADD_CHECKS: &[Check] = &[Check::new(
    Rule::new("voter_added", Note, Response, "Voter was added"),
    added,
)];

const REMOVE_CHECKS: &[Check] = &[Check::new(
    Rule::new("voter_removed", Note, Response, "Voter was removed"),
    removed,
)];

const UPDATE_CHECKS: &[Check] = &[Check::new(
    Rule::new("voter_updated", Chat, Response, "Voter was updated"),
    updated,
)];

const REGISTRATION_CHECKS: &[Check] = &[Check::new(
    Rule::new("controller_unregistered", Warn, Sequence, "Controller cannot register")
        .mark()
        .symptom()
        .until(Until::Succeeds),
    controller_unregistered,
)];

/// The voter of a change that has succeeded.
fn changed(context: &RuleContext, change: VoterChange) -> Option<i32> {
    let quorum_case = QuorumContext::of(context).filter(|quorum_case| quorum_case.quorum_message.error == 0)?;
    match quorum_case.asked(context) {
        Some(QuorumContent::VoterChangeRequest(asked, voter)) if asked == change => Some(voter),
        _ => None,
    }
}

fn added(context: &RuleContext, report: &mut Reporter) {
    if let Some(voter) = changed(context, VoterChange::Add) {
        report.find(
            ByteRange::WHOLE_PDU,
            context.request,
            say!("Controller {voter} was added to the voters", voter),
            "",
        );
    }
}

fn removed(context: &RuleContext, report: &mut Reporter) {
    if let Some(voter) = changed(context, VoterChange::Remove) {
        let cause = say!("Controller {voter} was removed from the voters", voter);
        report.find(
            ByteRange::WHOLE_PDU,
            context.request,
            cause,
            "Stop it, unless it should stay as an observer",
        );
    }
}

fn updated(context: &RuleContext, report: &mut Reporter) {
    if let Some(voter) = changed(context, VoterChange::Update) {
        let cause = say!("The leader updated the listeners and versions of voter {voter}", voter);
        report.find(ByteRange::WHOLE_PDU, context.request, cause, "");
    }
}

/// Reported once, after enough failed attempts.
fn controller_unregistered(context: &RuleContext, report: &mut Reporter) {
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
                report.find(
                    ByteRange::WHOLE_PDU,
                    Some(first),
                    cause,
                    say!("The last response was {error}", error),
                );
            }
            None => {
                let cause = say!(
                    "Controller {controller} cannot register, because it gets no response",
                    controller
                );
                report.find(
                    ByteRange::WHOLE_PDU,
                    Some(first),
                    cause,
                    "Does the quorum have a leader?",
                );
            }
        }
    }
}
