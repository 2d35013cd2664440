//! The rules, with a folder for each subject. This file lists them for the three occasions on which they run.

pub(crate) mod broker;
pub(crate) mod client;
pub(crate) mod control;
pub(crate) mod group;
pub mod network;
pub mod protocol;
pub(crate) mod quorum;
pub(crate) mod security;
pub(crate) mod slow;
mod stages;
mod until;
pub(crate) mod words;

use crate::findings::check::{EndCheck, EventCheck, Rules};
use crate::findings::rule::{Rule, Shown};
use crate::schema::MESSAGES;

/// The rules for messages.
pub static RULES: &[&Rules] = &[
    &network::versions::ANSWERED,
    &broker::listeners::ASKED,
    &broker::features::ASKED,
    &broker::request::ASKED,
    &broker::processes::ASKED,
    &broker::response::REFUSED,
    &broker::response::ANSWERED,
    &broker::heartbeat::ASKED,
    &broker::heartbeat::ANSWERED,
    &quorum::fetch::ANSWERED,
    &quorum::voter_errors::CHANGED,
    &control::ERRORS,
    &security::sasl::MECHANISM_ANSWERED,
    &security::sasl::LOGIN_ASKED,
    &security::sasl::LOGIN_ANSWERED,
    &security::sasl::ASKED,
    &network::listener::ANSWERED,
    &broker::metadata_log::FETCHED,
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
    &quorum::endpoints::NAMED,
    &quorum::releases::READS,
    &broker::forwarding::KNOWS_LEADER,
    &broker::migration::WAITS,
    &client::advertised::TOLD,
    &client::reading::OLD_MEMBERS,
    &client::errors::REFUSED,
    &group::leaving::ASKED,
    &group::leaving::ANSWERED,
    &group::joining::ANSWERED,
    &group::lag::READ,
    &client::unexplained::REFUSED,
];

/// The rules for events of connections. The first one that counts an event has it, so those that know more come first.
pub static EVENT_RULES: &[&EventCheck] = &[
    &network::protocol::FOREIGN,
    &network::proxy_header::UNEXPECTED,
    &protocol::closing::WRONG_SIZE,
    &protocol::closing::AFTER_VIOLATION,
    &security::tls::FAILS,
    &security::tls::HIDES,
    &security::undecrypted::LOGIN,
    &security::undecrypted::NO_LOGIN,
    &security::undecrypted::HANGING,
    &security::undecrypted::ADDRESS,
    &security::undecrypted::NAME,
    &network::unreached::BOOTSTRAP,
    &network::unreached::ADVERTISED,
    &network::unreached::REFUSED,
    &network::unreached::UNANSWERED,
    &network::path::ONLY_SMALL,
    &network::path::DROPPED,
    &network::path::LOST,
    &network::brokers::HANGING,
    &network::brokers::TOO_OLD,
    &network::brokers::TOO_LARGE,
    &network::brokers::NO_LOGIN,
    &network::brokers::USED_ONCE,
    &network::unanswered::LOGIN,
    &network::unanswered::NO_TLS,
    &network::unanswered::CLOSES,
    &network::unanswered::SILENT,
    &network::cut::BY_SERVER,
    &network::cut::BY_CLIENT,
];

/// The rules for the end.
pub static END_RULES: &[&EndCheck] = &[
    &broker::shutdown::COMPLETED,
    &broker::restart_loop::RESTART_LOOP,
    &broker::rare_heartbeats::RARE_HEARTBEATS,
    &client::advertised::TWO_CLUSTERS,
    &client::losses::OLD_TIMESTAMPS,
    &client::losses::MISSED,
    &client::outdated::REMOVED_VERSIONS,
    &slow::link::LOSS,
    &slow::link::UNREAD,
    &slow::link::WINDOW,
    &slow::link::NAGLE,
    &slow::produce::FOLLOWER,
    &slow::produce::QUEUE,
    &slow::produce::BROKER,
    &slow::patterns::EACH_RECORD,
    &slow::patterns::EACH_TRANSACTION,
    &slow::patterns::LINGERS,
    &slow::patterns::EACH_COMMIT,
    &slow::patterns::LOOKUPS,
    &slow::fetch::BEHIND_FETCH,
    &slow::fetch::MIN_BYTES,
    &slow::fetch::SMALL,
    &slow::fetch::HOT_PARTITION,
    &slow::fetch::SLOW_CONSUMER,
];

/// All rules whose findings are expert items.
pub fn rules() -> impl Iterator<Item = &'static Rule> {
    let of_events = EVENT_RULES.iter().flat_map(|check| check.rules.iter().copied());
    RULES
        .iter()
        .flat_map(|rules| rules.checks)
        .map(|check| &check.rule)
        .chain(shown_violations())
        .chain(of_events)
}

/// The rules for violations in messages that have an expert item of their own.
fn shown_violations() -> impl Iterator<Item = &'static Rule> {
    let is_shown = |rule: &&Rule| rule.violation.is_some_and(|kind| kind.shown != Shown::AsFault);
    protocol::VIOLATIONS.iter().copied().filter(is_shown)
}

/// The rules whose findings can be shown at a message. A response in another protocol takes the place of one.
pub(crate) fn message_rules() -> impl Iterator<Item = &'static Rule> {
    let checks = RULES.iter().flat_map(|rules| rules.checks);
    checks
        .map(|check| &check.rule)
        .chain(shown_violations())
        .chain(network::protocol::FOREIGN.rules.iter().copied())
}

/// The rules for a message. Those for responses that refuse something are the last ones.
pub(crate) fn rules_for(message: u16) -> &'static [&'static Rules] {
    let place = usize::from(message);
    let (sorted, starts) = &BY_MESSAGE;
    match starts.get(place..=place + 1) {
        Some(&[start, end]) => &sorted[start..end],
        _ => &[],
    }
}

/// Whether there are rules for a message, apart from those for responses that refuse something.
pub(crate) fn has_rules(message: u16) -> bool {
    rules_for(message).first().is_some_and(|rules| !rules.only_on_errors)
}

/// Whether there are rules for what a message refuses to a client.
pub(crate) fn has_error_rules(message: u16) -> bool {
    rules_for(message).last().is_some_and(|rules| rules.only_on_errors)
}

/// The number of entries in [`BY_MESSAGE`].
const ENTRIES: usize = {
    let mut all = 0;
    let mut i = 0;
    while i < RULES.len() {
        all += RULES[i].messages.len();
        i += 1;
    }
    all
};

/// The entries of [`RULES`] for the first message, those for the second one, and so on; and for each message, where its entries start. This
/// table is fast, and it is used for every PDU.
static BY_MESSAGE: ([&Rules; ENTRIES], [usize; MESSAGES.len() + 1]) = {
    let mut sorted = [RULES[0]; ENTRIES];
    let mut starts = [0; MESSAGES.len() + 1];
    let mut next = 0;
    let mut message = 0;
    while message < MESSAGES.len() {
        let mut i = 0;
        while i < 2 * RULES.len() {
            let rules = RULES[i % RULES.len()];
            let of_refusals = i >= RULES.len();
            if rules.only_on_errors == of_refusals && contains(rules.messages, message as u16) {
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
