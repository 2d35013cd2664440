//! Parts of sentences that rules of several folders use.

use crate::facts::client::ClientKey;
use crate::facts::errors::ResponseError;
use crate::findings::check::RuleContext;
use crate::findings::sentence::{Sentence, say};
use crate::schema;
use crate::schema::error_codes::code;
use crate::schema::messages::{ALTER_CONFIGS_REQUEST, INCREMENTAL_ALTER_CONFIGS_REQUEST};
use crate::util::name::{Name, NameKind};

/// The SASL user, or else the client: `User alice`.
pub(crate) fn user_or_client(context: &RuleContext) -> Sentence {
    match (context.user, context.client) {
        (Some(user), _) => say!("User {user}", user),
        (None, client) => the_client(client),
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
pub(crate) fn said(context: &RuleContext, words: &[u8]) -> Name {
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

/// The name of an API: `Produce`.
pub(crate) fn api_name(key: i16) -> &'static str {
    schema::api(key).map_or("its", |api| api.name)
}

/// `client shop`, for the middle of a sentence.
pub(crate) fn a_client(client: ClientKey) -> Sentence {
    if client.id.is_some() {
        say!("client {client}", client)
    } else {
        say!("a client on {client}", client)
    }
}
