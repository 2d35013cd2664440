//! The rule for clients that never connect to the address that a broker advertises.

use crate::bytes::expert::Group::Response;
use crate::bytes::expert::Severity::Warn;
use crate::bytes::name::{Machine, NameKind};
use crate::bytes::tape::Place;
use crate::bytes::time::{Span, Timestamp};
use crate::findings::check::{Case, Check, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Until};
use crate::findings::sentence::say;
use crate::findings::subject::{Subject, Who};
use crate::schema::messages::METADATA_RESPONSE as METADATA;
use crate::state::State;
use crate::state::client::Search;

/// Rules for the addresses in Metadata responses.
pub(crate) static TOLD: Rules = Rules::of(&METADATA).checks(CHECKS);

const CHECKS: &[Check] = &[Check::new(
    Rule::new("advertised_name", Warn, Response, "Client does not connect to the address that a broker advertises")
        .until(Until::Shown(is_at_work)),
    never_connects,
)];

/// The number of Metadata responses, and the time from the first to the last, after which a client should have connected to a broker.
const SEARCHES: u32 = 3;
const SEARCHING: Span = Span::secs(4);

/// A client that cannot resolve the name of a broker never connects to it. It only asks again and again where the brokers are.
fn never_connects(case: &Case, report: &mut Reporter) {
    let may_search = case.refusals.is_empty() && !case.state.advertised.is_refused;
    let Some(known) = case.known_client().filter(|client| may_search && client.topic.is_some()) else { return };
    let is_long = |search: Search| {
        search.count + 1 >= SEARCHES && case.now - search.began >= SEARCHING && search.goes_on(case.now)
    };
    if !known.search.is_some_and(is_long) || case.state.work_of(known).next().is_some() {
        return;
    }
    if let Some((id, name, port)) = crate::facts::metadata::brokers(&case.message).next() {
        let (client, address) = (case.client, Machine { host: case.name(NameKind::Host, name), port });
        let cause = say!("{client} does not connect to {address}, which broker {id} advertises", client, address, id);
        let (cause, remedy) = match case.state.advertised.is_unknown(name) {
            true => (cause, "The name server does not know this name: check advertised.listeners of the brokers"),
            false => (cause.symptom(), "Can it resolve this name? Else check advertised.listeners of the brokers"),
        };
        report.find_once(address.host, Place::WHOLE, None, cause, remedy);
    }
}

/// The client has found a broker after all.
fn is_at_work(subject: &Subject, _: Timestamp, state: &State) -> bool {
    let Who::Client(client) = subject.who else { return false };
    state.clients.get(client).is_some_and(|client| state.work_of(client).next().is_some())
}
