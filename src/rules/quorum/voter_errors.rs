//! Rules for rejected changes of the voters.
//!
//! The reasons come from Kafka's `AddVoterHandler`, `RemoveVoterHandler` and `UpdateVoterHandler`.

use crate::bytes::expert::ExpertGroup::Response;
use crate::bytes::expert::Severity::Error;
use crate::facts::quorum::PendingQuorumRequest;
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::Rule;
use crate::findings::sentence::{Argument, say};
use crate::schema::error_codes;
use crate::schema::messages::{
    ADD_RAFT_VOTER_RESPONSE as ADDED, REMOVE_RAFT_VOTER_RESPONSE as REMOVED, UPDATE_RAFT_VOTER_RESPONSE as UPDATED,
};
use crate::util::name::Endpoint;

/// Rules for responses to changes of the voters.
pub(crate) static CHANGED: Rules = Rules::of_each(&[ADDED.id, REMOVED.id, UPDATED.id]).checks(VOTER_CHECKS);

const VOTER_CHECKS: &[Check] = &[
    Check::new(
        Rule::new("duplicate_voter", Error, Response, "Voter is already in the voter set"),
        duplicate_voter,
    )
    .on_error(DUPLICATE_VOTER),
    Check::new(
        Rule::new("voter_not_found", Error, Response, "Voter is not in the voter set"),
        voter_not_found,
    )
    .on_error(VOTER_NOT_FOUND),
    Check::new(
        Rule::new(
            "voter_change_unsupported",
            Error,
            Response,
            "Cluster does not support voter changes",
        ),
        unsupported,
    )
    .on_error(UNSUPPORTED_VERSION),
];

const UNSUPPORTED_VERSION: i64 = error_codes::code("UNSUPPORTED_VERSION");
const DUPLICATE_VOTER: i64 = error_codes::code("DUPLICATE_VOTER");
const VOTER_NOT_FOUND: i64 = error_codes::code("VOTER_NOT_FOUND");

fn asked(context: &RuleContext) -> PendingQuorumRequest {
    context.request_info.quorum_request().copied().unwrap_or_default()
}

/// The voter that is changed.
fn voter(context: &RuleContext) -> Option<i32> {
    asked(context).voter.map(|(voter, _)| voter)
}

/// Distinguishes causes by server, message and node.
fn key(context: &RuleContext) -> (Endpoint, i16, Option<i32>) {
    (context.server, context.kind.key, voter(context).or(asked(context).node))
}

fn unsupported(context: &RuleContext, report: &mut Reporter) {
    let cause = say!("The voters cannot be changed: they are likely static, with kraft.version 0").likely();
    report.find_once(
        key(context),
        context.error_range(),
        None,
        cause,
        "Run kafka-features.sh describe",
    );
}

fn duplicate_voter(context: &RuleContext, report: &mut Reporter) {
    let who = voter(context).map_or(say!("The voter"), |voter| say!("Voter {voter}", voter));
    let cause = say!("{who} is already in the voter set", who);
    let remedy = "If its storage was reformatted, remove it with its old directory id first";
    report.find_once(key(context), context.error_range(), None, cause, remedy);
}

fn voter_not_found(context: &RuleContext, report: &mut Reporter) {
    let place = context.error_range();
    let remedy = "Run kafka-metadata-quorum.sh describe --replication";
    match asked(context).voter {
        Some((voter, Some(directory))) => {
            let directory = Argument::Uuid(directory);
            let cause = say!(
                "Voter {voter} with directory id {directory} is not in the voter set",
                voter,
                directory
            );
            report.find_once(key(context), place, None, cause, remedy);
        }
        _ => report.find_once(key(context), place, None, "The voter is not in the voter set", remedy),
    }
}
