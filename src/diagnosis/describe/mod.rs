//! The words for each symptom: what was observed, with its numbers, and where to look next. They contain no guess.

mod client;
mod cluster;
mod delivery;
mod endpoint;
mod group;
mod latency;

use self::client::{of_client, of_closed_connection, of_pending_request, of_search};
use self::cluster::{of_broker, of_controller_error, of_life_cycle, of_partition, of_quorum, of_registration};
use self::delivery::{of_delivery, of_open_transaction, of_producer, of_reader};
use self::endpoint::{of_endpoint, of_path};
use self::group::{of_commits, of_members, of_ownership, of_rebalances};
use self::latency::{of_lag, of_slow_client};
use super::component::Component;
use super::status::Judgment;
use super::symptom::Symptom;
use crate::facts::errors::TopicPartition;
use crate::findings::sentence::{Argument, Sentence, say};
use crate::rules::words::api_name;
use crate::state::State;
use crate::util::time::TimeDelta;

/// The words for a symptom.
pub(super) struct Description {
    /// The observation.
    pub(super) text: Sentence,
    /// Where to look next.
    pub(super) remedy: Sentence,
}

fn words(text: Sentence, remedy: impl Into<Sentence>) -> Description {
    let remedy = remedy.into();
    Description { text, remedy }
}

/// Describes a symptom of a component. Returns `None` if components of that kind do not have it.
pub(super) fn describe(component: Component, judgment: &Judgment, state: &State) -> Option<Description> {
    let client = judgment.failure.client;
    match component {
        _ if matches!(judgment.failure.symptom, Symptom::ControllerError { .. }) => {
            of_controller_error(component, judgment)
        }
        _ if matches!(judgment.failure.symptom, Symptom::LagGrowing { .. }) => of_lag(component, judgment),
        Component::Client(client, None) => {
            of_search(client, judgment).or_else(|| of_slow_client(client, judgment, state))
        }
        Component::Endpoint { client_host, server } => {
            of_endpoint(client_host, server, judgment).or_else(|| of_path(client_host, server, judgment))
        }
        Component::Client(client, Some(api)) => {
            let api = api_name(api);
            of_client(client, api, judgment)
                .or_else(|| of_pending_request(client, api, judgment))
                .or_else(|| of_closed_connection(client, api, judgment))
        }
        Component::Producer(client, target) => of_producer(client, target, judgment),
        Component::Reader(reader, target) => of_reader(reader, target, judgment)
            .or_else(|| of_delivery(reader, target, judgment))
            .or_else(|| of_open_transaction(target, judgment)),
        Component::GroupPartition(group, target) => {
            of_commits(group, target, client?, judgment).or_else(|| of_ownership(group, target, client?, judgment))
        }
        Component::Group(group) => {
            of_rebalances(group, client?, judgment).or_else(|| of_members(group, client?, judgment))
        }
        Component::Broker { id, .. } => of_life_cycle(id, judgment)
            .or_else(|| of_broker(id, judgment))
            .or_else(|| of_registration(id, judgment)),
        Component::Partition(target) => of_partition(target, judgment),
        Component::Quorum(_) | Component::Node(_) => of_quorum(component, judgment),
    }
}

/// A number that was measured. Entries that differ only in such numbers are joined.
fn measured(number: impl TryInto<i64>) -> Argument {
    Argument::Measure(number.try_into().unwrap_or(i64::MAX))
}

fn seconds(duration: TimeDelta) -> Argument {
    Argument::Measure(duration.as_secs_f64().round() as i64)
}

/// A number with its noun: `1 record`, `2 records`.
fn counted(count: u64, noun: &'static str) -> Sentence {
    let s = if count == 1 { "" } else { "s" };
    say!("{count} {noun}{s}", count = measured(count), noun, s)
}

/// The time from the first evidence of a symptom to the last.
fn span(judgment: &Judgment) -> Argument {
    seconds(judgment.failure.last.at.time - judgment.failure.first.at.time)
}

/// How often an attempt has failed: `once`, or `9 times in 7 s`. Name the value `often`: an entry with another count
/// replaces it.
fn how_often(judgment: &Judgment) -> Sentence {
    match judgment.failure.attempts {
        1 => say!("once"),
        times if matches!(span(judgment), Argument::Measure(0)) => {
            say!("{times} times within a second", times = measured(times))
        }
        times => say!(
            "{times} times in {seconds} s",
            times = measured(times),
            seconds = span(judgment)
        ),
    }
}

/// How long a state has lasted: `for 25 s`, or `3 times in 61 s, for up to 6 s`.
fn how_long(judgment: &Judgment) -> Sentence {
    let length = seconds(judgment.length);
    match judgment.past.map(|past| past.count) {
        Some(times @ 2..) => say!(
            "{times} times in {seconds} s, for up to {longest} s",
            times = measured(times),
            seconds = span(judgment),
            longest = length
        ),
        _ if judgment.is_ongoing => say!("for the last {seconds} s", seconds = length),
        _ => say!("for {seconds} s", seconds = length),
    }
}

/// Introduces a duration that belongs to the last attempt.
const fn last_for(judgment: &Judgment) -> &'static str {
    if judgment.failure.attempts == 1 {
        "for"
    } else {
        "the last time for"
    }
}

/// `offset 3 of orders-0`.
fn place(target: TopicPartition, offset: i64) -> Sentence {
    say!("offset {offset} of {target}", offset = measured(offset), target)
}

/// Where to look if a consumer stays at one record.
const STUCK_REMEDY: &str = "Unless it has paused the partition, it may fail or hang on a record there, or find it too large: see the consumer log";
