//! Rules for what Metadata responses tell a client: addresses that it does not use, one address for several brokers, and two clusters.

use foldhash::HashSet;

use crate::bytes::expert::ExpertGroup::{Response, Sequence};
use crate::bytes::expert::Severity::{Error, Note, Warn};
use crate::bytes::name::{Endpoint, NameKind};
use crate::bytes::tape::ByteRange;
use crate::bytes::time::TimeDelta;
use crate::facts::client::ClientKey;
use crate::facts::metadata::{self, BrokerAddress, BrokerList};
use crate::findings::check::{Check, Conclusion, EndCheck, RuleContext, Rules};
use crate::findings::journal::Journal;
use crate::findings::problem::Problem;
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Depth, Rule, Tier, Until};
use crate::findings::sentence::{Argument, Sentence, say};
use crate::findings::subject::{Subject, Who};
use crate::rules::stages::{SEVERAL, still_refused};
use crate::rules::words::the_client;
use crate::schema::error_codes::code;
use crate::schema::messages::{FIND_COORDINATOR_RESPONSE, METADATA_RESPONSE as METADATA};
use crate::state::State;
use crate::state::client::{BootstrapAttempts, Client};
use crate::state::occurrences::Occurrences;

/// Rules for the addresses in Metadata and FindCoordinator responses.
pub(crate) static TOLD: Rules = Rules::of_each(&[METADATA.id, FIND_COORDINATOR_RESPONSE.id]).checks(CHECKS);
/// Finds requests that reach another broker than they are meant for.
pub(crate) const MISDIRECTED: Check = Check::new(WRONG_BROKER, misdirected).explains(ELSEWHERE);
/// Finds clients that have two clusters in their list of brokers.
pub(crate) static TWO_CLUSTERS: EndCheck = EndCheck {
    rule: Rule::new("two_clusters", Note, Sequence, "Client uses two clusters").tier(Tier::Note),
    look: two_clusters,
};

const CHECKS: &[Check] = &[
    Check::new(
        Rule::new(
            "advertised_name",
            Warn,
            Response,
            "Client does not connect to the address that a broker advertises",
        )
        .depth(Depth::Client)
        .until(Until::Shown(is_at_work)),
        never_connects,
    ),
    Check::new(
        Rule::new(
            "brokers_share_address",
            Note,
            Sequence,
            "Several brokers advertise the same address",
        )
        .tier(Tier::Note),
        shared_address,
    ),
];

const WRONG_BROKER: Rule = Rule::new(
    "wrong_broker",
    Error,
    Response,
    "Requests reach the wrong one of several brokers with the same address",
);
const ELSEWHERE: &[i64] = &[code("NOT_LEADER_OR_FOLLOWER"), code("NOT_COORDINATOR")];

/// A client that cannot resolve the name of a broker never connects to it. It only asks again and again where the brokers are.
fn never_connects(case: &RuleContext, report: &mut Reporter) {
    /// The time after which a client should have connected to a broker.
    const SEARCHING: TimeDelta = TimeDelta::from_secs(4);
    let may_search = case.errors.is_empty() && !case.state.advertised.has_failed_connection;
    let Some(known) = case
        .known_client()
        .filter(|client| may_search && (client.topic.is_some() || client.has_producer_id_or_coordinator))
    else {
        return;
    };
    let is_long = |search: &BootstrapAttempts| search.count + 1 >= SEVERAL && case.now - search.began >= SEARCHING;
    let Some(search) = known
        .bootstrap
        .filter(|search| is_long(search) && search.is_ongoing(case.now))
    else {
        return;
    };
    let Some(BrokerAddress { id, host: name, port }) = metadata::first_address(case.kind.id, &case.message) else {
        return;
    };
    let is_unknown = case.state.advertised.is_nxdomain(name);
    if case.state.activity_of(known).next().is_some() || !(is_unknown || is_in_vain(case, known, search)) {
        return;
    }
    let client = case.client;
    let address = Endpoint {
        host: case.name(NameKind::Host, name),
        port,
    };
    let cause = say!(
        "{client} does not connect to {address}, which broker {id} advertises",
        client,
        address,
        id
    );
    let (cause, remedy) = match is_unknown {
        true => (
            cause,
            "DNS cannot resolve this name: check advertised.listeners of the brokers",
        ),
        false => (
            cause.symptom(),
            "Can it resolve this name? Otherwise check advertised.listeners of the brokers",
        ),
    };
    report.find_once(address.host, ByteRange::WHOLE_PDU, None, cause, remedy);
}

/// Whether a client wants to get to a broker, and is not there. A health check asks again and again, too, but at its leisure.
fn is_in_vain(case: &RuleContext, known: &Client, search: BootstrapAttempts) -> bool {
    /// Clients that wait for a broker ask every one or two seconds.
    const HURRY: TimeDelta = TimeDelta::from_millis(2500);
    let is_in_hurry = search.count >= 2 * SEVERAL && case.now - search.began <= HURRY * i64::from(search.count);
    let advertiser = case.state.advertised.find(case.server, &case.state.names);
    // Kafka's own client opens a second connection when it knows the broker by its address.
    let is_second = |id: &&_| **id != case.connection && !case.state.connection(**id).is_closed();
    let is_there = advertiser.is_some_and(|it| it.is_certain || known.connections.iter().any(|id| is_second(&id)));
    (known.has_producer_id_or_coordinator || is_in_hurry) && !is_there
}

/// The client has found a broker after all.
fn is_at_work(subject: &Subject, _: &Occurrences, state: &State) -> bool {
    let Who::Client(client) = subject.who else { return false };
    state
        .connections_of(client)
        .any(|connection| connection.activity.is_some())
}

fn sharing(brokers: &BrokerList) -> Option<Sentence> {
    let (address, ids) = brokers.shared_address.as_ref()?;
    Some(say!(
        "Brokers {ids} advertise the same address, {address}",
        ids = Argument::nodes(ids.iter().copied()),
        address = *address
    ))
}

/// A proxy that understands Kafka may stand for all brokers.
fn shared_address(case: &RuleContext, report: &mut Reporter) {
    if case.kind.id != METADATA.id {
        return;
    }
    let brokers = BrokerList::read(&case.message, &case.state.names);
    if let Some(cause) = sharing(&brokers) {
        let remedy = "Each needs its own in advertised.listeners, unless a proxy there knows the leaders";
        report.find_once(brokers.shared_address, ByteRange::WHOLE_PDU, None, cause, remedy);
    }
}

fn misdirected(case: &RuleContext, report: &mut Reporter) {
    let Some(cause) = case.known_client().and_then(|client| sharing(client.brokers.as_ref()?)) else {
        return;
    };
    for refusal in case.errors.with_code(ELSEWHERE) {
        if report.about(refusal.target()).tally((), still_refused(case)).count >= SEVERAL {
            let remedy = say!(
                "So requests reach the wrong one, and get {error}. Give each broker its own in advertised.listeners",
                error = Argument::Error(refusal.code)
            );
            report.raise_at(&WRONG_BROKER, refusal.range, || (cause.clone(), remedy));
        }
    }
}

/// A program that copies records reads in one cluster and writes in the other. One that writes in both may mean to, too.
fn two_clusters(state: &State, journal: &Journal) -> Vec<Conclusion> {
    if !state.clients.has_two_clusters {
        return Vec::new();
    }
    let is_refused = |problem: &&Problem| {
        problem.occurrences.count >= SEVERAL && problem.explanation().is_some_and(|said| said.rule.group == Response)
    };
    let refused: HashSet<Who> = journal
        .problems()
        .into_iter()
        .map(|(_, it)| it)
        .filter(is_refused)
        .map(|it| it.subject.who)
        .collect();
    let conclude = |(client, known): (ClientKey, &Client)| {
        let who = Who::Client(client);
        let other = known.other_cluster.as_deref()?;
        let does = match other.topic_in_both {
            Some(topic) => say!("produces to topic {topic} in", topic),
            None => refused.contains(&who).then(|| say!("gets its metadata from"))?,
        };
        let mut ids = [known.cluster?, other.id];
        ids.sort_unstable();
        let [one, second] = ids;
        let cause = say!(
            "{who} {does} two clusters, {one} and {second}",
            who = the_client(client),
            does,
            one,
            second
        );
        let remedy =
            "Unless that is intended, check `bootstrap.servers`: all addresses there must lead to the same cluster";
        Some(Conclusion::of(
            who,
            Occurrences::once(other.first_response),
            cause,
            remedy,
        ))
    };
    state.clients.all.iter().filter_map(conclude).collect()
}
