//! Parts of sentences that rules of several folders use.

use crate::bytes::name::{Name, NameKind};
use crate::bytes::text::beginning;
use crate::facts::client::ClientKey;
use crate::findings::check::Case;
use crate::findings::sentence::{Sentence, say};

/// The SASL user, or else the client: `User alice`.
pub(crate) fn user_or_client(case: &Case) -> Sentence {
    match (case.user, case.client) {
        (Some(user), _) => say!("User {user}", user),
        (None, client) => the_client(client),
    }
}

/// `Client shop`.
pub(crate) fn the_client(client: ClientKey) -> Sentence {
    if client.id.is_some() { say!("Client {client}", client) } else { say!("A client on {client}", client) }
}

/// `topic orders`, or `its topic` if the name is unknown.
pub(crate) fn topic(topic: Option<Name>) -> Sentence {
    topic.map_or(say!("its topic"), |topic| say!("topic {topic}", topic))
}

/// The beginning of what a server says, with a mark if that is not all.
pub(crate) fn said(case: &Case, words: &[u8], most: usize) -> Sentence {
    let said = case.name(NameKind::Words, beginning(words, most));
    if words.len() > most { say!("{said}...", said) } else { say!("{said}", said) }
}
