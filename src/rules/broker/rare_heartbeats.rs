//! The cause for a broker whose heartbeat interval is longer than the session timeout (KAFKA-19432).

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Error;
use crate::findings::check::{Conclusion, EndCheck};
use crate::findings::journal::Journal;
use crate::findings::rule::Rule;
use crate::findings::sentence::{Argument, say};
use crate::findings::subject::Who;
use crate::state::State;
use crate::thresholds::REPEATED;

/// Finds brokers that are fenced between any two of their heartbeats.
pub(crate) static RARE_HEARTBEATS: EndCheck = EndCheck {
    rule: Rule::new(
        "heartbeat_interval_too_long",
        Error,
        Sequence,
        "Heartbeat interval of a broker is longer than the session timeout",
    ),
    look: rare_heartbeats,
};

/// A broker that pauses or loses its link is late, too. But its gaps differ, and it has normal ones in between.
fn rare_heartbeats(state: &State, _: &Journal) -> Vec<Conclusion> {
    let mut conclusions = Vec::new();
    for ((cluster, id), broker) in state.brokers.iter() {
        let Some(heartbeats) = broker.evenly_late_heartbeats.as_deref() else {
            continue;
        };
        if heartbeats.count < REPEATED {
            continue;
        }
        let interval = heartbeats.duration().as_secs_f64() / f64::from(heartbeats.count - 1);
        let cause = say!(
            "Broker {id} is fenced again and again: it sends a heartbeat only every {seconds} s, and its session expires sooner",
            id,
            seconds = Argument::Measure(interval.round() as i64)
        );
        let remedy = "Lower its broker.heartbeat.interval.ms (2 s by default) to well below broker.session.timeout.ms of the controllers (9 s)";
        conclusions.push(Conclusion::new(Who::Broker(cluster, id), *heartbeats, cause, remedy));
    }
    conclusions
}
