//! Rules for clients that are connected to the wrong kind of listener: to a broker instead of a controller, or the other way
//! round. The APIs in the ApiVersions response show which one it is.

use crate::bytes::expert::ExpertGroup::{Request, Sequence};
use crate::bytes::expert::Severity::Warn;
use crate::bytes::tape::ByteRange;
use crate::facts::client::raft_node_id;
use crate::facts::message::MessageContent;
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Until};
use crate::findings::sentence::say;
use crate::findings::subject::Subject;
use crate::schema;
use crate::schema::messages::{
    ADD_RAFT_VOTER_REQUEST, API_VERSIONS_RESPONSE as OFFERED, BEGIN_QUORUM_EPOCH_REQUEST, BROKER_HEARTBEAT_REQUEST,
    BROKER_REGISTRATION_REQUEST, CONTROLLER_REGISTRATION_REQUEST, END_QUORUM_EPOCH_REQUEST, FETCH_SNAPSHOT_REQUEST,
    PRODUCE_REQUEST, REMOVE_RAFT_VOTER_REQUEST, UPDATE_RAFT_VOTER_REQUEST, VOTE_REQUEST,
};
use crate::state::State;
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

const OFFER_CHECKS: &[Check] = &[Check::new(
    Rule::new(
        "raft_at_broker",
        Warn,
        Sequence,
        "Raft client is connected to a broker, not a controller",
    )
    .mark()
    .until(Until::Shown(has_read)),
    raft_at_broker,
)];

const TAKEN_CHECKS: &[Check] = &[Check::new(
    Rule::new("api_not_offered", Warn, Request, "Server does not offer this API")
        .mark()
        .until(Until::Succeeds),
    api_not_offered,
)];

fn raft_at_broker(context: &RuleContext, report: &mut Reporter) {
    let (Some(client), MessageContent::ApiVersions(offer)) = (context.client.id, context.content) else {
        return;
    };
    if offer.supports(PRODUCE_REQUEST.key) && raft_node_id(&context.state.names.bytes(client)).is_some() {
        let name = client;
        let server = context.server;
        report.find_once(
            (context.server, client),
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

fn api_not_offered(context: &RuleContext, report: &mut Reporter) {
    let offer = context.session.api_versions;
    let key = context.kind.key;
    let Some(offer) = offer.filter(|offer| !offer.supports(key)) else {
        return;
    };
    let server = context.server;
    let is_broker = offer.supports(PRODUCE_REQUEST.key);
    let api = schema::api(key).map_or("this API", |api| api.name);
    let cause = (context.server, key, is_broker);
    let (why, remedy) = if is_broker {
        (": it is a broker, not a controller", "Check the client's configuration")
    } else {
        ("", "Is it an older release?")
    };
    let text = say!("{server} does not offer {api}{why}", server, api, why);
    report.find_once(cause, ByteRange::WHOLE_PDU, Some(offer.response), text, remedy);
}

/// The node has got on in the metadata log since, so it has found a controller.
fn has_read(subject: &Subject, found: &Occurrences, state: &State) -> bool {
    let reading = crate::rules::until::node(subject, state).and_then(|node| node.progress);
    reading.is_some_and(|reading| reading.last_at > found.last.time && reading.offset > 0 && reading.responses > 0)
}
