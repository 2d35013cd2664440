//! Rules for clients that are connected to the wrong kind of listener: to a broker instead of a controller, or the other way
//! round. The APIs in the ApiVersions response show which one it is.

use crate::bytes::expert::ExpertGroup::{Request, Sequence};
use crate::bytes::expert::Severity::Warn;
use crate::bytes::tape::ByteRange;
use crate::bytes::time::TimeDelta;
use crate::facts::client::{ClientKey, is_node_client_id, raft_node_id};
use crate::facts::message::MessageContent;
use crate::findings::check::{Check, Conclusion, EndCheck, RuleContext, Rules};
use crate::findings::journal::Journal;
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Tier, Until};
use crate::findings::sentence::say;
use crate::findings::subject::{Subject, Who};
use crate::schema;
use crate::schema::messages::{
    ADD_RAFT_VOTER_REQUEST, API_VERSIONS_RESPONSE as OFFERED, BEGIN_QUORUM_EPOCH_REQUEST, BROKER_HEARTBEAT_REQUEST,
    BROKER_REGISTRATION_REQUEST, CONTROLLER_REGISTRATION_REQUEST, END_QUORUM_EPOCH_REQUEST, FETCH_SNAPSHOT_REQUEST,
    PRODUCE_REQUEST, REMOVE_RAFT_VOTER_REQUEST, UPDATE_RAFT_VOTER_REQUEST, VOTE_REQUEST,
};
use crate::state::State;
use crate::state::client::Client;
use crate::state::occurrences::Occurrences;

/// Rules for the supported APIs.
pub(crate) static ANSWERED: Rules = Rules::of(&OFFERED).checks(OFFER_CHECKS);
/// Rules for requests that only controllers support.
pub(crate) static TAKEN: Rules = Rules::of_each(&[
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

/// Finds clients that look for brokers at the port of a controller.
pub(crate) static AT_CONTROLLER: EndCheck = EndCheck {
    rule: Rule::new(
        "client_at_controller",
        Warn,
        Sequence,
        "Client is connected to a controller, not a broker",
    )
    .tier(Tier::ProblemIf(has_stopped_there)),
    look: at_controller,
};

const OFFER_CHECKS: &[Check] = &[Check::new(
    Rule::new(
        "raft_at_broker",
        Warn,
        Sequence,
        "Raft client is connected to a broker, not a controller",
    )
    .until(Until::Shown(has_read)),
    raft_at_broker,
)];

const TAKEN_CHECKS: &[Check] = &[Check::new(
    Rule::new("api_not_offered", Warn, Request, "Server does not offer this API").until(Until::Succeeds),
    api_not_offered,
)];

fn raft_at_broker(case: &RuleContext, report: &mut Reporter) {
    let (MessageContent::ApiVersions(offer), Some(client)) = (case.content, case.client.id) else {
        return;
    };
    if offer.supports(PRODUCE_REQUEST.key) && raft_node_id(&case.state.names.bytes(client)).is_some() {
        let name = client;
        let server = case.server;
        report.find_once(
            (case.server, client),
            ByteRange::WHOLE_PDU,
            None,
            say!(
                "{name} is connected to a broker ({server}), not a controller",
                name,
                server
            ),
            "Check controller.quorum.voters or controller.quorum.bootstrap.servers",
        );
    }
}

fn api_not_offered(case: &RuleContext, report: &mut Reporter) {
    let offer = case.session.api_versions;
    let key = case.kind.key;
    let Some(offer) = offer.filter(|offer| !offer.supports(key)) else {
        return;
    };
    let server = case.server;
    let is_broker = offer.supports(PRODUCE_REQUEST.key);
    let api = schema::api(key).map_or("this API", |api| api.name);
    let cause = (case.server, key, is_broker);
    let (why, remedy) = match is_broker {
        true => (": it is a broker, not a controller", "Check the client's configuration"),
        false => ("", "Is it an older release?"),
    };
    let text = say!("{server} does not offer {api}{why}", server, api, why);
    report.find_once(cause, ByteRange::WHOLE_PDU, Some(offer.response), text, remedy);
}

/// The node has got on in the metadata log since, so it has found a controller.
fn has_read(subject: &Subject, found: &Occurrences, state: &State) -> bool {
    let reading = crate::rules::until::node(subject, state).and_then(|node| node.progress);
    reading.is_some_and(|reading| reading.last_at > found.last.time && reading.offset > 0 && reading.responses > 0)
}

/// Administrators may ask a controller (KIP-919). Others look for Metadata, which it does not offer.
fn at_controller(state: &State, _: &Journal) -> Vec<Conclusion> {
    let conclude = |(client, known): (ClientKey, &Client)| {
        let (server, seen) = **known
            .controller_contact
            .as_ref()
            .filter(|_| !known.is_served && !is_node_client_id(&state.names.bytes(client.id.unwrap_or(client.host))))?;
        let cause = say!(
            "{server} is a controller, not a broker, so {client} gets no metadata there",
            server,
            client
        );
        Some(Conclusion::of(
            Who::Client(client),
            seen,
            cause,
            "Name the port of a broker in `bootstrap.servers`",
        ))
    };
    state.clients.all.iter().filter_map(conclude).collect()
}

/// An administrator would have gone on by now. Kafka's own producers and consumers never do.
fn has_stopped_there(subject: &Subject, streak: &Occurrences, state: &State) -> bool {
    const SOON: TimeDelta = TimeDelta::from_secs(2);
    let Who::Client(ClientKey { id: Some(id), .. }) = subject.who else {
        return false;
    };
    let id = state.names.bytes(id);
    state.now - streak.first.time >= SOON
        || [&b"producer-"[..], b"consumer-", b"console-"]
            .iter()
            .any(|start| id.starts_with(start))
}
