//! The causes for requests that reach another broker or cluster than they are meant for.

use foldhash::HashSet;
use kraft_protocol::bytes::Severity;
use kraft_protocol::views::View;
use kraft_state::facts::redirects::{self, NOT_COORDINATOR, NOT_LEADER};
use kraft_state::facts::{ClientKey, ResponseError};
use kraft_state::thresholds::{REPEATED, STALE};
use kraft_state::{Occurrences, State};

use crate::checks::context::Context;
use crate::checks::words::{describe_shared_address, the_client};
use crate::{
    Argument, Component, Detail, Failure, FailureSink, Finalizer, Finding, LIKELY, Recorder, Sentence, node_id, rules,
    say,
};

rules! {
    /// Fires when a client gets NOT_LEADER_OR_FOLLOWER or NOT_COORDINATOR in a series of failed attempts, and its
    /// Metadata lists several brokers with the same address. Behind a Kafka-aware proxy, it may be an ordinary leader
    /// change.
    cause WRONG_BROKER = "wrong_broker", Error, Response,
        "Requests likely reach the wrong one of several brokers with the same address";
    /// Fires when one server keeps responding to a client with NOT_LEADER_OR_FOLLOWER for a sustained period, naming
    /// the same leader and epoch each time, and is not known to be advertised by a different broker. The server may
    /// also be the leader, and have failed to load the partition.
    note ADDRESS_OF_OTHER_BROKER = "address_of_other_broker", Error, Response,
        "Broker's address likely routes to a different broker", blames_endpoint, can_end;
    /// Fires when a client gets Metadata responses with two different cluster ids, and either produces to the same
    /// topic in both clusters or repeatedly gets errors. It is harmless if that is intended, or if two programs on the
    /// host share the client id.
    note TWO_CLUSTERS = "two_clusters", "Client uses two clusters", severity(Severity::Note);
}

/// The number of partitions in a response whose redirects are tracked.
const MAX_PARTITIONS: usize = 100;

/// A client that is told the leader goes there next (KIP-951). If it keeps coming back, it takes this server for that
/// leader. A leader that has failed to load its partition names itself, too, so the cause is only likely.
pub(super) fn on_redirects(context: &Context, out: &mut Recorder) {
    let facts = context.facts;
    if has_shared_address(context) {
        return;
    }
    let Some(response) = facts.message.cast() else {
        return;
    };
    for redirect in redirects::read(response, &facts.errors.errors).take(MAX_PARTITIONS) {
        let (Some(target), false) = (redirect.error.target(), is_ruled_out(context, redirect.leader)) else {
            continue;
        };
        // Only redirects to the same leader add up.
        let failure = Failure::new(&ADDRESS_OF_OTHER_BROKER, facts.pdu_ref())
            .of(Detail::Target(target))
            .separate_for((facts.server, redirect.leader, redirect.epoch));
        let mut open = out.failure(context.requests(), failure);
        if open.episode.failure.attempts >= REPEATED && open.episode.failure.seen().duration() >= STALE {
            let remedy = "Check DNS, port mappings and advertised.listeners";
            let finding = ADDRESS_OF_OTHER_BROKER.at(redirect.error.range, cause(context, redirect.leader), remedy);
            open.because(finding.about(target).once_per(redirect.leader));
        }
    }
}

/// Whether the client was given one address for several brokers, so that it cannot follow a redirect.
pub(super) fn has_shared_address(context: &Context) -> bool {
    let brokers = context.known_client().and_then(|client| client.brokers.as_ref());
    brokers.is_some_and(|brokers| brokers.shared_address.is_some())
}

/// The cause for requests to brokers that share their address.
pub(super) fn shared_address(context: &Context, error: &ResponseError, streak: Occurrences) -> Option<Finding> {
    const ELSEWHERE: [i64; 2] = [NOT_LEADER, NOT_COORDINATOR];
    if !ELSEWHERE.contains(&error.code) || streak.count < REPEATED {
        return None;
    }
    let cause = describe_shared_address(context.known_client()?.brokers.as_ref()?)?;
    let remedy = say!(
        "Requests that reach the wrong broker get {error}. On each broker that does not listen at \
         that address, set advertised.listeners to one that reaches it",
        error = Argument::Error(error.code)
    );
    Some(
        WRONG_BROKER
            .at(error.range, cause.likely(), remedy)
            .about(error.target())
            .once(),
    )
}

/// Notes the clients that have two clusters in their list of brokers. A program that copies records reads in one
/// cluster and writes in the other. Even producing to both may be intended, so this is only a note.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    let failing = out
        .engine()
        .episodes()
        .filter(|episode| episode.failure.attributes.error.is_some() && episode.failure.attempts >= REPEATED);
    let rejected: HashSet<ClientKey> = failing.filter_map(|episode| episode.component.client()).collect();
    for (client, known) in state.clients.all.iter() {
        let (Some(own), Some(other)) = (known.cluster, &known.other_cluster) else {
            continue;
        };
        let does = match other.topic_in_both {
            Some(topic) => say!("produces to topic {topic} in", topic),
            None if rejected.contains(&client) => say!("gets its metadata from"),
            None => continue,
        };
        let text = say!(
            "{who} {does} two clusters, {one} and {second}",
            who = the_client(client),
            does,
            one = own.min(other.id),
            second = own.max(other.id)
        );
        let remedy =
            "Unless that is intended, check `bootstrap.servers`: all addresses there must belong to the same cluster";
        let seen = Occurrences::once(other.first_response);
        out.conclude(Component::Client(client, None), seen, TWO_CLUSTERS.says(text, remedy));
    }
}

/// Whether the server is the leader after all, or is known to the client as another broker.
fn is_ruled_out(context: &Context, leader: i32) -> bool {
    let state = context.state;
    let advertised = state.advertiser_of(context.facts.server);
    let advertiser = advertised.and_then(|advertised| advertised.broker);
    advertiser.is_some_and(|id| id != leader)
        || state.endpoints.servers.only_node_on(context.facts.server.host) == Some(leader)
}

fn cause(context: &Context, leader: i32) -> Sentence {
    let server = context.facts.server;
    let follower = context.state.endpoints.servers.only_node_on(server.host);
    let cause = say!(
        "The address {server} {LIKELY}routes to a broker other than {leader}: it keeps redirecting to broker {leader}{evidence}",
        LIKELY,
        server,
        leader = node_id(leader),
        evidence = follower.map(|follower| say!(
            ", and its host fetches as broker {follower}",
            follower = node_id(follower)
        ))
    );
    cause.likely()
}
