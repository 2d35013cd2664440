//! What the rules of this folder look at, and their common words.

use crate::facts::client::ClientKey;
use crate::facts::group::{MemberAsks, Response};
use crate::facts::message::{Asked, Content};
use crate::findings::check::Case;
use crate::findings::sentence::{Sentence, say};

/// A response with the request that it answers.
pub(crate) fn answer<'a>(case: &Case<'a>) -> Option<(&'a MemberAsks, &'a Response<'a>)> {
    match (case.facts.asked, case.facts.content) {
        (Asked::Member(asked), Content::MemberAnswer(response)) => Some((asked, response)),
        _ => None,
    }
}

/// `Consumer worker-2`.
pub(crate) fn consumer(client: ClientKey) -> Sentence {
    if client.id.is_some() { say!("Consumer {client}", client) } else { say!("A consumer on {client}", client) }
}
