//! Rules that explain messages: the rules themselves, their input and findings, and the state with everything that was
//! learned from the capture. There is one file per subject.

pub mod case;
pub mod client;
pub mod election;
pub mod endpoints;
pub mod fetch;
pub mod finding;
pub mod forwarding;
pub mod group;
pub mod heartbeat;
pub mod lag;
pub mod limits;
pub mod listener;
pub mod metadata_log;
pub mod migration;
pub mod protocol;
pub mod question;
pub mod raft;
pub mod refused;
pub mod registration;
pub mod releases;
pub mod replication;
pub mod sasl;
pub mod series;
pub mod state;
pub mod tls;
pub mod topics;
pub mod transport;
pub mod twins;
pub mod versions;
pub mod voter_refusals;
pub mod voters;
pub mod who;
pub mod wording;

use case::Rules;

use crate::bytes::rule::Rule;
use crate::schema::MESSAGES;

/// The rules of all messages.
pub static RULES: [&Rules; 57] = [
    &versions::ANSWERED,
    &registration::LISTENERS,
    &registration::FEATURES,
    &registration::ASKED,
    &registration::PROCESSES,
    &registration::REFUSED,
    &registration::ANSWERED,
    &heartbeat::ASKED,
    &heartbeat::ANSWERED,
    &limits::REGISTERS,
    &limits::BEATS,
    &fetch::FETCHED,
    &fetch::SNAPSHOT_FETCHED,
    &fetch::VOTED,
    &fetch::BEGUN,
    &fetch::ENDED,
    &voter_refusals::CHANGED,
    &voter_refusals::REGISTERED,
    &sasl::MECHANISM_ASKED,
    &sasl::MECHANISM_ANSWERED,
    &sasl::LOGIN_ASKED,
    &sasl::LOGIN_ANSWERED,
    &sasl::ASKED,
    &listener::ANSWERED,
    &metadata_log::FETCHED,
    &listener::TAKEN,
    &question::ASKED,
    &question::BROKER_ASKED,
    &election::VOTED,
    &election::ENDED,
    &election::LED,
    &lag::FETCHES,
    &lag::FETCHED,
    &lag::LOADED,
    &lag::LOADS,
    &voters::ADDED,
    &voters::REMOVED,
    &voters::UPDATED,
    &voters::REGISTERS,
    &replication::HEARD,
    &topics::TOLD,
    &endpoints::NAMED,
    &releases::ASKED,
    &releases::READS,
    &forwarding::FORWARDED,
    &forwarding::KNOWS_LEADER,
    &migration::WAITS,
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
        .chain(transport::RULES)
        .chain(protocol::RULES)
        .chain(client::connections::RULES)
        .chain(tls::RULES)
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
