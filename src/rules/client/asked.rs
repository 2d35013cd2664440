//! Records what clients ask for: topics, groups and transactional ids. Responses do not repeat them.

use super::name;
use crate::findings::case::{Facts, Rules};
use crate::schema::messages::{
    API_VERSIONS_REQUEST, FIND_COORDINATOR_REQUEST as FIND, INIT_PRODUCER_ID_REQUEST as INIT,
    METADATA_REQUEST as METADATA,
};
use crate::state::State;
use crate::state::broker::Suspicions;

/// Records the requests that clients send before their work begins.
pub static ASKED: Rules = Rules::of_each(&[API_VERSIONS_REQUEST.id, METADATA.id, FIND.id, INIT.id]).learn(learn);

/// The type of key in FindCoordinator (`FindCoordinatorRequest.CoordinatorType`).
const GROUP: i64 = 0;

fn learn(facts: &Facts, state: &mut State, _: &Suspicions) {
    let Some(name) = name(facts, state) else { return };
    let text = |bytes: Option<&[u8]>| bytes.filter(|bytes| !bytes.is_empty()).map(|bytes| state.text(bytes));
    let message = &facts.message;
    let (mut topic, mut group, mut transaction) = (None, None, None);
    if facts.kind.id == METADATA.id {
        let mut topics = message.structs(METADATA.ord("Topics")).take(2);
        let first = topics.next().and_then(|topic| topic.text(METADATA.ord("Topics.Topic.Name")));
        topic = text(first.filter(|_| topics.next().is_none()));
    } else if facts.kind.id == FIND.id {
        let keys = || message.values(FIND.ord("CoordinatorKeys")).next().and_then(|key| key.text());
        let key = text(message.text(FIND.ord("Key")).or_else(keys));
        let is_group = message.int(FIND.ord("KeyType")).is_none_or(|kind| kind == GROUP);
        (group, transaction) = if is_group { (key, None) } else { (None, key) };
    } else if facts.kind.id == INIT.id {
        transaction = text(message.text(INIT.ord("TransactionalId")));
    }
    if let Some(client) = state.clients.get_mut(name) {
        client.topic = topic.or(client.topic);
        client.group = group.or(client.group);
        client.transaction = transaction.or(client.transaction);
    }
}
