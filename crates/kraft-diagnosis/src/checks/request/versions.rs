//! A client and a server do not support the same versions.

use kraft_protocol::bytes::Severity;
use kraft_protocol::schema::error_codes::code;
use kraft_protocol::schema::messages::API_VERSIONS_RESPONSE;
use kraft_protocol::schema::{ApiVersion, removed_in_kafka_4};
use kraft_state::State;
use kraft_state::facts::ResponseError;

use crate::checks::context::Context;
use crate::checks::routine_errors::ROUTINE_ERRORS;
use crate::checks::words::the_client;
use crate::{Argument, Component, Finalizer, Finding, Recorder, Sentence, api_name, rules, say};

rules! {
    /// Fires when an ApiVersions response has UNSUPPORTED_VERSION. This is a normal step when the client is newer than
    /// the server. A client that does not retry with an older version gets `api_versions_abandoned`.
    note API_VERSIONS_UNSUPPORTED = "api_versions_unsupported", Note, Response,
        "ApiVersions version is not supported by the server", can_end, no_event;
    /// Fires when an ApiVersions response has an error other than UNSUPPORTED_VERSION, such as INVALID_REQUEST for an
    /// invalid client software name or version.
    cause API_VERSIONS_FAILED = "api_versions_failed", Error, Response,
        "ApiVersions request was rejected", repeats_error(&ROUTINE_ERRORS);
    /// Fires when a request in a version that Kafka 4 has removed gets a response or expects none, unless it comes from
    /// a broker or controller, or the server's ApiVersions response forces such old versions. This is harmless until
    /// the brokers are upgraded.
    note CLIENT_BLOCKS_UPGRADE = "client_blocks_upgrade",
        "Client uses a version that Kafka 4 would reject", severity(Severity::Note);
}

/// Notes an ApiVersions response that asks for an older version.
pub(super) fn on_response(context: &Context, out: &mut Recorder) {
    let facts = context.facts;
    if facts.kind.id == API_VERSIONS_RESPONSE.id && facts.error_code() == Some(const { code("UNSUPPORTED_VERSION") }) {
        let text = "The server does not support this version of ApiVersions; the client has to retry with a supported version (KIP-511)";
        let finding = API_VERSIONS_UNSUPPORTED.at(facts.error_range(), text, "");
        out.report_for(context.api(), finding.of(context.requests()).once_per(facts.server));
    }
}

/// The words for any other error in an ApiVersions response.
pub(super) fn rejected(context: &Context, error: &ResponseError) -> Option<Finding> {
    if context.facts.kind.id != API_VERSIONS_RESPONSE.id {
        return None;
    }
    let text = say!(
        "The ApiVersions request was rejected with {error}",
        error = Argument::Error(error.code)
    );
    Some(
        API_VERSIONS_FAILED
            .at(error.range, text, "")
            .once_per((context.facts.server, error.code)),
    )
}

/// Notes the clients that work today, but would not after an upgrade of the brokers to Kafka 4 (KIP-896).
pub(super) fn at_end(state: &State, out: &mut Finalizer) {
    for (client, outdated) in state.clients.outdated.iter() {
        let mut lowest = Vec::new();
        for &api in &outdated.apis {
            lowest.extend(removed_in_kafka_4(api).map(|version| ApiVersion { version, ..api }));
        }
        let cause = say!(
            "{who} sends {apis}, which Kafka 4 would reject",
            who = the_client(client),
            apis = list(&outdated.apis)
        );
        let remedy = say!(
            "Before you upgrade the brokers, upgrade its Kafka library, or remove a setting that pins its protocol version. Kafka 4 needs at least {lowest}",
            lowest = list(&lowest)
        );
        let finding = CLIENT_BLOCKS_UPGRADE.says(cause, remedy);
        out.conclude(Component::Client(client, None), outdated.requests, finding);
    }
}

/// Lists API keys with their versions: `Produce v2, Fetch v2 and ListOffsets v0`.
fn list(apis: &[ApiVersion]) -> Sentence {
    let one = |ApiVersion { key, version }: ApiVersion| say!("{api} v{version}", api = api_name(key), version);
    match *apis {
        [] => say!(""),
        [only] => one(only),
        [first, last] => say!("{first} and {last}", first = one(first), last = one(last)),
        [first, ref rest @ ..] => say!("{first}, {rest}", first = one(first), rest = list(rest)),
    }
}
