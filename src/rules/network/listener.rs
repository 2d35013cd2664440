//! Rules for clients that are connected to the wrong kind of listener: to a broker instead of a controller, or the other way
//! round. The APIs in the ApiVersions response show which one it is.

use crate::bytes::rule::Group::{Request, Sequence};
use crate::bytes::rule::Rule;
use crate::bytes::rule::Severity::Warn;
use crate::bytes::tape::Place;
use crate::findings::case::{Case, Check, Facts, Report, Rules};
use crate::findings::wording::words;
use crate::schema;
use crate::schema::messages::{
    ADD_RAFT_VOTER_REQUEST, API_VERSIONS_RESPONSE as OFFERED, BEGIN_QUORUM_EPOCH_REQUEST, BROKER_HEARTBEAT_REQUEST,
    BROKER_REGISTRATION_REQUEST, CONTROLLER_REGISTRATION_REQUEST, END_QUORUM_EPOCH_REQUEST, FETCH_REQUEST,
    FETCH_SNAPSHOT_REQUEST, PRODUCE_REQUEST, REMOVE_RAFT_VOTER_REQUEST, UPDATE_RAFT_VOTER_REQUEST, VOTE_REQUEST,
};
use crate::state::State;
use crate::state::broker::Suspicions;
use crate::state::session::SupportedApis;

/// Rules for the supported APIs.
pub static ANSWERED: Rules = Rules::of(&OFFERED).checks(OFFER_CHECKS).learn(learn_offer);
/// Rules for requests that only controllers support.
pub static TAKEN: Rules = Rules::of_each(&[
    BROKER_REGISTRATION_REQUEST.id,
    BROKER_HEARTBEAT_REQUEST.id,
    CONTROLLER_REGISTRATION_REQUEST.id,
    VOTE_REQUEST.id,
    BEGIN_QUORUM_EPOCH_REQUEST.id,
    END_QUORUM_EPOCH_REQUEST.id,
    FETCH_SNAPSHOT_REQUEST.id,
    ADD_RAFT_VOTER_REQUEST.id,
    REMOVE_RAFT_VOTER_REQUEST.id,
    UPDATE_RAFT_VOTER_REQUEST.id,
])
.checks(TAKEN_CHECKS);

const OFFER_CHECKS: &[Check] = &[Check::new(
    Rule::new("raft_at_broker", Warn, Sequence, "Raft client is connected to a broker, not a controller"),
    raft_at_broker,
)];

const TAKEN_CHECKS: &[Check] =
    &[Check::new(Rule::new("api_not_offered", Warn, Request, "Server does not offer this API"), api_not_offered)];

/// The maximum number of APIs that are read. Kafka has about ninety.
const MOST_APIS: usize = 200;
/// The client id of Kafka's own raft clients is this and the node id.
const RAFT_CLIENT: &[u8] = b"raft-client-";

/// The API keys in a response, as bits.
fn keys(facts: &Facts) -> u128 {
    const APIS: u16 = OFFERED.ord("ApiKeys");
    const KEY: u16 = OFFERED.ord("ApiKeys.SupportedApi.ApiKey");
    let keys = facts.message.structs(APIS).take(MOST_APIS).filter_map(|api| u32::try_from(api.int(KEY)?).ok());
    keys.filter_map(|key| 1_u128.checked_shl(key)).fold(0, |all, bit| all | bit)
}

/// Whether a broker supports Fetch only from v4 on, like Kafka 4 (KIP-896).
fn is_kafka_4(facts: &Facts) -> bool {
    const APIS: u16 = OFFERED.ord("ApiKeys");
    const KEY: u16 = OFFERED.ord("ApiKeys.SupportedApi.ApiKey");
    const MIN: u16 = OFFERED.ord("ApiKeys.SupportedApi.MinVersion");
    let mut apis = facts.message.structs(APIS).take(MOST_APIS);
    let fetch = apis.find(|api| api.int(KEY) == Some(FETCH_REQUEST.key.into()));
    fetch.and_then(|fetch| fetch.int(MIN)).is_some_and(|min| min >= 4)
}

fn raft_at_broker(case: &Case, report: &mut Report) {
    let Some(client) = case.client_id(case.state) else { return };
    if keys(case) >> PRODUCE_REQUEST.key & 1 == 1 && case.state.bytes(client).starts_with(RAFT_CLIENT) {
        let (name, server) = (case.name(client), case.server_address());
        report.find_once(
            (case.server, client),
            Place::WHOLE,
            None,
            words!("{name} is connected to a broker ({server}), not a controller", name, server),
            "Check controller.quorum.voters or controller.quorum.bootstrap.servers",
        );
    }
}

fn api_not_offered(case: &Case, report: &mut Report) {
    let offer = case.state.session(case.connection).and_then(|session| session.offer);
    let key = case.kind.key;
    let Some(offer) = offer.filter(|offer| !offer.has(key)) else { return };
    let (server, is_broker) = (case.server_address(), offer.has(PRODUCE_REQUEST.key));
    let api = schema::api(key).map_or("this API", |api| api.name);
    let cause = (case.server, case.client, key, is_broker);
    let (why, remedy) = match is_broker {
        true => (": it is a broker, not a controller", "Check the client's configuration"),
        false => ("", "Is it an older release?"),
    };
    let text = format!("{server} does not offer {api}{why}");
    report.find_once(cause, Place::WHOLE, Some(offer.seen), text, remedy);
}

/// If the server does not support the version of the request, its response contains only ApiVersions. The next response is
/// complete.
fn learn_offer(facts: &Facts, state: &mut State, _: &Suspicions) {
    let is_offer = facts.is_whole && facts.message.int(OFFERED.ord("ErrorCode")) == Some(0);
    let (offer, connection) =
        (SupportedApis { seen: facts.id, keys: keys(facts), is_kafka_4: is_kafka_4(facts) }, facts.connection);
    if let Some(session) = state.session_mut(connection).filter(|_| is_offer) {
        session.offer = Some(offer);
    }
}
