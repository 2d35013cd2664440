//! What rules for failures that may pass have in common. Short interruptions are part of every restart. So a cause is reported once as a
//! note, and once more as a warning if it goes on.

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Note;
use crate::bytes::time::TimeDelta;
use crate::findings::check::{EventContext, RuleContext};
use crate::findings::rule::{Rule, Tier};
use crate::schema::messages::{
    ADD_RAFT_VOTER_RESPONSE, DESCRIBE_QUORUM_RESPONSE, REMOVE_RAFT_VOTER_RESPONSE, UPDATE_RAFT_VOTER_RESPONSE,
};
use crate::state::occurrences::Occurrences;

/// After a longer pause, failures are counted anew.
pub(crate) const PAUSE: TimeDelta = TimeDelta::from_secs(60);
/// What passes by itself does so within this time. The first start of a cluster on a busy machine was refused for 22 s.
pub(crate) const LASTING: TimeDelta = TimeDelta::from_secs(30);
/// What has gone on for this time when the capture ends is worth a note.
pub(crate) const NOTABLE: TimeDelta = TimeDelta::from_secs(10);
/// The number of failures that are no accident.
pub(crate) const SEVERAL: u32 = 3;

/// The note about a connection that fails. If no server answers at all, it is a problem. Otherwise it may only come too early or too late.
pub(crate) const fn first_sign(name: &'static str, summary: &'static str) -> Rule {
    Rule::new(name, Note, Sequence, summary).tier(Tier::ProblemIf(|_, _, state| {
        !state.servers.is_any_served && state.encrypted.servers.is_empty()
    }))
}

/// Tells whether an event belongs to the failures before it.
pub(crate) fn goes_on(case: &EventContext) -> impl Fn(&Occurrences) -> bool + use<> {
    let now = case.at.time;
    move |streak| now - streak.last.time <= PAUSE
}

/// Tells whether an error belongs to the errors before it.
pub(crate) fn still_refused(case: &RuleContext) -> impl Fn(&Occurrences) -> bool + use<> {
    let now = case.now;
    move |streak| now - streak.last.time <= PAUSE
}

/// Whether failures have gone on for too long to pass by themselves.
pub(crate) fn has_lasted(streak: &Occurrences) -> bool {
    streak.count >= SEVERAL && streak.duration() >= LASTING
}

/// Whether a message is not one between a node and a controller. The rules for those have words for each error.
pub(crate) fn is_of_clients(case: &RuleContext) -> bool {
    const OF_TOOLS: [u16; 4] = [
        DESCRIBE_QUORUM_RESPONSE.id,
        ADD_RAFT_VOTER_RESPONSE.id,
        REMOVE_RAFT_VOTER_RESPONSE.id,
        UPDATE_RAFT_VOTER_RESPONSE.id,
    ];
    OF_TOOLS.contains(&case.kind.id) || (case.quorum_message.is_none() && !case.request_info.is_controller_request())
}
