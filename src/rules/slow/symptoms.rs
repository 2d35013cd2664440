//! Rules for clients that are slow for whatever reason. They name the owner of most of the time.

use foldhash::HashMap;

use super::backlog::{Backlog, faster, growing, with_several};
use super::breakdowns::{AssessedBreakdown, of_clients};
use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Warn;
use crate::facts::client::ClientKey;
use crate::findings::check::{Conclusion, EndCheck};
use crate::findings::journal::Journal;
use crate::findings::rule::{Depth, Rule};
use crate::findings::sentence::{Argument, Sentence, say};
use crate::findings::subject::Who;
use crate::rules::words::{api_name, consumer};
use crate::state::State;
use crate::state::latency::breakdown::{ConnectionRole, Phase, PhaseTimes};

/// Finds consumers whose lag grows.
pub(crate) static BACKLOG: EndCheck = EndCheck {
    rule: symptom(
        "backlog_growing",
        "Consumer processes records more slowly than they are produced",
    ),
    look: backlog,
};
/// Finds calls that take seconds.
pub(crate) static SLOW_CALLS: EndCheck = EndCheck {
    rule: symptom("high_latency", "Request latency is several seconds"),
    look: slow_calls,
};

const fn symptom(name: &'static str, summary: &'static str) -> Rule {
    Rule::new(name, Warn, Sequence, summary).symptom().depth(Depth::Client)
}

/// Who owns most of some time in an account, and where to look.
fn owner(shares: &PhaseTimes, of: &AssessedBreakdown, state: &State) -> (Sentence, &'static str) {
    let owner = shares.largest();
    let server = of.key.server;
    let (place, remedy) = match owner {
        Phase::Client | Phase::ClientZeroWindow => (
            say!("in the client itself"),
            "Look at its CPU, its GC pauses, and what its threads wait for",
        ),
        Phase::Network => (
            say!("on the way to {server} and back", server),
            "Move it closer to the brokers, or let it send and fetch more at a time",
        ),
        Phase::Transfer => (
            say!("in the transfer of large messages"),
            "The link may be full, or one side slow to read or write. Compress the records, and compare with a capture at the other end",
        ),
        Phase::Retransmission => (
            say!("waiting for retransmits"),
            "Look for drops on the way, and at both hosts (ip -s link)",
        ),
        Phase::Queue => (
            say!("behind earlier requests on the connection"),
            "Send fewer, larger requests. The latency breakdown (--table latency) shows what the earlier ones wait for",
        ),
        Phase::SlowFollower => (
            say!("waiting for a follower"),
            "Check the load of the followers, and their links to the leader",
        ),
        _ => (say!("at {server}", server), of.where_to_look(state)),
    };
    (
        say!(
            "{share} % of the time is spent {place}",
            share = Argument::Measure(shares.percent(&[owner])),
            place
        ),
        remedy,
    )
}

fn backlog(state: &State, _: &Journal) -> Vec<Conclusion> {
    let backlogs = growing(state);
    if backlogs.is_empty() {
        return Vec::new();
    }
    let mut all: Vec<AssessedBreakdown> = of_clients(state)
        .filter(|it| it.key.role == ConnectionRole::Consumer)
        .collect();
    all.sort_by_key(|it| it.fetches.with_backlog);
    let (busiest, has_several): (HashMap<ClientKey, AssessedBreakdown>, _) = (
        all.into_iter().map(|it| (it.key.client, it)).collect(),
        with_several(state),
    );
    let conclude = |backlog: &Backlog| {
        let faster = faster(has_several(backlog.client));
        let (why, remedy) = match busiest.get(&backlog.client) {
            _ if backlog.is_fetched => (
                say!(
                    "{who} gets them in time, so its application is slow",
                    who = consumer(backlog.client)
                ),
                faster,
            ),
            Some(it) if it.phases.largest() == Phase::Client => (owner(&it.phases, it, state).0, faster),
            Some(it) => owner(&it.phases, it, state),
            None => (
                say!("The capture does not show where the time goes"),
                "Capture for longer, and without gaps",
            ),
        };
        backlog.conclude(why, remedy)
    };
    backlogs.values().map(conclude).collect()
}

fn slow_calls(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |it: AssessedBreakdown| {
        let (slow, is_over) = it.slow_calls()?;
        let client = it.key.client;
        let each = Argument::Time(slow.phases.total() / slow.responses.count.into());
        let longest = slow.longest;
        let api = slow.longest_api;
        let (why, remedy) = owner(&slow.phases, &it, state);
        let cause = say!(
            "Requests of {client} take {each}, and {api} up to {longest}. {why}",
            client,
            each,
            api = api_name(api),
            longest = Argument::Time(longest),
            why
        );
        Some(Conclusion::of(Who::Client(client), slow.responses, cause, remedy).resolved_if(is_over))
    };
    of_clients(state).filter_map(conclude).collect()
}
