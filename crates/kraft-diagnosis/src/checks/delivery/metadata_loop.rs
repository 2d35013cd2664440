//! A producer keeps requesting the metadata of its topic, gets it without an error, and still sends no records.

use std::ops::RangeInclusive;

use foldhash::HashMap;
use kraft_protocol::schema::messages::METADATA_RESPONSE;
use kraft_protocol::util::{Direction, Timestamp};
use kraft_state::facts::ClientKey;
use kraft_state::thresholds::{
    METADATA_RETRY_INTERVAL, MIN_OUTAGE_TIME, MIN_SUSTAINED_TIME, SHORTEST_MONITORING_INTERVAL, STALE,
};
use kraft_state::{CapturedPeers, HostSet, State, is_workload_api};

use crate::checks::context::{Context, is_node};
use crate::checks::words::the_client;
use crate::{
    Circumstance, Component, Detail, Engine, Extent, Failure, FailureSink, Finalizer, Persistence, Recorder, any_of,
    rules, say,
};

rules! {
    /// Fires when a client requests the metadata of a topic at the pace of retries for a sustained period, gets no
    /// error, and sends no other work, unless another fault explains that. It must be known as a producer, or else
    /// allow the creation of the topic, as producers do, and ask more often than monitoring tools. This is harmless if
    /// it has nothing to send and polls on purpose.
    warning METADATA_LOOP = "metadata_loop", "Producer keeps requesting metadata, but sends no records", state;
}

/// Checks a Metadata response. Any workload request ends the loop.
pub(super) fn on_message(context: &Context, out: &mut Recorder) {
    let facts = context.facts;
    let component = Component::Client(facts.client, None);
    if facts.kind.id == METADATA_RESPONSE.id {
        if let Some(failure) = metadata_loop(context) {
            out.failure(component, failure);
        }
    } else if out.engine().open_count() > 0 && facts.direction == Direction::Request && is_workload_api(facts.kind.key)
    {
        out.recovery(component, Detail::Whole, any_of(&[&METADATA_LOOP]));
    }
}

/// The failure for a Metadata response, if its request belongs to a loop.
fn metadata_loop(context: &Context) -> Option<Failure> {
    let facts = context.facts;
    let client = context.known_client()?;
    let run = client.topic_requests.as_deref()?;
    let requests = run.requests;
    let is_in_run = facts.request == Some(requests.last.pdu) && facts.errors.is_empty();
    if !is_in_run || requests.duration() < MIN_OUTAGE_TIME || is_node(facts.client, context.state) {
        return None;
    }
    let is_retrying = if client.is_producer() {
        requests.mean_interval() <= METADATA_RETRY_INTERVAL
    } else {
        // A producer that got stuck before the capture began can only be told from a monitoring tool by its requests.
        run.allows_creation && requests.mean_interval() < SHORTEST_MONITORING_INTERVAL
    };
    let mut activities = context.state.activity_of(client);
    if !is_retrying || activities.any(|(_, work)| work.last_request_at >= requests.last.time) {
        return None;
    }

    let text = say!(
        "{who} kept requesting the metadata of {topic} {long} and got it without an error, but the capture has no records from it",
        who = the_client(facts.client),
        topic = run.topic,
        long = Extent::HowLong
    );
    let remedy = "If it has records to send, check its log for why it does not use this metadata. A producer waits for a \
        partition that the topic lacks, and ignores a leader epoch below one that it has seen, as after a cluster has lost its data";
    let mut failure = Failure::new(&METADATA_LOOP, facts.pdu_ref())
        .shown_by(
            facts.pdu_ref(),
            "The client gets the metadata again, and has sent no records",
        )
        .saying(text, remedy)
        .since(requests.first)
        .max_gap(STALE);
    failure.attributes.server = Some(facts.server);
    failure.after_last_gap(facts.client, context.state)
}

/// Drops the loops that another fault explains, and judges the others by whether the capture would show their records.
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    if !out
        .engine()
        .episodes()
        .any(|episode| *episode.failure.symptom == METADATA_LOOP)
    {
        return;
    }
    let faults = Faults::new(out.engine(), state);
    let peers = CapturedPeers::of(state);
    out.drop_if(&[&METADATA_LOOP], |episode, _| {
        let parties = episode.client().zip(episode.server());
        parties.is_some_and(|(client, _)| faults.hold_up(client, episode.failure.last.at.time, state))
    });
    out.qualify(&[&METADATA_LOOP], Circumstance::PartialView, |episode, _| {
        let parties = episode.client().zip(episode.server());
        parties.is_some_and(|(client, server)| peers.is_at_one_broker(client.host, server))
    });
}

/// The times of the faults during which any client keeps requesting metadata: its own errors, such as a missing
/// coordinator, and the failures at the address of a broker.
#[derive(Default)]
struct Faults {
    of_clients: HashMap<ClientKey, Vec<RangeInclusive<Timestamp>>>,
    of_brokers: HashMap<HostSet, Vec<RangeInclusive<Timestamp>>>,
}

impl Faults {
    fn new(engine: &Engine, state: &State) -> Faults {
        let mut faults = Faults::default();
        for episode in engine.episodes() {
            let failure = &episode.failure;
            let is_standing = episode.is_open() && failure.persistence() == Persistence::Final;
            let is_lasting = is_standing || failure.seen().duration() >= MIN_SUSTAINED_TIME;
            if !is_lasting
                || *failure.symptom == METADATA_LOOP
                || failure.symptom.is_note()
                || failure.is_harmless(state)
            {
                continue;
            }
            let end = if is_standing {
                state.now
            } else {
                failure.last.at.time + STALE
            };
            let times = failure.first.at.time..=end;
            if let Component::Endpoint { client_host, server } = episode.component
                && let Some(broker) = state.advertised_to(client_host, server)
            {
                let hosts = state.host_set(broker.address.host);
                faults.of_brokers.entry(hosts).or_default().push(times.clone());
            }
            if let Some(client) = episode.client() {
                faults.of_clients.entry(client).or_default().push(times);
            }
        }
        faults
    }

    /// Whether a fault explains why a client has sent no records at this time.
    fn hold_up(&self, client: ClientKey, time: Timestamp, state: &State) -> bool {
        let own = self.of_clients.get(&client);
        let of_brokers = self.of_brokers.get(&state.host_set(client.host));
        own.into_iter()
            .chain(of_brokers)
            .flatten()
            .any(|times| times.contains(&time))
    }
}
