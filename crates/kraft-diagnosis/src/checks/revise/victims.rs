//! A consumer stalls if it cannot reach its broker, gets errors for its partition, or waits for an open transaction.
//! The checks for stalls only see the consumer, so their texts and remedies point to its application. This file takes
//! that back for such a victim.
//!
//! This needs an episode of the fault. A consumer that merely waits for a late response has none, so the checks themselves
//! rule that out, with `State::awaited_by`.

use foldhash::HashMap;
use kraft_protocol::schema::messages::PRODUCE_REQUEST;
use kraft_state::State;
use kraft_state::facts::{ClientKey, TopicPartition};
use kraft_state::thresholds::MIN_OUTAGE_TIME;

use crate::checks::delivery::reader::FETCH_STALLED;
use crate::checks::delivery::standstill::OFFSET_STANDSTILL;
use crate::checks::delivery::stuck::{COMMITS_STOPPED, CONSUMER_BLOCKED, GROUP_STUCK, PARTITION_NOT_FETCHED};
use crate::checks::delivery::transactions::TRANSACTION_OPEN;
use crate::checks::group::idle::MEMBER_IDLE;
use crate::checks::words::consumer;
use crate::vocabulary::rule::Blame;
use crate::{Argument, Component, Episode, Extent, FailureSink, Finalizer, Rule, Sentence, Words, say};

/// The symptoms that blame a consumer.
static STALLS: [&Rule; 6] = [
    &GROUP_STUCK,
    &COMMITS_STOPPED,
    &OFFSET_STANDSTILL,
    &PARTITION_NOT_FETCHED,
    &FETCH_STALLED,
    &MEMBER_IDLE,
];

/// Rewords the stalls of victims. The new text names the server or the partition, by which it is folded under the fault.
pub(in crate::checks) fn at_end(state: &State, out: &mut Finalizer) {
    let mut faults: HashMap<_, Vec<_>> = HashMap::default();
    for fault in out.engine().episodes() {
        let symptom = fault.failure.symptom;
        let blocks =
            symptom.blame == Blame::Outage || *symptom == TRANSACTION_OPEN || fault.failure.attributes.error.is_some();
        if let (Some(client), true) = (fault.client(), blocks && !fault.failure.is_excused()) {
            faults.entry(client.host).or_default().push(fault.clone());
        }
    }
    out.reclassify(&STALLS, &CONSUMER_BLOCKED, |stall| {
        // A cause of its own is better evidence than a fault at the same time.
        if !stall.causes.is_empty() {
            return None;
        }
        let client = stall.client()?;
        let mut of_host = faults.get(&client.host)?.iter();
        let text = say!(
            "{who} was stalled for {seconds} s, around the time when {meanwhile}",
            who = consumer(client),
            seconds = Extent::Seconds,
            meanwhile = of_host.find_map(|fault| describe_fault(fault, stall, client, state))?
        );
        let remedy = "Resolve that first, and check that the consumer catches up";
        Some(Words { text, remedy })
    });
}

/// Describes a fault on the host of a stalled `client`. Returns `None` unless it concerns that client, and covers most
/// of the stall.
fn describe_fault(fault: &Episode, stall: &Episode, client: ClientKey, state: &State) -> Option<Sentence> {
    let stalled = stall.failure.period();
    let start = fault.failure.first.at.time;
    let length = match &fault.past {
        Some(past) => past.longest,
        None => fault.failure.length(fault.judged_at(state).time, &state.capture.clock),
    };
    let end = fault.extent().last.time.max(start + length);
    // A client only notices an outage at its timeout, and backs off before it connects again.
    let is_concurrent = start - stalled.first.time <= MIN_OUTAGE_TIME && stalled.last.time - end <= MIN_OUTAGE_TIME;
    let overlaps = start <= stalled.last.time && stalled.first.time <= end;
    if !is_concurrent || !overlaps || length * 2 < stalled.length() {
        return None;
    }
    let error = fault.failure.attributes.error;
    if *fault.failure.symptom == TRANSACTION_OPEN || error.is_some() {
        let [blocked, stalled] =
            [fault, stall].map(|episode| episode.failure.attributes.with(episode.component).target);
        let target = blocked?;
        let is_same = stalled.is_none_or(|own| own == target || TopicPartition::topic(own.topic) == target);
        if !is_same
            || fault.client() != Some(client)
            || fault.component == Component::Client(client, Some(PRODUCE_REQUEST.key))
        {
            return None;
        }
        return Some(match error {
            Some(code) => say!(
                "its requests for {target} got {error}",
                target,
                error = Argument::Error(code)
            ),
            None => say!("an open transaction blocked {target}", target),
        });
    }
    let server = fault.server()?;
    let mut connections = state.connections_of(client);
    let is_used = connections.any(|connection| connection.server() == Some(server) && connection.has_worked());
    is_used.then(|| say!("connections or requests from its host to {server} failed", server))
}
