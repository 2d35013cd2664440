//! Helpers for rules that count repeated failures.

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Note;
use crate::findings::check::{EventContext, RuleContext};
use crate::findings::rule::{Rule, Tier};
use crate::schema::messages::{
    ADD_RAFT_VOTER_RESPONSE, DESCRIBE_QUORUM_RESPONSE, REMOVE_RAFT_VOTER_RESPONSE, UPDATE_RAFT_VOTER_RESPONSE,
};
use crate::state::occurrences::Occurrences;
use crate::thresholds::{EPISODE_GAP, PATIENCE, REPEATED};

/// The note about a connection that fails. The health of its endpoint says whether that is a problem.
pub(crate) const fn first_sign(name: &'static str, summary: &'static str) -> Rule {
    Rule::new(name, Note, Sequence, summary).tier(Tier::Cause)
}

/// Tells whether an event belongs to the failures before it.
pub(crate) fn goes_on(context: &EventContext) -> impl Fn(&Occurrences) -> bool + use<> {
    let now = context.at.time;
    move |streak| now - streak.last.time <= EPISODE_GAP
}

/// Tells whether an error belongs to the errors before it.
pub(crate) fn still_refused(context: &RuleContext) -> impl Fn(&Occurrences) -> bool + use<> {
    let now = context.now;
    move |streak| now - streak.last.time <= EPISODE_GAP
}

/// Whether failures have gone on for too long to pass by themselves.
pub(crate) fn has_lasted(streak: &Occurrences) -> bool {
    streak.count >= REPEATED && streak.duration() >= PATIENCE
}

/// Whether a message is not one between a node and a controller. The rules for those have words for each error.
pub(crate) fn is_of_clients(context: &RuleContext) -> bool {
    const OF_TOOLS: [u16; 4] = [
        DESCRIBE_QUORUM_RESPONSE.id,
        ADD_RAFT_VOTER_RESPONSE.id,
        REMOVE_RAFT_VOTER_RESPONSE.id,
        UPDATE_RAFT_VOTER_RESPONSE.id,
    ];
    OF_TOOLS.contains(&context.kind.id)
        || (context.quorum_message.is_none() && !context.request_info.is_controller_request())
}
