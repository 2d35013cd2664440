//! The finding that a capture has more brokers than the plugin keeps.

use super::heartbeat;
use crate::bytes::rule::Group::Sequence;
use crate::bytes::rule::Rule;
use crate::bytes::rule::Severity::Note;
use crate::bytes::tape::Place;
use crate::findings::case::{Case, Check, Report, Rules};
use crate::findings::wording::words;
use crate::schema::messages::{BROKER_HEARTBEAT_REQUEST, BROKER_REGISTRATION_REQUEST};

/// Rules for registrations.
pub static REGISTERS: Rules = Rules::of(&BROKER_REGISTRATION_REQUEST)
    .subject(super::asks)
    .only_if(|_, state| state.has_all_brokers())
    .checks(CHECKS);
/// Rules for heartbeats.
pub static BEATS: Rules = Rules::of(&BROKER_HEARTBEAT_REQUEST)
    .subject(heartbeat::sender)
    .only_if(|_, state| state.has_all_brokers())
    .checks(CHECKS);

const CHECKS: &[Check] =
    &[Check::new(Rule::new("too_many_brokers", Note, Sequence, "Capture has too many brokers"), too_many_brokers)];

fn too_many_brokers(case: &Case, report: &mut Report) {
    if case.broker.is_none() {
        let most = case.state.most_brokers;
        report.find_once(
            (),
            Place::WHOLE,
            None,
            words!("This capture has more than {most} brokers", most),
            "Findings that need earlier messages are missing for the rest. Filter the capture first, for example by address",
        );
    }
}
