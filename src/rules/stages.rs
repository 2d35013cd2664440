//! What rules for connections have in common. Short interruptions are part of every restart. So a cause is reported once as a
//! note, and once more as a warning if it goes on.

use crate::bytes::expert::Group::Sequence;
use crate::bytes::expert::Severity::Note;
use crate::bytes::time::Span;
use crate::findings::check::EventCase;
use crate::findings::rule::{Rule, Tier};
use crate::findings::trouble::Streak;

/// After a longer pause, failures are counted anew.
const PAUSE: Span = Span::secs(60);

/// The note about a connection that fails. If no server answers at all, it is a trouble. Otherwise it may only come too early or too late.
pub(crate) const fn first_sign(name: &'static str, summary: &'static str) -> Rule {
    Rule::new(name, Note, Sequence, summary).tier(Tier::TroubleIf(|_, state| !state.servers.is_any_served))
}

/// Tells whether an event belongs to the failures before it.
pub(crate) fn goes_on(case: &EventCase) -> impl Fn(&Streak) -> bool + use<> {
    let now = case.at.time;
    move |streak| now - streak.last.time <= PAUSE
}
