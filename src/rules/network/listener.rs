//! The rule for Raft clients that are connected to a broker instead of a controller. The APIs in the ApiVersions response
//! show which one it is.

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Warn;
use crate::bytes::tape::ByteRange;
use crate::facts::client::raft_node_id;
use crate::facts::message::MessageContent;
use crate::findings::check::{Check, RuleContext, Rules};
use crate::findings::reporter::Reporter;
use crate::findings::rule::{Rule, Until};
use crate::findings::sentence::say;
use crate::findings::subject::Subject;
use crate::schema::messages::{API_VERSIONS_RESPONSE as OFFERED, PRODUCE_REQUEST};
use crate::state::State;
use crate::state::occurrences::Occurrences;

/// Rules for the supported APIs.
pub(crate) static ANSWERED: Rules = Rules::of(&OFFERED).checks(OFFER_CHECKS);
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

/// The node has got on in the metadata log since, so it has found a controller.
fn has_read(subject: &Subject, found: &Occurrences, state: &State) -> bool {
    let reading = crate::rules::until::node(subject, state).and_then(|node| node.progress);
    reading.is_some_and(|reading| reading.last_at > found.last.time && reading.offset > 0 && reading.responses > 0)
}
