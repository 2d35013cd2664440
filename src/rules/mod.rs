//! Rules that explain messages: the rules themselves, their input and findings, and the state with everything that was
//! learned from the capture. There is one file per subject.

pub mod broker;
pub mod client;
pub mod group;
pub mod network;
pub mod quorum;
pub mod security;

use crate::findings::case::Rules;

use crate::bytes::rule::Rule;
use crate::schema::MESSAGES;

/// The rules of all messages.
pub static RULES: [&Rules; 57] = [
    &network::versions::ANSWERED,
    &broker::LISTENERS,
    &broker::FEATURES,
    &broker::ASKED,
    &broker::PROCESSES,
    &broker::REFUSED,
    &broker::ANSWERED,
    &broker::heartbeat::ASKED,
    &broker::heartbeat::ANSWERED,
    &broker::limits::REGISTERS,
    &broker::limits::BEATS,
    &quorum::fetch::FETCHED,
    &quorum::fetch::SNAPSHOT_FETCHED,
    &quorum::fetch::VOTED,
    &quorum::fetch::BEGUN,
    &quorum::fetch::ENDED,
    &quorum::voter_refusals::CHANGED,
    &quorum::voter_refusals::REGISTERED,
    &security::sasl::MECHANISM_ASKED,
    &security::sasl::MECHANISM_ANSWERED,
    &security::sasl::LOGIN_ASKED,
    &security::sasl::LOGIN_ANSWERED,
    &security::sasl::ASKED,
    &network::listener::ANSWERED,
    &broker::metadata_log::FETCHED,
    &network::listener::TAKEN,
    &crate::state::question::ASKED,
    &crate::state::question::BROKER_ASKED,
    &quorum::election::VOTED,
    &quorum::election::ENDED,
    &quorum::election::LED,
    &quorum::lag::FETCHES,
    &quorum::lag::FETCHED,
    &quorum::lag::LOADED,
    &quorum::lag::LOADS,
    &quorum::voters::ADDED,
    &quorum::voters::REMOVED,
    &quorum::voters::UPDATED,
    &quorum::voters::REGISTERS,
    &crate::state::replication::HEARD,
    &crate::facts::topics::TOLD,
    &quorum::endpoints::NAMED,
    &quorum::releases::ASKED,
    &quorum::releases::READS,
    &broker::forwarding::FORWARDED,
    &broker::forwarding::KNOWS_LEADER,
    &broker::migration::WAITS,
    &client::advertised::TOLD,
    &client::asked::ASKED,
    &client::topics::TOLD,
    &client::fencing::BEGUN,
    &client::reading::OLD_MEMBERS,
    &client::REFUSED,
    &group::ASKED,
    &group::REMOVED,
    &group::ANSWERED,
    &group::lag::READ,
];

/// All rules about messages and connections.
pub fn rules() -> impl Iterator<Item = &'static Rule> {
    RULES
        .iter()
        .flat_map(|rules| rules.checks)
        .map(|check| &check.rule)
        .chain(network::controllers::RULES)
        .chain(network::protocol::RULES)
        .chain(network::clients::RULES)
        .chain(security::tls::RULES)
}

/// The rules for a message. Those for responses that refuse something are the last ones.
pub fn of(message: u16) -> &'static [&'static Rules] {
    let (place, (sorted, starts)) = (usize::from(message), &BY_MESSAGE);
    match starts.get(place..=place + 1) {
        Some(&[start, end]) => &sorted[start..end],
        _ => &[],
    }
}

/// Whether there are rules for a message, apart from those for responses that refuse something.
pub fn is_about(message: u16) -> bool {
    of(message).first().is_some_and(|rules| !rules.of_refusals)
}

/// Whether there are rules for what a message refuses to a client.
pub fn may_refuse(message: u16) -> bool {
    of(message).last().is_some_and(|rules| rules.of_refusals)
}

/// The number of entries in [`BY_MESSAGE`].
const ENTRIES: usize = {
    let (mut all, mut i) = (0, 0);
    while i < RULES.len() {
        all += RULES[i].messages.len();
        i += 1;
    }
    all
};

/// The entries of [`RULES`] for the first message, those for the second one, and so on; and for each message, where its entries start. This
/// table is fast, and it is used for every PDU.
static BY_MESSAGE: ([&Rules; ENTRIES], [usize; MESSAGES.len() + 1]) = {
    let (mut sorted, mut starts) = ([RULES[0]; ENTRIES], [0; MESSAGES.len() + 1]);
    let (mut next, mut message) = (0, 0);
    while message < MESSAGES.len() {
        let mut i = 0;
        while i < 2 * RULES.len() {
            let (rules, of_refusals) = (RULES[i % RULES.len()], i >= RULES.len());
            if rules.of_refusals == of_refusals && contains(rules.messages, message as u16) {
                sorted[next] = rules;
                next += 1;
            }
            i += 1;
        }
        message += 1;
        starts[message] = next;
    }
    (sorted, starts)
};

const fn contains(messages: &[u16], message: u16) -> bool {
    let mut i = 0;
    while i < messages.len() && messages[i] != message {
        i += 1;
    }
    i < messages.len()
}
