//! The note about clients that work today, but would not after an upgrade of the brokers to Kafka 4 (KIP-896).

use crate::bytes::expert::ExpertGroup::Sequence;
use crate::bytes::expert::Severity::Note;
use crate::findings::check::{Conclusion, EndCheck};
use crate::findings::journal::Journal;
use crate::findings::rule::{Rule, Tier};
use crate::findings::sentence::{Sentence, say};
use crate::findings::subject::Who;
use crate::rules::words::{api_name, the_client};
use crate::schema::removed_in_kafka_4;
use crate::state::State;

/// Finds clients that use versions of APIs that Kafka 4 has removed.
pub(crate) static REMOVED_VERSIONS: EndCheck = EndCheck {
    rule: Rule::new(
        "client_blocks_upgrade",
        Note,
        Sequence,
        "Client uses a version that Kafka 4 would reject",
    )
    .tier(Tier::Cause),
    look: removed_versions,
};

fn removed_versions(state: &State, _: &Journal) -> Vec<Conclusion> {
    let mut conclusions = Vec::new();
    for (client, outdated) in state.clients.outdated.iter() {
        let mut lowest = Vec::new();
        for &(key, version) in &outdated.apis {
            lowest.extend(removed_in_kafka_4((key, version)).map(|accepted| (key, accepted)));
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
        conclusions.push(Conclusion::new(Who::Client(client), outdated.requests, cause, remedy));
    }
    conclusions
}

/// Lists API keys with their versions: `Produce v2, Fetch v2 and ListOffsets v0`.
fn list(apis: &[(i16, i16)]) -> Sentence {
    let one = |(key, version): (i16, i16)| say!("{api} v{version}", api = api_name(key), version);
    match *apis {
        [] => say!(""),
        [only] => one(only),
        [first, last] => say!("{first} and {last}", first = one(first), last = one(last)),
        [first, ref rest @ ..] => say!("{first}, {rest}", first = one(first), rest = list(rest)),
    }
}
