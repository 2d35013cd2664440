//! The rule for requests that still wait at the end.

use foldhash::HashSet;

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Warn;
use crate::bytes::time::TimeDelta;
use crate::findings::check::{Conclusion, EndCheck};
use crate::findings::journal::Journal;
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::{Argument, say};
use crate::findings::subject::Who;
use crate::net::correlation::Exchange;
use crate::net::framing::Framer;
use crate::rules::network::waiting::why_late;
use crate::schema;
use crate::state::State;
use crate::state::connection::{Connection, PendingRequest};

/// Finds requests that were sent long ago, on a connection that is still open.
pub(crate) static NEVER_ANSWERED: EndCheck = EndCheck {
    rule: Rule::new(
        "no_response",
        Warn,
        Sequence,
        "Request has no response at the end of the capture",
    )
    .symptom(),
    look: unexplained,
};

/// A server answers within `request.timeout.ms` (30 s), if only with an error.
const PATIENCE: TimeDelta = TimeDelta::from_secs(35);

/// If another rule has found why a host gets no answers from a server, there is nothing to add.
fn unexplained(state: &State, journal: &Journal) -> Vec<Conclusion> {
    let explained = journal.problems().into_iter().filter_map(|(_, problem)| {
        let (rule, Who::Client(client)) = (problem.explanation()?.rule, problem.subject.who) else {
            return None;
        };
        let is_open = rule.outcome.is_some() && matches!(rule.tier, Tier::Problem) && !problem.is_resolved(state);
        is_open.then_some((client.host, problem.subject.server))
    });
    let explained: HashSet<_> = explained.collect();
    let others = state.connections().filter(|Connection { endpoints: [a, b], .. }| {
        !explained.contains(&(a.host, *b)) && !explained.contains(&(b.host, *a))
    });
    others
        .filter_map(|connection| never_answered(connection, state))
        .collect()
}

/// The call on a connection that is a problem if it waits long enough.
pub fn owed(connection: &Connection) -> Option<&Exchange<PendingRequest>> {
    // What the capture lacks may have been sent.
    let is_whole = connection.has_server_data
        && !connection.gaps.may_hide_response()
        && connection.flows.iter().all(Framer::is_between_messages);
    connection
        .exchanges
        .next_expected()
        .filter(|call| is_whole && call.fact.is_complete && !connection.is_closed() && !call.waits_for_group())
}

/// Whether TCP has sent a request again.
fn is_repeated(call: &Exchange<PendingRequest>, connection: &Connection) -> bool {
    connection.retransmitted_at.is_some_and(|at| at > call.sent_at)
}

fn never_answered(connection: &Connection, state: &State) -> Option<Conclusion> {
    let call = owed(connection)?;
    // The response may be in the part that is missing.
    if state.clock.is_interrupted_since(state.pdus.frame(call.request)?) {
        return None;
    }
    let waited = state.now - call.sent_at;
    let wait = connection.max_wait_of(call.api.0);
    let side = connection.client?;
    let client = connection.client_key(side, call.request);
    let server = connection.endpoints[side.other() as usize];
    // Each recording of a consumer ends while a Fetch request waits, and it may have been merged with a longer one.
    let is_poll = wait > TimeDelta::ZERO && !is_repeated(call, connection);
    let last_heard = || {
        state
            .connections_of(client)
            .filter_map(|other| Some(other.activity?.last_request_at))
            .max()
    };
    // If the clock has stepped back, an earlier request seems to be in the future.
    let until = if is_poll {
        last_heard()?.min(state.now)
    } else {
        state.now
    };
    if state.clock.observed_time(call.sent_at, until) < PATIENCE + wait {
        return None;
    }
    let mut others = state
        .clients
        .get(client)
        .into_iter()
        .flat_map(|client| state.activity_of(client));
    // The client has given the connection up without a word, and does the same on a new one.
    if others.any(|(other, work)| {
        other.endpoints.contains(&server)
            && other.has_worked()
            && work.api.0 == call.api.0
            && other.first_regular_response > Some(call.request)
    }) {
        return None;
    }
    let api = schema::api(call.api.0)?.name;
    let seconds = Argument::Measure(waited.as_secs_f64() as i64);
    let cause = say!(
        "{server} has not responded to a {api} request of client {client} for {seconds} s",
        server,
        api,
        client,
        seconds
    );
    let remedy = match is_repeated(call, connection) {
        true => "TCP retransmits it without getting an ACK: is the host down, or a firewall in between?",
        false => why_late(call),
    };
    Conclusion::at(Who::Client(client), [call.request; 2], 1, (cause, remedy.into()), state)
}
