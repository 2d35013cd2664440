//! Parts of sentences that several subjects use.

use super::context::Context;
use crate::diagnosis::sentence::{Argument, Sentence, measured, say};
use crate::facts::client::ClientKey;
use crate::facts::errors::ResponseError;
use crate::facts::metadata::BrokerList;
use crate::schema::error_codes::code;
use crate::schema::messages::{ALTER_CONFIGS_REQUEST, INCREMENTAL_ALTER_CONFIGS_REQUEST};
use crate::state::State;
use crate::state::connection::ClientRole;
use crate::util::name::{Name, NameKind};

/// The SASL user, or else the client: `User alice`.
pub(crate) fn user_or_client(context: &Context) -> Sentence {
    match (context.user, context.client) {
        (Some(user), _) => say!("User {user}", user),
        (None, client) => sender(client, context.state),
    }
}

/// A sender by its role: `Client shop`, `Follower broker-2-fetcher-0`, `Controller 2`.
pub(crate) fn sender(client: ClientKey, state: &State) -> Sentence {
    match state.role_of(client) {
        ClientRole::Application => the_client(client),
        ClientRole::Follower => say!("Follower {client}", client),
        ClientRole::Node => say!("Node {client}", client),
        ClientRole::Controller => say!("Controller {client}", client),
    }
}

/// `Client shop`.
pub(crate) fn the_client(client: ClientKey) -> Sentence {
    if client.id.is_some() {
        say!("Client {client}", client)
    } else {
        say!("A client on {client}", client)
    }
}

/// `topic orders`, or `its topic` if the name is unknown.
pub(crate) fn topic(topic: Option<Name>) -> Sentence {
    topic.map_or(say!("its topic"), |topic| say!("topic {topic}", topic))
}

/// The server's message for an error.
///
/// Of a config that it does not accept, it repeats the value. That may be a password, so only the end is shown:
/// `segment.bytes: Not a number of type INT`.
pub(crate) fn error_message<'a>(key: i16, rejection: &ResponseError<'a>) -> Option<&'a [u8]> {
    const CHANGE_CONFIGS: [i16; 2] = [ALTER_CONFIGS_REQUEST.key, INCREMENTAL_ALTER_CONFIGS_REQUEST.key];
    const BEHIND_VALUE: &str = " for configuration ";
    let said = std::str::from_utf8(rejection.message?).ok()?;
    let said = if CHANGE_CONFIGS.contains(&key) || rejection.code == code("INVALID_CONFIG") {
        said.rsplit_once(BEHIND_VALUE)?.1
    } else {
        said
    };
    Some(said.trim_end_matches('.').as_bytes()).filter(|said| !said.is_empty())
}

/// The whole of a server's message, as a name.
pub(crate) fn said(context: &Context, words: &[u8]) -> Name {
    context.name(NameKind::ServerMessage, words)
}

/// `Consumer worker-2`.
pub(crate) fn consumer(client: ClientKey) -> Sentence {
    if client.id.is_some() {
        say!("Consumer {client}", client)
    } else {
        say!("A consumer on {client}", client)
    }
}

/// `client shop`, for the middle of a sentence.
pub(crate) fn a_client(client: ClientKey) -> Sentence {
    if client.id.is_some() {
        say!("client {client}", client)
    } else {
        say!("a client on {client}", client)
    }
}

/// The [outcome](crate::diagnosis::episode::Failure::outcome) of a connection whose server is silent.
pub(super) const NO_RESPONSE_OUTCOME: &str = "no response";

/// Describes the brokers that advertise the same address. Returns `None` if there are none.
pub(super) fn describe_shared_address(brokers: &BrokerList) -> Option<Sentence> {
    let (address, ids) = brokers.shared_address.as_ref()?;
    Some(say!(
        "Brokers {ids} advertise the same address, {address}",
        ids = Argument::nodes(ids.iter().copied()),
        address = *address
    ))
}

/// A number with its noun: `1 record`, `2 records`.
pub(super) fn counted(count: u64, noun: &'static str) -> Sentence {
    let s = if count == 1 { "" } else { "s" };
    say!("{count} {noun}{s}", count = measured(count), noun, s)
}

/// Where to look if nothing shows who takes the time.
pub(super) const SEE_BREAKDOWN: &str = "The latency breakdown (--table latency) shows where the time goes";

/// Where to look if a broker takes the time.
pub(super) const SEE_BROKER: &str = "See the log and the request metrics of that broker";
