//! Rules for what Metadata responses tell a client: addresses that it does not use, one address for several brokers, and two clusters.

use foldhash::HashSet;

use crate::bytes::expert::ExpertGroup::{Response, Sequence};
use crate::bytes::expert::Severity::{Error, Note, Warn};
use crate::bytes::tape::ByteRange;
use crate::facts::client::ClientKey;
use crate::facts::metadata::{self, BrokerAddress, BrokerList};
use crate::findings::check::{Check, Conclusion, EndCheck, RuleContext, Rules};
use crate::findings::journal::Journal;
use crate::findings::problem::Problem;
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier, Until};
use crate::findings::sentence::{Argument, Sentence, say};
use crate::findings::subject::{Subject, Who};
use crate::rules::stages::still_refused;
use crate::rules::words::the_client;
use crate::schema::error_codes::code;
use crate::schema::messages::{FIND_COORDINATOR_RESPONSE, METADATA_RESPONSE as METADATA};
use crate::state::State;
use crate::state::client::{BootstrapAttempts, Client};
use crate::state::occurrences::Occurrences;
use crate::thresholds::REPEATED;
use crate::thresholds::{BOOTSTRAP_INTERVAL, GIVING_UP};
use crate::util::name::{Endpoint, NameKind};

/// Rules for the addresses in Metadata and FindCoordinator responses.
pub(crate) static TOLD: Rules = Rules::of_each(&[METADATA.id, FIND_COORDINATOR_RESPONSE.id]).checks(CHECKS);
/// Finds requests that reach another broker than they are meant for.
pub(crate) const MISDIRECTED: Check = Check::new(WRONG_BROKER, misdirected);
/// Finds clients that have two clusters in their list of brokers.
pub(crate) static TWO_CLUSTERS: EndCheck = EndCheck {
    rule: Rule::new("two_clusters", Note, Sequence, "Client uses two clusters").tier(Tier::Cause),
    look: two_clusters,
};

/// The rule for an advertised name that a client cannot use, with or without TLS.
pub(crate) const ADVERTISED_NAME: Rule = Rule::new(
    "advertised_name",
    Warn,
    Response,
    "Client does not connect to the address that a broker advertises",
)
.until(Until::Shown(is_at_work));

const CHECKS: &[Check] = &[
    Check::new(ADVERTISED_NAME, never_connects),
    Check::new(
        Rule::new(
            "brokers_share_address",
            Note,
            Sequence,
            "Several brokers advertise the same address",
        )
        .tier(Tier::Cause),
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

/// An advertised address to which a client never connects.
pub(crate) struct UnusedAddress {
    /// The address.
    pub(crate) address: Endpoint,
    /// The broker that advertises the address.
    pub(crate) broker: i32,
    /// Whether DNS does not know the host name.
    pub(crate) is_unresolvable: bool,
}

/// Detects a response to a client that keeps asking where the brokers are, and never connects to one. That is how a
/// client behaves if it cannot resolve their names.
pub(crate) fn unused_address(context: &RuleContext) -> Option<UnusedAddress> {
    if !context.errors.is_empty() || context.state.advertised.has_failed_connection {
        return None;
    }
    // Without TCP headers, the capture would not show an attempt to connect.
    if context.state.connection(context.connection).gaps.lacks_tcp {
        return None;
    }
    let client = context.known_client()?;
    let search = client.bootstrap?;
    let needs_broker = client.topic.is_some() || client.has_producer_id_or_coordinator;
    let is_long = search.count + 1 >= REPEATED && context.now - search.began >= GIVING_UP;
    if !needs_broker
        || !is_long
        || !search.is_ongoing(context.now)
        || context.state.activity_of(client).next().is_some()
    {
        return None;
    }

    let BrokerAddress { id, host, port } = metadata::first_address(context.kind.id, &context.message)?;
    let is_unresolvable = context.state.advertised.is_nxdomain(host);
    if !is_unresolvable && !is_in_vain(context, client, search) {
        return None;
    }
    Some(UnusedAddress {
        address: Endpoint {
            host: context.name(NameKind::Host, host),
            port,
        },
        broker: id,
        is_unresolvable,
    })
}

fn never_connects(context: &RuleContext, report: &mut Reporter) {
    let Some(UnusedAddress {
        address,
        broker,
        is_unresolvable,
    }) = unused_address(context)
    else {
        return;
    };
    let cause = say!(
        "{client} does not connect to {address}, which broker {id} advertises",
        client = context.client,
        address,
        id = broker
    );
    let (cause, remedy) = if is_unresolvable {
        (
            cause,
            "DNS cannot resolve this name: check advertised.listeners of the brokers",
        )
    } else {
        (
            cause.symptom(),
            "Can it resolve this name? Otherwise check advertised.listeners of the brokers",
        )
    };
    report.find_once(address.host, ByteRange::WHOLE_PDU, None, cause, remedy);
}

/// Whether a client wants to get to a broker, and is not there. A health check asks again and again, too, but at its leisure.
fn is_in_vain(context: &RuleContext, known: &Client, search: BootstrapAttempts) -> bool {
    let is_in_hurry =
        search.count >= 2 * REPEATED && context.now - search.began <= BOOTSTRAP_INTERVAL * i64::from(search.count);
    let advertiser = context.state.advertised.find(context.server, &context.state.names);
    // Kafka's own client opens a second connection when it knows the broker by its address.
    let is_second = |id: &&_| **id != context.connection && !context.state.connection(**id).is_closed();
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
fn shared_address(context: &RuleContext, report: &mut Reporter) {
    if context.kind.id != METADATA.id {
        return;
    }
    let brokers = BrokerList::read(&context.message, &context.state.names);
    if let Some(cause) = sharing(&brokers) {
        let remedy = "Each needs its own in advertised.listeners, unless a proxy there knows the leaders";
        report.find_once(brokers.shared_address, ByteRange::WHOLE_PDU, None, cause, remedy);
    }
}

fn misdirected(context: &RuleContext, report: &mut Reporter) {
    let Some(cause) = context
        .known_client()
        .and_then(|client| sharing(client.brokers.as_ref()?))
    else {
        return;
    };
    for rejection in context.errors.with_code(ELSEWHERE) {
        if report.about(rejection.target()).tally((), still_refused(context)).count >= REPEATED {
            let remedy = say!(
                "So requests reach the wrong one, and get {error}. Give each broker its own in advertised.listeners",
                error = Argument::Error(rejection.code)
            );
            report.raise_at(&WRONG_BROKER, rejection.range, || (cause.clone(), remedy));
        }
    }
}

/// A program that copies records reads in one cluster and writes in the other. One that writes in both may mean to, too.
fn two_clusters(state: &State, journal: &Journal) -> Vec<Conclusion> {
    if !state.clients.has_two_clusters {
        return Vec::new();
    }
    let is_refused = |problem: &&Problem| {
        problem.occurrences.count >= REPEATED && problem.explanation().is_some_and(|said| said.rule.group == Response)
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
        Some(Conclusion::new(
            who,
            Occurrences::once(other.first_response),
            cause,
            remedy,
        ))
    };
    state.clients.all.iter().filter_map(conclude).collect()
}
