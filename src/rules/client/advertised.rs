//! Rules for brokers that advertise an address at which clients cannot reach them.

use super::{client, name, shown, work};
use crate::bytes::rule::Group::{Response, Sequence};
use crate::bytes::rule::Rule;
use crate::bytes::rule::Severity::Warn;
use crate::bytes::tape::{Place, View};
use crate::findings::case::{Case, Check, Facts, Report, Rules};
use crate::findings::wording::Located;
use crate::net::tcp::{ClientTrouble, TcpSeries};
use crate::rules::network::clients::ConnectionCase;
use crate::schema::messages::METADATA_RESPONSE as METADATA;
use crate::state::State;
use crate::state::broker::Suspicions;
use crate::state::client::Search;
use crate::state::machine::Machine;

/// Records the addresses in Metadata responses, and finds clients that do not go there.
pub static TOLD: Rules = Rules::of(&METADATA).checks(CHECKS).learn(learn);

const CHECKS: &[Check] = &[Check::new(
    Rule::new("advertised_name", Warn, Response, "Client does not connect to the address that a broker advertises"),
    never_connects,
)];

/// No client has ever reached the address.
pub static UNREACHABLE: Rule =
    Rule::new("advertised_address", Warn, Sequence, "Clients cannot reach the address that a broker advertises");
/// The address has worked, or those of other brokers do.
pub static BROKER_DOWN: Rule = Rule::new("broker_unreachable", Warn, Sequence, "Clients cannot reach a broker");

/// The maximum number of brokers that are read per response.
const MOST: usize = 1000;
/// The minimum number of failed attempts, and the minimum time from the first to the last.
const ATTEMPTS: u32 = 3;
const WRONG_NS: i64 = 1_000_000_000;
/// If clients work with other brokers, the address is likely right: the broker may be restarting.
const DOWN_NS: i64 = 11_000_000_000;

fn learn(facts: &Facts, state: &mut State, _: &Suspicions) {
    let all: Vec<(i32, Machine)> = brokers(&facts.message, state).collect();
    for (id, machine) in all {
        let name = state.bytes(machine.host);
        state.advertised.learn(id, machine, &name);
    }
    let now_ns = facts.sighting.time_ns;
    if let Some(client) = name(facts, state).and_then(|name| state.clients.get_mut(name)) {
        let known = client.search.filter(|search| now_ns - search.last_ns <= PAUSE_NS && facts.refusals.is_empty());
        let (since_ns, count) = known.map_or((now_ns, 0), |search| (search.since_ns, search.count));
        client.search = Some(Search { since_ns, last_ns: now_ns, count: count + 1 });
    }
}

/// The number of Metadata responses, and the time from the first to the last, after which a client should have connected to a broker.
const SEARCHES: u32 = 3;
const SEARCHES_NS: i64 = 4_000_000_000;
/// A client that works asks more rarely, to learn of changes.
const PAUSE_NS: i64 = 10_000_000_000;

/// A client that cannot resolve the name of a broker never connects to it. It only asks again and again where the brokers are.
fn never_connects(case: &Case, report: &mut Report) {
    let Some(client) = client(case).filter(|_| case.refusals.is_empty() && !case.state.advertised.is_refused) else {
        return;
    };
    let Some(search) = client.search.filter(|search| search.count + 1 >= SEARCHES && client.topic.is_some()) else {
        return;
    };
    let lasts_ns = case.sighting.time_ns - search.since_ns;
    let is_at_work = || work(case).next().is_some();
    if lasts_ns < SEARCHES_NS || case.sighting.time_ns - search.last_ns > PAUSE_NS || is_at_work() {
        return;
    }
    if let Some((id, machine)) = brokers(&case.message, case.state).next() {
        let (client, address) = (shown(case), case.locate(machine));
        let cause = format!("{client} does not connect to {address}, which broker {id} advertises");
        let remedy = match case.state.advertised.is_unknown(&case.state.bytes(machine.host)) {
            true => "The name server does not know this name: check advertised.listeners of the brokers",
            false => "Can it resolve this name? Else check advertised.listeners of the brokers",
        };
        report.find_once((&client, machine.host), Place::WHOLE, None, cause, remedy);
    }
}

/// The brokers in a Metadata response, with their addresses.
fn brokers<'a>(message: &View<'a>, state: &'a State) -> impl Iterator<Item = (i32, Machine)> + 'a {
    const BROKERS: u16 = METADATA.ord("Brokers");
    const ID: u16 = METADATA.ord("Brokers.Broker.NodeId");
    const HOST: u16 = METADATA.ord("Brokers.Broker.Host");
    const PORT: u16 = METADATA.ord("Brokers.Broker.Port");
    message.structs(BROKERS).take(MOST).filter_map(|broker| {
        let (host, port) = (state.text(broker.text(HOST)?), broker.int(PORT)?.try_into().ok()?);
        Some((broker.int(ID)?.try_into().ok()?, Machine { host, port }))
    })
}

/// The broker that advertises the address of the server, if one does.
pub fn broker(case: &ConnectionCase) -> Option<(Machine, Option<i32>)> {
    case.state.advertised.find(case.sight.server()?, case.state)
}

/// The rule that applies to failed attempts to connect to an advertised address.
pub fn rule(series: &TcpSeries, case: &ConnectionCase) -> Option<&'static Rule> {
    let (count, lasts_ns) = series.extent();
    let is_known = series.was_up || case.conversations.is_any_at_work();
    let (rule, patience_ns) = if is_known { (&BROKER_DOWN, DOWN_NS) } else { (&UNREACHABLE, WRONG_NS) };
    (count >= ATTEMPTS && lasts_ns >= patience_ns).then_some(rule)
}

/// The cause, and what to do.
pub fn cause_and_remedy(rule: &'static Rule, trouble: ClientTrouble, case: &ConnectionCase) -> (String, String) {
    let (machine, id) = broker(case).unwrap_or((Machine::UNKNOWN, None));
    let (server, broker) = (Located(machine, case.state), id.map_or("a broker".into(), |id| format!("broker {id}")));
    let (fails, or) = match trouble {
        ClientTrouble::Refused => ("refuses", ""),
        _ => ("does not answer", ", or is a firewall in between"),
    };
    if *rule == BROKER_DOWN {
        let remedy = "If it is running, check its advertised.listeners";
        return (format!("{server} {fails} clients: is {broker} down{or}?"), remedy.to_owned());
    }
    let remedy = "Check advertised.listeners of all brokers: clients must be able to reach each of them";
    (format!("{server} {fails} clients, but {broker} advertises this address"), remedy.to_owned())
}
