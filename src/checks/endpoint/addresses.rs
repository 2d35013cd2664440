//! A client finds no broker at the addresses that it was given.

use super::encrypted;
use crate::checks::context::{Context, EventContext, is_node};
use crate::checks::words::{describe_shared_address, the_client};
use crate::diagnosis::component::Component;
use crate::diagnosis::episode::{Detail, Episode, Failure, Persistence};
use crate::diagnosis::recorder::{Recorder, any_of};
use crate::diagnosis::rule::rules;
use crate::diagnosis::sentence::{Extent, say};
use crate::facts::client::ClientKey;
use crate::facts::metadata::{self, BrokerAddress, BrokerList};
use crate::schema::messages::METADATA_RESPONSE as METADATA;
use crate::state::State;
use crate::state::client::{BootstrapAttempts, Client};
use crate::thresholds::{BOOTSTRAP_INTERVAL, GIVING_UP, LATE_RESPONSE, REPEATED};
use crate::util::name::{Endpoint, NameKind};

rules! {
    symptom NEVER_CONNECTS = "never_connects", "Client keeps requesting metadata but connects to no broker", state;
    symptom UNKNOWN_HOST = "unknown_host", "DNS does not know the name of a server";
    symptom CLIENT_AT_CONTROLLER = "client_at_controller", "Client is connected to a controller, not a broker";
    cause ADVERTISED_NAME = "advertised_name", Warn, Response,
        "Client does not connect to the address that a broker advertises";
    note BROKERS_SHARE_ADDRESS = "brokers_share_address", Note, Sequence, "Several brokers advertise the same address";
}

/// Checks the addresses in a Metadata or FindCoordinator response.
pub(super) fn on_addresses(context: &Context, out: &mut Recorder) {
    never_connects(context, out);
    shared_address(context, out);
}

/// Checks a failed DNS lookup of a client whose Metadata responses are encrypted.
pub(super) fn on_event(context: &EventContext, out: &mut Recorder) {
    let Some((name, server)) = encrypted::unresolvable_name(context) else {
        return;
    };
    let text = say!(
        "{host} looked up {name} in DNS {often}, but the name does not exist",
        host = context.host(),
        name,
        often = Extent::HowOften
    );
    let remedy = "Check advertised.listeners of the brokers";

    let failure = Failure::new(&UNKNOWN_HOST, context.at)
        .saying(text, remedy)
        .lasting(Persistence::Final)
        .outcome("not resolved");
    let cause = say!(
        "{server} likely advertises {name}, which DNS cannot resolve",
        server,
        name
    );
    let remedy = "Check advertised.listeners of the brokers: clients must be able to resolve each name";
    let endpoint = Component::Endpoint {
        client_host: context.client.host,
        server: Endpoint::host_only(name),
    };
    out.failure(endpoint, failure)
        .because(ADVERTISED_NAME.says(cause.likely(), remedy));
}

/// Records that DNS has resolved the name of the recorder's endpoint after all.
pub(crate) fn on_name_resolved(out: &mut Recorder) {
    out.recovery(out.occasion().component, Detail::Whole, any_of(&[&UNKNOWN_HOST]));
}

/// Judges the clients by whether they have found a broker.
pub(super) fn at_end(state: &State, out: &mut Recorder) {
    out.resolve(&[&NEVER_CONNECTS], is_at_work);
    for (key, client) in state.clients.all.iter() {
        if let Some(failure) = at_controller(key, client, state) {
            out.failure(Component::Client(key, None), failure);
        }
    }
}

/// An advertised address to which a client never connects.
struct UnusedAddress {
    address: Endpoint,
    /// The broker that advertises the address.
    broker: i32,
    /// Whether DNS does not know the host name.
    is_unresolvable: bool,
}

/// Detects a response to a client that keeps asking where the brokers are, and never connects to one. That is how a
/// client behaves if it cannot resolve their names.
fn unused_address(context: &Context) -> Option<UnusedAddress> {
    if !context.errors.is_empty() || context.state.endpoints.advertised.has_failed_connection {
        return None;
    }
    // Without TCP headers, the capture would not show an attempt to connect.
    if context.state.connection(context.connection).transport.gaps.lacks_tcp {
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
    let is_unresolvable = context.state.endpoints.advertised.is_nxdomain(host);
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

fn never_connects(context: &Context, out: &mut Recorder) {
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
            "Check that it can resolve this name, and advertised.listeners of the brokers",
        )
    };
    let cause = ADVERTISED_NAME.says(cause, remedy).once_per(address.host);

    let text = say!(
        "{who} keeps asking where the brokers are, but has not connected to {address}",
        who = the_client(context.client),
        address
    );
    let remedy = "Check that it can resolve this name, and advertised.listeners of the brokers";

    let failure = Failure::new(&NEVER_CONNECTS, context.pdu_ref())
        .saying(text, remedy)
        .lasting(Persistence::Final);
    out.failure(Component::Client(context.client, None), failure)
        .because(cause);
}

/// Whether a client wants to get to a broker, and is not there. A health check asks again and again, too, but at its leisure.
fn is_in_vain(context: &Context, known: &Client, search: BootstrapAttempts) -> bool {
    let is_in_hurry =
        search.count >= 2 * REPEATED && context.now - search.began <= BOOTSTRAP_INTERVAL * i64::from(search.count);
    let advertiser = context
        .state
        .endpoints
        .advertised
        .find(context.server, &context.state.names);
    // Kafka's own client opens a second connection when it knows the broker by its address.
    let is_second = |id: &&_| **id != context.connection && !context.state.connection(**id).is_closed();
    let is_there = advertiser.is_some_and(|it| it.is_certain || known.connections.iter().any(|id| is_second(&id)));
    (known.has_producer_id_or_coordinator || is_in_hurry) && !is_there
}

/// The client has found a broker after all.
fn is_at_work(episode: &Episode, state: &State) -> bool {
    let Some(client) = episode.component.client() else {
        return false;
    };
    state
        .connections_of(client)
        .any(|connection| connection.usage.activity.is_some())
}

/// A proxy that understands Kafka may stand for all brokers.
fn shared_address(context: &Context, out: &mut Recorder) {
    if context.kind.id != METADATA.id {
        return;
    }
    let brokers = BrokerList::read(&context.message, &context.state.names);
    if let Some(cause) = describe_shared_address(&brokers) {
        let remedy = "Each needs its own in advertised.listeners, unless a proxy there knows the leaders";
        let finding = BROKERS_SHARE_ADDRESS
            .says(cause, remedy)
            .once_per(brokers.shared_address);
        out.report(finding);
    }
}

/// The failure of a client that has only reached a controller, which offers no Metadata. An admin client may want that
/// (KIP-919), but would soon go on. Kafka's own producers and consumers never do.
fn at_controller(key: ClientKey, client: &Client, state: &State) -> Option<Failure> {
    const NOT_ADMIN: [&[u8]; 3] = [b"producer-", b"consumer-", b"console-"];
    let (server, seen) = **client.controller_contact.as_ref()?;
    if client.is_served || is_node(key, state) {
        return None;
    }
    let has_stopped = state.now - seen.first.time >= LATE_RESPONSE
        || key.id.is_some_and(|id| {
            let id = state.names.bytes(id);
            NOT_ADMIN.iter().any(|prefix| id.starts_with(prefix))
        });
    let text = say!(
        "{server} is a controller, not a broker, so {client} gets no metadata there",
        server,
        client = key
    );
    let remedy = "Name the port of a broker in `bootstrap.servers`";
    let failure = Failure::repeated(&CLIENT_AT_CONTROLLER, seen).saying(text, remedy);
    Some(failure.lasting(Persistence::Final).uncertain(!has_stopped))
}
