//! The words for the symptoms of slow clients.

use super::{Description, measured, span, words};
use crate::diagnosis::component::Component;
use crate::diagnosis::health::latency::time_spent;
use crate::diagnosis::status::Judgment;
use crate::diagnosis::symptom::{Bottleneck, Symptom, TimeSpent};
use crate::facts::client::ClientKey;
use crate::findings::sentence::{Argument, Sentence, say};
use crate::rules::slow::breakdowns::where_to_look;
use crate::rules::slow::fetch::PROCESS_FASTER;
use crate::rules::words::{api_name, consumer, the_client};
use crate::state::State;
use crate::state::latency::breakdown::{BreakdownKey, Phase};

/// Describes a client that spends its time waiting. Returns `None` for other symptoms.
pub(super) fn of_slow_client(client: ClientKey, judgment: &Judgment, state: &State) -> Option<Description> {
    match judgment.failure.symptom {
        Symptom::HeldUp { by, percent, server } => {
            let (activity, remedy) = match by {
                Bottleneck::Retransmissions => ("waiting for retransmissions", LOOK_FOR_DROPS),
                Bottleneck::ZeroWindow => ("with a full receive window", LOOK_AT_CLIENT),
                Bottleneck::Transfer => ("transferring large messages", LOOK_AT_LINK),
                Bottleneck::Broker => ("waiting for the broker", "Check its load, its disks and its GC pauses"),
                Bottleneck::RoundTrips => (
                    "waiting for round trips that carry few records",
                    "Let it send, fetch or commit more at a time",
                ),
                Bottleneck::Linger => ("holding records back", "Check `linger.ms`"),
            };
            let with = server.is_known().then(|| say!(" with {server}", server));
            let text = say!(
                "{who} spent {share} % of its time{with} {activity}, over {seconds} s",
                who = the_client(client),
                share = measured(percent),
                with,
                activity,
                seconds = span(judgment)
            );
            Some(words(text, remedy))
        }
        Symptom::HighLatency { server, role } => {
            let breakdown = state.latency.breakdowns.get(&BreakdownKey { client, server, role })?;
            let slow = breakdown.slow.as_deref()?;
            let (place, remedy) = where_time_goes(time_spent(&slow.phases, server));
            let text = say!(
                "Requests of {client} take {each}, and {api} up to {longest}. {place}",
                client,
                each = Argument::Time(slow.phases.total() / slow.responses.count.into()),
                api = api_name(slow.longest_api),
                longest = Argument::Time(slow.longest),
                place
            );
            Some(words(
                text,
                remedy.unwrap_or_else(|| where_to_look(&breakdown.phases, server, state)),
            ))
        }
        _ => None,
    }
}

/// Describes a growing consumer lag. Returns `None` for other symptoms.
pub(super) fn of_lag(component: Component, judgment: &Judgment) -> Option<Description> {
    let Symptom::LagGrowing {
        from,
        to,
        is_fetched,
        spent,
    } = judgment.failure.symptom
    else {
        return None;
    };
    let client = consumer(judgment.failure.client?);
    let who = match component {
        Component::GroupPartition(group, _) => say!("Group {group}", group),
        _ => client.clone(),
    };
    let (place, remedy) = match spent {
        _ if is_fetched => (
            say!("{client} gets them in time, so its application is slow", client),
            PROCESS_FASTER,
        ),
        Some(spent) if spent.phase == Phase::Client => (where_time_goes(spent).0, PROCESS_FASTER),
        Some(spent) => {
            let (place, remedy) = where_time_goes(spent);
            (
                place,
                remedy.unwrap_or("Check the load, the disks and the GC pauses of that broker"),
            )
        }
        None => (
            say!("The capture does not show where the time goes"),
            "Capture for longer, and without gaps",
        ),
    };
    let text = say!(
        "{who} falls behind in {target}: its lag has grown from {from} to {to} records. {place}",
        who,
        target = component.target()?,
        from = measured(from),
        to = measured(to),
        place
    );
    Some(words(text, remedy))
}

const LOOK_AT_CLIENT: &str = "Look at its CPU, its GC pauses, and what its threads wait for";

const LOOK_AT_LINK: &str = "The link may be full, or one side slow to read or write. Compress the records, and compare with a capture at the other end";

const LOOK_FOR_DROPS: &str = "Look for drops on the way, and at both hosts (ip -s link)";

/// `80 % of the time is spent in the client itself`, and where to look. That is `None` if the time is spent at the server.
fn where_time_goes(TimeSpent { phase, percent, server }: TimeSpent) -> (Sentence, Option<&'static str>) {
    let (place, remedy) = match phase {
        Phase::Client | Phase::ClientZeroWindow => (say!("in the client itself"), Some(LOOK_AT_CLIENT)),
        Phase::Network => (
            say!("on the way to {server} and back", server),
            Some("Move it closer to the brokers, or let it send and fetch more at a time"),
        ),
        Phase::Transfer => (say!("in the transfer of large messages"), Some(LOOK_AT_LINK)),
        Phase::Retransmission => (say!("waiting for retransmits"), Some(LOOK_FOR_DROPS)),
        Phase::Queue => (
            say!("behind earlier requests on the connection"),
            Some(
                "Send fewer, larger requests. The latency breakdown (--table latency) shows what the earlier ones wait for",
            ),
        ),
        Phase::SlowFollower => (
            say!("waiting for a follower"),
            Some("Check the load of the followers, and their links to the leader"),
        ),
        _ => (say!("at {server}", server), None),
    };
    (
        say!(
            "{share} % of the time is spent {place}",
            share = measured(percent),
            place
        ),
        remedy,
    )
}
